"""Replaces the three members of a cluster while real clients and a writer of persistent data use it.

The members of the last release are replaced one by one, under the further load of guarded.py. One of them also goes
back for a while, before the last one is replaced. The members of an earlier release can't be in one cluster with the
current program, so they are all killed first.

A member may refuse requests while it is replaced. But every list that a member serves or pushes must contain all
instances of the clients as healthy, and after each step every member must have exactly the acknowledged writes. What an
operator has changed before the upgrade must show in every list, too.
"""

import contextlib
import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import guarded
import java
import overrides
from nodes import Failure, eventually, free_ports, start, temporary_nodes, that, wait_up
from programs import releases

# Each instance has a client of its own, which picks its member at random.
CLIENT_PORTS = frozenset(range(1, 7))
WRITTEN = "written"
# Each mixture of releases lasts longer than the interval of beats.
MIXED_S = 7
# An instance whose client has not come back is removed within this time.
AFTERWARDS_S = 35
PAUSE_S = 0.1


@contextlib.contextmanager
def repeating(step):
    """Repeats `step` in a thread during a `with` block. An exception of the step is raised at the end of the block."""
    ended = threading.Event()

    def repeat():
        while not ended.wait(PAUSE_S):
            step()

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            ended.set()
            result.result()


def check_whole(hosts, source):
    healthy = {host["port"] for host in hosts if host["healthy"]}
    that(healthy == CLIENT_PORTS, f"{source} lacks the healthy instances {sorted(CLIENT_PORTS - healthy)}: {hosts}")


class Watcher:
    """A watcher asks one member for the lists of the clients' services."""

    def __init__(self, node, services):
        self.node = node
        self.services = services
        self.lists = 0

    def look(self, may_refuse=True):
        for service in self.services:
            try:
                hosts = self.node.hosts(service)
            except Failure:
                if may_refuse:
                    return
                raise
            check_whole(hosts, f"the list of {service} on {self.node.home.name}")
            self.lists += 1

    def wait_whole(self):
        eventually(lambda: self.look(may_refuse=False))


class Writer:
    """The writer registers and removes persistent instances through all members in turn."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.turns = itertools.cycle(nodes)
        self.ports = itertools.count(1)
        self.lock = threading.Lock()
        self.registered = set()
        # A request for each of these ports has failed, so it may or may not have taken effect.
        self.uncertain = set()
        self.acknowledged = 0
        # Without a checker, no member connects to the instances.
        settings = {"clusterName": "DEFAULT", "checkPort": 1, "useInstancePort4Check": False}
        eventually(self.send, nodes[0], "POST", 0)
        nodes[0].call("PUT", "ns/cluster", serviceName=WRITTEN, healthChecker={"type": "NONE"}, **settings)

    def send(self, node, method, port):
        node.call(method, "ns/instance", serviceName=WRITTEN, ip="127.0.0.1", port=port, ephemeral=False)
        self.acknowledged += 1
        if method == "POST":
            self.registered.add(port)
        else:
            self.registered.remove(port)

    def write(self):
        with self.lock:
            port = next(self.ports)
            try:
                self.send(next(self.turns), "POST", port)
                if port % 4 == 0:
                    self.send(next(self.turns), "DELETE", port)
            except Failure:
                self.uncertain.add(port)

    def check(self):
        """Checks that every member accepts a write and has all acknowledged ones."""
        with self.lock:
            for node in self.nodes:
                eventually(self.send, node, "POST", next(self.ports))
            for node in self.nodes:
                eventually(self.check_list, node)

    def check_list(self, node):
        listed = {host["port"] for host in node.hosts(WRITTEN)} - self.uncertain
        wanted = self.registered - self.uncertain
        that(listed == wanted, f"{node.home.name} lacks {wanted - listed} and still has {listed - wanted}")


class Operator:
    """The operator changes instances of gRPC clients before and during the upgrade, and takes that back afterwards."""

    def __init__(self, level, nodes, clients):
        self.level = level
        self.nodes = nodes
        self.clients = clients
        steps = overrides.before_upgrade(level)
        overrides.perform(steps, clients, nodes)
        self.lasting = overrides.without(overrides.PLAIN, steps[-1]["hosts"])

    def look(self):
        for node in self.nodes:
            try:
                hosts = node.hosts(overrides.SERVICE)
            except Failure:
                continue
            # The deleted instance returns when its client moves to another member, and `check` changes the plain one.
            hosts = [host for host in hosts if host["port"] not in (overrides.DELETED, overrides.PLAIN)]
            overrides.check(hosts, self.lasting, node.home.name)

    def check(self):
        """Checks that an instance can be drained through each member, and put back through the next one."""
        for pair in zip(self.nodes, self.nodes[1:] + self.nodes[:1]):
            for through, enabled in zip(pair, (False, True)):
                eventually(through.send, *overrides.request("PATCH", overrides.PLAIN, enabled=enabled))
                for node in self.nodes:
                    eventually(self.check_plain, node, enabled)

    def check_plain(self, node, enabled):
        is_listed = any(host["port"] == overrides.PLAIN for host in node.hosts(overrides.SERVICE))
        that(is_listed == enabled, f"{node.home.name} doesn't show the change to enabled={enabled}")

    def take_back(self):
        overrides.perform(overrides.after_upgrade(self.level), self.clients, self.nodes)


class Publisher:
    """The publisher publishes a new configuration through each member."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.names = (f"text-{number}" for number in itertools.count())
        self.published = set()

    def check(self):
        for node in self.nodes:
            eventually(self.publish, node, next(self.names))
        for node in self.nodes:
            eventually(self.check_texts, node)
        eventually(self.check_guard, self.nodes[0], min(self.published))

    def publish(self, node, name):
        answer = node.call("POST", "cs/configs", dataId=name, group=WRITTEN, content=f"This is {name}.")
        that(answer == "true", f"{node.home.name} answers {answer} to a publication")
        self.published.add(name)

    def check_guard(self, node, name):
        """Checks that a replaced member takes a change with the token of a plan once, whatever the others run."""
        key = {"dataId": name, "group": WRITTEN}
        version = node.get("cs/history/versions", **key)[0]["version"]
        seen = node.get("cs/history/rollback", version=version, **key)["entries"][0]["token"]
        node.call("POST", "cs/configs", content=f"This is {name}.", seen=seen, **key)
        try:
            answer = node.call("POST", "cs/configs", content="This is outdated.", seen=seen, **key)
        except Failure as refusal:
            answer = str(refusal)
        that("the plan is outdated" in answer, f"{node.home.name} answers {answer} to an outdated publication")

    def check_texts(self, node):
        """Checks that a member has exactly the published texts."""
        page = node.get("cs/configs", search="accurate", dataId="", group=WRITTEN, pageNo=1, pageSize=100)
        texts = {item["dataId"]: item["content"] for item in page["pageItems"]}
        that(texts == {name: f"This is {name}." for name in self.published}, f"{node.home.name} has {texts}")


def replace_one_by_one(nodes, old_program, program, writers):
    first, middle, last = nodes
    # A member can only go back while another one still holds the cluster at the old format level.
    turns = [(first, program), (middle, program), (first, old_program), (first, program), (last, program)]
    for node, next_program in turns:
        # The member in the middle is killed, so that both ways to end are tested.
        if node is middle:
            node.kill()
        else:
            node.stop()
        node.spawn(next_program)
        wait_up(nodes)
        time.sleep(MIXED_S)
        for writer in writers:
            writer.check()
        print(f"   {node.home.name} runs {next_program.name}")


def replace_together(nodes, program, writers):
    for node in nodes:
        node.kill()
    start(nodes, program)
    for writer in writers:
        writer.check()


def upgrade(release, program):
    java.require()
    versions = {"http": java.HTTP_VERSION}
    if release.has_grpc():
        versions["grpc"] = java.GRPC_VERSION
    is_rolling = release == releases()[-1]
    old_program = release.program()
    with temporary_nodes(free_ports(3), "") as nodes, contextlib.ExitStack() as stack:
        start(nodes, old_program)
        writer = Writer(nodes)
        applications = [stack.enter_context(java.Clients(versions[service], nodes, service)) for service in versions]
        for clients, port in itertools.product(applications, CLIENT_PORTS):
            clients.ask(f"provider-{port}", "register", {"ip": "127.0.0.1", "port": port})
        watchers = [Watcher(node, list(versions)) for node in nodes]
        for watcher in watchers:
            watcher.wait_whole()
        for clients in applications:
            clients.ask("consumer", "subscribe")
        operators = []
        if release.has_grpc():
            clients = stack.enter_context(java.Clients(java.GRPC_VERSION, nodes, overrides.SERVICE))
            operators.append(Operator(release.level, nodes, clients))
        guarded_writers = guarded.writers(nodes, WRITTEN) if is_rolling else []

        with contextlib.ExitStack() as load:
            for step in (writer.write, *(watcher.look for watcher in watchers + operators)):
                load.enter_context(repeating(step))
            for step in (step for one in guarded_writers for step in one.steps):
                load.enter_context(repeating(step))
            time.sleep(MIXED_S)
            writers = [writer, *operators, Publisher(nodes), *guarded_writers]
            if is_rolling:
                replace_one_by_one(nodes, old_program, program, writers)
            else:
                replace_together(nodes, program, writers)
            time.sleep(AFTERWARDS_S)
            # Another restart shows that the new programs can read what they have stored since the upgrade.
            replace_together(nodes, program, writers)
        for watcher in watchers:
            watcher.wait_whole()
        for clients in applications:
            check_subscriber(clients)
        for operator in operators:
            operator.take_back()
        lists = sum(watcher.lists for watcher in watchers)
        print(f"   {lists} whole lists, {writer.acknowledged} acknowledged writes, {len(writer.uncertain)} refused")
        if guarded_writers:
            print(f"   {', '.join(map(str, guarded_writers))}")


def check_subscriber(clients):
    """Checks that the subscriber has never received a short list, and that it still learns of changes."""
    for hosts in list(clients.notified):
        check_whole(hosts, f"the subscriber of {clients.service}")
    port = max(CLIENT_PORTS) + 1
    eventually(clients.ask, "latecomer", "register", {"ip": "127.0.0.1", "port": port})
    reason = f"the subscriber of {clients.service} has not learned of a new instance"
    eventually(lambda: that(any(host["port"] == port for hosts in clients.notified for host in hosts), reason))
