"""Compares what changes over gRPC cost two programs: python3 benches/changes.py PROGRAM BASELINE [--rounds 7]

`nacre load` shares the cores with the node, and is part of the same program. So the node of the baseline also gets the
load of the other program, which tells a faster tool from a faster node. The pairs take turns, each time with a new
node, and the figures are medians. This needs Linux, and a limit of more than 5,000 open files.
"""

import argparse
import json
import os
import subprocess
import tempfile
from collections import defaultdict
from pathlib import Path
from statistics import median
from typing import Any

CHURN = "--scenario churn --services 10 --instances 64 --connections 64 --warm-up 0s --duration 3s"
CROWD = "--grpc --services 500 --instances 10 --duration 100ms"


def children_s() -> float:
    """Returns the processor time of all child processes that have ended."""
    return sum(os.times()[2:4])


def run(node: str, tool: str, durability: str, load: str) -> tuple[dict[str, Any], float, float]:
    """Returns the report of a load, and the processor times of the node and the tool in seconds."""
    with tempfile.TemporaryDirectory() as home:
        command, pipe = [node, "--owned", "--home", home, "--durability", durability], subprocess.PIPE
        report, before = Path(home, "load.json"), children_s()
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL) as own:
            assert own.stdout
            server = "http://" + json.loads(own.stdout.readline())["address"]
            words = [tool, "load", "--server", server, "--json", str(report), *load.split()]
            subprocess.run(words, check=True, stdout=subprocess.DEVNULL)
            between = children_s()
        return json.loads(report.read_text()), children_s() - between, between - before


def measure(node: str, tool: str) -> dict[str, float]:
    figures = {}
    for protocol, flag in ("HTTP", ""), ("gRPC", " --grpc"):
        report, node_s, tool_s = run(node, tool, "off", CHURN + flag)
        total = report["total"]
        figures[f"{protocol}, changes per s"] = total["rate_per_s"]
        figures[f"{protocol}, us of the node"] = 1e6 * node_s / total["good"]
        figures[f"{protocol}, us of the tool"] = 1e6 * tool_s / total["good"]
    figures["gRPC as a share of HTTP"] = figures["gRPC, changes per s"] / figures["HTTP, changes per s"]
    report, _, _ = run(node, tool, "synced", CROWD)
    figures["5,000 clients register, s"] = report["returns"][0]["all_registered_ms"] / 1e3
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("baseline")
    parser.add_argument("--rounds", type=int, default=7)
    flags = parser.parse_args()
    pairs = {
        "program": (flags.program, flags.program),
        "only its tool": (flags.baseline, flags.program),
        "baseline": (flags.baseline, flags.baseline),
    }
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for _ in range(flags.rounds):
        for pair, (node, tool) in pairs.items():
            for name, value in measure(node, tool).items():
                rows[name][pair].append(value)
    print(" " * 26, *(f"{pair:>14}" for pair in pairs))
    for name, row in rows.items():
        print(f"{name:26}", *(f"{median(values):14,.2f}" for values in row.values()))


if __name__ == "__main__":
    main()
