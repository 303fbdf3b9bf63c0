"""Makes the changes that depend on what a member has read, through all members of a cluster in turn.

How a member proposes such a change depends on the cluster's format level, which rises during an upgrade. So cluster.py
repeats the `steps` of each writer all the time, and calls its `check` whenever a member has been replaced.

A request may fail while a member is down, and then it may or may not take effect. But no confirmed change may be lost.
"""

import contextlib
import hashlib
import itertools
import threading

from nodes import Failure, eventually, target, that

NAMESPACE = "guarded"


def key_of(data_id):
    return {"tenant": NAMESPACE, "group": "DEFAULT_GROUP", "dataId": data_id}


def publish(node, data_id, text, **guard):
    answer = node.call("POST", "cs/configs", **key_of(data_id), content=text, **guard)
    that(answer == "true", f"{node.home.name} answers {answer} to a publication")


def read_with_md5(node, data_id):
    text = node.call("GET", "cs/configs", **key_of(data_id))
    return text, {"casMd5": hashlib.md5(text.encode()).hexdigest()}


def read_with_token(node, data_id):
    """The token is read first, so a change in between outdates it."""
    version = node.get("cs/history/versions", **key_of(data_id))[0]["version"]
    token = node.get("cs/history/rollback", version=version, **key_of(data_id))["entries"][0]["token"]
    return node.call("GET", "cs/configs", **key_of(data_id)), {"seen": token}


class Counter:
    """Two writers increase the number in a configuration. `read` returns its content and the guard for the next one."""

    def __init__(self, nodes, data_id, read):
        self.nodes = nodes
        self.data_id = data_id
        self.read = read
        self.confirmed = []
        self.steps = [self.writer(nodes), self.writer(nodes[::-1])]
        eventually(publish, nodes[0], data_id, "0")

    def writer(self, nodes):
        turns = itertools.cycle(nodes)

        def step():
            with contextlib.suppress(Failure):
                self.increase(next(turns))

        return step

    def increase(self, node):
        text, guard = self.read(node, self.data_id)
        number = int(text) + 1
        publish(node, self.data_id, str(number), **guard)
        self.confirmed.append(number)

    def check(self):
        """Checks that every member accepts an increase. After a lost one, a number would be confirmed twice."""
        for node in self.nodes:
            eventually(self.increase, node)
        numbers = sorted(self.confirmed)
        twice = [number for number, following in zip(numbers, numbers[1:]) if number == following]
        that(not twice, f"the counter {self.data_id} has been increased to {twice} twice")
        for node in self.nodes:
            eventually(self.check_reached, node, numbers[-1])

    def check_reached(self, node, highest):
        number = node.get("cs/configs", **key_of(self.data_id))
        that(number >= highest, f"{node.home.name} has {number} in the counter {self.data_id}, not {highest}")

    def __str__(self):
        return f"{len(self.confirmed)} increases of {self.data_id}"


class Updater:
    """The updater changes one field at a time: of a service, of its cluster, or a value. All others must stay."""

    SERVICE = {"namespaceId": NAMESPACE, "serviceName": "updated"}
    FIELDS = ("threshold", "service's metadata", "value", "cluster's metadata", "check port")

    def __init__(self, nodes):
        self.nodes = nodes
        self.turns = itertools.cycle(nodes)
        self.fields = itertools.cycle(self.FIELDS)
        self.numbers = itertools.count(1)
        self.lock = threading.Lock()
        self.steps = [self.step]
        # For each field, these have the last confirmed number, and the numbers whose requests have failed.
        self.confirmed = {}
        self.uncertain = {field: set() for field in self.FIELDS}
        self.updates = 0
        nodes[0].call("POST", "ns/service", **self.SERVICE)
        for field in self.FIELDS:
            eventually(self.update, nodes[0], field)
        eventually(publish, nodes[0], "filled", "${nacre.value.number}")

    def step(self):
        with self.lock, contextlib.suppress(Failure):
            self.update(next(self.turns), next(self.fields))

    def update(self, node, field):
        number = next(self.numbers)
        # Each update of a cluster has to name its check port.
        numbers = {field: number, "check port": number} if field == "cluster's metadata" else {field: number}
        try:
            self.send(node, field, number)
        except Failure:
            for changed in numbers:
                self.uncertain[changed].add(number)
            raise
        self.confirmed.update(numbers)
        self.updates += 1

    def send(self, node, field, number):
        metadata = {"number": str(number)}
        cluster = {"clusterName": "DEFAULT", "healthChecker": {"type": "NONE"}, "useInstancePort4Check": False}
        if field == "threshold":
            self.update_service(node, protectThreshold=number / 10_000)
        elif field == "service's metadata":
            self.update_service(node, metadata=metadata)
        elif field == "value":
            node.set_value("number", str(number), namespaceId=NAMESPACE)
        elif field == "cluster's metadata":
            node.call("PUT", "ns/cluster", **self.SERVICE, **cluster, checkPort=number, metadata=metadata)
        else:
            node.call("PUT", "ns/cluster", **self.SERVICE, **cluster, checkPort=number)

    def update_service(self, node, **named):
        node.send("PUT", target("ns/service", **self.SERVICE, **named).replace("/v1/", "/v2/"))

    def check(self):
        """Checks that every member has the last update of each field, and accepts the next one."""
        with self.lock:
            self.check_all()
            for node, field in itertools.product(self.nodes, self.FIELDS):
                eventually(self.update, node, field)
            self.check_all()

    def check_all(self):
        for node in self.nodes:
            eventually(self.check_fields, node)

    def check_fields(self, node):
        shown = node.get("ns/catalog/service", **self.SERVICE)
        [cluster] = shown["clusters"]
        numbers = {
            "threshold": round(shown["service"]["protectThreshold"] * 10_000),
            "service's metadata": int(shown["service"]["metadata"].get("number", 0)),
            "value": node.get("cs/configs", **key_of("filled")),
            "cluster's metadata": int(cluster["metadata"].get("number", 0)),
            "check port": cluster["defCkport"],
        }
        for field, number in numbers.items():
            is_right = number == self.confirmed[field] or number in self.uncertain[field]
            that(is_right, f"{node.home.name} has {number} as the {field}, not {self.confirmed[field]}")

    def __str__(self):
        return f"{self.updates} updates"


class Deleter:
    """The deleter creates services and deletes most of them. It must never manage to delete the service `occupied`."""

    GROUP = {"namespaceId": NAMESPACE, "groupName": "BRIEF"}

    def __init__(self, nodes, occupied):
        self.nodes = nodes
        self.occupied = occupied
        self.turns = itertools.cycle(nodes)
        self.numbers = itertools.count()
        self.lock = threading.Lock()
        self.steps = [self.step]
        self.kept = set()
        self.uncertain = set()
        self.deletions = 0

    def step(self):
        with self.lock, contextlib.suppress(Failure):
            self.create_and_delete(next(self.turns), next(self.turns))

    def create_and_delete(self, creating, deleting):
        number = next(self.numbers)
        name = f"brief-{number}"
        self.uncertain.add(name)
        # A node removes an empty service with the default settings after some minutes, which a slow run can take.
        creating.call("POST", "ns/service", **self.GROUP, serviceName=name, metadata={"kept": "yes"})
        if number % 10 == 0:
            self.kept.add(name)
        else:
            deleting.call("DELETE", "ns/service", **self.GROUP, serviceName=name)
            self.deletions += 1
        self.uncertain.remove(name)

    def check(self):
        """Checks that every member deletes services, spares one with persistent instances, and has exactly the rest."""
        with self.lock:
            for node in self.nodes:
                eventually(self.create_and_delete, node, node)
                eventually(self.check_refusal, node)
            for node in self.nodes:
                eventually(self.check_list, node)

    def check_refusal(self, node):
        try:
            answer = node.call("DELETE", "ns/service", serviceName=self.occupied)
        except Failure as refusal:
            answer = str(refusal)
        that(": 400 " in answer, f"{node.home.name} answers {answer} to the deletion of {self.occupied}")

    def check_list(self, node):
        listed = set(node.get("ns/service/list", **self.GROUP, pageNo=1, pageSize=10_000)["doms"]) - self.uncertain
        that(listed == self.kept, f"{node.home.name} lacks {self.kept - listed} and still has {listed - self.kept}")

    def __str__(self):
        return f"{self.deletions} deletions"


class Keeper:
    """The keeper publishes texts again that only 0.8.0 accepts as new ones. Applications must always get the same."""

    # Each data ID has its type, its source and what applications get.
    TEXTS = (
        ("typed.yaml", "properties", "a: ${nacre.value.odd}", "a: \\u00E9 #1"),
        ("slip.yaml", "yaml", "a: ${nacre.values.odd}", "a: ${nacre.values.odd}"),
    )

    def __init__(self, nodes):
        self.nodes = nodes
        self.steps = []
        self.checks = 0
        eventually(lambda: nodes[0].set_value("odd", "é #1", namespaceId=NAMESPACE))
        eventually(self.check_at, nodes[0])

    def check(self):
        for node in self.nodes:
            eventually(self.check_at, node)

    def check_at(self, node):
        for data_id, kind, source, filled in self.TEXTS:
            publish(node, data_id, source, type=kind)
            text = node.call("GET", "cs/configs", **key_of(data_id))
            that(text == filled, f"{node.home.name} delivers {text} as {data_id}")
        self.checks += 1

    def __str__(self):
        return f"{self.checks} reads of unchanged texts"


def writers(nodes, occupied):
    """Returns all writers. The service `occupied` must always have a persistent instance."""
    counters = [Counter(nodes, "by-md5", read_with_md5), Counter(nodes, "by-token", read_with_token)]
    return [*counters, Updater(nodes), Deleter(nodes, occupied), Keeper(nodes)]
