"""Lets a node store outside users, which exist from 0.5.0 on. This needs Node.js and the slapd of tests/logins."""

import contextlib
import json
import subprocess

from programs import ROOT

DIRECTORY = """
import { startDirectory } from "./tests/logins/slapd.mjs";
const after = (stop) => process.stdin.on("end", stop).resume();
console.log(JSON.stringify((await startDirectory({ after })).properties));
"""


@contextlib.contextmanager
def directory():
    """Runs a directory, and yields the properties with which a node uses it."""
    command = ["node", "--input-type=module", "--eval", DIRECTORY]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield "".join(f"{name}={value}\n" for name, value in json.loads(process.stdout.readline()).items())


def log_in(node):
    """Returns the tokens of an admin, a reader and a user without a role, by their names."""
    tokens = {}
    for name in ("ann", "bob", "eve"):
        answer = node.call("POST", "auth/login", username=name, password=f"secret-of-{name}")
        tokens[name] = json.loads(answer)["accessToken"]
    node.call("POST", "auth/permissions", role="shop", resource="late:*:*", action="r")
    return tokens
