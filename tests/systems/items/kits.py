"""Runs the tests of tests/kits with Python and Java for Windows, and with the wheel and the JAR for Windows.

Python and the JDK come from conda-forge. pip, Maven and javac run on Linux, because their results are the same there.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

import cross
from harness import echo
from job import Count
from nodes import that
from wine import Place, windows_path

PROGRAMS = ["windows"]
TESTS = cross.ROOT / "tests/kits"
TOOLS = cross.TARGET / "systems/kits"
RUNTIMES = ["python=3.11", "openjdk=17"]
# pytest needs colorama only on Windows, so pip on Linux would leave it out.
PACKAGES = ["pytest==8.4.2", "colorama==0.4.6"]
PROJECTS = ["junit", "spring"]
PIP = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check", "install", "--no-compile"]
# In the list of a project's libraries, JUnit's own launcher takes the place of the kit.
KIT = r"<groupId>nacre</groupId>\s*<artifactId>nacre-junit</artifactId>\s*<version>[^<]*</version>"
LAUNCHER = "<groupId>org.junit.platform</groupId><artifactId>junit-platform-console</artifactId>"


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True)


def prepare() -> None:
    cross.require("micromamba", "mvn", "javac")
    poms = {name: re.sub(KIT, LAUNCHER, (TESTS / name / "pom.xml").read_text()) for name in PROJECTS}
    wanted = " ".join([*RUNTIMES, *PACKAGES, *poms.values()])
    mark = TOOLS / "installed"
    with tempfile.TemporaryDirectory() as work:
        # This downloads what the packing needs later.
        run(sys.executable, cross.ROOT / "conf/pack-kits", work)
        if mark.exists() and mark.read_text() == wanted:
            return
        shutil.rmtree(TOOLS, ignore_errors=True)
        source = ["--platform=win-64", "--override-channels", "--channel=conda-forge"]
        run("micromamba", "create", "--yes", "--quiet", *source, "--prefix", TOOLS / "windows", *RUNTIMES)
        run(*PIP, "--target", TOOLS / "packages", *PACKAGES)
        for name, text in poms.items():
            pom = Path(work, "pom.xml")
            pom.write_text(text)
            goal = ["dependency:copy-dependencies", f"-DoutputDirectory={TOOLS / name}"]
            run("mvn", "--batch-mode", "--quiet", "--file", pom, *goal)
    mark.write_text(wanted)


def packed(place: Place, pattern: str) -> Path:
    """Packs the kits with the program for Windows, and returns one of the files."""
    cross.require("micromamba", "mvn", "javac")
    that((TOOLS / "installed").exists(), "Python and Java for Windows are missing: run `tests/systems/run --prepare`")
    folder = place.folder / "x86_64-windows"
    folder.mkdir()
    # The symbols would make the program several times as large.
    run("x86_64-w64-mingw32-strip", "-o", folder / "nacre.exe", place.programs["windows"])
    run(sys.executable, cross.ROOT / "conf/pack-kits", place.folder / "kits", folder)
    shutil.copytree(TESTS / "data", place.folder / "data")
    (file,) = place.folder.glob(f"kits/{pattern}")
    return file


def run_tests(place: Place, project: Path, program: str, arguments: list[str], variables: dict[str, str]) -> Count:
    """Runs a program for Windows in a project, and counts the results in its reports. No folder of a kit may stay."""
    wrapper = place.wine.wrapper(TOOLS / "windows" / program)
    status, _ = echo(["env", f"--chdir={project}", wrapper, *arguments], variables)
    count = Count()
    for report in project.glob("TEST-*.xml"):
        for case in ElementTree.parse(report).iter("testcase"):
            tags = {child.tag for child in case}
            has_failed = bool(tags & {"failure", "error"})
            count += Count(failed=1) if has_failed else Count(skipped=1) if "skipped" in tags else Count(passed=1)
    that(count.failed or (status == 0 and count.passed), f"the tests have ended with status {status} and {count}")
    # Python follows the variable TMPDIR of Linux, and Java uses the folder of Windows.
    left = [*place.wine.folder.glob("nacre-kit-*"), *place.wine.drive_c.glob("users/**/Temp/nacre-kit-*")]
    that(not left, f"the tests have left behind: {left}")
    return count


def the_wheel_works_with_pytest(place: Place) -> Count:
    wheel = packed(place, "*.whl")
    site = place.folder / "site"
    run(*PIP, "--no-index", "--no-deps", "--platform=win_amd64", "--target", site, wheel)
    # The real client has compiled parts, and the packing is not done on Windows.
    left_out = shutil.ignore_patterns("test_client.py", "test_packing.py")
    project = shutil.copytree(TESTS / "python", place.folder / "python", ignore=left_out)
    variables = {
        "PYTHONPATH": ";".join(map(windows_path, [site, TOOLS / "packages"])),
        "WINEPATH": windows_path(TOOLS / "windows/Library/bin"),
    }
    return run_tests(place, project, "python.exe", ["-m", "pytest", "--quiet", "--junit-xml=TEST-all.xml"], variables)


def the_jar_works_with_junit_and_spring(place: Place) -> Count:
    jar = packed(place, "*.jar")
    count = Count()
    for name in PROJECTS:
        project = shutil.copytree(TESTS / name, place.folder / name, ignore=shutil.ignore_patterns("target"))
        classes = project / "classes"
        libraries = [jar, TOOLS / name / "*"]
        options = ["--release=17", "-proc:none", "-cp", os.pathsep.join(map(str, libraries)), "-d", classes]
        run("javac", *options, *project.glob("src/**/*.java"))
        class_path = ";".join(map(windows_path, [classes, project / "src/test/resources", *libraries]))
        arguments = ["-XX:TieredStopAtLevel=1", "-cp", class_path, "org.junit.platform.console.ConsoleLauncher"]
        arguments += ["execute", "--scan-class-path=classes", "--include-classname=.*Test", "--reports-dir=."]
        arguments += ["--disable-banner", "--disable-ansi-colors", "--details-theme=ascii"]
        count += run_tests(place, project, "Library/lib/jvm/bin/java.exe", arguments, {})
    return count


STORIES = [the_wheel_works_with_pytest, the_jar_works_with_junit_and_spring]
