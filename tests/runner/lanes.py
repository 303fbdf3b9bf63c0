"""Decides when each job begins.

A lane is a queue of jobs with a rule for beginning the next one. Most tests wait most of the time, so many can run side
by side. But on an overloaded machine, nodes miss their own timeouts and the tests fail. So the lane of the tests only
grows while a processor is idle, whoever else uses the machine.
"""

from __future__ import annotations

import os
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from job import Job, Result, Running

CORES = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
# This many tests run at most, however idle the machine is, because several of them may wake up together.
MOST_TESTS = 7 * CORES
# Another test begins while this part of a core is idle.
SPARE_CORES = 0.4
# The processors are measured over this time. A younger job doesn't show yet, so it counts as one busy core.
WINDOW_S = 0.5
TICK_S = 0.01
STAT = Path("/proc/stat")

Rule = Callable[[list[Running]], bool]


def one_at_a_time(running: list[Running]) -> bool:
    return not running


class WhileIdle:
    """The rule that lets a job begin while a processor has time for it."""

    def __init__(self) -> None:
        self.samples: deque[tuple[float, int]] = deque()

    def __call__(self, running: list[Running]) -> bool:
        has_room = self.idle_cores() >= SPARE_CORES and len(running) < MOST_TESTS
        young = sum(job.age_s() < WINDOW_S for job in running)
        return len(running) < CORES or (has_room and young < CORES)

    def idle_cores(self) -> float:
        """Returns how many cores were idle lately. Work of low priority counts as idle."""
        # Without the figures of Linux an overload would go unnoticed, so each core only gets one test.
        if not STAT.exists():
            return 0
        allowed = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        rows = [row for row in map(str.split, STAT.read_text().splitlines()) if row and row[0] in allowed]
        # The columns are the name, and the times for user, nice, system and idle.
        now, ticks = time.monotonic(), sum(int(row[2]) + int(row[4]) for row in rows)
        self.samples.append((now, ticks))
        while now - self.samples[0][0] > WINDOW_S:
            self.samples.popleft()
        return (ticks - self.samples[0][1]) / os.sysconf("SC_CLK_TCK") / WINDOW_S


class Lane:
    def __init__(self, jobs: Iterable[Job], may_begin: Rule) -> None:
        self.waiting = deque(jobs)
        self.may_begin = may_begin
        self.running: list[Running] = []

    def step(self, logs: Path) -> Iterator[Result]:
        """Yields the results of the jobs that have ended, and begins the next job if the rule allows it."""
        for job in list(self.running):
            if result := job.poll():
                self.running.remove(job)
                yield result
        if self.waiting and self.may_begin(self.running):
            self.running.append(Running(self.waiting.popleft(), logs))


def run(lanes: list[Lane], logs: Path, note: Callable[[Result], None]) -> None:
    """Runs the lanes side by side, and passes each result to `note`. An interruption ends all jobs."""
    try:
        while any(lane.waiting or lane.running for lane in lanes):
            for lane in lanes:
                for result in lane.step(logs):
                    note(result)
            time.sleep(TICK_S)
    finally:
        for lane in lanes:
            for job in lane.running:
                job.end()
