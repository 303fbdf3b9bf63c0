"""Runs conf/smoke-test, which a release must pass on each system.

The runner for Windows unpacks the archive and kills the node with its own Python, so one story uses the Python for
Windows that the item `kits` installs.
"""

import subprocess
import sys
import tarfile
import zipfile

import cross
from nodes import that
from wine import windows_path

from items import kits

PROGRAMS = ["windows"]
SCRIPT = cross.ROOT / "conf/smoke-test"
prepare = kits.prepare


def expect(code, words, *arguments, python=sys.executable, script=SCRIPT):
    options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "errors": "replace"}
    done = subprocess.run([python, script, *arguments], check=False, **options)
    that(done.returncode == code and words in done.stdout, f"the status is {done.returncode}:\n{done.stdout}")


def the_archive_for_linux_passes(place):
    archive = place.folder / "nacre.tar.gz"
    with tarfile.open(archive, "w:gz", compresslevel=0, dereference=True) as packed:
        packed.add(place.linux, "nacre-1.2.3-x86_64-linux/nacre")
    expect(0, "has kept its instance", archive)


def the_binary_for_windows_passes_under_wine(place):
    expect(0, "has kept its instance", place.windows)


def the_archive_for_windows_passes_with_python_for_windows(place):
    python = kits.TOOLS / "windows/python.exe"
    cross.require("micromamba")
    that(python.exists(), "Python for Windows is missing: run `tests/systems/run --prepare`")
    archive = place.folder / "nacre.zip"
    with zipfile.ZipFile(archive, "w") as packed:
        packed.write(place.programs["windows"], "nacre-1.2.3-x86_64-windows/nacre.exe")
    on_windows = {"python": place.wine.wrapper(python), "script": windows_path(SCRIPT)}
    expect(0, "has kept its instance", windows_path(archive), **on_windows)


def a_node_that_forgets_fails(place):
    expect(1, "after the kill, the node lists []", "env", "NACRE_STORE_DURABILITY=off", place.linux)


def a_binary_that_does_not_run_fails(place):
    expect(1, "the node has ended by itself, with the status 1", "false", place.linux)
    expect(1, "is not a file", place.folder / "nacre-*-aarch64-macos.*")


STORIES = [
    the_archive_for_linux_passes,
    the_binary_for_windows_passes_under_wine,
    the_archive_for_windows_passes_with_python_for_windows,
    a_node_that_forgets_fails,
    a_binary_that_does_not_run_fails,
]
