"""Says which jobs each part of the tests has, how heavy they are, and which of them belong to the short tier."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from fnmatch import fnmatchcase
from fractions import Fraction
from pathlib import Path

from builds import OPTIMIZED, SERVER
from job import LIGHT, Job, count_rust, count_script

# A job that takes longer than this hangs. The variable TEST_LIMIT_S replaces both limits.
RUST_LIMIT_S = float(os.environ.get("TEST_LIMIT_S", 420))
SCRIPT_LIMIT_S = float(os.environ.get("TEST_LIMIT_S", 1200))
# The short tier has only these items of the parts that are scripts. The first client uses HTTP and the second gRPC.
# Neither has to be compiled.
SHORT_ITEMS = {"interop": ["python-0.1.17", "python-3.2.0"], "kits": ["source"]}
# These jobs run in the quiet lane too. The stack `faults` measures times, and has 36 clients running at once.
QUIET_SCRIPTS = {"interop faults"}
# These jobs keep the network of the machine, because they ask for the newest versions of packages. They start no node.
ONLINE_SCRIPTS = {"kits crates"}
# The cores that a heavy job needs, by the first pattern that matches its name.
WEIGHTS = {
    # These run Wine. The kits start JVMs under it.
    "systems kits": 2,
    "systems *": 1,
    # These run Chromium.
    "console *": 1,
    "logins *": 1,
    # These build an image, and most of them run the control plane of Kubernetes.
    "containers *": 1,
    # These run the stories of three releases at once, each with several JVMs.
    "upgrade cluster": 2,
    "upgrade single": 2,
    # This compiles nacre.
    "kits rust": 2,
    # These run one JVM.
    "interop java-*-canary*": 0.5,
    "interop java-*-watch*": 0.5,
    "interop java-maintainer": 0.5,
    "interop passwords": 0.5,
    # These run several JVMs.
    "interop defects": 2,
    "interop deploy": 2,
    "interop faults": 2,
    "interop downtime": 1,
    "interop dubbo-*": 1,
    "interop empty-node": 1,
    "interop java-*": 1,
    "interop lost-disk": 1,
    "interop one-port": 1,
    "interop secrets": 1,
    "interop sentinel-*": 1,
    "interop spring-*": 1,
    "kits jar": 1,
    "proxies *": 1,
    "upgrade remote-*": 1,
}
# Clippy comes last, because it is the one that can use several cores when the tests have ended.
LINTERS = ["rustfmt", "promtool", "shellcheck", "ruff", "eslint", "mypy", "checkstyle", "rustdoc", "clippy"]


def items(part: str) -> list[str]:
    """Returns all items of a part that is a script. Each is an argument of that script, and becomes a job."""
    if part == "interop":
        return sorted(story.parent.name for story in Path("tests/interop").glob("*/story") if os.access(story, os.X_OK))
    if part in ("console", "logins"):
        return sorted(map(str, Path("tests", part).glob("*.test.mjs")))
    if part == "guides":
        guides = sorted(Path("src/guide").glob("*.md"))
        return ["README.md", *(str(guide) for guide in guides if has_commands(guide.read_text()))]
    if part == "systems":
        return sorted(file.stem for file in Path("tests/systems/items").glob("*.py"))
    if part == "containers":
        return sorted(file.stem.removeprefix("test_") for file in Path("tests/containers").glob("test_*.py"))
    if part == "upgrade":
        return ["cluster", "single", "scripts", "remote-undecided", "remote-property", "remote-variable"]
    return {"proxies": ["nginx", "haproxy"], "kits": ["jar", "wheel", "source", "others", "rust", "crates"]}[part]


def has_commands(guide: str) -> bool:
    """Whether the text has a block that tests/guides/commands.py runs."""
    return any(not line.startswith("<!-- not run: ") for line in re.findall(r"^(.*)\n```sh$", guide, re.MULTILINE))


def job_name(part: str, item: str) -> str:
    return f"{part} {Path(item).name}"


def weight_of(name: str) -> Fraction:
    return next((Fraction(cores) for pattern, cores in WEIGHTS.items() if fnmatchcase(name, pattern)), LIGHT)


def script_jobs(part: str, chosen: list[str]) -> list[Job]:
    script = ["bash", f"tests/{part}/run", "--server-bin", str(SERVER)]
    jobs = []
    for item in chosen:
        name = job_name(part, item)
        is_isolated = name not in ONLINE_SCRIPTS
        jobs.append(Job(name, [*script, item], SCRIPT_LIMIT_S, count_script, is_isolated, weight_of(name)))
    return jobs


def rust_jobs(programs: dict[str, str]) -> list[Job]:
    """Returns a job for each test. The tests of the real program come first, because they take longest."""
    jobs = []
    for name, program in sorted(programs.items(), key=lambda item: (item[0] != "it", item[0] == "lib", item[0])):
        if name.startswith("bench "):
            jobs.append(Job(name, [program], RUST_LIMIT_S))
            continue
        listed = subprocess.run([program, "--list"], stdout=subprocess.PIPE, text=True, check=True).stdout
        for test in (line.removesuffix(": test") for line in listed.splitlines() if line.endswith(": test")):
            jobs.append(Job(f"{name} {test}", [program, "--exact", test, "--nocapture"], RUST_LIMIT_S, count_rust))
    return jobs


def is_quiet(job: Job, quiet: set[str]) -> bool:
    return job.name in QUIET_SCRIPTS or job.name.replace(" ", ":").rpartition(":")[2] in quiet


def without_slow(jobs: list[Job], slow: set[str]) -> tuple[list[Job], list[str]]:
    """Returns the jobs that none of these lines of slow.txt names, and the lines that name no job."""
    named: set[str] = set()
    unused = []
    for line in sorted(slow):
        program, _, text = line.partition(" ")
        found = {job.name for job in jobs if job.name.startswith(f"{program} ") and text in job.name[len(program) :]}
        named |= found
        if not found:
            unused.append(line)
    return [job for job in jobs if job.name not in named], unused


def read_list(name: str) -> set[str]:
    """Returns the lines of a file in this folder, without its comments."""
    lines = Path(__file__).with_name(name).read_text().splitlines()
    return {line for line in lines if line and not line.startswith("#")}


def background_jobs(parts: list[str], is_short: bool) -> list[Job]:
    """Returns the jobs that only get the processor time that no test wants. They open no port."""
    jobs = []
    if "lint" in parts:
        for linter in LINTERS:
            command = ["nice", "-n", "19", "bash", "tests/lint/run", linter]
            jobs.append(Job(f"lint {linter}", command, 3 * SCRIPT_LIMIT_S, is_isolated=False))
    if "rust" in parts and not is_short:
        command = ["nice", "-n", "19", "cargo", "test", "--locked", "--doc", *OPTIMIZED]
        jobs.append(Job("examples in the documentation", command, 3 * SCRIPT_LIMIT_S, count_rust))
    return jobs


def own_job() -> Job:
    """Returns the job that tests this runner."""
    command = [sys.executable, "-B", str(Path(__file__).with_name("own_tests.py"))]
    return Job("runner", command, RUST_LIMIT_S, count_script)
