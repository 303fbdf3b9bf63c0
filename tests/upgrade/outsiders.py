"""Lets a node store outside users, which exist from 0.5.0 on. This needs Node.js and the slapd of tests/logins."""

import contextlib
import json
import subprocess

from programs import ROOT

DIRECTORY = """
import { dnOf, startDirectory } from "./tests/logins/slapd.mjs";
const after = (stop) => process.stdin.on("end", stop).resume();
const directory = await startDirectory({ after });
console.log(JSON.stringify(directory.properties));
process.stdin.on("data", (password) => {
  directory.remove("eve");
  directory.add("eve");
  directory.change(dnOf("eve"), "replace", "userPassword", password.toString().trim());
  console.log("done");
});
"""


@contextlib.contextmanager
def directory():
    """Runs a directory. Yields a node's properties for it, and a function that replaces eve's entry and password."""

    def replace_eve(password):
        print(password, file=process.stdin, flush=True)
        process.stdout.readline()

    command = ["node", "--input-type=module", "--eval", DIRECTORY]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        properties = json.loads(process.stdout.readline())
        yield "".join(f"{name}={value}\n" for name, value in properties.items()), replace_eve


def grant_to_a_leaver(node, replace_eve):
    """Grants a role to an earlier eve. From level 7 on, the eve of `log_in` has it as an unconfirmed one."""
    replace_eve("of-a-leaver")
    node.call("POST", "auth/login", username="eve", password="of-a-leaver")
    node.call("POST", "auth/roles", role="shop", username="LDAP_eve")
    node.call("POST", "auth/login", username="eve", password="of-a-leaver")
    replace_eve("secret-of-eve")


def log_in(node):
    """Returns the tokens of an admin, a reader and a user without a role, by their names."""
    tokens = {}
    for name in ("ann", "bob", "eve"):
        answer = node.call("POST", "auth/login", username=name, password=f"secret-of-{name}")
        tokens[name] = json.loads(answer)["accessToken"]
    node.call("POST", "auth/permissions", role="shop", resource="late:*:*", action="r")
    return tokens
