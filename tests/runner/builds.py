"""Builds nacre and its tests, and shares the build of the dependencies between the clones on one machine.

A new clone begins with a copy of the compiled dependencies that an earlier run has left in the user's cache. Every run
leaves them there, also those that plain `cargo test` has built in its clone. Cargo checks them like any others, and
compiles what doesn't fit. Nothing that is compiled from the repository is shared.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
SERVER = TARGET / "debug/nacre"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "nacre-tests")
# The slow tests run the program or simulate clusters, for which optimized code needs a fraction of the processor time.
OPTIMIZED = ["--config", "profile.dev.package.nacre.opt-level=1"]
# These files of cargo belong to the dependencies, except for those with nacre's name.
SHARED = (".fingerprint/*", "build/*", "deps/*.rlib", "deps/*.rmeta", "deps/*.so", "deps/*.dylib", "deps/*.d")
OWN = re.compile(r"(lib)?nacre[-_]")


class BuildError(Exception):
    """Cargo has failed, and has printed why."""


def build(arguments: list[str]) -> dict[str, str]:
    """Builds tests, and returns the path of each of their programs by a short name."""
    command = ["cargo", "test", "--locked", "--no-run", "--message-format=json-render-diagnostics", *arguments]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise BuildError(" ".join(command))
    programs = {}
    for message in map(json.loads, done.stdout.splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            name, (kind, *_) = message["target"]["name"], message["target"]["kind"]
            programs[{"test": name, "bench": f"bench {name}"}.get(kind, kind)] = message["executable"]
    return programs


def plain_tests() -> dict[str, str]:
    """Builds the program and all tests but the benchmarks, not optimized. `cargo test` uses the same files."""
    return build(["--lib", "--bins", "--test", "*"])


def unit_tests() -> dict[str, str]:
    return build(["--lib"])


def other_tests() -> dict[str, str]:
    # Only the benchmarks with `test = true` check themselves when they run without `--bench`.
    manifest = Path("Cargo.toml").read_text()
    benches = re.findall(r'^\[\[bench]]\nname = "(\w+)".*\n(?:\w.*\n)*?test = true', manifest, re.M)
    return build([*OPTIMIZED, "--bins", "--test", "*", *(f"--bench={name}" for name in benches)])


def server() -> None:
    """Builds only the program. `cargo build` would compile the dependencies anew, with fewer features."""
    build([*OPTIMIZED, "--test", "cli"])


def last_release() -> None:
    """Builds the last release, which the robustness test runs. Its job has neither the time nor a network to build."""
    # Without the git history this fails, and that test then counts as skipped.
    command = [sys.executable, "-B", "-c", "import programs; programs.releases()[-1].program()"]
    subprocess.run(command, cwd="tests/upgrade", check=False)


def take_dependencies() -> None:
    """Gives a new clone the latest shared build."""
    shared = sorted(CACHE.glob("dependencies-*"), key=os.path.getmtime)
    if not shared or (TARGET / "debug/deps").exists():
        return
    try:
        shutil.copytree(shared[-1], TARGET / "debug", symlinks=True, dirs_exist_ok=True)
    except OSError as error:
        print(f"== the dependencies are built anew, because {shared[-1]} can't be copied: {error}")
        for part in {pattern.partition("/")[0] for pattern in SHARED}:
            shutil.rmtree(TARGET / "debug" / part, ignore_errors=True)


def share_dependencies() -> None:
    """Replaces the shared build, unless it has as many of the same dependencies, from the same compiler."""
    compiler = subprocess.run(["rustc", "-vV"], capture_output=True, check=True).stdout
    inputs = b"".join(Path(file).read_bytes() for file in ("Cargo.toml", "Cargo.lock", ".cargo/config.toml"))
    shared = CACHE / f"dependencies-{hashlib.sha256(compiler + inputs).hexdigest()[:16]}"
    if count_units(shared) >= count_units(TARGET / "debug"):
        return
    try:
        CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
            copy_dependencies(Path(scratch, "new"))
            # Each folder changes its name at once, so that no other run finds a part of it.
            for old in CACHE.glob("dependencies-*"):
                with contextlib.suppress(FileNotFoundError):
                    old.rename(Path(scratch, old.name))
            Path(scratch, "new").rename(shared)
    except OSError as error:
        print(f"== the build of the dependencies can't be shared: {error}")


def count_units(build: Path) -> int:
    """Counts what cargo has finished of the dependencies. Tests, clippy and rustdoc each need units of their own."""
    return sum(not OWN.match(file.parent.name) for file in build.glob(".fingerprint/*/*.json"))


def copy_dependencies(to: Path) -> None:
    for pattern in SHARED:
        folder = to / pattern.partition("/")[0]
        folder.mkdir(parents=True, exist_ok=True)
        for path in (TARGET / "debug").glob(pattern):
            if OWN.match(path.name):
                continue
            if path.is_dir():
                shutil.copytree(path, folder / path.name, symlinks=True)
            else:
                shutil.copy2(path, folder)
