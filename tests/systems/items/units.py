"""Runs the unit tests of the modules that work with files and processes, built for Windows."""

import os

from harness import list_tests, run_tests
from nodes import that

PROGRAMS = ["units"]
FILTERS = ["os::", "store::", "journal::", "backup::", "telemetry::", "node::"]
# Random cases vary the logic, which is the same on all systems. So a few are enough, and Wine makes each one slow.
FEWER_CASES = {"SIM_SEEDS": "2", "PROPTEST_CASES": "4", "STORE_DAMAGE_ROUNDS": "10"}


def the_unit_tests_pass(place):
    program = place.wine.wrapper(place.programs["units"])
    names = list_tests(program)
    for text in FILTERS:
        that(any(text in name for name in names), f"no unit test has {text} in its name")
    return run_tests(program, FILTERS, {name: os.environ.get(name, value) for name, value in FEWER_CASES.items()})


STORIES = [the_unit_tests_pass]
