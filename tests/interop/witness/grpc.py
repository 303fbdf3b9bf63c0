"""The story of clients that use gRPC:

    python3 -B tests/interop/witness/grpc.py [--batch] PORT RETURN_S PROGRAM [ARGUMENT...]

Three clients have registered an instance each. The server is killed and started again, and nobody may notice that in
any list. PROGRAM contains the real clients, see program.py. After a restart, the server removes an instance if its
client hasn't registered it again within RETURN_S seconds. So the story goes on for longer than that. Meanwhile, the
process of further clients stands still for a while, see pause.py.

With --batch, a fourth client has registered two instances at once.
"""

import asyncio
import contextlib
import json
import socket
import sys
import time
from urllib.parse import urlencode
from urllib.request import Request, urlopen

import pause
import server
from checks import Checks, that
from lists import Lists
from program import Program

NAMESPACE, GROUP, SERVICE = "interop", "INTEROP_GROUP", "interop.Greeter:1.0"
TEXT = 'Grüße, 你好 & a=b "c" {d} 50% + x'

DOWN_S = 2
START_LIMIT_S = 30
# The server sends changes within a second. Some clients also poll, but only once a minute. This limit is shorter than
# the time for which the server waits for the return of a client.
CHANGE_LIMIT_S = 10
# The server looks for instances without a client every few seconds.
MARGIN_S = 7
LIST_PERIOD_S = 0.2


def instance(port, weight=1.0, **metadata):
    return {"ip": "127.0.0.1", "port": port, "weight": weight, "clusterName": "DEFAULT", "metadata": metadata,
            "healthy": True, "enabled": True, "ephemeral": True}


# The instances by the name of their client.
PROVIDERS = {"one": instance(7001, 2.5, zone="a", text=TEXT), "two": instance(7002), "three": instance(7003, zone="b")}
GUEST = instance(7004, text="guest")
BATCH = [instance(7005, part="1"), instance(7006, part="2")]


class Story:
    def __init__(self, port, has_batch):
        self.port = port
        self.has_batch = has_batch
        self.checks = Checks()
        self.program = Program()
        self.lists = Lists(port, NAMESPACE, f"{GROUP}@@{SERVICE}", server.login())
        # What every list has to contain now.
        self.expected = []

    async def run(self, return_s, program):
        command = [*program, str(self.port), NAMESPACE, GROUP, SERVICE]
        await self.program.start(command)
        if server.login():
            await self.checks.wait_for("the_server_requires_a_login", self.refuses_strangers())
        await self.register()
        await self.watch()
        await self.operate()
        await self.restart(return_s, program)
        await self.guest_comes_and_goes("_after_restart")
        await self.lose_one(command)
        await self.leave()
        status = await self.program.end()
        self.checks.check("program_runs_to_its_end", lambda: that(status == 0, f"its status is {status}"))
        self.checks.totals()
        return self.checks.failed == 0

    async def register(self):
        async def register_all():
            for client, provider in PROVIDERS.items():
                await self.program.ask(client, "register", provider)

        self.expected = list(PROVIDERS.values())
        await self.checks.wait_for("three_clients_register", register_all())
        if self.has_batch:
            self.expected += BATCH
            await self.checks.wait_for("a_client_registers_a_batch", self.program.ask("batch", "register", BATCH))
        await self.checks.wait_for("http_clients_find_them", self.http_finds_all())
        await self.checks.wait_for("a_client_finds_them", self.finds_all("reader"))

    async def watch(self):
        async def subscribe():
            await self.program.ask("subscriber", "subscribe")
            await self.subscriber_knows_all()

        await self.checks.wait_for("a_new_subscriber_gets_the_list", subscribe())
        await self.guest_comes_and_goes("")

    async def guest_comes_and_goes(self, when):
        async def come():
            await self.program.ask("guest", "register", GUEST)
            await self.subscriber_knows_all()

        async def go():
            await self.program.ask("guest", "deregister", GUEST)
            await self.subscriber_knows_all()

        self.expected.append(GUEST)
        await self.checks.wait_for("a_registration_reaches_the_subscriber" + when, come())
        self.expected.remove(GUEST)
        await self.checks.wait_for("a_deregistration_reaches_the_subscriber" + when, go())

    async def operate(self):
        """An operator changes one instance and takes another one out of service."""
        changed = instance(7001, 7.0, zone="a", text="changed")
        self.expected[0] = changed
        await self.checks.wait_for("an_operator_changes_an_instance", self.change(changed))
        self.expected.remove(PROVIDERS["three"])
        await self.checks.wait_for("an_operator_disables_an_instance", self.change(PROVIDERS["three"], enabled=False))
        await self.checks.wait_for("a_client_finds_the_changes", self.finds_all_soon("reader"))

    async def finds_all_soon(self, client):
        """A client may answer from its cache. A push that the kill overtakes would leave it with the previous list."""
        end = time.monotonic() + CHANGE_LIMIT_S
        while time.monotonic() < end:
            with contextlib.suppress(Exception):
                return await self.finds_all(client)
            await asyncio.sleep(LIST_PERIOD_S)
        return await self.finds_all(client)

    async def change(self, to, enabled=True):
        """Changes an instance as an operator does, and waits until the subscriber knows it."""
        parameters = {"namespaceId": NAMESPACE, "serviceName": f"{GROUP}@@{SERVICE}", "ip": to["ip"],
                      "port": to["port"], "clusterName": to["clusterName"], "weight": to["weight"],
                      "enabled": str(enabled).lower(), "metadata": json.dumps(to["metadata"]), **server.login()}
        url = f"http://127.0.0.1:{self.port}/nacos/v1/ns/instance?{urlencode(parameters)}"
        with urlopen(Request(url, method="PUT"), timeout=CHANGE_LIMIT_S) as answer:
            that(answer.read() == b"ok", "the change was refused")
        await self.subscriber_knows_all()

    async def restart(self, return_s, program):
        polling = asyncio.ensure_future(self.lists.poll_for_ever())
        killed_at = time.monotonic()
        await server.kill()
        await asyncio.sleep(DOWN_S)
        started_at = time.monotonic()
        await server.start()
        await self.checks.wait_for("serves_again", eventually(
            START_LIMIT_S, lambda: None if self.lists.first_since(started_at) else "no list"))
        self.checks.line(f"   first list {(time.monotonic() - started_at) * 1000:.0f} ms after the start")
        await self.checks.wait_for("a_new_client_finds_all_at_its_first_call", self.finds_all("new"))
        names = (self.port, NAMESPACE, GROUP, "paused")
        paused = asyncio.ensure_future(pause.keep_instances(program, names, instance, return_s + MARGIN_S))

        got, end = [], time.monotonic() + return_s + MARGIN_S
        while time.monotonic() < end:
            try:
                got.append(await self.program.ask("reader", "list"))
            except Exception as error:
                # The client may still be about to connect.
                self.checks.line(f"   {error}"[:200])
            await asyncio.sleep(LIST_PERIOD_S)
        polling.cancel()
        served = [answer.hosts for answer in self.lists.answers if answer.status]
        self.checks.check("http_clients_get_no_other_list", lambda: self.all_are_right(served, return_s * 2))
        self.checks.check("a_client_gets_no_other_list", lambda: self.all_are_right(got, return_s))
        self.checks.check("the_subscriber_gets_no_other_list",
                          lambda: self.all_are_right(self.program.notified_since(killed_at), 0))
        await self.checks.wait_for("clients_that_stand_still_for_20_s_keep_their_instances", paused)

    async def lose_one(self, command):
        """Lets another process register an instance, and kills that process."""
        other = Program()
        await other.start(command)
        # The server only removes the instance at once if its port was open and isn't any more.
        with socket.create_server(("127.0.0.1", 0)) as listener:
            mortal = instance(listener.getsockname()[1])

            async def come():
                await other.ask("mortal", "register", mortal)
                await self.subscriber_knows_all()

            self.expected.append(mortal)
            await self.checks.wait_for("an_instance_of_another_process_reaches_the_subscriber", come())
        await other.kill()
        self.expected.remove(mortal)
        await self.checks.wait_for("the_subscriber_learns_that_the_process_was_killed", self.subscriber_knows_all())

    async def leave(self):
        async def deregister(*clients):
            for client in clients:
                await self.program.ask(client, "deregister", PROVIDERS[client])
            await self.subscriber_knows_all()

        async def deregister_last():
            # The first subscriber may ignore an empty list.
            asked_at = time.monotonic()
            await self.program.ask("accepts-empty", "subscribe")
            await eventually(CHANGE_LIMIT_S, lambda: None if self.program.notified_since(asked_at) else "no first list")
            await deregister("three")

        self.expected.append(PROVIDERS["three"])
        await self.checks.wait_for("an_operator_enables_the_instance_again", self.change(PROVIDERS["three"]))
        if self.has_batch:
            await self.checks.wait_for("a_client_deregisters_its_batch_one_by_one", self.shrink_batch())
        self.expected = [PROVIDERS["three"]]
        await self.checks.wait_for("two_clients_deregister", deregister("one", "two"))
        self.expected = []
        await self.checks.wait_for("the_last_deregistration_is_pushed_as_an_empty_list", deregister_last())
        await self.checks.wait_for("http_clients_find_none", self.http_finds_all())

    async def shrink_batch(self):
        for one in BATCH:
            self.expected.remove(one)
            await self.program.ask("batch", "deregister", [one])
            await self.subscriber_knows_all()

    async def refuses_strangers(self):
        answer = await Lists(self.port, NAMESPACE, SERVICE).ask()
        that(answer.status == 403, answer)

    async def http_finds_all(self):
        that(not (problem := self.problem((await self.lists.ask()).hosts)), problem)

    async def finds_all(self, client):
        that(not (problem := self.problem(await self.program.ask(client, "list"))), problem)

    async def subscriber_knows_all(self):
        def latest():
            return self.problem(self.program.notified[-1][1]) if self.program.notified else "it was never notified"

        await eventually(CHANGE_LIMIT_S, latest)

    def all_are_right(self, lists, least):
        wrong = [problem for hosts in lists if (problem := self.problem(hosts))]
        that(not wrong, f"{len(wrong)} of {len(lists)} lists are wrong, the first: {wrong[:1]}")
        that(len(lists) >= least, f"there are only {len(lists)} lists")

    def problem(self, hosts):
        """Returns None if a list contains what it has to contain."""
        got = sorted((host["port"], host["weight"], host["healthy"], host["metadata"]) for host in hosts)
        expected = sorted((one["port"], one["weight"], True, one["metadata"]) for one in self.expected)
        return None if got == expected else f"got {got}, not {expected}"


async def eventually(limit_s, problem):
    """Waits until `problem` returns None. If this takes too long, its last text is the reason of the failure."""
    end = time.monotonic() + limit_s
    while (reason := problem()) is not None:
        that(time.monotonic() < end, f"{reason} (waited {limit_s} s)")
        await asyncio.sleep(0.02)


if __name__ == "__main__":
    arguments = sys.argv[1:]
    batch = arguments[0] == "--batch"
    port, return_s, *program = arguments[batch:]
    sys.exit(0 if asyncio.run(Story(int(port), batch).run(int(return_s), program)) else 1)
