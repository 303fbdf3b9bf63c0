"""Runs programs for Windows under Wine, and gives each story a place for its files and nodes.

Each run makes a *prefix* of its own, which is Wine's installation of Windows. All processes of a prefix share one
server, which holds their files and sockets, so jobs with separate networks can't share a prefix. A *wrapper* is a
script that replaces itself by Wine with one program. So it stands wherever the program for Linux does, and signals
reach the program: SIGKILL ends it at once, and SIGINT arrives as Ctrl-C.
"""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import tempfile
from pathlib import Path

import nodes
from nodes import LIMIT_S, that

COMPILER = "x86_64-w64-mingw32-gcc"
TOOLS = ("wine", "wineboot", "wineserver", "setarch", COMPILER)
# Linux puts the heap of Debian's Wine at a random address, and in about one of 3,000 starts it covers a page that
# Windows has at a fixed one. Wine then ends with status 1. This turns the randomness off, also for all child processes.
FIXED_ADDRESSES = ("setarch", "--addr-no-randomize")
# Rust's standard library takes its random numbers from this function, whose library Wine 8 lacks.
RANDOM_LIBRARY = """
#include <windows.h>
#include <ntsecapi.h>

__declspec(dllexport) BOOL WINAPI ProcessPrng(BYTE *buffer, SIZE_T length) {
    return length <= MAXDWORD && RtlGenRandom(buffer, (ULONG)length);
}
"""
BOOT_LIMIT_S = 300
# The server of a prefix outlasts its last program by this time, also if the run is killed.
LINGER_S = 120
# In /proc/net/tcp, this is the state of a connection that only the other side has closed.
CLOSE_WAIT = "08"
# Health checks stay on this machine, and the metrics need no further port.
PROPERTIES = "nacre.health.allow-networks=127.0.0.0/8\nmanagement.endpoints.web.exposure.include=*\n"


def plain_variables():
    """Returns the environment without the variables that would change the settings of nacre."""
    settings = ("NACRE_", "NACOS_", "SERVER_", "MANAGEMENT_", "RUST_LOG")
    return {name: value for name, value in os.environ.items() if not name.startswith(settings)}


def windows_path(path):
    """Returns the name of a file as a user of Windows would write it. The drive Z: is the root of this machine."""
    return "Z:" + str(path).replace("/", "\\")


class Wine:
    """A prefix, with all that Wine writes beside it."""

    def __init__(self, folder):
        self.folder = folder
        self.drive_c = folder / "prefix/drive_c"
        self.variables = {
            "WINEPREFIX": str(folder / "prefix"),
            "WINEDEBUG": "-all",
            # Wine would otherwise offer to download .NET and a browser, and add entries to the desktop's menu.
            "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe=",
            "DISPLAY": "",
            "HOME": str(folder),
            # The socket of the server lies here, so all processes must agree on it.
            "TMPDIR": str(folder),
            # The locale decides how Wine encodes the names of files.
            "LC_ALL": "C.UTF-8",
        }

    def manage(self, *command, check=True):
        """Runs a command of Wine itself. The services that it starts would keep a pipe open, so it gets a file."""
        log = self.folder / "wine.txt"
        with log.open("w") as output:
            variables = {**plain_variables(), **self.variables, "WINEDEBUG": "-all,err+all"}
            fixed = [*FIXED_ADDRESSES, *command]
            done = subprocess.run(fixed, env=variables, stdout=output, stderr=output, timeout=BOOT_LIMIT_S)
        that(done.returncode == 0 or not check, f"{command} has ended with {done.returncode}: {log.read_text()}")

    def boot(self):
        self.drive_c.parent.mkdir()
        self.manage("wineserver", f"-p{LINGER_S}")
        self.manage("wineboot", "--init")
        library = self.drive_c / "windows/system32/bcryptprimitives.dll"
        if not library.exists():
            command = [COMPILER, "-shared", "-x", "c", "-", "-ladvapi32", "-o", library]
            subprocess.run(command, input=RANDOM_LIBRARY, text=True, check=True)

    def shut_down(self):
        """Ends the server and all programs."""
        self.manage("wineserver", "-k", check=False)
        self.manage("wineserver", "-w", check=False)

    def drop_orphans(self):
        """Starts the server anew if it may still have a connection of an ended node. No program may run.

        Wine 8 sometimes keeps a connection of a killed program. When the client closes it, the server polls it without
        a pause, and all programs become many times slower.
        """
        if any(line.split()[3] == CLOSE_WAIT for line in Path("/proc/net/tcp").read_text().splitlines()):
            self.shut_down()
            self.manage("wineserver", f"-p{LINGER_S}")
            self.manage("wineboot")

    def wrapper(self, program):
        """Returns a script that runs `program` with its arguments, and adds a line to `starts(script)` each time."""
        script = Path(tempfile.mkdtemp(dir=self.folder), program.stem)
        starts(script).touch()
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        command = shlex.join(["env", *variables, *FIXED_ADDRESSES, "wine", str(program)])
        script.write_text(f'#!/bin/sh\necho $$ >>{shlex.quote(str(starts(script)))}\nexec {command} "$@"\n')
        script.chmod(0o755)
        return script


def starts(wrapper):
    """Returns the file that shows whether another test has really used a wrapper."""
    return wrapper.with_name("starts.txt")


@contextlib.contextmanager
def booted():
    """Yields a new prefix, and ends all its processes afterwards."""
    with tempfile.TemporaryDirectory() as folder:
        wine = Wine(Path(folder))
        try:
            wine.boot()
            yield wine
        finally:
            wine.shut_down()


class Node(nodes.Node):
    """A node of either system."""

    def stop(self):
        """Stops the node as Ctrl-C does. Wine would end it at once on SIGTERM."""
        self.process.send_signal(signal.SIGINT)
        self.wait_stopped()

    def wait_stopped(self):
        status = self.process.wait(LIMIT_S)
        # Wine 8 itself sometimes crashes if threads end together with their process, also for ten lines of C. A crash
        # of the program would be an exception of Windows, and give another status.
        is_wines = status == -signal.SIGSEGV and self.log.read_bytes().rstrip().endswith(b"nacre::cli::serve: stopped")
        is_under_wine = starts(Path(self.process.args[0])).exists()
        that(status == 0 or (is_wines and is_under_wine), f"{self.home.name} has ended with status {status}")

    def metric(self, name):
        found = re.search(rf"^{name} (\S+)$", self.send("GET", "/nacos/actuator/prometheus"), re.MULTILINE)
        that(found, f"{self.home.name} has no metric {name}")
        return float(found[1])

    def check_undamaged(self):
        """Checks that the last start has found a store, and no damage in it."""
        report = self.get("ns/operator/restore")
        is_whole = report["damage"] is None and report["moved_aside"] is None and report["skipped_rows"] == 0
        that(is_whole and not report["created"], f"{self.home.name} reports {report}")

    def check_log(self, *expected):
        """Checks that the node has never logged a panic, an error or a warning, except with one of these texts."""
        lines = self.log.read_text(errors="replace").splitlines()
        that(any(" INFO " in line for line in lines), f"{self.home.name} has logged nothing")
        bad = [line for line in lines if re.search(" WARN | ERROR |panicked", line)]
        bad = [line for line in bad if not any(text in line for text in expected)]
        that(not bad, f"{self.home.name} has logged {len(bad)} complaints:\n" + "\n".join(bad[:10]))


class Place:
    """What one story works with: the programs by their names, an empty folder, and the nodes that it has made.

    `linux` is the program for Linux, and `windows` is the wrapper of that for Windows.
    """

    def __init__(self, folder, programs, wine):
        self.folder = folder
        self.programs = programs
        self.wine = wine
        self.linux = programs["server"]
        self.windows = wine.wrapper(programs["windows"]) if "windows" in programs else None
        self.nodes = []

    def node(self, name="node", properties=""):
        """Returns a node that doesn't run yet. Its home is the folder with this name."""
        (port,) = nodes.free_ports(1)
        self.nodes.append(Node(self.folder / name, port, PROPERTIES + properties))
        return self.nodes[-1]

    def started(self, name="node", properties="", program=None):
        """Returns a new node that is ready, by default with the program for Windows."""
        node = self.node(name, properties)
        nodes.start([node], program or self.windows)
        return node

    def run(self, *arguments, code=0, words=(), program=None, given=b"", cwd=None):
        """Runs nacre, by default for Windows, with the input `given`. It must end with `code` and print all `words`."""
        command = [program or self.windows, *map(str, arguments)]
        options = {"cwd": cwd or self.folder, "env": plain_variables(), "timeout": 2 * LIMIT_S}
        done = subprocess.run(command, input=given, capture_output=True, check=False, **options)
        done.stdout, done.stderr = done.stdout.decode(), done.stderr.decode()
        printed = done.stdout + done.stderr
        is_right = done.returncode == code and all(word in printed for word in words)
        wanted = f"`nacre {' '.join(command[1:])}` should end with {code} and print {list(words)}"
        that(is_right, f"{wanted}, but has ended with {done.returncode}:\n{printed[-2000:]}")
        return done

    def show_logs(self):
        for node in self.nodes:
            if node.log.exists():
                lines = node.log.read_text(errors="replace").splitlines()
                print(f"--- end of the output of {node.home.name}", *lines[-15:], sep="\n")

    def close(self):
        for node in self.nodes:
            node.kill()
        if self.wine:
            self.wine.drop_orphans()
