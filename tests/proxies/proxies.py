"""Runs Debian's nginx and HAProxy with the files in conf/, between real Java clients and three nodes with logins.

Each proxy gets its own cluster and its own network, and both are tested side by side. story.py has the checks.
Without root, Java, Maven or the proxy, a test is skipped, but with CI=true that is a failure.
"""

import argparse
import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import java
from programs import TARGET
from network import PROXIES

UNSHARE = ["unshare", "--net", "--mount"]
LIMIT_S = 300


def obstacle(name):
    """Returns the reason why this proxy can't be tested here, or None."""
    if subprocess.run(["sh", "-c", '"$@" ip link set lo up', "sh", *UNSHARE], capture_output=True).returncode != 0:
        return "no network namespace can be made (needs root, ip and unshare)"
    for file in PROXIES[name].needs:
        if not Path(file).exists():
            return f"{file} is missing"
    try:
        java.require()
    except java.NoJava as error:
        return str(error)
    return None


def run_story(program, name):
    """Returns the output of the story for this proxy. Each check has a line that begins with PASS, FAIL or SKIP."""
    if reason := obstacle(name):
        return [f"{'FAIL' if os.environ.get('CI') == 'true' else 'SKIP'} {name}: {reason}"]
    story = Path(__file__).with_name("story.py")
    command = ["timeout", "--foreground", str(LIMIT_S), *UNSHARE, sys.executable, "-B", story, name, program]
    ended = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    lines = ended.stdout.splitlines()
    if ended.returncode != 0:
        lines.append(f"FAIL {name}: the story has ended with status {ended.returncode}")
    return lines


def main():
    parser = argparse.ArgumentParser(
        "tests/proxies/run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--server-bin", type=Path, default=TARGET / "debug/nacre", help="the program of the nodes")
    parser.add_argument("--prepare", action="store_true", help="only build the clients")
    parser.add_argument("proxies", nargs="*", default=list(PROXIES), metavar="PROXY", help=" or ".join(PROXIES))
    flags = parser.parse_args()
    if not set(flags.proxies) <= set(PROXIES):
        parser.error(f"the proxies are {', '.join(PROXIES)}")
    # The stories can't download the clients, because no packet leaves their networks.
    if not all(map(obstacle, flags.proxies)):
        for version in (java.HTTP_VERSION, java.GRPC_VERSION):
            java.class_path(version)
    if flags.prepare:
        return 0
    if not flags.server_bin.is_file():
        parser.error(f"there is no program at {flags.server_bin}; `cargo build` makes one")

    counts = Counter()
    with ThreadPoolExecutor() as pool:
        for lines in pool.map(partial(run_story, flags.server_bin.resolve()), flags.proxies):
            print(*lines, sep="\n")
            counts.update(line.partition(" ")[0] for line in lines)
    skipped = f", {counts['SKIP']} skipped" if counts["SKIP"] else ""
    print(f"{counts['PASS']} passed, {counts['FAIL']} failed{skipped}")
    return 1 if counts["FAIL"] else 0


if __name__ == "__main__":
    sys.exit(main())
