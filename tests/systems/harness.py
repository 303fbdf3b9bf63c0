"""Runs Rust tests and counts their results. Those of tests/it run on Linux, and start the program for Windows."""

import re
import subprocess

from job import Count, count_rust
from nodes import that
from wine import plain_variables, starts


def echo(command, variables):
    """Runs a command, and returns its status and its output. The output is also shown at once, in case it hangs."""
    lines = []
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "errors": "replace"}
    with subprocess.Popen(command, env={**plain_variables(), **variables}, **options) as process:
        for line in process.stdout:
            print(f"   {line}", end="")
            lines.append(line)
    return process.returncode, "".join(lines)


def list_tests(program):
    listed = subprocess.check_output([program, "--list"], text=True)
    return re.findall(r"^(\S+): test$", listed, re.MULTILINE)


def run_tests(program, arguments, variables):
    """Returns the count of a program of tests. For Rust, a test that skips itself has passed."""
    status, output = echo([program, *arguments], variables)
    count = count_rust(output)
    that(count != Count(), f"the tests have ended with status {status}, and without a result")
    that(status == 0 or count.failed, f"the tests have ended with status {status}")
    skipped = min(count.passed, len(set(re.findall(r"SKIPPED: (\S+)", output))))
    return count + Count(passed=-skipped, skipped=skipped)


def against_windows(place, *beginnings):
    """Runs the tests of tests/it whose names have these beginnings, with the program for Windows."""
    program = place.programs["harness"]
    names = list_tests(program)
    for beginning in beginnings:
        that(any(name.startswith(beginning) for name in names), f"tests/it has no test {beginning}")
    chosen = [name for name in names if name.startswith(beginnings)]
    variables = {"TEST_PROGRAM": str(place.windows), "UNDER_WINE": "1"}
    count = run_tests(program, ["--exact", "--test-threads=2", *chosen], variables)
    that(starts(place.windows).read_text(), "the tests have not started the program for Windows")
    return count
