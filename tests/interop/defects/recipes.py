"""Runs the tests of src/guide/kits.md, with both kits, against sound applications and against broken ones.

The application is the guide's shop, written for the real Python, Go and Java clients. It takes the registry's address,
the name of a defect, and a file for its port. `GET /` shows its list of prices. `GET /lost` stands for the handler that
an application runs when it loses the registry, and most defects strike there. The node's program is a script that calls
this handler between the kill and the start. So no defect can come too late, after the client has already recovered.
"""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from checks import Checks, that

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
# A case mostly waits, but its start needs several seconds of CPU time.
SIDE_BY_SIDE = 12
LIMIT_S = 300
INSTANCE = "the instance 127.0.0.1:PORT of shop"


class Case(NamedTuple):
    defect: str
    # The test of the guide, as pytest names it.
    test: str = "the_shop_recovers"
    # The end of a line of the failure. PORT stands for the port of the broken application.
    failure: str | None = None
    # Only the last replica has the defect.
    replicas: int = 1


CASES = (
    Case("dies", failure=f"not back: {INSTANCE}, a subscriber of prices, a listener of shop.yaml"),
    Case("dies", replicas=2, failure=f"not back: {INSTANCE}, a subscriber of prices (only 1 of 2), "
                                     "a listener of shop.yaml (only 1 of 2)"),
    Case("registers-once", failure=f"not back: {INSTANCE}"),
    Case("stops-listening", failure="not back: a listener of shop.yaml"),
    Case("drops-its-list", "the_shop_keeps_its_list", "the shop has dropped its list"),
    Case("sound", "the_shop_keeps_its_list"),
    Case("sound", replicas=2),
    Case("sound"),
)
# The script for the node. A shop that dies gives no answer.
PROGRAM = """#!{python}
import contextlib, http.client, os, pathlib, sys
port = pathlib.Path({port!r})
if "--owned" in sys.argv and port.exists():
    with contextlib.suppress(ConnectionError):
        shop = http.client.HTTPConnection("127.0.0.1", int(port.read_text()))
        shop.request("GET", "/lost")
        shop.getresponse()
os.execv({server!r}, sys.argv)
"""


def replaced(text, changes):
    for old, new in changes.items():
        that(text.count(old) == 1, f"the example of the guide must have this once: {old}")
        text = text.replace(old, new)
    return text


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / "src/guide/kits.md").read_text(), re.M | re.S)


class Recipes:
    def __init__(self, server, work, build, javac, *jvm):
        self.server, self.work, self.build = server, Path(work), Path(build)
        self.javac, self.jvm = javac, jvm
        self.python = str(self.build / "venv/bin/python")
        self.classpath = f"{build}/classes:{(self.build / 'classpath').read_text()}"

    def shop(self, client, folder):
        return {
            "python": [self.python, "-B", str(HERE / "shop.py")],
            "go": [str(self.build / "clients"), "shop"],
            "java": [*self.jvm, f"-Duser.home={folder}", "-cp", self.classpath, "nacre.interop.Shop"],
        }[client]

    def pytest(self, case, folder):
        """Writes the guide's tests with only another command and other counts, and returns how to run one."""
        tests = [block for block in blocks("python") if re.search("^def test_the_shop", block, re.M)]
        count = case.replicas
        (folder / "test_restart.py").write_text(replaced("\n".join(tests), {
            'sys.executable, "shop.py"': '"sh", "shop"',
            'wait_for("shop")': f'wait_for("shop", {count})',
            'wait_for("prices", subscribers=1)': f'wait_for("prices", subscribers={count})',
            'wait_for_listeners("shop.yaml")': f'wait_for_listeners("shop.yaml", {count})',
        }))
        return [self.python, "-B", "-m", "pytest", "-p", "pytest_nacre.plugin", f"test_restart.py::test_{case.test}"]

    def junit(self, case, folder):
        count = case.replicas
        (folder / "ShopTest.java").write_text(replaced(blocks("java")[0], {
            '"java", "-cp", System.getProperty("java.class.path"), "Shop"': '"sh", "shop"',
            'waitFor("shop")': f'waitFor("shop", {count})',
            'waitFor("prices", 1, 1)': f'waitFor("prices", 1, {count})',
            'waitForListeners("shop.yaml")': f'waitForListeners("shop.yaml", {count})',
        }))
        flags = [f"-J{flag}" for flag in self.jvm[1:]]
        subprocess.run([self.javac, *flags, "-proc:none", "-cp", self.classpath, "ShopTest.java"], cwd=folder,
                       check=True)
        method = re.sub("_(.)", lambda letter: letter[1].upper(), case.test)
        return [*self.jvm, f"-Djava.io.tmpdir={folder}", "-cp", f".:{self.classpath}",
                "org.junit.platform.console.ConsoleLauncher", "execute", "--disable-ansi-colors", "--fail-if-no-tests",
                f"--select-method=ShopTest#{method}(nacre.junit.Nacre)"]

    def run(self, name, kit, client, case):
        folder = self.work / name.replace(" ", "-")
        folder.mkdir()
        shop = f'{shlex.join(self.shop(client, folder))} "$1"'
        others = f"{shop} sound other-port &\n" * (case.replicas - 1)
        (folder / "shop").write_text(f"{others}exec {shop} {case.defect} port\n")
        program = folder / "nacre"
        program.write_text(PROGRAM.format(python=self.python, port=str(folder / "port"), server=self.server))
        program.chmod(0o755)
        variables = {"NACRE_PROGRAM": str(program), "PYTHONPATH": str(ROOT / "src/kits/python")}
        code, output = run_alone(kit(case, folder), folder, variables)
        reasons = re.findall(r"^(?:E  | *=> )(.*)", output, re.M)
        if case.failure is None:
            that(code == 0, f"the test has failed: {reasons or output[-1000:]}")
        else:
            that(code != 0, "the test has passed")
            wanted = case.failure.replace("PORT", (folder / "port").read_text())
            is_named = any(reason.partition(" ==> ")[0].endswith(wanted) for reason in reasons)
            that(is_named, f"the test should fail with `{wanted}`, but says: {reasons or output[-1000:]}")


def run_alone(command, folder, variables):
    """Returns the exit code and the output. A test only knows one replica, so this ends the process group."""
    log = folder / "test.log"
    with log.open("w") as output:
        variables = {**os.environ, "HOME": str(folder), "TMPDIR": str(folder), **variables}
        test = subprocess.Popen(command, cwd=folder, env=variables, stdin=subprocess.DEVNULL, stdout=output,
                                stderr=output, start_new_session=True)
    try:
        return test.wait(LIMIT_S), log.read_text(errors="replace")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(test.pid, signal.SIGKILL)


def main():
    recipes, checks, results = Recipes(*sys.argv[1:]), Checks(), {}
    with ThreadPoolExecutor(SIDE_BY_SIDE) as pool:
        for case in CASES:
            for client in ("python", "go", "java"):
                for kit in (recipes.pytest, recipes.junit):
                    name = f"{kit.__name__} {case.test} {client} {case.defect} x{case.replicas}"
                    results[name] = pool.submit(recipes.run, name, kit, client, case)
        for name, result in results.items():
            checks.check(name, result.result)
    checks.totals()


if __name__ == "__main__":
    main()
