"""The story of unchanged applications whose configurations have a secret:

    python3 -B tests/interop/witness/values.py WORK PROGRAM [ARGUMENT...]

Each application starts with the secret, gets a new one, and hears nothing of a restart of the node. Then SnakeYAML and
Java's properties read a sample of filled texts. PROGRAM and the environment are those of empty_node.py.
"""

import asyncio
import base64
import os
import random
import sys
import time
from pathlib import Path

import nodes
from checks import Checks, that
from empty_node import GROUP, LIMIT_S, PAUSE_S, start
from grpc import eventually
from program import Program

CLIENTS = ("go-v1.1.6", "go-v2.3.5", "python-0.1.17", "python-3.2.0", "java-1.4.8", "java-2.5.1", "spring")
REFERENCE = "${nacre.value.password}"
OF_SPRING = {"spring.yaml": f'shop:\n  yaml: "{REFERENCE}"\n', "spring.properties": f"shop.properties={REFERENCE}\n"}
SECRETS = [f"{number} \"'#\\: ü 你好 😀=%" for number in ("0123", " second", "third")]
PLACES = [("yaml", place) for place in ('a: "@"', "a: '@'", "a: @", "{a: @}", "a: |-\n  @\n")]
PLACES += [("properties", "a=@"), ("properties", "a @")]
PARTS = [*"\"'\\#:= \t\n\r,[]{}*&!|%?~017.-_ae配😀\x85\xa0\u2028\ufeff\x7f", " #", ": ", "0x", "yes", "true", "null"]
SAMPLES = 150


def takes(node, name, text):
    """Sets a value, unless the node refuses that."""
    try:
        node.set_value(name, text)
    except nodes.Failure as error:
        that("can't stand here" in str(error), str(error))
        return False
    return True


class Application:
    def __init__(self, client):
        self.client = client
        self.texts = OF_SPRING if client == "spring" else {client: REFERENCE.replace("}", "|raw}")}
        self.program = Program()

    async def starts(self, command, node, home):
        home.mkdir()
        for name, text in self.texts.items():
            node.call("POST", "cs/configs", dataId=name, group=GROUP, content=text)
        await self.program.start(["env", f"HOME={home}", *command, self.client, str(node.port), GROUP])
        got = (await self.program.send("", "read", {"dataId": self.client}))["result"]
        that(self.is_secret(got, SECRETS[0]), f"the application reads {got!r}")
        if self.client != "spring":
            await self.program.send("", "listen", {"dataId": self.client})
        await self.is_listening(node)

    def is_secret(self, got, secret):
        return got == ([secret, secret] if self.client == "spring" else secret)

    async def is_listening(self, node):
        def fault():
            answers = [node.get("cs/configs/listener", dataId=name, group=GROUP) for name in self.texts]
            return None if all(any(one["lisentersGroupkeyStatus"].values()) for one in answers) else str(answers)

        await eventually(LIMIT_S, fault)

    async def gets(self, secret, since):
        def times():
            heard = ((at, got if self.client == "spring" else got[2]) for at, got in self.program.notified)
            return [at for at, got in heard if self.is_secret(got, secret)]

        await eventually(LIMIT_S, lambda: None if times() else f"the listener has heard {self.program.notified}")
        print(f"   {self.client} has the new secret after {times()[0] - since:.2f} s", flush=True)

    async def hears_nothing(self, node, since):
        await self.is_listening(node)
        await asyncio.sleep(PAUSE_S)
        that(not (heard := self.program.notified_since(since)), f"the listener has heard {heard}")


async def parsers_agree(node, spring):
    generator = random.Random(183)
    for number, (ending, place) in enumerate(PLACES):
        name, key = f"sample-{number}", {"dataId": f"sample-{number}.{ending}", "group": GROUP}
        node.set_value(name, "first")
        node.call("POST", "cs/configs", **key, content=place.replace("@", f"${{nacre.value.{name}}}"))
        taken = 0
        for _ in range(SAMPLES):
            value = "".join(generator.choices(PARTS, k=generator.randint(1, 4)))
            if takes(node, name, value):
                text = node.call("GET", "cs/configs", **key)
                got = (await spring.program.send("", "parse", {**key, "text": text}))["result"]
                that(got == value, f"{value!r} in {place!r} gives {text!r}, which Java reads as {got!r}")
                taken += 1
        that(taken > 0, f"{place!r} has taken no value")


async def tell(work, command):
    checks = Checks()
    properties = f"nacre.secrets.key={base64.b64encode(os.urandom(32)).decode()}\n"
    node = nodes.Node(work / "node", *nodes.free_ports(1), properties)
    # The logs in WORK are shown after a failure.
    node.log = work / "node.log"
    applications = [Application(client) for client in CLIENTS]

    async def each(name, step):
        await asyncio.gather(*(checks.wait_for(f"{one.client}_{name}", step(one)) for one in applications))

    async def rotate(name, secret):
        since = time.monotonic()
        node.set_value("password", secret)
        await each(name, lambda one: one.gets(secret, since))

    await start(node)
    node.set_value("password", SECRETS[0], secret=True)
    await each("starts_with_the_secret", lambda one: one.starts(command, node, work / one.client))
    await asyncio.sleep(PAUSE_S)
    await rotate("gets_a_new_secret", SECRETS[1])
    await asyncio.sleep(PAUSE_S)
    killed = time.monotonic()
    node.kill()
    await start(node)
    await each("hears_nothing_of_a_restart", lambda one: one.hears_nothing(node, killed))
    await rotate("gets_a_new_secret_after_the_restart", SECRETS[2])
    await checks.wait_for("the_parsers_of_java_get_exactly_the_value", parsers_agree(node, applications[-1]))
    node.kill()
    checks.totals()
    # tests/interop/stack ends the clients.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    asyncio.run(tell(Path(sys.argv[1]), sys.argv[2:]))
