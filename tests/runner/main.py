"""Builds and runs parts of the tests: main.py [--short] PART... (started by tests/run).

The parts take *turns*. Each installs its tools and builds only when its turn comes, so the first result waits for no
later part. With `--short`, all parts share one turn, nacre is not optimized, the tests of slow.txt are left out, and a
script only runs a few of its items.
`main.py --failed` repeats the failed jobs of the last run, with the same kind of build.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import builds
import lanes
import parts
from failures import Failures
from job import Job, Result, can_isolate
from report import Report, excerpt, say

LOGS = builds.TARGET / "test-logs"
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# The exit status after one of these signals.
STOPPED = 130


def prepare(part: str, chosen: list[str], report: Report) -> None:
    """Lets the script of a part download and build what it needs, because jobs have no network."""
    command = ["bash", f"tests/{part}/run", "--prepare", *chosen]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace", check=False)
    if done.returncode != 0:
        report.fail(f"{part} could not be prepared")
        print(*excerpt(done.stdout), sep="\n")


def build(names: list[str], scripts: dict[str, list[str]], is_short: bool, report: Report) -> dict[str, str]:
    """Installs and builds all that the parts need, and returns the programs of the Rust tests."""
    programs: dict[str, str] = {}
    with report.step("install and build"):
        # The script names each tool that it can't install, and the tests that need it are skipped.
        subprocess.run(["bash", "tests/runner/tools", *(["--short"] if is_short else []), *names], check=False)
        builds.take_dependencies()
        if is_short:
            programs = builds.plain_tests()
        elif "rust" in names:
            programs = builds.unit_tests() | builds.other_tests()
            builds.last_release()
        elif scripts:
            builds.server()
        for part, chosen in scripts.items():
            prepare(part, chosen, report)
    return programs


def make_jobs(names: list[str], is_short: bool, only: set[str] | None, report: Report) -> tuple[list[Job], list[Job]]:
    """Builds what these parts need, and returns their tests and their background jobs. `only` selects some by name."""

    def is_wanted(name: str) -> bool:
        return only is None or name in only

    scripts = {}
    for part in (name for name in names if name not in ("rust", "lint")):
        items = parts.SHORT_ITEMS[part] if is_short else parts.items(part)
        if chosen := [item for item in items if is_wanted(parts.job_name(part, item))]:
            scripts[part] = chosen
    programs = build(names, scripts, is_short, report)
    tests = [job for part, chosen in scripts.items() for job in parts.script_jobs(part, chosen)]
    if "rust" in names:
        tests += [*parts.rust_jobs(programs), parts.own_job()]
    if is_short and only is None:
        tests, unused = parts.without_slow(tests, parts.read_list("slow.txt"))
        for line in unused:
            report.fail(f"no test matches this line of tests/runner/slow.txt: {line}")
    background = parts.background_jobs(names, is_short)
    return [job for job in tests if is_wanted(job.name)], [job for job in background if is_wanted(job.name)]


def run_jobs(tests: list[Job], background: list[Job], logs: Path, failures: Failures, report: Report) -> None:
    def note(result: Result) -> None:
        failures.note(result, LOGS)
        report.note(result)

    quiet = parts.read_list("quiet.txt")
    with report.step("run the jobs"):
        together = lanes.Lane((job for job in tests if not parts.is_quiet(job, quiet)), lanes.WhileIdle())
        lanes.run([together, lanes.Lane(background, lanes.one_at_a_time)], logs, note)
    if alone := [job for job in tests if parts.is_quiet(job, quiet)]:
        with report.step("run the quiet lane"):
            lanes.run([lanes.Lane(alone, lanes.one_at_a_time)], logs, note)
    Path(logs, "times.tsv").write_text(report.table())


def take_turns(names: list[str], only: set[str] | None, logs: Path, failures: Failures, report: Report) -> None:
    if not can_isolate():
        say("without root on Linux, the tests share the network of this machine")
    turns = {"the short tier": names} if failures.is_short else {name: [name] for name in names}
    for title, turn in turns.items():
        with report.turn(title):
            tests, background = make_jobs(turn, failures.is_short, only, report)
            run_jobs(tests, background, logs, failures, report)
    if failures.jobs:
        say("`bash tests/run failed` repeats the jobs that have failed")


def make_empty(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)


def run(names: list[str], is_short: bool, report: Report) -> None:
    make_empty(LOGS)
    failures = Failures(names, is_short)
    failures.save(LOGS)
    take_turns(names, None, LOGS, failures, report)
    failures.is_complete = not report.faults
    failures.save(LOGS)
    builds.share_dependencies()


def repeat(report: Report) -> None:
    """Runs the failed jobs of the last run again. It only succeeds if every job of that run has succeeded by now."""
    failures = Failures.load(LOGS)
    if failures is None:
        report.fail(f"there is nothing to repeat, because {LOGS} has no record of a run")
        return
    if not failures.is_complete:
        report.fail("the last run was stopped or had a fault outside of its jobs, so its remaining parts have to run")
    if not failures.jobs:
        say("the last run has left no failed job")
        return
    for name, value in failures.variables.items():
        os.environ.setdefault(name, value)
    # The first output stays, because it may be the only evidence of a rare fault.
    logs = LOGS / "repeated"
    make_empty(logs)
    take_turns(failures.failed_parts(), set(failures.jobs), logs, failures, report)
    for name in sorted(set(failures.jobs) - {result.name for result in report.results if result.fault}):
        report.fail(f"{name}: the job was skipped or no longer exists, so it has not passed")


def remaining_parts(arguments: list[str], report: Report) -> list[str]:
    """Returns the parts that have not passed, or none for `--short` and `--failed`, which only run some jobs."""
    return [] if arguments[0].startswith("--") else [name for name in arguments if not report.has_passed(name)]


def main(arguments: list[str]) -> int:
    report = Report()
    try:
        if arguments == ["--failed"]:
            repeat(report)
        else:
            run([name for name in arguments if name != "--short"], "--short" in arguments, report)
    except builds.BuildError as error:
        report.fail(f"the build has failed: {error}")
    except KeyboardInterrupt:
        report.fail("the run was stopped")
        report.finish(remaining_parts(arguments, report))
        return STOPPED
    return report.finish(remaining_parts(arguments, report))


def stop(*_: object) -> None:
    """Ends the run by way of an exception, because the jobs have process groups of their own and get no signal."""
    # A second signal would leave jobs running. `timeout` sends one to its child, and another to its process group.
    for number in SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    raise KeyboardInterrupt


if __name__ == "__main__":
    for number in SIGNALS:
        signal.signal(number, stop)
    sys.exit(main(sys.argv[1:]))
