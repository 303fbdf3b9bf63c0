"""Runs the story of a real gRPC client from tests/interop, which includes kills of the node."""

import subprocess

from cross import Missing
from harness import echo
from job import Count, count_script
from nodes import that
from wine import starts

PROGRAMS = ["windows"]
INTEROP = ["bash", "tests/interop/run"]
STACK = "python-3.2.0"


def prepare():
    subprocess.run([*INTEROP, "--prepare", STACK], check=True)


def a_real_client_works_across_kills(place):
    status, output = echo([*INTEROP, "--server-bin", place.windows, STACK], {})
    count = count_script(output)
    if count == Count(skipped=1):
        raise Missing(f"the stack {STACK} can't run here")
    that(count.failed or (status == 0 and count.passed), f"the story has ended with status {status} and {count}")
    that(count.failed or len(starts(place.windows).read_text().split()) > 1, "the story has not restarted the node")
    return count


STORIES = [a_real_client_works_across_kills]
