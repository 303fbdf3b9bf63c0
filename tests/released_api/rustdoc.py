"""Lets rustdoc describe the library of a release as JSON.

The JSON output is unstable, so RUSTC_BOOTSTRAP unlocks it, and a new version of Rust may need changes in these scripts.
"""

import json
import os
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any

Json = Any

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
TARGET_SECTIONS = re.compile(r"^\[+(?:lib|bin|bench|test)\].*?(?=^\[)", re.MULTILINE | re.DOTALL)
# The dependencies of an example have the same features as those of tests, so clippy has checked them already.
EXAMPLE = '\n[[example]]\nname = "nacre"\npath = "src/lib.rs"\ncrate-type = ["lib"]\n'
OPTIONS = ["-Zunstable-options", "--output-format=json", "--document-hidden-items", "--cap-lints=allow"]


def describe(commit: str) -> Json:
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        manifest = Path(folder, "Cargo.toml")
        manifest.write_text(manifest_for(manifest.read_text()))
        Path(folder, "Cargo.lock").write_bytes((ROOT / "Cargo.lock").read_bytes())
        command = ["cargo", "rustdoc", "--example", "nacre", "--target-dir", str(TARGET), "--", *OPTIONS]
        # If cargo saw RUSTC_BOOTSTRAP, it would build many dependencies anew. So only rustdoc gets the variable.
        unlocked = Path(folder, "unlocked-rustdoc")
        unlocked.write_text('#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n')
        unlocked.chmod(0o755)
        variables = {**os.environ, "RUSTDOC": str(unlocked), "BUILT_FROM_COMMIT": commit}
        subprocess.run(command, cwd=folder, env=variables, check=True)
    return json.loads((TARGET / "doc/nacre.json").read_text())


def manifest_for(released: str) -> str:
    """Returns the current manifest with the library as an example, and with dependencies that only the release has."""
    current = (ROOT / "Cargo.toml").read_text()
    dropped = "".join(f"{line}\n" for name, line in dependencies(released).items() if name not in dependencies(current))
    manifest = TARGET_SECTIONS.sub("", current).replace("[dependencies]\n", f"[dependencies]\n{dropped}")
    return manifest.replace('build = "src/build.rs"', "autolib = false\nautobins = false") + EXAMPLE


def dependencies(manifest: str) -> dict[str, str]:
    section = manifest.split("[dependencies]\n")[1].split("\n[")[0]
    return {line.split()[0]: line for line in section.splitlines() if line[:1].isalpha()}


def variant_of(value: Json) -> tuple[str, Json]:
    """Returns the name and the content of a value of one of rustdoc's enums."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))
