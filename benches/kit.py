"""Measures what the kit for pytest adds to the start of a node: NACRE_PROGRAM=FILE pytest -qs benches/kit.py

Rounds with the program alone and with the fixture take turns. Both begin without data, and end when the node is ready.
"""

import os
import statistics
import sys
import time
from subprocess import DEVNULL, PIPE, Popen, check_output

import pytest

ROUNDS = 50
IMPORT = "import pytest, time; t = time.perf_counter(); import pytest_nacre.plugin; print(time.perf_counter() - t)"


@pytest.fixture(scope="module")
def times():
    found = {"alone": [], "fixture": []}
    yield found
    found["import, once"] = [float(check_output([sys.executable, "-c", IMPORT])) for _ in range(9)]
    medians = {way: 1000 * statistics.median(seconds) for way, seconds in found.items()}
    print()
    for way, seconds in found.items():
        print(f"{way:14}median {medians[way]:6.1f} ms, from {1000 * min(seconds):.1f} to {1000 * max(seconds):.1f}")
    print(f"the kit adds {medians['fixture'] - medians['alone']:.1f} ms to a start")


@pytest.mark.parametrize("way", ["alone", "fixture"] * ROUNDS)
def test_start(way, times, request, tmp_path):
    begin = time.perf_counter()
    if way == "fixture":
        assert request.getfixturevalue("nacre").pid
        times[way].append(time.perf_counter() - begin)
        return
    command = [os.environ["NACRE_PROGRAM"], "--owned", "--home", tmp_path]
    # A node takes time to compare variables with its properties, and the kit passes hardly any.
    with Popen(command, env={}, stdin=PIPE, stdout=PIPE, stderr=DEVNULL) as node:
        assert node.stdout.readline()
        times[way].append(time.perf_counter() - begin)
        node.kill()
