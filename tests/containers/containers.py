"""Prepares the tests of this folder, and runs each item in a network of its own."""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import image
import programs
from programs import CACHE
from shell import ROOT, run
from test_manifest import RELEASE
from test_package import RELEASE_0_7_0, RELEASE_0_8_0

HERE = Path(__file__).resolve().parent
ITEMS = sorted(file.stem.removeprefix("test_") for file in HERE.glob("test_*.py"))
# tests/README.md names these versions.
PACKAGES = ["kubernetes-server=1.34", "kubernetes-client=1.34", "etcd=3.4", "kubernetes-helm=4.2", "docker-compose=5"]
PACKAGES += ["actionlint=1.7"]
TOOLS = CACHE / "-".join(["kubernetes", *(package.partition("=")[2] for package in PACKAGES)])
# No packet leaves these namespaces, and no process or mount outlives them.
ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]


def obstacle():
    """Returns why the tests can't run on this machine, if they can't."""
    needed = ["unshare", "ip", "buildah", "debootstrap", "openssl", "promtool", "docker-registry", "systemd-nspawn"]
    for program in needed if (TOOLS / "installed").exists() else [*needed, "micromamba"]:
        if not shutil.which(program):
            return f"{program} is missing"
    if "ID=debian" not in Path("/etc/os-release").read_text().split():
        return "the base of the image can only be made on Debian"
    if subprocess.run([*ISOLATED, "true"], capture_output=True, check=False).returncode:
        return "only root can make the networks and mounts of containers"
    return None


def prepare(items):
    if not (TOOLS / "installed").exists():
        run("micromamba", "create", "--yes", "--prefix", TOOLS, "--override-channels", "-c", "conda-forge", *PACKAGES)
        (TOOLS / "installed").touch()
    image.prepare()
    if "manifest" in items:
        RELEASE.program()
    if "package" in items:
        RELEASE_0_7_0.program()
        RELEASE_0_8_0.program()


def run_item(item, program):
    """Returns the numbers of the tests that have passed and failed."""
    with tempfile.TemporaryDirectory() as scratch:
        # No tool may find the cluster or the engine of whoever runs the tests.
        env = {"PATH": f"{TOOLS}/bin:{os.environ['PATH']}", "HOME": scratch, "TMPDIR": scratch}
        env |= {"XDG_CACHE_HOME": str(CACHE.parent), "SERVER_BIN": str(program)}
        env |= {"PYTHONPATH": f"{HERE}:{programs.HERE}", "UPGRADE_PROGRAMS": os.environ.get("UPGRADE_PROGRAMS", "")}
        command = [*ISOLATED, sys.executable, "-B", "-m", "unittest", "--verbose", f"test_{item}"]
        done = subprocess.run(command, cwd=ROOT, env=env, stderr=subprocess.PIPE, text=True, check=False)
    print(done.stderr, flush=True)
    passed = len(re.findall(r"^(.* \.\.\. )?ok$", done.stderr, re.MULTILINE))
    failed = len(re.findall(r"^(FAIL|ERROR): ", done.stderr, re.MULTILINE))
    return passed, failed or int(done.returncode != 0)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server-bin", type=Path, default=ROOT / "target/debug/nacre")
    parser.add_argument("--prepare", action="store_true")
    parser.add_argument("items", nargs="*", default=ITEMS, help=", ".join(ITEMS))
    arguments = parser.parse_args()
    if reason := obstacle():
        is_ci = os.environ.get("CI") == "true"
        print(f"SKIPPED: {reason}\n0 passed, {'1 failed' if is_ci else '0 failed, 1 skipped'}")
        return is_ci
    prepare(arguments.items)
    if arguments.prepare:
        return 0
    counts = [run_item(item, arguments.server_bin.resolve()) for item in arguments.items]
    passed, failed = map(sum, zip(*counts))
    print(f"{passed} passed, {failed} failed")
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
