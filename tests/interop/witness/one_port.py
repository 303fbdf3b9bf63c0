"""The story of clients that reach a node through one forwarded port, as in a container or through a tunnel:

    python3 -B tests/interop/witness/one_port.py WORK PROGRAM [ARGUMENT...]

Each case has its own node. Each client has a relay to the node's port for HTTP, and nothing listens on the relay's port
plus 1000. The client registers, subscribes, publishes and listens. A node with a certificate requires TLS, so a client
that works has used it, also for its login.

PROGRAM contains the real clients. It gets the name of a client, and then either `naming` and the arguments of
program.py, or `configs` and those of configs.py. $INTEROP_NACRE is the server, and PYTHONPATH must contain
tests/upgrade. These variables change the settings of the clients:

    INTEROP_ONE_PORT            If it is not empty, they use the same port for HTTP and gRPC.
    INTEROP_TLS                 They use TLS, and trust node.pem in this folder, which also has client.pem and its key.
    NACRE_AUTH_ADMIN_PASSWORD   They log in as the user `nacos` with this password.
"""

import asyncio
import os
import socket
import ssl
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple
from urllib.error import HTTPError
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

import nodes
from checks import Checks, that
from grpc import eventually, instance
from program import Program
from relay import Relay

CLIENTS = ("go", "python", "java2", "java3")
GROUP = "INTEROP_GROUP"
PASSWORD = "correct-horse-battery"
# This only keeps the story from hanging.
LIMIT_S = 60
# Some clients also poll, but only once a minute. So only a push arrives within this time.
PUSH_LIMIT_S = 20
# The client for Go loses a notification that arrives while it begins to listen, or handles the one before.
PAUSE_S = 1


class Case(NamedTuple):
    name: str
    has_tls: bool
    has_logins: bool
    # This is what the clients log in with. They don't log in if it is empty.
    password: str


CASES = (
    Case("plain", has_tls=False, has_logins=False, password=""),
    Case("with_logins", has_tls=False, has_logins=True, password=PASSWORD),
    Case("with_tls", has_tls=True, has_logins=False, password=""),
    Case("with_tls_and_logins", has_tls=True, has_logins=True, password=PASSWORD),
    Case("with_any_password_and_no_logins", has_tls=False, has_logins=False, password="that-of-another-registry"),
)


class Story:
    """One case with all clients."""

    def __init__(self, case, work, command):
        self.case = case
        self.work = work
        self.command = command
        properties = ""
        if case.has_logins:
            properties += f"nacos.core.auth.enabled=true\nnacre.auth.admin.password={PASSWORD}\n"
        if case.has_tls:
            properties += "server.ssl.certificate=../node.pem\nserver.ssl.certificate-private-key=../node.key\n"
            properties += "nacre.tls.required=true\n"
        self.node = nodes.Node(work / case.name, *nodes.free_ports(1), properties)
        # The logs in WORK are shown after a failure.
        self.node.log = self.node.home.with_suffix(".log")

    async def tell(self, checks):
        self.node.spawn(os.path.abspath(os.environ["INTEROP_NACRE"]))
        await asyncio.to_thread(nodes.eventually, self.node.call, "GET", "console/health/readiness")
        checks.check(f"strangers_get_what_they_should_{self.case.name}", self.check_strangers)
        for client in CLIENTS:
            for name, step in (("registers_and_subscribes", self.naming), ("publishes_and_listens", self.configs)):
                await checks.wait_for(f"{client}_{name}_{self.case.name}", asyncio.wait_for(step(client), LIMIT_S))
        self.node.kill()

    def check_strangers(self):
        """Checks that the node's settings have had their effect. Otherwise the cases would all be the same."""
        expected = 403 if self.case.has_logins else 200
        for scheme, status in ({"http": 400, "https": expected} if self.case.has_tls else {"http": expected}).items():
            got = self.status_of(f"{scheme}://127.0.0.1:{self.node.port}/nacos/v1/ns/instance/list?serviceName=any")
            that(got == status, f"a request over {scheme} gets the status {got}, not {status}")

    def status_of(self, url):
        trust = ssl.create_default_context(cafile=self.work / "node.pem")
        try:
            with build_opener(ProxyHandler({}), HTTPSHandler(context=trust)).open(url, timeout=LIMIT_S) as answer:
                return answer.status
        except HTTPError as error:
            return error.code

    async def start(self, client, kind, *arguments):
        """Starts the program with a client behind a new relay."""
        relay = Relay(self.node.port, offset=0)
        await relay.open()
        with socket.socket() as second:
            that(second.connect_ex(("127.0.0.1", relay.port + nodes.GRPC_OFFSET)) != 0, "the second port is open")
        home = self.work / f"{self.case.name}-{client}-{kind}"
        home.mkdir()
        variables = [f"HOME={home}", "INTEROP_ONE_PORT=yes"]
        if self.case.password:
            variables.append(f"NACRE_AUTH_ADMIN_PASSWORD={self.case.password}")
        if self.case.has_tls:
            variables.append(f"INTEROP_TLS={self.work}")
        program = Program()
        await program.start(["env", *variables, *self.command, client, kind, str(relay.port), *arguments])
        return program

    async def naming(self, client):
        program = await self.start(client, "naming", "", GROUP, client)

        def knows(ports):
            got = sorted(host["port"] for host in program.notified[-1][1]) if program.notified else None
            return None if got == ports else f"the subscriber has {got}, not {ports}"

        try:
            await program.ask("one", "register", instance(7001))
            await program.ask("subscriber", "subscribe")
            await eventually(PUSH_LIMIT_S, lambda: knows([7001]))
            await program.ask("two", "register", instance(7002))
            await eventually(PUSH_LIMIT_S, lambda: knows([7001, 7002]))
        finally:
            await program.kill()

    async def configs(self, client):
        program = await self.start(client, "configs", GROUP)

        async def ask(command, **argument):
            return (await program.send("", command, {"dataId": client, **argument}))["result"]

        def has_heard(text):
            heard = [notified for _, (_, _, notified) in program.notified]
            return None if text in heard else f"the listener has heard {heard}, not {text!r}"

        try:
            # The listener finds the first text when it begins to listen. The second can only be pushed.
            that(await ask("publish", text="first") is True, "the first text is refused")
            await ask("listen")
            await eventually(PUSH_LIMIT_S, lambda: has_heard("first"))
            await asyncio.sleep(PAUSE_S)
            that(await ask("publish", text="second") is True, "the second text is refused")
            await eventually(PUSH_LIMIT_S, lambda: has_heard("second"))
            that((got := await ask("read")) == "second", f"the client reads {got!r}")
        finally:
            await program.kill()


def make_certificate(stem):
    names = ["-subj", f"/CN={stem.name}", "-addext", "subjectAltName=IP:127.0.0.1"]
    files = ["-keyout", f"{stem}.key", "-out", f"{stem}.pem"]
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", *names, *files]
    subprocess.run(command, check=True, capture_output=True)


async def tell(work, command):
    checks = Checks()
    make_certificate(work / "node")
    make_certificate(work / "client")
    for case in CASES:
        await Story(case, work, command).tell(checks)
    checks.totals()
    # tests/interop/stack ends what is left, so the relays need no orderly end.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    asyncio.run(tell(Path(sys.argv[1]), sys.argv[2:]))
