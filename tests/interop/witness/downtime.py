"""The story that a restart with the store never costs a caller more calls than one with `--forget-instances`:

    python3 -B tests/interop/witness/downtime.py WORK PROGRAM [ARGUMENT...]

PROGRAM contains real clients with their default settings, see program.py. Before the arguments that are named there, it
gets a language and a home folder. $INTEROP_NACRE is the server, and PYTHONPATH must contain tests/upgrade.

A case is a short or a long downtime, after which the node starts with its store or forgets. The four cases run side by
side, each with its own node and with a provider and a caller for each language. In a call, the caller's library chooses
a healthy instance, and the story connects to it. The provider's port is open throughout, so every call could succeed.

    the node stops -> calls -> it starts -> the caller gets a list -> calls -> the provider returns -> calls

The failures in the first two rounds of calls are counted, and the last round must have none. The counts must not depend
on the speed of the machine. So a round has a fixed number of calls, and each client reaches the node through a relay
that only opens when it is that client's turn.

The libraries for Go and Python ignore an empty list, but accept one in which all instances are unhealthy. The library
for Java accepts both, so its calls fail whenever the node offers no provider.
"""

import asyncio
import itertools
import os
import sys
import time
from pathlib import Path

import nodes
from checks import Checks, Failure, that
from grpc import eventually, instance
from program import Program
from relay import Relay

LANGUAGES = ("go", "python", "java")
DOWNTIMES = ("short", "long")
FLAGS = {"store": [], "forget": ["--forget-instances"]}
# Both downtimes take equally long. This limit makes one of them count as long.
PROPERTIES = {"short": "", "long": "nacre.restore.max-downtime-ms=1000\n"}
DOWN_S = 3
CALLS = 20
# This only keeps the story from hanging. The library for Python can take 30 s to return.
LIMIT_S = 120


class Client:
    """A real client, which has its own process and its own relay."""

    def __init__(self, role, node):
        self.role = role
        self.relay = Relay(node.port)
        self.program = Program()

    async def start(self, command, language, home):
        await self.relay.open()
        # The namespace is the default one, and the service has the name of the language.
        await self.program.start([*command, language, home, str(self.relay.port), "", "DEFAULT_GROUP", language])

    async def ask(self, command, argument=None):
        return await asyncio.wait_for(self.program.ask(self.role, command, argument), LIMIT_S)

    async def wait_for(self, message_type):
        reason = f"no {message_type} has passed the relay of a {self.role}"
        await eventually(LIMIT_S, lambda: None if self.relay.has_passed(message_type) else reason)


class Pair:
    """The provider and the caller of one language in one case."""

    def __init__(self, language, node):
        self.language = language
        self.node = node
        self.provider = Client("provider", node)
        self.caller = Client("caller", node)
        self.application = None
        self.failed = 0

    async def arrive(self, command):
        self.application = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
        for client in (self.provider, self.caller):
            await client.start(command, self.language, f"{self.node.home}-{self.language}-{client.role}")
        await self.provider.ask("register", instance(self.application.sockets[0].getsockname()[1]))
        await self.until_a_call_works()

    async def call(self):
        """Returns whether a call succeeds."""
        try:
            (host,) = await self.caller.ask("choose")
            _, writer = await asyncio.open_connection(host["ip"], host["port"])
            writer.close()
        except (Failure, ConnectionError):
            return False
        return True

    async def count_failures(self):
        return [await self.call() for _ in range(CALLS)].count(False)

    async def until_a_call_works(self):
        end = time.monotonic() + LIMIT_S
        while not await self.call():
            that(time.monotonic() < end, f"no call in {self.language} works within {LIMIT_S} s")
            await asyncio.sleep(0.1)

    async def lose_node(self):
        self.provider.relay.shut()
        self.caller.relay.shut()
        self.failed += await self.count_failures()

    async def come_back(self):
        await self.caller.relay.open()
        # A client answers a push after it has taken the list, or has decided to ignore it.
        await self.caller.wait_for("NotifySubscriberResponse")
        self.failed += await self.count_failures()

        await self.provider.relay.open()
        await self.provider.wait_for("InstanceResponse")
        await self.until_a_call_works()
        that(await self.count_failures() == 0, f"calls in {self.language} fail after the provider's return")
        self.application.close()
        that(not await self.call(), f"a call in {self.language} works without a provider")


class Case:
    def __init__(self, downtime, mode, work):
        self.downtime = downtime
        self.mode = mode
        self.node = nodes.Node(work / f"{downtime}-{mode}", *nodes.free_ports(1), PROPERTIES[downtime])
        # The logs in WORK are shown after a failure.
        self.node.log = self.node.home.with_suffix(".log")
        self.pairs = {language: Pair(language, self.node) for language in LANGUAGES}

    async def start_node(self, *flags):
        place = ["--home", ".", "--port", str(self.node.port), "--bind", "127.0.0.1"]
        self.node.run([os.path.abspath(os.environ["INTEROP_NACRE"]), "serve", *place, *flags])
        await asyncio.to_thread(nodes.eventually, self.node.check_ready)

    async def arrive(self, command):
        await self.start_node()
        for pair in self.pairs.values():
            await pair.arrive(command)

    async def restart(self):
        await asyncio.to_thread(self.node.stop)
        for pair in self.pairs.values():
            await pair.lose_node()
        await asyncio.sleep(DOWN_S)
        await self.start_node(*FLAGS[self.mode])
        self.check_restored()
        await asyncio.gather(*(pair.come_back() for pair in self.pairs.values()))

    def check_restored(self):
        """Checks that the flag and the limit have had their effect. Otherwise the story would compare equal cases."""
        kept = self.node.get("ns/operator/metrics")["instanceCount"]
        that(kept == (len(LANGUAGES) if self.mode == "store" else 0), f"the node has restored {kept} instances")
        dead = self.node.get("ns/operator/restore")["unhealthy_until_beat"]
        that(dead == (kept if self.downtime == "long" else 0), f"the node presumes {dead} of {kept} instances dead")


def compare(cases, checks):
    checks.line(f"   failed calls of {2 * CALLS}   store  forget")
    rows = []
    for language, downtime in itertools.product(LANGUAGES, DOWNTIMES):
        store, forget = (cases[downtime, mode].pairs[language].failed for mode in FLAGS)
        checks.line(f"   {language:8}{downtime:10}{store:8}{forget:8}")
        rows.append((f"{language}_loses_no_more_calls_with_the_store_after_a_{downtime}_downtime", store, forget))
    for name, store, forget in rows:
        checks.result(name, Failure(f"{store} calls fail, and {forget} with forgetting") if store > forget else None)


async def tell(work, command):
    checks = Checks()
    cases = {key: Case(*key, work) for key in itertools.product(DOWNTIMES, FLAGS)}
    # Processes that start together would compete for the processors, and their first requests could time out.
    for case in cases.values():
        await checks.wait_for(f"calls_work_before_{case.downtime}_{case.mode}", case.arrive(command))
    if not checks.failed:
        await asyncio.gather(*(
            checks.wait_for(f"all_clients_return_after_{case.downtime}_{case.mode}", case.restart())
            for case in cases.values()))
    if not checks.failed:
        compare(cases, checks)
    checks.totals()
    # tests/interop/stack ends the nodes and the clients, so their connections need no orderly end.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    asyncio.run(tell(Path(sys.argv[1]), sys.argv[2:]))
