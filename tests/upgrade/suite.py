"""Upgrades running nodes of releases in tests/upgrade/releases to the current program.

The releases are the oldest, the latest, and the last one with a lower format level than the latest.

    single    A node is killed under a Java client 1.4.8, and the current program is started in its place.
    cluster   Three members are replaced under Java clients and a writer of persistent data. Those of the latest
              release are replaced one by one. Those of an earlier release are all killed, and then replaced.
    scripts   The scripts of users run with each release that has their commands, and with the current program.
              Their results and exit codes must be the same. This needs no Java.
    remote-property, remote-variable, remote-undecided
              A node of 0.7.0 has Java and Python clients on other machines. It is upgraded with one of the two settings
              that let them in, or with none. These need root.
    large     A folder with many instances is opened, and time and memory are printed. It only runs if it is named.

The earlier programs are built from the git history and kept in ~/.cache/nacre-tests/. Without that history, the tests
are skipped. If the variable UPGRADE_PROGRAMS names a folder with programs `nacre-COMMIT`, these are used instead.
Without Java and Maven the tests are skipped too, but with CI=true that is a failure.
"""

import argparse
import os
import subprocess
import sys
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import cluster
import java
import large
import remote
import scripts
from nodes import that
from programs import ROOT, TARGET, NoHistory, releases


def upgrade_single(release, program):
    """Runs the client's story from tests/interop. It fails if a list is short or the client registers again."""
    java.require()
    command = ["bash", ROOT / "tests/interop/run", "--server-bin", program, f"java-{java.HTTP_VERSION}"]
    variables = {**os.environ, "INTEROP_FIRST_SERVER_BIN": str(release.program())}
    story = subprocess.run(command, env=variables, stdout=subprocess.PIPE, text=True, check=False)
    for line in story.stdout.splitlines():
        if not line.startswith("PASS "):
            print(f"   {line}")
    that(story.returncode == 0, "the story of the client has failed")


def outcome(test, release, program):
    """Runs one test and returns PASS, FAIL or SKIP."""
    try:
        test(release, program)
    except NoHistory as error:
        print(f"   {error}")
        return "SKIP"
    except (java.NoJava, remote.NoMachines) as error:
        print(f"   {error}")
        return "FAIL" if os.environ.get("CI") == "true" else "SKIP"
    except Exception:
        traceback.print_exc()
        return "FAIL"
    return "PASS"


def report(tests, program, release, name):
    began = time.monotonic()
    result = outcome(tests[name], release, program)
    print(f"{result} {name} from {release.commit} ({time.monotonic() - began:.0f} s)")
    return result


def usual_releases():
    """The latest release may have the level of the current program, so an earlier one tests a change of the level."""
    oldest, *between, latest = releases()
    lower = [release for release in between if release.level < latest.level]
    return [oldest, lower[-1], latest]


def releases_for(test, chosen):
    """Returns the releases that a test runs with. `chosen` has the one that the user has named, if any."""
    if test in remote.TESTS:
        return [release for release in chosen or releases() if release.commit == remote.RELEASE]
    if test == "scripts":
        return [release for release in chosen or releases() if scripts.scripts_of(release)]
    return chosen or usual_releases()


def prepare(chosen):
    remote.prepare()
    subprocess.run(["bash", ROOT / "tests/interop/run", "--prepare", f"java-{java.HTTP_VERSION}"], check=True)
    for test in ("cluster", "scripts", *remote.TESTS):
        for release in releases_for(test, chosen):
            release.program()


def main():
    parser = argparse.ArgumentParser(
        "tests/upgrade/run", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--server-bin", type=Path, default=TARGET / "debug/nacre", help="the current program")
    known = {release.commit: release for release in releases()}
    parser.add_argument("--release", choices=known, help="test this release instead")
    parser.add_argument("--instances", type=int, default=1_000_000, help="for `large` (default: %(default)s)")
    parser.add_argument("--prepare", action="store_true", help="only build the earlier programs and the clients")
    tests = {"single": upgrade_single, "cluster": cluster.upgrade, "scripts": scripts.compare}
    tests |= remote.TESTS
    parser.add_argument("tests", nargs="*", default=list(tests), metavar="TEST")
    flags = parser.parse_args()
    chosen = [known[flags.release]] if flags.release else []
    if flags.prepare:
        prepare(chosen)
        return 0
    tests["large"] = partial(large.upgrade, flags.instances)
    if not set(flags.tests) <= set(tests):
        parser.error(f"the tests are {', '.join(tests)}")
    if not flags.server_bin.is_file():
        parser.error(f"there is no program at {flags.server_bin}; `cargo build` makes one")

    sys.stdout.reconfigure(line_buffering=True)
    run = partial(report, tests, flags.server_bin.resolve())
    # These tests wait most of the time, so they run side by side. The measurement needs the machine for itself.
    with ThreadPoolExecutor() as pool:
        names = set(flags.tests) - {"large"}
        started = [pool.submit(run, release, name) for name in names for release in releases_for(name, chosen)]
    counts = Counter(test.result() for test in started)
    if "large" in flags.tests:
        counts.update(run(release, "large") for release in releases_for("large", chosen))
    skipped = f", {counts['SKIP']} skipped" if counts["SKIP"] else ""
    print(f"{counts['PASS']} passed, {counts['FAIL']} failed{skipped}")
    return 1 if counts["FAIL"] else 0


if __name__ == "__main__":
    sys.exit(main())
