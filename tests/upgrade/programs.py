"""Builds the programs of earlier releases from the history of the repository.

If the variable UPGRADE_PROGRAMS names a folder, the programs `nacre-COMMIT` in it are used and nothing is built.
"""

import os
import re
import shutil
import subprocess
import tempfile
import threading
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
# A release never changes, so all clones of the repository share its program.
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "nacre-tests")
PROFILES = re.compile(r"^\[profile\.dev\b.*?(?=^\[|\Z)", re.MULTILINE | re.DOTALL)
BUILDING = threading.Lock()


class NoHistory(Exception):
    """The source code of a release is not available."""


class Release(NamedTuple):
    commit: str
    level: int

    def has_grpc(self):
        return self.level >= 2

    def program(self):
        """Returns the path of the program, and builds it if necessary."""
        name = f"nacre-{self.commit}"
        if folder := os.environ.get("UPGRADE_PROGRAMS"):
            return Path(folder, name).resolve(strict=True)
        with BUILDING:
            if not (CACHE / name).exists():
                build(self.commit, name)
        return CACHE / name


def releases():
    """Returns all releases, beginning with the oldest."""
    lines = [line.split() for line in (HERE / "releases").read_text().splitlines() if not line.startswith("#")]
    return [Release(commit, int(level)) for commit, level in lines]


def build(commit, name):
    try:
        archive = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True).stdout
    except (FileNotFoundError, subprocess.CalledProcessError) as error:
        raise NoHistory(f"git or the commit {commit} is missing; a full clone of the repository has it") from error
    print(f"   building {name}", flush=True)
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as source:
        subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
        # The build shares the target folder with the current code. Another package name keeps their files apart.
        manifest, lock = Path(source, "Cargo.toml"), Path(source, "Cargo.lock")
        replace(manifest, '[package]\nname = "nacre"', f'[package]\nname = "{name}"\nautobins = false')
        replace(lock, 'name = "nacre"', f'name = "{name}"')
        # The dependencies of an example have the same features as those of tests, so `cargo test` has built them.
        replace(manifest, '[[bin]]\nname = "nacre"', f'[[example]]\nname = "{name}"')
        # They also need the same profile.
        profiles = "".join(PROFILES.findall((ROOT / "Cargo.toml").read_text()))
        manifest.write_text(PROFILES.sub("", manifest.read_text()) + profiles.replace(".nacre]", f".{name}]"))
        command = ["cargo", "build", "--locked", "--example", name, "--target-dir", TARGET]
        variables = {**os.environ, "CARGO_INCREMENTAL": "0", "SOURCE_COMMIT": commit}
        subprocess.run(command, cwd=source, env=variables, check=True)
        # The cache may be on another file system, and must never have a part of a program.
        Path(shutil.move(TARGET / "debug/examples" / name, source)).rename(CACHE / name)


def replace(file, old, new):
    text = file.read_text()
    if text.count(old) != 1:
        raise ValueError(f"{file.name} must contain {old!r} exactly once")
    file.write_text(text.replace(old, new))
