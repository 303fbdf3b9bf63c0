"""Decides when each job begins.

A lane is a queue of jobs with a rule for beginning the next one. Most tests wait most of the time, so many can run side
by side. But on an overloaded machine, nodes miss their own timeouts and the tests fail. So the lane of the tests has
two conditions:

- The *weights* of its running jobs fit into the cores. A measurement can't replace them, because a job with Wine, a
  browser or JVMs may be idle for seconds before it needs a whole core.
- Beyond one job for each core, it only grows while a processor is idle, whoever else uses the machine.
"""

from __future__ import annotations

import os
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from job import Job, Result, Running

CORES = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
# Another test begins while this part of a core is idle.
SPARE_CORES = 0.4
# The processors are measured over this time. A younger job doesn't show yet, so it counts as one busy core.
WINDOW_S = 0.5
TICK_S = 0.01
STAT = Path("/proc/stat")

Rule = Callable[[Job, list[Running]], bool]


def one_at_a_time(_job: Job, running: list[Running]) -> bool:
    return not running


class WhileIdle:
    """The rule that lets a job begin while its weight fits and a processor has time for it."""

    def __init__(self) -> None:
        self.samples: deque[tuple[float, int]] = deque()

    def __call__(self, job: Job, running: list[Running]) -> bool:
        is_idle = self.idle_cores() >= SPARE_CORES
        # A job that is heavier than the whole machine runs alone.
        if running and job.weight + sum(other.job.weight for other in running) > CORES:
            return False
        young = sum(other.age_s() < WINDOW_S for other in running)
        return len(running) < CORES or (is_idle and young < CORES)

    def idle_cores(self) -> float:
        """Returns how many cores were idle lately. Work under `nice` counts as idle, unless this run is under it."""
        # Without the figures of Linux an overload would go unnoticed, so each core only gets one test.
        if not STAT.exists():
            return 0
        allowed = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        rows = [row for row in map(str.split, STAT.read_text().splitlines()) if row and row[0] in allowed]
        # The columns are the name, and the times for user, nice, system and idle.
        columns = [4] if os.nice(0) > 0 else [2, 4]
        now = time.monotonic()
        ticks = sum(int(row[column]) for row in rows for column in columns)
        self.samples.append((now, ticks))
        while now - self.samples[0][0] > WINDOW_S:
            self.samples.popleft()
        return (ticks - self.samples[0][1]) / os.sysconf("SC_CLK_TCK") / WINDOW_S


class Lane:
    def __init__(self, jobs: Iterable[Job], may_begin: Rule) -> None:
        # The heaviest jobs come first, because the queue stands still while its first job waits for free cores.
        self.waiting = deque(sorted(jobs, key=lambda job: -job.weight))
        self.may_begin = may_begin
        self.running: list[Running] = []

    def step(self, logs: Path) -> Iterator[Result]:
        """Yields the results of the jobs that have ended, and begins the next job if the rule allows it."""
        for job in list(self.running):
            if result := job.poll():
                self.running.remove(job)
                yield result
        if self.waiting and self.may_begin(self.waiting[0], self.running):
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
