"""Runs the program `nacre --owned` in a temporary folder. That flag makes the node end with this process."""

from __future__ import annotations

import http.client
import json
import os
import re
import shutil
import socket
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from subprocess import PIPE, Popen, run
from threading import Thread
from urllib.parse import urlsplit

from ._folder import APART, Folder

START_LIMIT_S = 60
# A node writes its journal five times a second, and whenever somebody reads it.
JOURNAL_DELAY_S = 0.3
JOURNAL_LINES = 200
# A node gets no other variables, because it would take those of the application, such as SERVER_PORT, for its settings.
VARIABLES = ("PATH", "HOME", "TMPDIR", "TZ", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH")
# Without SYSTEMROOT, a process on Windows can't open a socket.
WINDOWS_VARIABLES = (
    "SYSTEMROOT", "SYSTEMDRIVE", "WINDIR", "COMSPEC", "PATHEXT", "TEMP", "TMP", "USERPROFILE", "COMPUTERNAME"
)

# These nodes have started and are not closed. Some may be down.
OPEN_NODES: list[Node] = []


class NacreError(RuntimeError):
    """A node can't be started."""


class Node:
    """A nacre node with its own ports and data. It is ready when it is created, and `with` or `close()` removes it.

    `preload` is a folder, a ZIP file or an SQL dump with the first configurations. `properties` become the node's
    application.properties, and `flags` are added to its command line.
    """

    address: str
    """What a Nacos client connects to, such as `127.0.0.1:41235`. A restart doesn't change it."""
    url: str
    """The base of the HTTP routes and the console, such as `http://127.0.0.1:41235/nacos`."""
    port: int
    grpc_port: int | None
    home: Path
    """The temporary folder with `conf`, `data` and `logs`."""

    def __init__(
        self,
        *,
        preload: str | os.PathLike[str] | None = None,
        properties: Mapping[str, str | float | bool] | None = None,
        flags: Sequence[str] = (),
    ) -> None:
        __tracebackhide__ = True
        if isinstance(flags, str):
            raise TypeError(f"flags must be a list, such as {flags.split()}")
        self._program = _find_program(sys.platform)
        self._flags = [*flags] if preload is None else [*flags, "--preload", os.path.abspath(preload)]
        self._environment = _environment(sys.platform)
        self._process: Popen[bytes] | None = None
        self._holders: list[socket.socket] = []
        self._folder = Folder()
        self.home = self._folder.path
        with ExitStack() as on_failure:
            on_failure.callback(self.close)
            (self.home / "conf").mkdir()
            lines = [f"{_escaped(name)}={_escaped(value)}\n" for name, value in (properties or {}).items()]
            (self.home / "conf/application.properties").write_bytes("".join(lines).encode())
            self._launch([])
            on_failure.pop_all()
        self._environment["SERVER_PORT"] = str(self.port)
        OPEN_NODES.append(self)

    @property
    def pid(self) -> int | None:
        """The id of the process, or `None` while the node is down."""
        return self._process.pid if self._process and self._process.poll() is None else None

    def kill(self) -> None:
        """Ends the node as `kill -9` does, if it runs. Its ports then refuse, and Linux keeps them reserved."""
        if self.pid is not None:
            self._await_journal()
            self._end_process()
            self._hold_ports()

    def start(self, forget: bool = False) -> None:
        """Starts a node that is down, and waits until it is ready. `forget` erases its ephemeral instances."""
        __tracebackhide__ = True
        if self not in OPEN_NODES:
            raise NacreError("this node is closed")
        if self.pid is not None:
            raise NacreError("this node is running; call kill() first, or restart()")
        self._end_process()
        self._launch(["--forget-instances"] if forget else [])

    def restart(self, forget: bool = False) -> None:
        """Kills the node and starts it again. With `forget`, it loses its ephemeral instances, as Nacos does."""
        __tracebackhide__ = True
        self.kill()
        self.start(forget)

    def journal(self) -> str:
        """Returns the latest changes and starts, one in each line, or why they can't be read. The node may be down."""
        if self.pid is not None:
            self._await_journal()
        command = [self._program, "journal", "--home", str(self.home), "--limit", str(JOURNAL_LINES)]
        try:
            done = run(command, env=self._environment, capture_output=True, check=False)
        except OSError as error:
            return str(error)
        return (done.stdout + done.stderr).decode(errors="replace")

    def log(self) -> str:
        """Returns what the node has logged since its last start."""
        return (self.home / "stderr.log").read_text(encoding="utf-8", errors="replace")

    def close(self) -> None:
        """Ends the node for good, and removes its folder."""
        with suppress(ValueError):
            OPEN_NODES.remove(self)
        self._end_process()
        for holder in self._holders:
            holder.close()
        self._folder.remove()

    def __enter__(self) -> Node:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        with closing(self):
            if kind is not None and self in OPEN_NODES:
                print(f"journal of nacre at {self.address}\n{self.journal()}", file=sys.stderr)

    def __repr__(self) -> str:
        return f"<nacre at {self.address}>" if self.pid and hasattr(self, "address") else "<nacre, down>"

    def _launch(self, flags: list[str]) -> None:
        __tracebackhide__ = True
        command = [self._program, "--owned", "--home", str(self.home), *self._flags, *flags]
        with ExitStack() as on_failure:
            on_failure.callback(self._end_process)
            try:
                with (self.home / "stderr.log").open("wb") as log:
                    # Apart from the terminal, the node survives a Ctrl-C in a debugger.
                    self._process = Popen(command, env=self._environment, stdin=PIPE, stdout=PIPE, stderr=log, **APART)
            except OSError as error:
                raise NacreError(f"{self._program} can't be run: {error}") from None
            line = _first_line(self._process)
            if line is None:
                raise NacreError(f"the node is not ready after {START_LIMIT_S} s:\n{self.log()}")
            if not line.startswith("{"):
                # The last line of the log has the reason, and a summary shows the first line of an error.
                *log_lines, reason = (self.log() + line).splitlines() or [f"{self._program} has ended without a word"]
                raise NacreError("\n".join([reason, *log_lines]))
            report = json.loads(line)
            self.address, self.url = report["address"], report["url"]
            self.port, self.grpc_port = report["port"], report["grpcPort"]
            on_failure.pop_all()

    def _end_process(self) -> None:
        process, self._process = self._process, None
        if process:
            process.kill()
            # If a script has started the node, that ends with its input, and its output tells when.
            process.communicate()

    def _await_journal(self) -> None:
        connection = http.client.HTTPConnection(self.address, timeout=2)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("GET", f"{urlsplit(self.url).path}/v1/journal?pageSize=1")
            if connection.getresponse().status == http.client.OK:
                return
        time.sleep(JOURNAL_DELAY_S)

    def _hold_ports(self) -> None:
        """Keeps other nodes and outgoing connections from the ports. Only on Linux can the node still listen there."""
        if sys.platform == "linux" and not self._holders:
            for port in filter(None, (self.port, self.grpc_port)):
                holder = socket.socket()
                self._holders.append(holder)
                holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                # If another process has been quicker, the next start says so.
                with suppress(OSError):
                    holder.bind(("127.0.0.1", port))


def _environment(platform: str) -> dict[str, str]:
    """Returns the variables that a node gets. On Windows, `os.environ` ignores the case of their names."""
    names = [*VARIABLES, *WINDOWS_VARIABLES] if platform == "win32" else VARIABLES
    return {name: os.environ[name] for name in names if name in os.environ}


def _find_program(platform: str) -> str:
    __tracebackhide__ = True
    suffix = ".exe" if platform == "win32" else ""
    if given := os.environ.get("NACRE_PROGRAM"):
        if found := shutil.which(given + suffix) or shutil.which(given):
            return os.path.abspath(found)
        raise NacreError(f"NACRE_PROGRAM={given} is no program that can be run")
    packed = Path(__file__).with_name(f"nacre{suffix}")
    if found := str(packed) if packed.exists() else shutil.which(packed.name):
        return os.path.abspath(found)
    raise NacreError(f"neither this package nor the PATH has the program {packed.name}; set NACRE_PROGRAM to its path")


def _first_line(process: Popen[bytes]) -> str | None:
    """Returns the first line of the output, which is empty if the process ends, or `None` if that takes too long."""
    lines: list[bytes] = []

    def read() -> None:
        assert process.stdout
        # When the caller gives up, it ends the process and closes the pipe.
        with suppress(OSError, ValueError):
            lines.append(process.stdout.readline())

    # Windows can't wait for a pipe with a time limit, so a thread reads it.
    reader = Thread(target=read, name="nacre-start", daemon=True)
    reader.start()
    reader.join(START_LIMIT_S)
    return lines[0].decode(errors="replace") if lines else None


def _escaped(value: str | float | bool) -> str:
    """Returns a name or a value as a file of properties has it."""
    text = str(value).lower() if isinstance(value, bool) else str(value)
    return re.sub(r"[\\\s=:#!]", lambda found: f"\\u{ord(found[0]):04x}", text)
