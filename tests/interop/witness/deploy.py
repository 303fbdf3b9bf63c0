"""The story that a rolling deploy by the guide costs no call:

    python3 -B tests/interop/witness/deploy.py GUIDE WORK PROGRAM [ARGUMENT...]

Two providers of one service are deployed one after the other with the lines of GUIDE, while three consumers call them.
One provider uses gRPC and the other a 1.x client. The consumers choose with Spring Cloud LoadBalancer, Ribbon and the
library for Go. All caches and waits have their default lengths, so most of the story is waiting. That is why its three
cases run side by side: one node, a cluster, and a node that is killed during each command.

The lines run in bash, with the programs of tests/interop/deploy/bin first on the PATH. Each of these prints what it is
about to do or has done, and waits for the story's answer:

    begin offline -> end offline 0 -> systemctl restart orders -> begin online -> end online 0

PROGRAM starts an application, see tests/interop/deploy/story. $INTEROP_NACRE is the server, and PYTHONPATH must contain
tests/upgrade.
"""

import asyncio
import contextlib
import http.client
import os
import re
import sys
import threading
import time
from collections import namedtuple
from pathlib import Path
from subprocess import DEVNULL, PIPE

import nodes
from checks import Checks, Failure, that

HEADING = "## Deploy with systemd"
GUIDE_ADDRESS = "10.0.0.5:8080"
SERVICE = "greeter"
PROVIDERS = {"grpc": "spring-cloud-2023", "http": "spring-cloud-2.2.6"}
CONSUMERS = {"loadbalancer": "spring-cloud-2023", "go": "go-v2.3.5", "ribbon": "spring-cloud-2.2.6"}

PERIOD_S = 0.2
# The two waits for the callers' caches alone leave time for twice as many calls.
MIN_CALLS = 200
# This only keeps the story from hanging. A slow start or a slow call is no failure.
LIMIT_S = 180
# Spring Cloud LoadBalancer keeps its list for 35 s, and so learns of a new process that much later.
REACH_LIMIT_S = 60
ONLINE_TIMEOUT_S = 20
# The record of a killed 1.x client expires after 30 s.
WATCH_AFTER_TIMEOUT_S = 15
DOWN_S = 3
MAX_ATTEMPTS = 4

BEGAN = time.monotonic()
# A call has either the name of the process that has answered, or an error.
Call = namedtuple("Call", "began_s process error")


def now_s():
    return time.monotonic() - BEGAN


def guide_lines(guide):
    """Returns the first shell block below the heading."""
    _, _, section = guide.read_text().partition(f"\n{HEADING}\n")
    block = re.search(r"^```sh\n(.*?)\n```$", section, re.MULTILINE | re.DOTALL)
    that(block and GUIDE_ADDRESS in block[1], f"{guide.name} has no lines for {GUIDE_ADDRESS} below {HEADING!r}")
    return block[1]


async def until(check, *arguments, limit_s=LIMIT_S):
    """Repeats a blocking check until it passes, while the other cases go on."""
    end_s = now_s() + limit_s
    while True:
        try:
            return await asyncio.to_thread(check, *arguments)
        except Failure:
            if now_s() > end_s:
                raise
        await asyncio.sleep(PERIOD_S)


class Application:
    """A provider or a consumer, which keeps its address and its home folder from one process to the next."""

    role = None

    def __init__(self, name, home, program, node):
        self.name = name
        self.home = home
        self.program = program
        self.node = node
        (self.port,) = nodes.free_ports(1)
        self.address = f"127.0.0.1:{self.port}"
        self.process = None
        self.starts = 0
        home.mkdir()

    @property
    def process_name(self):
        """A provider answers each call with this."""
        return f"{self.name}-{self.starts}"

    async def start(self):
        self.starts += 1
        arguments = [self.role, f"127.0.0.1:{self.node.port}", str(self.port), self.process_name]
        with self.home.with_suffix(".log").open("a") as log:
            self.process = await asyncio.create_subprocess_exec(
                *self.program, *arguments, cwd=self.home, stdin=DEVNULL, stdout=log, stderr=log)

    def get(self, path):
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=LIMIT_S)) as connection:
                connection.request("GET", path)
                answer = connection.getresponse()
                text = answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise Failure(f"{self.name}: {path}: {error!r}") from error
        that(answer.status == 200, f"{self.name}: {path}: {answer.status} {text}")
        return text


class Provider(Application):
    role = "provider"

    async def stop(self):
        self.process.terminate()
        await asyncio.wait_for(self.process.wait(), LIMIT_S)

    async def kill(self):
        self.process.kill()
        await self.process.wait()


class Consumer(Application):
    role = "consumer"

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.calls = []

    def call_for_ever(self):
        while True:
            began_s = now_s()
            try:
                self.calls.append(Call(began_s, self.get("/call"), None))
            except Failure as error:
                self.calls.append(Call(began_s, None, str(error)))
            time.sleep(max(0, began_s + PERIOD_S - now_s()))

    def addresses(self):
        """Returns the list of the Nacos client, which a load balancer copies into its cache."""
        return set(self.get("/providers").split(","))

    def reached(self, since_s=0):
        return {call.process for call in self.calls if call.began_s >= since_s and call.process}

    def check_reached(self, provider):
        that(provider.process_name in self.reached(), f"{self.name} has only reached {sorted(self.reached())}")

    def failures(self):
        return [call for call in self.calls if call.error]

    def check_calls(self):
        if failures := self.failures():
            first, last = failures[0], failures[-1]
            raise Failure(f"{len(failures)} fail from {first.began_s:.1f} s to {last.began_s:.1f} s: {first.error}")
        that(len(self.calls) >= MIN_CALLS, f"it has made only {len(self.calls)} calls")


class Script:
    """One run of the guide's lines for one provider. Its methods answer the programs on the PATH."""

    def __init__(self, case, provider):
        self.case = case
        self.provider = provider
        # These are the exit statuses of each command's attempts, and the time at which the last one has ended.
        self.statuses = {"offline": [], "online": []}
        self.ended_s = {}
        self.has_printed = asyncio.Event()

    async def run(self, lines):
        """Returns the exit status of the lines."""
        variables = {name: value for name, value in os.environ.items() if not name.startswith(("NACRE_", "NACOS_"))}
        variables["NACRE_SERVER"] = f"http://127.0.0.1:{self.case.nodes[0].port}"
        bash = await asyncio.create_subprocess_exec(
            "bash", "-c", lines.replace(GUIDE_ADDRESS, self.provider.address),
            cwd=self.provider.home, env=variables, stdin=PIPE, stdout=PIPE, stderr=PIPE)
        await asyncio.gather(self.answer(bash), self.record(bash))
        return await bash.wait()

    async def record(self, bash):
        async for line in bash.stderr:
            self.case.note(f"  {line.decode().rstrip()}")
            self.has_printed.set()

    async def answer(self, bash):
        steps = {"begin": self.begin, "end": self.end, "systemctl": self.systemctl}
        async for line in bash.stdout:
            self.case.note(f"{self.provider.name}: {line.decode().rstrip()}")
            step, *arguments = line.decode().split()
            answer = await steps[step](*arguments) or "done"
            bash.stdin.write(f"{answer}\n".encode())

    async def begin(self, command):
        pass

    async def end(self, command, status):
        self.statuses[command].append(int(status))
        self.ended_s[command] = now_s()

    async def systemctl(self, verb, _unit):
        that(verb == "restart", f"the story doesn't know `systemctl {verb}`")
        await self.restart()

    async def restart(self):
        """Like systemd with Type=simple, this doesn't wait until the new process serves."""
        await self.provider.stop()
        await self.provider.start()


class BrokenBuild(Script):
    """The old process is killed, so it can't deregister, and the new one never comes up."""

    def __init__(self, case, provider):
        super().__init__(case, provider)
        self.killed_s = None

    async def restart(self):
        await self.provider.kill()
        self.killed_s = now_s()


class Interrupted(Script):
    """Each command first finds the node down. It is repeated, and then the node is killed in the middle of its wait."""

    def __init__(self, case, provider):
        super().__init__(case, provider)
        self.interruption = None

    async def begin(self, command):
        attempts = len(self.statuses[command])
        if attempts == 0:
            self.case.kill_node()
        elif attempts == 1:
            await self.case.start_node()
            self.has_printed.clear()
            self.interruption = asyncio.create_task(self.interrupt(command))

    async def interrupt(self, command):
        # A command's first line shows that it is under way. The node has only just started, so `offline` is still
        # waiting for the subscribers then.
        await self.has_printed.wait()
        self.case.kill_node()
        await asyncio.sleep(DOWN_S)
        await self.case.start_node()
        if command == "online":
            await self.provider.start()

    async def end(self, command, status):
        await super().end(command, status)
        statuses = self.statuses[command]
        if len(statuses) == 1:
            that(statuses == [2], f"{command} exits with {status} without a node")
        elif len(statuses) == 2:
            that(self.interruption.done(), f"{command} exits with {status} before the node is back")
            await self.interruption
        return "repeat" if statuses[-1] != 0 and len(statuses) < MAX_ATTEMPTS else None

    async def restart(self):
        """The new process is slow to start, because Spring Cloud ends one that can't reach the node to register."""
        await self.provider.stop()


class Case:
    """The nodes and the applications of one case."""

    def __init__(self, name, members, work, program, checks):
        self.name = name
        self.checks = checks
        # The logs in WORK are shown after a failure.
        self.log = work / f"{name}-script.log"
        ports = nodes.free_ports(members)
        self.nodes = [nodes.Node(work / f"{name}-node{number}", port, "") for number, port in enumerate(ports)]
        for node in self.nodes:
            node.log = node.home.with_suffix(".log")
            if members > 1:
                (node.home / "conf/cluster.conf").write_text("".join(f"127.0.0.1:{port}\n" for port in ports))

        def applications(kind, clients):
            # The commands go to the first member, so they must learn of most applications from the other members.
            return [kind(label, work / f"{name}-{label}", [*program, client], self.nodes[number % members])
                    for number, (label, client) in enumerate(clients.items(), 1)]

        self.providers = applications(Provider, PROVIDERS)
        self.consumers = applications(Consumer, CONSUMERS)

    def note(self, text):
        with self.log.open("a") as log:
            print(f"{now_s():6.1f} s  {text}", file=log)

    def kill_node(self):
        self.nodes[0].kill()
        self.note("the node is killed")

    async def start_node(self):
        await asyncio.to_thread(nodes.start, self.nodes, os.environ["INTEROP_NACRE"])
        self.note("the node is ready")

    def lists(self):
        """Returns the addresses that each node offers and that each consumer has got, by the name of either."""
        lists = {}
        for node in self.nodes:
            lists[node.home.name] = {f"{host['ip']}:{host['port']}" for host in node.hosts(SERVICE) if host["enabled"]}
        for consumer in self.consumers:
            lists[consumer.name] = consumer.addresses()
        return lists

    def check_all_listed(self):
        wanted = {provider.address for provider in self.providers}
        for name, addresses in self.lists().items():
            that(addresses == wanted, f"{name} has {addresses}, not {wanted}")

    async def arrive(self):
        await self.start_node()
        for application in self.providers + self.consumers:
            await application.start()
        await until(self.check_all_listed)
        for consumer in self.consumers:
            threading.Thread(target=consumer.call_for_ever, daemon=True).start()
        await self.all_are_reached()

    async def all_are_reached(self):
        for consumer in self.consumers:
            for provider in self.providers:
                await until(consumer.check_reached, provider, limit_s=REACH_LIMIT_S)

    async def deploy(self, script, lines):
        provider = script.provider
        old = provider.process_name
        began_s = now_s()
        status = await script.run(lines)
        self.checks.line(f"   {self.name}, {provider.name}: {now_s() - began_s:.0f} s, exit statuses {script.statuses}")
        that(status == 0, f"the lines exit with {status}")
        that(await asyncio.to_thread(provider.get, "/name") != old, "the old process still serves")
        # A provider may go on serving after SIGTERM, which would hide that `offline` has returned too early.
        for consumer in self.consumers:
            that(old not in consumer.reached(script.ended_s["offline"]), f"{consumer.name} calls {old} after `offline`")

    async def deploy_broken_build(self, provider, lines):
        script = BrokenBuild(self, provider)
        run = asyncio.create_task(script.run(f"{lines} --timeout {ONLINE_TIMEOUT_S}s"))
        while not run.done():
            await self.watch_lists(script)
        await run
        that(script.statuses == {"offline": [0], "online": [1]}, f"the exit statuses are {script.statuses}")
        waited_s = script.ended_s["online"] - script.killed_s
        that(waited_s >= ONLINE_TIMEOUT_S, f"`online` gives up after {waited_s:.1f} s")
        while now_s() < script.ended_s["online"] + WATCH_AFTER_TIMEOUT_S:
            await self.watch_lists(script)

    async def watch_lists(self, script):
        """Checks once that nobody has the address of the killed process."""
        if script.killed_s:
            for name, addresses in (await asyncio.to_thread(self.lists)).items():
                that(script.provider.address not in addresses, f"{name} has the address at {now_s():.1f} s")
        await asyncio.sleep(PERIOD_S)

    async def step(self, name, body):
        await self.checks.wait_for(f"{self.name}_{name}", body)

    async def roll(self, lines, script_class, broken=None):
        """Deploys both providers. Then the one with the name `broken` gets a build that doesn't start."""
        for provider in self.providers:
            await self.step(f"{provider.name}_provider_is_deployed", self.deploy(script_class(self, provider), lines))
        await self.step("each_consumer_reaches_each_new_process", self.all_are_reached())
        for provider in self.providers:
            if provider.name == broken:
                await self.step(f"dead_{broken}_provider_is_never_offered", self.deploy_broken_build(provider, lines))
        for consumer in self.consumers:
            failed = len(consumer.failures())
            self.checks.line(f"   {self.name}, {consumer.name}: {failed} of {len(consumer.calls)} calls have failed")
            self.checks.check(f"{self.name}_{consumer.name}_consumer_loses_no_call", consumer.check_calls)


async def tell(guide, work, program):
    checks = Checks()
    lines = guide_lines(guide)
    # The commands run in other folders.
    os.environ["INTEROP_NACRE"] = os.path.abspath(os.environ["INTEROP_NACRE"])
    single = Case("single", 1, work, program, checks)
    cluster = Case("cluster", 3, work, program, checks)
    killed = Case("killed", 1, work, program, checks)
    # Too many processes that start together would compete for the processors, and their first requests could time out.
    for case in (single, cluster, killed):
        await case.step("calls_reach_both_providers", case.arrive())
    if not checks.failed:
        await asyncio.gather(
            single.roll(lines, Script, broken="http"),
            cluster.roll(lines, Script, broken="grpc"),
            killed.roll(lines, Interrupted))
    checks.totals()
    # tests/interop/stack ends the nodes and the applications.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    asyncio.run(tell(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
