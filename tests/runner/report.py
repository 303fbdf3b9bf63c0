"""Prints what happens during a run, and its summary."""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Iterator

from job import Count, Result, read

SLOWEST = 20
# Of a failed job, this many lines are shown from the beginning of the failure, and as many from the end of the output.
SHOWN_LINES = 40
FAILURE = re.compile(r"^thread '.* panicked|^FAIL|^error|^test at |^Traceback")


def say(text: str) -> None:
    print(f"== {text}", flush=True)


def excerpt(output: str) -> list[str]:
    lines = [line[:400] for line in output.splitlines()]
    first = next((number for number, line in enumerate(lines) if FAILURE.match(line)), len(lines))
    beginning, rest = lines[first : first + SHOWN_LINES], lines[first + SHOWN_LINES :]
    if not beginning:
        return lines[-SHOWN_LINES:]
    return [*beginning, *(["..."] if len(rest) > SHOWN_LINES else []), *rest[-SHOWN_LINES:]]


class Report:
    def __init__(self) -> None:
        self.began = time.monotonic()
        self.results: list[Result] = []
        self.steps: list[tuple[str, float]] = []
        self.faults: list[str] = []

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Measures a step of the run, such as a build."""
        say(name)
        began = time.monotonic()
        try:
            yield
        finally:
            self.steps.append((name, time.monotonic() - began))

    def fail(self, fault: str) -> None:
        """Notes a failure of the run itself."""
        self.faults.append(fault)
        say(f"FAIL {fault}")

    def note(self, result: Result) -> None:
        self.results.append(result)
        if result.fault:
            say(f"FAIL {result.name}: {result.fault}; its output is in {result.log}")
            print(*excerpt(read(result.log)), sep="\n", flush=True)
        elif result.count.skipped:
            reasons = re.findall(r"(?i)\bskipped: (.*)", read(result.log))
            say(f"{result.name}: {result.count}" + "".join(f"; {reason}" for reason in reasons[:1]))
        if len(self.results) % 200 == 0:
            say(f"{len(self.results)} jobs have ended")

    def table(self) -> str:
        """Returns a line for each job, with its duration and its processor time in seconds."""
        return "".join(f"{one.took_s:.2f}\t{one.processor_s:.2f}\t{one.name}\n" for one in self.results)

    def finish(self) -> int:
        """Prints the summary, and returns the exit status of the run."""
        say(f"the {SLOWEST} slowest tests")
        for result in sorted(self.results, key=lambda result: -result.took_s)[:SLOWEST]:
            print(f"{result.took_s:7.1f} s  {result.name}")
        say("the steps of the run")
        for name, took_s in [*self.steps, ("all together", time.monotonic() - self.began)]:
            print(f"{took_s:7.1f} s  {name}")
        for fault in [*self.faults, *(f"{one.name}: {one.fault}" for one in self.results if one.fault)]:
            say(f"FAIL {fault}")
        total = sum((result.count for result in self.results), Count(failed=len(self.faults)))
        print(total, flush=True)
        return 1 if total.failed else 0
