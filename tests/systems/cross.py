"""Builds the programs that the items need, and finds them again.

`--prepare` builds, and the items run later without a network. So each build leaves a note in target/systems/notes/,
with the paths of its programs or with the reason why its tools can't be had. A failed build leaves no note, so no item
can pass with an older program.
"""

import functools
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import builds
from nodes import that

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
NOTES = TARGET / "systems/notes"
# conf/cross ends with this status if it can't install its tools.
NO_TOOLS = 3


class Missing(Exception):
    """A tool can't be had, so the tests that need it are skipped."""


def require(*commands):
    if missing := [command for command in commands if not shutil.which(command)]:
        raise Missing(f"no {', '.join(missing)}")


def cargo(platform, *arguments):
    """Runs a command of cargo for another system, and returns its standard output."""
    command = [sys.executable, "conf/cross", platform, *arguments]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode == NO_TOOLS:
        raise Missing(f"conf/cross has no tools for {platform}")
    done.check_returncode()
    return done.stdout


def for_windows():
    # Cargo only builds the program itself along with a test from tests/, and `tidy` is the smallest one.
    targets = ["--lib", "--test", "tidy"]
    output = cargo("x86_64-windows", "test", "--no-run", *targets, "--message-format=json-render-diagnostics")
    messages = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    by_kind = {message["target"]["kind"][0]: message["executable"] for message in messages if message.get("executable")}
    return {"windows": by_kind["bin"], "units": by_kind["lib"]}


def for_macos():
    cargo("aarch64-macos", "build", "--bin", "nacre")
    cargo("aarch64-macos", "check", "--all-targets")
    return {"macos": str(TARGET / "systems/build/aarch64-apple-darwin/debug/nacre")}


def for_linux():
    """Builds tests/it with the settings of tests/runner. Other settings would replace the program under its tests."""
    return {"harness": builds.build([*builds.OPTIMIZED, "--test", "it"])["it"]}


# The build that makes each program.
BUILDS = {"windows": for_windows, "units": for_windows, "macos": for_macos, "harness": for_linux}


def note_of(build):
    return NOTES / f"{build.__name__}.json"


@functools.cache
def make(build):
    """Runs a build once, and notes its result."""
    NOTES.mkdir(parents=True, exist_ok=True)
    note_of(build).unlink(missing_ok=True)
    try:
        result = build()
    except Missing as reason:
        result = {"missing": str(reason)}
    except (subprocess.CalledProcessError, builds.BuildError) as error:
        print(f"FAIL the build has failed: {error}")
        return
    note_of(build).write_text(json.dumps(result))


def find(name):
    """Returns the path of a program that `make` has built."""
    note = note_of(BUILDS[name])
    that(note.exists(), f"the program `{name}` is not built: `tests/systems/run --prepare` has failed, or has not run")
    result = json.loads(note.read_text())
    if "missing" in result:
        raise Missing(result["missing"])
    return Path(result[name])
