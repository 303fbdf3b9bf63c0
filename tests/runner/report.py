"""Prints what happens during a run, and its summary."""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from job import Count, Result, read

SHOWN_JOBS = 12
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


def processor_s() -> float:
    """Returns the processor time of the run and of all its processes that have ended."""
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def print_times(title: str, rows: list[tuple[str, float, float]]) -> None:
    """Prints names with their duration and their processor time."""
    if not rows:
        return
    say(title)
    print(" duration  processor")
    for name, took_s, used_s in rows:
        print(f"{took_s:7.1f} s  {used_s:7.1f} s  {name}")


@dataclass(frozen=True)
class Turn:
    """The result of one part, or of the short tier. The time includes its builds."""

    title: str
    count: Count
    took_s: float

    def __str__(self) -> str:
        verdict = "FAIL" if self.count.failed else "PASS" if self.count.passed else "SKIP"
        minutes, seconds = divmod(round(self.took_s), 60)
        return f"{verdict} {self.title}: {self.count}, in {minutes} min {seconds} s"


class Report:
    def __init__(self) -> None:
        self.began = time.monotonic()
        self.results: list[Result] = []
        self.steps: list[tuple[str, float, float]] = []
        self.faults: list[str] = []
        self.turns: list[Turn] = []
        # The title of the turn that has begun last.
        self.title = ""

    @contextlib.contextmanager
    def turn(self, title: str) -> Iterator[None]:
        """Ends a turn with the line of its result. One that is cut short has no result."""
        self.title = title
        began = time.monotonic()
        before = self.total()
        yield
        self.turns.append(Turn(title, self.total() - before, time.monotonic() - began))
        say(str(self.turns[-1]))

    def has_passed(self, title: str) -> bool:
        return any(turn.title == title and not turn.count.failed for turn in self.turns)

    def total(self) -> Count:
        return sum((result.count for result in self.results), Count(failed=len(self.faults)))

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Measures a step of a turn, such as its build."""
        name = f"{self.title}: {name}"
        say(name)
        began = time.monotonic()
        used_s = processor_s()
        try:
            yield
        finally:
            self.steps.append((name, time.monotonic() - began, processor_s() - used_s))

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

    def finish(self, remaining: Sequence[str] = ()) -> int:
        """Prints the summary with the command for the `remaining` parts, and returns the exit status of the run."""
        jobs = [(one.name, one.took_s, one.processor_s) for one in self.results]
        print_times("the longest jobs", sorted(jobs, key=lambda job: -job[1])[:SHOWN_JOBS])
        # Processor time decides how long a run takes, because other jobs run while one waits.
        print_times("the jobs with most processor time", sorted(jobs, key=lambda job: -job[2])[:SHOWN_JOBS])
        whole = ("all together", time.monotonic() - self.began, processor_s())
        print_times("the steps of the run", [*self.steps, whole])
        for fault in [*self.faults, *(f"{one.name}: {one.fault}" for one in self.results if one.fault)]:
            say(f"FAIL {fault}")
        for turn in self.turns:
            say(str(turn))
        if remaining:
            say(f"for the parts that have not passed, run: bash tests/run {' '.join(remaining)}")
        total = self.total()
        print(total, flush=True)
        return 1 if total.failed else 0
