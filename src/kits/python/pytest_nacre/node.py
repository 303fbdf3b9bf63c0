"""Runs the program `nacre --owned` in a temporary folder. That flag makes the node end with this process."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from json import loads
from pathlib import Path
from subprocess import STDOUT

from ._folder import Folder
from ._ports import Holders
from ._process import Process
from ._program import configure, environment, find_program
from ._recovery import Tie
from ._waiting import NotYet, pause, poll
from .errors import NacreError
from .registry import LIMIT_S, Answer, Registry

__tracebackhide__ = True

# A fault and the report of a failed test don't wait longer for a node that is stuck.
FLUSH_LIMIT_S = 10
# The program 0.3.0 has no verb `flush`, but writes its journal five times a second.
JOURNAL_DELAY_S = 0.3
JOURNAL_LINES = 200

# These nodes have started and are not closed. Some may be down.
OPEN_NODES: list[Node] = []


class Node(Registry):
    """A nacre node with its own ports and data. It is ready when it is created, and `with` or `close()` removes it.

    `preload` is a folder, a ZIP file or an SQL dump with the first configurations. `properties` become the node's
    application.properties, and `flags` are added to its command line.
    """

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
        super().__init__()
        self._flags = command_line(flags, preload)
        self._program = find_program(sys.platform)
        self._environment = environment(sys.platform)
        self._process: Process | None = None
        self._verbs: list[str] = []
        self._recovery.nodes.append(self)
        self._holders = Holders()
        self._folder = Folder()
        self.home = self._folder.path
        with ExitStack() as on_failure:
            on_failure.callback(self.close)
            configure(self.home, properties or {})
            self._first_start()
            on_failure.pop_all()

    @property
    def pid(self) -> int | None:
        """The id of the process, or `None` while the node is down."""
        process = self._process
        return process.pid if process else None

    def kill(self) -> None:
        with self._lock:
            if self._process:
                self._flush()
                self._recovery.note_fault()
                self._go_down()

    def stop(self) -> None:
        with self._lock:
            if process := self._process:
                self._begin_fault("stop")
                code = process.await_exit(LIMIT_S)
                self._go_down()
                if code != 0:
                    outcome = f"has not ended after {LIMIT_S} s" if code is None else f"has ended with the code {code}"
                    raise NacreError(f"the node {outcome}:\n{self.log()}")

    def start(self, forget: bool = False, hold: bool = False) -> None:
        with self._lock:
            self._check_start(forget, hold)
            if self.pid is not None:
                raise NacreError("this node is running; call kill() first, or restart()")
            self._recovery.call_roll()
            start_together([self], ["--forget-instances"] if forget else [], hold)

    def journal(self) -> str:
        self._flush()
        command = [self._program, "journal", "--home", str(self.home), "--limit", str(JOURNAL_LINES)]
        try:
            reader = Process(command, self._environment, STDOUT)
        except NacreError as error:
            return str(error)
        try:
            text = reader.read_rest(LIMIT_S)
        finally:
            reader.end()
        return f"the journal is not read after {LIMIT_S} s" if text is None else text

    def log(self) -> str:
        return (self.home / "stderr.log").read_text(encoding="utf-8", errors="replace")

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            with suppress(ValueError):
                OPEN_NODES.remove(self)
            self._end_process()
            self._holders.release()
            self._folder.remove()

    def __repr__(self) -> str:
        return f"<nacre at {self.address}>" if hasattr(self, "address") and self.pid else "<nacre, down>"

    def _running(self) -> Sequence[Registry]:
        return [self]

    def _is_down(self) -> bool:
        return self._process is None

    def _ask(self, line: str) -> Answer:
        verb = line.partition(" ")[0]
        with self._lock:
            self._require(verb)
            if not self._process:
                raise NacreError("this node is down; call start() first")
            text = self._process.ask(line, LIMIT_S)
            if text is None:
                raise NacreError(f"the node has not answered `{verb}` after {LIMIT_S} s:\n{self.log()}")
            if not text.endswith("\n"):
                self._process.await_exit(LIMIT_S)
                raise NacreError(f"the node has died:\n{self.log()}")
        answer: Answer = loads(text)
        return answer

    def _ask_briefly(self, line: str, limit_s: float) -> Answer | None:
        """Returns `None` if the node is down, dead, stuck, or too old for this line."""
        with self._lock:
            if not self._process or line.partition(" ")[0] not in self._verbs:
                return None
            text = self._process.ask(line, limit_s)
        return loads(text) if text and text.endswith("\n") else None

    def _check_start(self, forget: bool, hold: bool) -> None:
        self._require("hold" if hold else None)

    def _require(self, verb: str | None) -> None:
        if self._is_closed:
            raise NacreError("this node is closed")
        # The program would not answer a verb that it doesn't know.
        if verb and verb not in self._verbs:
            raise NacreError(f"{self._program} is too old for `{verb}`; use the program of this kit's version")

    def _first_start(self) -> None:
        self.start()

    def _launch(self, flags: Sequence[str], hold: bool) -> None:
        self._end_process()
        command = [self._program, "--owned", "--home", str(self.home), *self._flags, *flags]
        if hold:
            command.append("--hold-registrations")
        with (self.home / "stderr.log").open("wb") as log:
            self._process = Process(command, self._environment, log)
        self._process.expect_first_line()

    def _check_ready(self) -> None:
        """Takes the report of a node that was launched, or raises `NotYet`."""
        assert self._process
        line = self._process.first_line
        if line is None:
            raise NotYet(f"the node is not ready:\n{self.log()}")
        if not line.startswith("{"):
            # The last line of the log has the reason, and a summary shows the first line of an error.
            *log_lines, reason = (self.log() + line).splitlines() or [f"{self._program} has ended without a word"]
            raise NacreError("\n".join([reason, *log_lines]))
        report = loads(line)
        self.address, self.url = report["address"], report["url"]
        self.port, self.grpc_port = report["port"], report["grpcPort"]
        self._verbs = report.get("verbs", [])
        self._environment["SERVER_PORT"] = str(self.port)
        if self not in OPEN_NODES:
            OPEN_NODES.append(self)

    def _flush(self) -> None:
        """Has the journal written to disk, if the node runs and answers."""
        with self._lock:
            if not self._process or self.pid is None:
                return
            if "flush" in self._verbs:
                self._process.ask("flush", FLUSH_LIMIT_S)
            else:
                pause(JOURNAL_DELAY_S)

    def _call_roll(self) -> list[Tie] | None:
        """Returns the ties of the clients, or `None` if the node should run but doesn't answer."""
        if not self._process or "roll-call" not in self._verbs:
            return []
        answer = self._ask_briefly("roll-call", FLUSH_LIMIT_S)
        return answer["ties"] if answer else None

    def _go_down(self) -> None:
        self._end_process()
        self._holders.hold(filter(None, (self.port, self.grpc_port)))

    def _end_process(self) -> None:
        process, self._process = self._process, None
        if process:
            process.end()


def start_together(nodes: Sequence[Node], flags: Sequence[str], hold: bool) -> None:
    """Launches all nodes, and then waits until all are ready. If one fails, all are down afterwards."""

    def check_all() -> None:
        # The others may wait in vain for a member that has failed, so each round looks at all.
        reasons = []
        for node in nodes:
            try:
                node._check_ready()
            except NotYet as reason:
                reasons.append(reason)
        if reasons:
            raise reasons[0]

    with ExitStack() as on_failure:
        for node in nodes:
            on_failure.callback(node._end_process)
            node._launch(flags, hold)
        poll(check_all, LIMIT_S)
        on_failure.pop_all()


def command_line(flags: Sequence[str], preload: str | os.PathLike[str] | None) -> list[str]:
    if isinstance(flags, str):
        raise TypeError(f"flags must be a list, such as {flags.split()}")
    return [*flags] if preload is None else [*flags, "--preload", os.path.abspath(preload)]
