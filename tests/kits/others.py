"""Tests what the guides offer to languages without a kit. The tests of the guides run the CI script."""

import os
import re
import shutil
import subprocess
import tempfile
from collections import Counter
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
ITEMS = ["others", "rust", "crates"]
COMMANDS = {"go": ["go", "test", "restart_test.go"], "js": ["node", "--test", "restart.test.cjs"]}
# Each defect is the error that it must cause, and the request that the guide's application then only sends once.
DEFECTS = {
    "not back: the instance 127.0.0.1:8080 of orders": "/ns/instance",
    "not back: a listener of orders.yaml": "/configs/listener",
}
# This comes before the application. The listener begins late, as with the libraries for Go and Python.
FAULTY_CURL = """curl() {{
  case "$*" in *{request}*) [ ! -e sent ] || return 1; touch sent ;; esac
  case "$*" in */listener*) [ -e late ] || {{ touch late; sleep 3; }} ;; esac
  command curl "$@"
}}
"""
USERS_OF_SQLITE = [("sqlx", "0.8"), ("sqlx", "0.9"), ("diesel", "2")]


def run(command, folder, **options):
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=1100, check=False, **options)
    return done.returncode, done.stdout + done.stderr


def block(page: str, language: str, start: str = "") -> str:
    """Returns the first block of a language in a page of the guide that has this `start`."""
    text = (ROOT / "src/guide" / page).read_text()
    return re.search(rf"^```{language}\n({re.escape(start)}.*?)^```", text, re.M | re.S)[1]


def example(work, program, language, error):
    command, source = COMMANDS[language], block("owned.md", language)
    subprocess.run(["sh", "-c", block("owned.md", "sh", "cat > orders.sh")], cwd=work, check=True)
    if error:
        (work / "orders.sh").write_text(FAULTY_CURL.format(request=DEFECTS[error]) + (work / "orders.sh").read_text())
        source = source.replace("= 60", "= 10")
    (work / command[-1]).write_text(source)
    (work / "nacre").symlink_to(program)
    code, output = run(command, work, env={**os.environ, "PATH": f"{work}{os.pathsep}{os.environ['PATH']}"})
    return (code != 0 and error in output) if error else code == 0, output


def embedded(work: Path) -> tuple[bool, str]:
    """Runs the example for Rust in a crate that only has the dependencies of the guide, in the versions of nacre's."""
    dependencies = block("kits.md", "toml").replace("../nacre", ROOT.as_posix())
    (work / "Cargo.toml").write_text(f'[package]\nname = "shop"\nedition = "2024"\n\n{dependencies}')
    (work / "tests").mkdir()
    (work / "tests/restart.rs").write_text(block("kits.md", "rust"))
    shutil.copy(ROOT / "Cargo.lock", work)
    variables = {"CARGO_TARGET_DIR": str(TARGET / "kits/rust"), "CARGO_PROFILE_DEV_DEBUG": "false"}
    code, output = run(["cargo", "test", "--offline"], work, env={**os.environ, **variables, "CARGO_INCREMENTAL": "0"})
    return code == 0 and " 1 passed" in output, output


def resolution(work, crate, version):
    manifest = shutil.copytree(HERE / "rust", work / "host", ignore=shutil.ignore_patterns("target")) / "Cargo.toml"
    further = f'[dependencies.{crate}]\nversion = "{version}"\nfeatures = ["sqlite"]\n'
    manifest.write_text(manifest.read_text().replace("../../..", str(ROOT)) + further)
    code, output = run(["cargo", "generate-lockfile", "--verbose", "--color=never"], manifest.parent)
    # Cargo names each crate of which it couldn't take the newest release.
    return code == 0 and not re.search(r"Adding (nacos-sdk|tokio) \S+ \(available", output), output


def test(item, program):
    if item == "crates":
        cases = [("cargo", resolution, user) for user in USERS_OF_SQLITE]
    elif item == "rust":
        cases = [("cargo", embedded, ())]
    else:
        cases = [(COMMANDS[name][0], example, (program, name, error)) for name in COMMANDS for error in ("", *DEFECTS)]
    count = Counter()
    for tool, check, arguments in cases:
        if not shutil.which(tool):
            print(f"{item} needs {tool}")
            count["failed" if os.environ.get("CI") == "true" else "skipped"] += 1
            continue
        with tempfile.TemporaryDirectory() as work:
            has_passed, output = check(Path(work), *arguments)
        if not has_passed:
            print(f"FAIL {check.__name__} {arguments}\n{output}")
        count["passed" if has_passed else "failed"] += 1
    return count
