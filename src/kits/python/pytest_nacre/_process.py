"""A child process whose pipes are used with a time limit.

Windows can't wait for a pipe with a limit, so a thread does each exchange. That thread reads its answer even if the
caller has given up, after a timeout or a Ctrl-C. So a late answer is never taken for that of the next request.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from subprocess import PIPE, Popen
from threading import TIMEOUT_MAX, Event, Lock, Thread
from typing import IO

from ._folder import APART
from .errors import NacreError

__tracebackhide__ = True

END_LIMIT_S = 60


class Process:
    """A running program. Each read returns `None` if it takes too long, and is empty if the program has ended."""

    def __init__(self, command: Sequence[str], environment: Mapping[str, str], errors: IO[bytes] | int) -> None:
        try:
            # Apart from the terminal, the process survives a Ctrl-C in a debugger.
            self._child = Popen(command, env=environment, stdin=PIPE, stdout=PIPE, stderr=errors, **APART)
        except OSError as error:
            raise NacreError(f"{command[0]} can't be run: {error}") from None
        assert self._child.stdin and self._child.stdout
        self._input: IO[bytes] = self._child.stdin
        self._output: IO[bytes] = self._child.stdout
        self._turn = Lock()
        self.first_line: str | None = None

    @property
    def pid(self) -> int | None:
        """The id of the process, or `None` after its end."""
        return self._child.pid if self._child.poll() is None else None

    def expect_first_line(self) -> None:
        """Has `first_line` set as soon as the program prints it or ends."""

        def read() -> None:
            self.first_line = self._in_turn(self._output.readline, TIMEOUT_MAX)

        Thread(target=read, name="nacre-start", daemon=True).start()

    def read_rest(self, limit_s: float) -> str | None:
        return self._in_turn(self._output.read, limit_s)

    def ask(self, line: str, limit_s: float) -> str | None:
        """Writes one line, and reads one."""
        request = f"{line}\n".encode()

        def exchange() -> bytes:
            self._input.write(request)
            self._input.flush()
            return self._output.readline()

        return self._in_turn(exchange, limit_s)

    def await_exit(self, limit_s: float) -> int | None:
        """Returns the exit code. The input stays open, because its end would cut an orderly stop short."""
        return None if self.read_rest(limit_s) is None else self._child.wait()

    def end(self) -> None:
        """Kills the process if it still runs, and closes the pipes."""
        self._child.kill()
        # If a script has started the node, that ends with its input, and its output tells when.
        with suppress(OSError):
            self._input.close()
        if self.read_rest(END_LIMIT_S) is not None:
            self._output.close()
        self._child.wait()

    def _in_turn(self, exchange: Callable[[], bytes], limit_s: float) -> str | None:
        answers: list[bytes] = []
        over = Event()

        def run() -> None:
            with self._turn:
                # A request that nobody waits for any more must not take effect after later ones.
                if over.is_set():
                    return
                try:
                    answers.append(exchange())
                except (OSError, ValueError):
                    answers.append(b"")
                over.set()

        try:
            Thread(target=run, name="nacre-pipe", daemon=True).start()
            over.wait(limit_s)
        finally:
            over.set()
        return answers[0].decode(errors="replace") if answers else None
