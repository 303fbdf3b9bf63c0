"""Runs the commands of one document: commands.py DOCUMENT NACRE RESULT DEBIAN (started by tests/guides/run).

The commands are the blocks of the language `sh` in the text. They run in this order, in one shell, which stops at the
first command that fails. Their working directory looks like the repository, but its data folder is empty. An HTML
comment on the line before a block can change how the block runs:

    <!-- terminal -->          The block runs in a second terminal, until the next block of this kind. If somebody kills it
                               with SIGKILL, it is started again, as a reader would do.
    <!-- fails -->             The last command of the block must fail.
    <!-- confirmed -->         The reader answers the question of a command with `y`.
    <!-- systemd -->           The block runs in a Debian container, in which systemd is running. DEBIAN is the folder
                               with its files. Without it, these blocks are skipped.
    <!-- not run: REASON -->   The block can't run in a test.

A block of the language `text` that follows directly is the expected output. There, `...` stands for any text.

The numbers of passed and of skipped blocks are written to the file RESULT.
"""

import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

import container

TIMEOUT_S = 180
BLOCK = re.compile(
    r"^(?:<!-- (?P<marker>[^\n]*) -->\n)?```sh\n(?P<text>.*?)^```\n(?:\n?```text\n(?P<output>.*?)^```\n)?", re.M | re.S
)
# Programs that stand before the real ones on the PATH.
PROGRAMS = {
    # The tests have already built nacre.
    "cargo": """case "$1" in
  run) while [ $# -gt 0 ] && [ "$1" != -- ]; do shift; done; shift || true; exec nacre "$@" ;;
  zigbuild) [ "$2" = --help ] || { built=target/$(uname -m)-unknown-linux-gnu/dist &&
    mkdir -p "$built" && strip -o "$built/nacre" "$(readlink -f target/release/nacre)"; } ;;
  deb) exec "$REAL_CARGO" deb --fast "${@:2}" ;;
  metadata | tree) exec "$REAL_CARGO" "$@" ;;
  *) echo "the test doesn't know: cargo $*" >&2; exit 1 ;;
esac""",
    # A reader sees an error in the answer. The test only sees the exit code.
    "curl": """case " $* " in *" --fail "*) ;; *) set -- --fail-with-body "$@" ;; esac
exec /usr/bin/curl --silent --show-error "$@"
""",
}


class Failure(Exception):
    pass


class Terminal:
    """A second terminal, in which a server runs."""

    def __init__(self, text, folder, env):
        self.command = dict(args=["bash", "-e", "-c", text], cwd=folder, env=env, stdin=subprocess.DEVNULL)
        self.log = open(folder / "terminal.log", "ab")
        self.closed = False
        self.process = None
        threading.Thread(target=self.run, daemon=True).start()
        port = re.search(r"--port[ =](\d+)", text)
        self.wait(f"http://127.0.0.1:{port[1] if port else 8848}/nacos/v1/console/health/readiness")

    def run(self):
        killed = True
        while killed and not self.closed:
            self.process = subprocess.Popen(**self.command, stdout=self.log, stderr=self.log, start_new_session=True)
            killed = self.process.wait() in (-9, 137)

    def wait(self, address):
        end = time.monotonic() + 60
        while True:
            try:
                urllib.request.urlopen(address, timeout=5).close()
                return
            except (urllib.error.URLError, OSError) as error:
                if time.monotonic() > end:
                    # Otherwise the server would be started again when it is killed at the end.
                    self.closed = True
                    raise Failure(f"{address} gives no answer: {error}") from error
                time.sleep(0.1)

    def close(self):
        self.closed = True
        if self.process.poll() is None:
            os.killpg(self.process.pid, 15)
            self.process.wait(30)


class Shell:
    """A shell that keeps its variables from one block to the next."""

    def __init__(self, folder, env):
        self.folder = folder
        self.process = subprocess.Popen(
            ["bash"], cwd=folder, env=env, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def run(self, text, fails):
        """Runs the commands. Returns the exit code and the output. If the commands must fail, they get a subshell, because
        a failure ends the shell."""
        script, output, code = (self.folder / name for name in ("block.sh", "block.out", "block.code"))
        script.write_text(text)
        code.unlink(missing_ok=True)
        # Without the first `trap`, a failure would end the shell before it could write the exit code.
        steps = f"trap 'echo $? > {code}.new; mv {code}.new {code}' EXIT; set -e; . {script} > {output} 2>&1; set +e; "
        steps += f"trap - EXIT; echo 0 > {code}.new; mv {code}.new {code}\n"
        if fails:
            steps = f"(set -e; . {script}) > {output} 2>&1; echo $? > {code}.new; mv {code}.new {code}\n"
        self.process.stdin.write(steps.encode())
        self.process.stdin.flush()
        end = time.monotonic() + TIMEOUT_S
        while not code.exists():
            if time.monotonic() > end:
                return "none after a long time", output.read_text()
            time.sleep(0.02)
        return int(code.read_text()), output.read_text()


def working_copy(binary):
    """Creates a folder that looks like the repository after a build."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="nacre-guides-"))
    for path in pathlib.Path().iterdir():
        if path.name not in (".git", "conf", "data", "logs", "target"):
            (folder / path.name).symlink_to(path.resolve())
    shutil.copytree("conf", folder / "conf")
    (folder / "data").mkdir()
    programs = folder / "target/release"
    programs.mkdir(parents=True)
    (programs / "nacre").symlink_to(binary)
    (folder / "target/pack-kits").symlink_to(pathlib.Path("target/pack-kits").resolve())
    for name, text in PROGRAMS.items():
        (programs / name).write_text(f"#!/bin/bash\n{text}\n")
        (programs / name).chmod(0o755)
    variables = {"REAL_CARGO": shutil.which("cargo"), "CARGO_TARGET_DIR": str(folder / "target"), "CARGO_NET_OFFLINE": "true"}
    return folder, {**os.environ, **variables, "PATH": f"{programs}:{os.environ['PATH']}"}


def end_all():
    """Ends everything that the commands have started. This process is number 1 in its namespace, so it is the parent of
    all processes that have lost theirs."""
    try:
        os.kill(-1, signal.SIGKILL)
        while True:
            os.wait()
    except (ProcessLookupError, ChildProcessError):
        pass


def check(block, code, output):
    """Raises a Failure if a block did not do what the text says."""
    if (code != 0) != (block["marker"] == "fails"):
        raise Failure(f"exit code {code}")
    if block["output"]:
        pattern = ".*".join(re.escape(part) for part in block["output"].strip().split("..."))
        if not re.fullmatch(pattern, output.strip(), re.S):
            raise Failure(f"the text shows other output:\n{block['output']}")


def main(document, binary, result, debian):
    pathlib.Path(result).write_text("0 0\n")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    folder, env = working_copy(binary)
    text = pathlib.Path(document).read_text()
    terminal, shell, machine, passed, skipped = None, Shell(folder, env), None, 0, 0
    try:
        for block in BLOCK.finditer(text):
            place = f"{document}:{text.count(chr(10), 0, block.start('text')) + 1}"
            marker, output = block["marker"] or "", ""
            try:
                if marker.startswith("not run: "):
                    print(f"{place}: {marker}", flush=True)
                    continue
                if not debian and (marker == "systemd" or re.search("conf/release|target/download", block["text"])):
                    print(f"{place}: skipped", flush=True)
                    skipped += 1
                    continue
                if marker == "terminal":
                    if terminal:
                        terminal.close()
                    terminal = Terminal(block["text"], folder, env)
                elif marker == "systemd":
                    machine = machine or container.Container(folder, pathlib.Path(debian))
                    code, output = machine.run(block["text"])
                    check(block, code, output)
                else:
                    typed = f"{{\n{block['text']}}} <<< y\n" if marker == "confirmed" else block["text"]
                    code, output = shell.run(typed, marker == "fails")
                    check(block, code, output)
            except container.Unavailable as reason:
                print(f"{place}: skipped: {reason}", flush=True)
                debian, skipped = "", skipped + 1
                continue
            except (Failure, container.Failure) as failure:
                log = folder / "terminal.log"
                print(f"FAILED {place}: {failure}\n{block['text']}\n{output}", flush=True)
                if log.exists():
                    print("Output of the second terminal:\n" + log.read_text(errors="replace")[-3000:], flush=True)
                return 1
            print(f"ok {place}", flush=True)
            passed += 1
    finally:
        pathlib.Path(result).write_text(f"{passed} {skipped}\n")
        if terminal:
            terminal.close()
        if machine:
            machine.close()
        end_all()
        shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
