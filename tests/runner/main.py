"""Builds and runs parts of the tests: main.py [--short] PART... (started by tests/run, which has installed the tools).

With `--short`, nacre is not optimized, the tests of slow.txt are left out, and a script only runs a few of its items.
"""

from __future__ import annotations

import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import builds
import lanes
import parts
from job import Job, can_isolate
from report import Report, excerpt, say

LOGS = builds.TARGET / "test-logs"
# These parts are prepared after the others, because they use the dependencies and clients that were just built.
LATE_PARTS = ("upgrade", "systems")


def prepare(part: str, chosen: list[str]) -> str | None:
    """Downloads and builds what a script needs, because its jobs have no network. Returns the output of a failure."""
    command = ["bash", f"tests/{part}/run", "--prepare", *chosen]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", check=False)
    return done.stdout if done.returncode != 0 else None


def build(names: list[str], scripts: dict[str, list[str]], is_short: bool, report: Report) -> dict[str, str]:
    """Builds all that the parts need, and returns the programs of the Rust tests."""
    programs: dict[str, str] = {}
    with ThreadPoolExecutor() as pool:
        # The downloads go on during the build.
        prepared = {part: pool.submit(prepare, part, scripts[part]) for part in scripts if part not in LATE_PARTS}
        with report.step("copy the shared build of the dependencies"):
            builds.take_dependencies()
        with report.step("build the program and the tests"):
            if is_short:
                programs = builds.plain_tests()
            elif "rust" in names:
                programs = builds.unit_tests() | builds.other_tests()
            elif scripts:
                builds.server()
        with report.step("download and build clients, earlier releases and programs for other systems"):
            faults = {part: future.result() for part, future in prepared.items()}
            faults |= {part: prepare(part, []) for part in LATE_PARTS if part in scripts}
    for part, output in faults.items():
        if output is not None:
            report.fail(f"{part} could not be prepared")
            print(*excerpt(output), sep="\n")
    return programs


def run(names: list[str], is_short: bool, report: Report) -> None:
    scripts = {part: parts.items(part) for part in names if part not in ("rust", "lint")}
    if is_short:
        scripts = {part: parts.SHORT_ITEMS[part] for part in scripts}
    programs = build(names, scripts, is_short, report)
    jobs: list[Job] = [job for part, chosen in scripts.items() for job in parts.script_jobs(part, chosen)]
    if "rust" in names:
        jobs += [*parts.rust_jobs(programs), parts.own_job()]
    if is_short:
        jobs, unused = parts.without_slow(jobs, parts.read_list("slow.txt"))
        for line in unused:
            report.fail(f"no test matches this line of tests/runner/slow.txt: {line}")
    if not can_isolate():
        say("without root on Linux, the tests share the network of this machine")
    quiet = parts.read_list("quiet.txt")
    tests = lanes.Lane((job for job in jobs if not parts.is_quiet(job, quiet)), lanes.WhileIdle())
    with report.step("run the tests side by side, and the linters"):
        background = lanes.Lane(parts.background_jobs(names, is_short), lanes.one_at_a_time)
        lanes.run([tests, background], LOGS, report.note)
    with report.step("run the tests that have limits on times"):
        alone = lanes.Lane((job for job in jobs if parts.is_quiet(job, quiet)), lanes.one_at_a_time)
        lanes.run([alone], LOGS, report.note)
    with report.step("share the build of the dependencies"):
        builds.share_dependencies()


def main(arguments: list[str]) -> int:
    # The jobs have process groups of their own, so a signal must end them by way of an exception.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(130))
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    report = Report()
    try:
        run([name for name in arguments if name != "--short"], "--short" in arguments, report)
    except builds.BuildError as error:
        report.fail(f"the build has failed: {error}")
    Path(LOGS, "times.tsv").write_text(report.table())
    return report.finish()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
