"""Installs the kits as their users do, runs tests with them, and checks that no process and no folder is left.

  source   the kit for pytest, installed from a git repository, with NACRE_PROGRAM
  wheel    the wheel of conf/release, also with a real client for gRPC and the examples of the guide
  jar      the JAR of conf/release: with JUnit alone, with Spring Boot, in the example, and in the guide's project
  others   the guide's examples for Go and Node.js
  rust     the guide's example for Rust, which builds nacre anew
  crates   the versions of crates in an application that embeds a node; needs the network
"""

import argparse
import contextlib
import fcntl
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

import others

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
BUILD = TARGET / "kits"
PACK_KITS = ROOT / "conf/pack-kits"
# The examples of the guide get no other libraries than it names.
OF_GUIDE = re.search(r"\./src/kits/python (.*)", others.block("kits.md", "sh", "pip install"))[1].split()
PACKAGES = {"source": ["pytest==8.4.2", "flit_core==3.12.0"], "wheel": ["pytest==8.4.2", *OF_GUIDE]}
PROJECTS = [HERE / "junit", HERE / "spring", ROOT / "src/kits/example"]
# The JAR under test stays out of the repository that the user's own builds read.
MAVEN = ["mvn", "--batch-mode", "--quiet", f"-Dmaven.repo.local={BUILD / 'repository'}"]
PIP = ["-m", "pip", "--quiet", "--disable-pip-version-check"]


def run(*command, check=True, **options):
    return subprocess.run(command, check=check, **options).returncode


def install_jar(folder):
    (jar,) = folder.glob("*.jar")
    run(*MAVEN, "org.apache.maven.plugins:maven-install-plugin:3.1.3:install-file", f"-Dfile={jar}", cwd=folder)


def copy(project, work):
    return shutil.copytree(project, work / project.name, ignore=shutil.ignore_patterns("target"))


def maven_projects(work: Path) -> list[Path]:
    return [*(copy(one, work) for one in PROJECTS), guides_project(work / "guide")]


def guides_project(project: Path) -> Path:
    """Makes a project of the guide's POM, with a class of each block of Java."""
    (project / "src/test/java").mkdir(parents=True)
    (project / "pom.xml").write_text(others.block("kits.md", "xml"))
    for source in re.findall(r"^```java\n(.*?)^```", (ROOT / "src/guide/kits.md").read_text(), re.M | re.S):
        name = re.search(r"^class (\w+)", source, re.M)[1]
        # The client of a child process would keep its files in the real home folder.
        source = source.replace('"java", ', '"java", "-Duser.home=" + System.getProperty("user.home"), ')
        (project / f"src/test/java/{name}.java").write_text(source)
    return project


def in_git(work: Path) -> str:
    """Commits the kit for pytest, as it is now, to a new repository. Returns what the guide gives to pip."""
    repository = work / "repository"
    copy(ROOT / "src/kits/python", repository / "src/kits")
    # Within a hook of git, its variables would lead to the real repository.
    env = {"PATH": os.environ["PATH"]}
    git = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=", "-c", "init.defaultBranch=main"]
    for words in (["init", "--quiet"], ["add", "."], ["commit", "--quiet", "--message=kit"]):
        run(*git, *words, env=env)
    return f"git+{repository.as_uri()}#subdirectory=src/kits/python"


def prepare(item, work):
    """Downloads what an item needs. With all of that at hand, this needs no network."""
    if item != "source":
        (TARGET / "interop").mkdir(parents=True, exist_ok=True)
        with (TARGET / "interop/maven.lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            run(PACK_KITS, work)
    poms = [*((one / "pom.xml").read_text() for one in PROJECTS), others.block("kits.md", "xml")]
    wanted = " ".join([sys.version, *PACKAGES.get(item, poms)])
    mark = BUILD / f"{item}.of"
    if mark.exists() and mark.read_text() == wanted:
        return
    if item == "jar":
        install_jar(work)
        for project in maven_projects(work):
            run(*MAVEN, "test", "-Dgroups=absent", cwd=project)
    else:
        run(sys.executable, "-m", "venv", work / "venv")
        run(work / "venv/bin/python", *PIP, "wheel", "--wheel-dir", BUILD / item, *PACKAGES[item])
    mark.write_text(wanted)


def test(item, work, program):
    """Installs and tests an item, and counts the results."""
    temporary = work / "tmp"
    temporary.mkdir()
    copy(HERE / "data", work)
    env = {**os.environ, "TMPDIR": str(temporary), "NACRE_PROGRAM": str(program) if item == "source" else ""}
    if item != "source":
        run(ROOT / "conf/release", "--program", program, "--to", work)
    if item == "jar":
        install_jar(work)
        options = f"-DargLine=-Djava.io.tmpdir={temporary} -Duser.home={work} -XX:TieredStopAtLevel=1"
        projects = maven_projects(work)
        codes = [run(*MAVEN, "test", options, cwd=one, env=env, check=False) for one in projects]
        # Maven succeeds if it finds no test.
        codes += [not any(one.glob("**/TEST-*.xml")) for one in projects]
    else:
        python = work / "venv/bin/python"
        kit = next(work.glob("*.whl")) if item == "wheel" else in_git(work)
        skipped = [] if item == "wheel" else ["--ignore=test_client.py", "-m", "not maven"]
        run(sys.executable, "-m", "venv", work / "venv")
        run(python, *PIP, "install", "--no-compile", "--no-index", "--find-links", BUILD / item, kit, *PACKAGES[item])
        env.update(PACK_KITS=str(PACK_KITS), REPOSITORY=str(ROOT))
        command = [python, "-m", "pytest", "--quiet", "--junit-xml=TEST-all.xml", *skipped]
        codes = [run(*command, cwd=copy(HERE / "python", work), env=env, check=False)]
    count = Counter()
    for report in work.glob("**/TEST-*.xml"):
        for case in ElementTree.parse(report).iter("testcase"):
            tags = {child.tag for child in case}
            count["failed" if tags & {"failure", "error"} else "skipped" if "skipped" in tags else "passed"] += 1
    count["failed"] = count["failed"] or sum(map(bool, codes))
    left = leftovers(temporary)
    print(f"{item} has left behind: {left or 'nothing'}", flush=True)
    count["failed" if left else "passed"] += 1
    return count


def command_lines():
    """Returns the command line of each process. macOS has no /proc, and a small Linux may have no ps."""
    if sys.platform != "linux":
        return subprocess.check_output(["ps", "-A", "-ww", "-o", "command="], errors="replace").splitlines()
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            found.append(file.read_text(errors="replace").replace("\0", " "))
    return found


def leftovers(temporary):
    folders = [str(folder) for folder in temporary.glob("nacre*")]
    return folders + [command for command in command_lines() if str(temporary) in command]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server-bin", type=Path, default=TARGET / "debug/nacre")
    parser.add_argument("--prepare", action="store_true", help="only download")
    parser.add_argument("items", nargs="*", default=[*PACKAGES, "jar", *others.ITEMS])
    flags = parser.parse_args()
    if unknown := set(flags.items) - {*PACKAGES, "jar", *others.ITEMS}:
        parser.error(f"no such item: {unknown.pop()}")
    count = Counter()
    for item in flags.items:
        if item in others.ITEMS:
            count += Counter() if flags.prepare else others.test(item, flags.server_bin.resolve())
            continue
        if item != "source" and not shutil.which("mvn"):
            print(f"{item} needs Maven")
            count["failed" if os.environ.get("CI") == "true" else "skipped"] += 1
            continue
        with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryDirectory() as work:
            try:
                prepare(item, Path(scratch))
                if not flags.prepare:
                    count += test(item, Path(work), flags.server_bin.resolve())
            except subprocess.CalledProcessError as error:
                print(f"FAIL {item}: {error}")
                count["failed"] += 1
    skipped = f", {count['skipped']} skipped" if count["skipped"] else ""
    print(f"\n{count['passed']} passed, {count['failed']} failed{skipped}")
    return 1 if count["failed"] else 0


if __name__ == "__main__":
    sys.exit(main())
