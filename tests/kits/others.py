"""Tests what src/guide/owned.md offers to languages without a kit. The tests of the guides run its CI script."""

import os
import re
import shutil
import subprocess
import tempfile
from collections import Counter
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
ITEMS = ["others", "crates"]
ROUTE = "/nacos/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=8080"
# Each example has its command, an application that registers once, and the code that makes it do so again and again.
EXAMPLES = {
    "go": (
        ["go", "test", "restart_test.go"],
        f'url := "http://" + node.Address + "{ROUTE}"; http.PostForm(url, nil);',
        "go func() { for range time.Tick(time.Second) { http.PostForm(url, nil) } }()",
    ),
    "js": (
        ["node", "--test", "restart.test.cjs"],
        f'const register = () => fetch("http://" + node.address + "{ROUTE}", {{ method: "POST" }}); await register();',
        "setInterval(() => register().catch(() => {}), 1000).unref();",
    ),
}
USERS_OF_SQLITE = [("sqlx", "0.8"), ("sqlx", "0.9"), ("diesel", "2")]


def run(command, folder, **options):
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=600, check=False, **options)
    return done.returncode, done.stdout + done.stderr


def example(work, program, language, is_alive):
    command, once, again = EXAMPLES[language]
    source = re.search(rf"^```{language}\n(.*?)^```", (ROOT / "src/guide/owned.md").read_text(), re.M | re.S)[1]
    source = re.sub("// Start your application.*", once + again if is_alive else once, source)
    source = source.replace("import (", 'import ("net/http"; ')
    (work / command[-1]).write_text(source if is_alive else source.replace("= 60", "= 2"))
    (work / "nacre").symlink_to(program)
    code, output = run(command, work, env={**os.environ, "PATH": f"{work}{os.pathsep}{os.environ['PATH']}"})
    return code == 0 if is_alive else code != 0 and "not back: the instance 127.0.0.1:8080 of orders" in output, output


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
    else:
        cases = [
            (EXAMPLES[name][0][0], example, (program, name, alive)) for name in EXAMPLES for alive in (True, False)
        ]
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
