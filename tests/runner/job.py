"""Runs one job: a Rust test, a script with tests, or a linter.

A job is a process with a time limit, whose output goes to a file. With root on Linux, it gets its own network,
mounts and process ids. So its ports can't collide with those of another job, no packet leaves the machine, and nothing
that it has started or mounted outlives it.
"""

from __future__ import annotations

import contextlib
import functools
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from fractions import Fraction
from pathlib import Path

NETWORK = """\
link set lo up
link add own type veth peer name other
addr add 192.0.2.1/32 dev own
link set own up
link set other up"""
# Each JVM locks a file in this folder, whatever TMPDIR says, and names it after its process id. These ids repeat from
# job to job, and a JVM that finds its file locked warns on its standard output. So each job gets its own folder.
JVM_FOLDER = "/tmp/hsperfdata_root"
SET_UP = f'echo "{NETWORK}" | ip -batch - && mkdir -p {JVM_FOLDER} && mount -t tmpfs -o mode=755 jvm {JVM_FOLDER}'
# The shell stays as the first process, which has to collect the orphans and would ignore most signals as a test.
ISOLATED = [
    *("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"),
    *("sh", "-c", f'{SET_UP} && "$@"; exit $?', "sh"),
]
# The weight of a usual job. It waits most of the time, but several such jobs may wake up together.
LIGHT = Fraction(1, 7)
RESULT_LINE = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
RUST_RESULT_LINE = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)


@dataclass(frozen=True)
class Count:
    """The numbers of tests by their result."""

    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: Count) -> Count:
        return Count(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __sub__(self, other: Count) -> Count:
        return Count(self.passed - other.passed, self.failed - other.failed, self.skipped - other.skipped)

    def __str__(self) -> str:
        skipped = f", {self.skipped} skipped" if self.skipped else ""
        return f"{self.passed} passed, {self.failed} failed{skipped}"


def count_one(output: str) -> Count:
    """Counts a command as one test. A test that can't run here prints `SKIPPED: WHY` and succeeds."""
    return Count(skipped=1) if "SKIPPED: " in output else Count(passed=1)


def count_script(output: str) -> Count:
    """Reads the last result line of a script."""
    lines = RESULT_LINE.findall(output)
    return Count(*(int(number or 0) for number in lines[-1])) if lines else Count()


def count_rust(output: str) -> Count:
    """Adds the result lines of Rust's test harness."""
    total = sum((Count(*map(int, line)) for line in RUST_RESULT_LINE.findall(output)), Count())
    return count_one(output) if total == Count(passed=1) else total


@dataclass(frozen=True)
class Job:
    name: str
    command: list[str]
    limit_s: float
    count: Callable[[str], Count] = count_one
    is_isolated: bool = True
    # The number of cores that are reserved for the job while it runs.
    weight: Fraction = LIGHT


@dataclass(frozen=True)
class Result:
    name: str
    count: Count
    took_s: float
    processor_s: float
    log: Path
    # Why the job has failed. It is empty otherwise.
    fault: str


@functools.cache
def can_isolate() -> bool:
    if not shutil.which("unshare"):
        return False
    return subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode == 0


def read(log: Path) -> str:
    return log.read_text(errors="replace")


class Running:
    """A job that has begun."""

    def __init__(self, job: Job, logs: Path) -> None:
        self.job = job
        self.log = logs / (re.sub(r"[^\w.-]+", "-", job.name)[:200] + ".log")
        self.began = time.monotonic()
        # A job that is killed can't remove its temporary files. Other users may enter, as nginx does.
        self.scratch = tempfile.mkdtemp(prefix="nacre-")
        os.chmod(self.scratch, 0o755)
        prefix = ISOLATED if job.is_isolated and can_isolate() else []
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [*prefix, *job.command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, "TMPDIR": self.scratch},
                preexec_fn=os.setpgrp,
            )

    def age_s(self) -> float:
        return time.monotonic() - self.began

    def poll(self) -> Result | None:
        """Returns the result if the job has ended. A job that is over its limit is ended here."""
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        took_s = self.age_s()
        if pid == 0 and took_s <= self.job.limit_s:
            return None
        if pid != 0:
            self.process.returncode = os.waitstatus_to_exitcode(status)
        self.end()
        if pid == 0:
            fault = f"it hung, and was ended after {self.job.limit_s:.0f} s"
            return Result(self.job.name, Count(failed=1), took_s, 0, self.log, fault)
        count, fault = self.judge()
        return Result(self.job.name, count, took_s, usage.ru_utime + usage.ru_stime, self.log, fault)

    def judge(self) -> tuple[Count, str]:
        count, status = self.job.count(read(self.log)), self.process.returncode
        if count.failed:
            return count, str(count)
        if status != 0:
            return Count(failed=1), f"it ended with status {status}"
        if count == Count():
            return Count(failed=1), "it ran no test"
        return count, ""

    def end(self) -> None:
        """Ends all that is left of the job."""
        # macOS denies the signal if all that is left of the group has ended and is not yet collected.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        shutil.rmtree(self.scratch, ignore_errors=True)
