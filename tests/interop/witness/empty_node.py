"""The story of running applications whose node restarts on an empty data directory:

    python3 -B tests/interop/witness/empty_node.py WORK "CLIENT..." PROGRAM [ARGUMENT...]

Each client listens to a configuration of its own. After the restart it must keep that content and its local copy, and
the node must name the configuration. Then the node gets its directory back, and a real deletion must reach the client.

PROGRAM contains the real clients. It gets the name of a client, and then the arguments of configs.py. $INTEROP_NACRE is
the server, and PYTHONPATH must contain tests/upgrade.
"""

import asyncio
import os
import shutil
import sys
from pathlib import Path

import nodes
from checks import Checks, Failure, that
from grpc import eventually
from program import Program

GROUP = "INTEROP_GROUP"
TEXT = "url=jdbc:mysql://db/shop"
# After failed polls, the Java client 1.4 pauses for up to a minute.
LIMIT_S = 90
# A client that has been told of a change has read it within this time.
PAUSE_S = 3


class Application:
    def __init__(self, client, work):
        self.client = client
        self.home = work / client
        self.program = Program()

    async def start(self, command, node):
        self.home.mkdir()
        await self.program.start(["env", f"HOME={self.home}", *command, self.client, str(node.port), GROUP])
        node.call("POST", "cs/configs", dataId=self.client, group=GROUP, content=TEXT)
        that((got := await self.ask("read")) == TEXT, f"the client reads {got!r}")
        await self.ask("listen")
        await self.is_listening(node)
        that(self.has_copy(), "the client has no local copy")

    async def ask(self, command, name=None):
        return (await self.program.send("", command, {"dataId": name or self.client}))["result"]

    async def is_listening(self, node):
        def fault():
            listeners = node.get("cs/configs/listener", dataId=self.client, group=GROUP)["lisentersGroupkeyStatus"]
            return None if any(listeners.values()) else f"the node has the listeners {listeners}"

        await eventually(LIMIT_S, fault)

    def has_copy(self):
        copies = (path for path in self.home.rglob(f"*{self.client}*") if path.is_file())
        return any(path.read_bytes() == TEXT.encode() for path in copies)

    def has_lost_content(self):
        return any(text != TEXT for _, (_, _, text) in self.program.notified)

    async def keeps_content(self, node):
        await self.is_listening(node)
        await asyncio.sleep(PAUSE_S)
        try:
            got = await self.ask("read")
        except Failure as error:
            # This library passes every error of a server on, while the others read their local copy.
            that(self.client == "python-3.2.0" and "nor its deletion" in str(error), str(error))
        else:
            that(got == TEXT, f"the client reads {got!r}")
        that(not (got := await self.ask("read", "optional")), f"the client reads {got!r} for a missing configuration")
        that(not self.has_lost_content(), f"the listener has heard {self.program.notified}")
        that(self.has_copy(), "the local copy is gone")

    async def hears_of_deletion(self, node):
        await self.is_listening(node)
        node.call("DELETE", "cs/configs", dataId=self.client, group=GROUP)
        await eventually(LIMIT_S, lambda: None if self.has_lost_content() else "the listener has heard nothing")


async def start(node):
    node.spawn(os.path.abspath(os.environ["INTEROP_NACRE"]))
    await asyncio.to_thread(nodes.eventually, node.check_ready)


def lacks_alert(node):
    alerts = {alert["name"]: alert["detail"] for alert in node.get("status")["nodeAlerts"]}
    return None if f"public/{GROUP}/" in alerts.get("unknown-configurations", "") else f"the alerts are {alerts}"


async def tell(work, clients, command):
    checks = Checks()
    node = nodes.Node(work / "node", *nodes.free_ports(1), "")
    # The logs in WORK are shown after a failure.
    node.log = work / "node.log"
    applications = [Application(client, work) for client in clients]

    async def each(name, step):
        await asyncio.gather(*(checks.wait_for(f"{one.client}_{name}", step(one)) for one in applications))

    await start(node)
    await each("listens", lambda one: one.start(command, node))
    node.kill()
    node.data.rename(work / "elsewhere")
    await start(node)
    await each("keeps_its_content_and_its_copy", lambda one: one.keeps_content(node))
    await checks.wait_for("the_node_names_the_configurations", eventually(LIMIT_S, lambda: lacks_alert(node)))
    node.kill()
    shutil.rmtree(node.data)
    (work / "elsewhere").rename(node.data)
    await start(node)
    await each("hears_of_a_real_deletion", lambda one: one.hears_of_deletion(node))
    node.kill()
    checks.totals()
    # tests/interop/stack ends the clients.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    asyncio.run(tell(Path(sys.argv[1]), sys.argv[2].split(), sys.argv[3:]))
