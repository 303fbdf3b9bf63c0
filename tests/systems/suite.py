"""Runs the program for Windows under Wine, and examines the program for macOS.

Each file in tests/systems/items/ is an item. It names the programs that it needs in PROGRAMS, and its tests in STORIES.
A story is a function that gets a `wine.Place`. It counts as one test, unless it returns a count of its own. An item
that has to download something does so in a function `prepare`.

`--prepare` builds the programs, with conf/cross. A flag that names a program replaces that build. An item whose tools
can't be had is skipped, but with CI=true that is a failure.
"""

import argparse
import contextlib
import importlib
import os
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

import cross
import wine
from job import Count

FILES = sorted(Path(__file__).with_name("items").glob("*.py"))
ITEMS = {file.stem: importlib.import_module(f"items.{file.stem}") for file in FILES}
FLAGS = {
    "windows": "the program for Windows",
    "units": "its unit tests",
    "macos": "the program for macOS",
    "harness": "the tests of tests/it, for Linux",
}


def needs_wine(item):
    return not {"windows", "units"}.isdisjoint(item.PROGRAMS)


def find_programs(item, given):
    if needs_wine(item):
        cross.require(*wine.TOOLS)
    return {"server": given["server"], **{name: given.get(name) or cross.find(name) for name in item.PROGRAMS}}


def prepare(item, given):
    if needs_wine(item):
        cross.require(*wine.TOOLS)
    for name in item.PROGRAMS:
        if name not in given:
            cross.make(cross.BUILDS[name])
            cross.find(name)
    if hasattr(item, "prepare"):
        item.prepare()
    return Count()


def tell(story, programs, prefix):
    """Runs one story in a new place."""
    with tempfile.TemporaryDirectory() as folder:
        place = wine.Place(Path(folder), programs, prefix)
        try:
            return story(place) or Count(passed=1)
        except Exception:
            place.show_logs()
            raise
        finally:
            place.close()


def run(item, given, only):
    stories = [story for story in item.STORIES if only in story.__name__]
    programs = find_programs(item, given)
    total = Count()
    with wine.booted() if needs_wine(item) else contextlib.nullcontext() as prefix:
        for story in stories:
            began = time.monotonic()
            count = outcome(tell, story, programs, prefix)
            result = "FAIL" if count.failed else "PASS" if count.passed else "SKIP"
            print(f"{result} {story.__name__} ({time.monotonic() - began:.0f} s)")
            total += count
    return total


def outcome(step, *arguments):
    """Returns the count of a step, or that of its failure."""
    try:
        return step(*arguments)
    except cross.Missing as reason:
        print(f"SKIPPED: {reason}")
        return Count(failed=1) if os.environ.get("CI") == "true" else Count(skipped=1)
    except Exception:
        traceback.print_exc()
        return Count(failed=1)


def main():
    summaries = "".join(f"\n  {name:14} {item.__doc__.splitlines()[0]}" for name, item in ITEMS.items())
    parser = argparse.ArgumentParser(
        "tests/systems/run",
        description=__doc__,
        epilog=f"items:{summaries}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    path = {"type": lambda text: Path(text).resolve(), "metavar": "PATH"}
    default = cross.TARGET / "debug/nacre"
    parser.add_argument("--server-bin", dest="server", default=default, help="the program for Linux", **path)
    for name, meaning in FLAGS.items():
        parser.add_argument(f"--{name}-bin", dest=name, help=meaning, **path)
    parser.add_argument("--prepare", action="store_true", help="only download and build")
    parser.add_argument("--only", default="", metavar="TEXT", help="only run the stories with this text in their names")
    parser.add_argument("items", nargs="*", default=list(ITEMS), metavar="ITEM")
    flags = parser.parse_args()
    if unknown := set(flags.items) - set(ITEMS):
        parser.error(f"no such item: {unknown.pop()}")
    if not any(flags.only in story.__name__ for name in flags.items for story in ITEMS[name].STORIES):
        parser.error(f"no story has `{flags.only}` in its name")
    given = {name: getattr(flags, name) for name in ("server", *FLAGS) if getattr(flags, name)}

    os.chdir(cross.ROOT)
    sys.stdout.reconfigure(line_buffering=True)
    # Wine's server is no child of this process, so a signal must end it by way of an exception.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(130))
    total = Count()
    for name in flags.items:
        print(f"== {name}")
        total += outcome(prepare, ITEMS[name], given) if flags.prepare else outcome(run, ITEMS[name], given, flags.only)
    print(total)
    return 1 if total.failed else 0


if __name__ == "__main__":
    sys.exit(main())
