"""Upgrades a node without authentication whose clients run on other machines: remote.py CASE OLD_PROGRAM PROGRAM

Release 0.7.0 serves everybody. The current program only serves its own machine until a setting says who may call. Two
cases take an upgrade step that says so, and then nothing may fail. The case `undecided` forgets the step. Then the node
must refuse the clients without taking their lists, tell the operator why, and serve them again after a reload.

    the namespace of this process              one namespace for each machine
    node and operator  192.0.2.1  <- bridge -> 192.0.2.10  Java 1.4.8, by HTTP
                                               192.0.2.11  Java 2.5.1, by gRPC
                                               192.0.2.12  Python 3.2.0, by gRPC
                                               192.0.2.13  Python 0.1.17, by HTTP and only for configurations

Each machine provides an instance of one service, subscribes to that service, and listens to one configuration.
"""

import contextlib
import itertools
import os
import signal
import subprocess
import sys
import time
from functools import partial
from typing import NamedTuple

import java
from applications import Application
from cluster import repeating
from nodes import Failure, eventually, start, temporary_nodes, that
from programs import BUILDING, ROOT

# This is the last release that serves everybody without a setting.
RELEASE = "59e1c34"
# The Python client 0.1.17 forks. With process IDs of its own, the story leaves no process behind.
UNSHARE = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
NODE = "192.0.2.1"
PORT = 8848
NETWORK = "192.0.2.0/24"
NAMESPACE = "shop"
GROUP = "DEFAULT_GROUP"
SERVICE = "orders"
DATA_ID = "orders.properties"
WAYS_OUT = ("--auth", "nacre.auth.anonymous-from", "nacos.core.auth.enabled=false")
# The operator learns of a refusal within this time after the node is ready.
CAUSE_S = 10
# The instance of a client that is not heard is removed within this time.
TIMEOUT_S = 40
# After failed polls, the Java client 1.4 pauses for up to a minute.
HEALED_S = 90


class Machine(NamedTuple):
    address: str
    language: str
    version: str

    def __str__(self):
        return f"{self.language} {self.version}"


PROVIDERS = (
    Machine("192.0.2.10", "java", java.HTTP_VERSION),
    Machine("192.0.2.11", "java", java.GRPC_VERSION),
    Machine("192.0.2.12", "python", "3.2.0"),
)
MACHINES = (*PROVIDERS, Machine("192.0.2.13", "python", "0.1.17"))
PYTHON_STACKS = [f"python-{machine.version}" for machine in MACHINES if machine.language == "python"]


class Step(NamedTuple):
    """What the operator sets for the upgrade."""

    properties: str
    variables: dict


# Release 0.7.0 refuses an unknown property in its file, so the networks can only be named by the variable.
STEPS = {
    "property": Step("nacos.core.auth.enabled=false\n", {}),
    "variable": Step("", {"NACRE_AUTH_ANONYMOUS_FROM": NETWORK}),
    "undecided": None,
}


class NoMachines(Exception):
    """The clients can't get machines of their own here."""


class Remote(Application):
    """An application on another machine."""

    def __init__(self, machine, java_class, python_file, arguments):
        super().__init__()
        self.machine = machine
        if machine.language == "java":
            command = [*java.command(machine.version, self.home.name, machine.address), f"nacre.interop.{java_class}"]
        else:
            stack = f"python-{machine.version}"
            python = ROOT / "target/interop" / stack / "venv/bin/python"
            command = [python, "-B", ROOT / "tests/interop" / stack / python_file]
        variables = {**os.environ, "HOME": self.home.name, "INTEROP_SERVER_HOST": NODE}
        self.start(["ip", "netns", "exec", machine.address, *command, str(PORT), *arguments], variables)


def addresses(hosts):
    return {host["ip"] for host in hosts if host["healthy"]}


def check_whole(hosts, source):
    missing = {machine.address for machine in PROVIDERS} - addresses(hosts)
    that(not missing, f"{source} lacks the healthy instances {sorted(missing)}: {hosts}")


def instance_of(machine):
    return {"ip": machine.address, "port": 8080}


class Story:
    """The node, the applications, and the operator's changes. The operator works on the node's machine."""

    def __init__(self, node, stack):
        self.node = node
        self.changes = itertools.count(1)
        self.change = None
        services = (Remote(one, "Clients", "clients.py", [NAMESPACE, GROUP, SERVICE]) for one in PROVIDERS)
        self.services = [stack.enter_context(application) for application in services]
        listeners = (Remote(one, "ConfigClients", "configs.py", [GROUP]) for one in MACHINES)
        self.listeners = [stack.enter_context(application) for application in listeners]

    def connect(self):
        self.make_a_change()
        for application in self.services:
            application.ask("provider", "register", instance_of(application.machine))
        eventually(self.check_list)
        for application in self.services:
            application.ask("caller", "subscribe")
        for application in self.listeners:
            application.ask(NAMESPACE, "listen", {"dataId": DATA_ID})
        self.check_changes_arrive()

    def check_list(self):
        check_whole(self.node.hosts(SERVICE, NAMESPACE), "the node's list")

    def check_callers(self):
        """Checks that each caller has an instance to call, and has never received a short list."""
        for application in self.services:
            application.ask("caller", "choose")
            for hosts in list(application.notified):
                check_whole(hosts, f"a list of {application.machine}")

    def make_a_change(self):
        """Adds an instance on the node's machine, which stays without beats, and publishes a new text."""
        self.change = next(self.changes)
        lasting = {"preserved.heart.beat.timeout": "3600000", "preserved.ip.delete.timeout": "3600000"}
        instance = {"ip": NODE, "port": self.change, "metadata": lasting}
        self.node.call("POST", "ns/instance", namespaceId=NAMESPACE, serviceName=SERVICE, **instance)
        self.node.call("POST", "cs/configs", tenant=NAMESPACE, group=GROUP, dataId=DATA_ID, content=self.text())

    def text(self):
        return f"change={self.change}"

    def informed(self):
        """Returns for each subscriber and listener whether it has received the last change."""
        found = {}
        for application in self.services:
            ports = {host["port"] for hosts in list(application.notified) for host in hosts}
            found[f"the subscriber of {application.machine}"] = self.change in ports
        for application in self.listeners:
            texts = [text for _, _, text in list(application.notified)]
            found[f"the listener of {application.machine}"] = self.text() in texts
        return found

    def check_all_informed(self):
        late = [name for name, is_informed in self.informed().items() if not is_informed]
        that(not late, f"change {self.change} has not reached {', '.join(late)}")

    def check_changes_arrive(self):
        self.make_a_change()
        eventually(self.check_all_informed)

    def check_served(self):
        """Checks that the node hears all providers, and that each kind of request works."""
        time.sleep(TIMEOUT_S)
        self.check_changes_arrive()
        for application in self.services:
            check_whole(application.ask("provider", "list")["hosts"], f"the answer to {application.machine}")
        for application in self.listeners:
            text = application.ask(NAMESPACE, "read", {"dataId": DATA_ID})["result"]
            that(text == self.text(), f"{application.machine} reads {text!r}")
        eventually(lambda: that(self.alert() is None, f"the node alert stays open: {self.alert()}"))

    def alert(self):
        """Returns the text of the node alert `refused`, if that is open."""
        alerts = {alert["name"]: alert["detail"] for alert in self.node.get("status")["nodeAlerts"]}
        return alerts.get("refused")

    def warnings(self):
        """Returns the warnings in the node's log that name a machine."""
        lines = self.node.log.read_text().splitlines()
        return [line for line in lines if " WARN " in line and names_a_machine(line)]

    def check_cause_is_shown(self):
        that(any("anonymous-from" in line for line in self.warnings()), "no warning names a machine and a way out")
        that(names_a_machine(self.alert() or ""), f"the node alert names no machine: {self.alert()}")

    def check_refused(self):
        """Checks that no change reaches the machines for longer than all timeouts, and that their errors say why."""
        self.make_a_change()
        time.sleep(TIMEOUT_S)
        informed = [name for name, is_informed in self.informed().items() if is_informed]
        that(not informed, f"a change has reached {', '.join(informed)}")
        for application in self.services:
            try:
                hosts = application.ask("provider", "list")
            except Failure as failure:
                that(all(way in str(failure) for way in WAYS_OUT), f"{application.machine} only says: {failure}")
            else:
                raise Failure(f"{application.machine} gets {hosts}")

    def deregister(self):
        for application in self.services:
            application.ask("provider", "deregister", instance_of(application.machine))
        eventually(lambda: that(addresses(self.node.hosts(SERVICE, NAMESPACE)) == {NODE}, "a provider stays listed"))


def names_a_machine(text):
    return any(machine.address in text for machine in MACHINES)


def make_network():
    """Connects each machine to a bridge that has the node's address. No packet can leave this network."""
    subprocess.run(["mount", "-t", "tmpfs", "run", "/run"], check=True)
    commands = ["link set lo up", "link add lan up type bridge", f"address add {NODE}/24 dev lan"]
    for number, (address, *_) in enumerate(MACHINES):
        commands += [
            f"netns add {address}",
            f"link add port{number} up master lan type veth peer name eth0 netns {address}",
            f"-n {address} address add {address}/24 dev eth0",
            f"-n {address} link set eth0 up",
            f"-n {address} link set lo up",
        ]
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


def decide_late(story):
    eventually(story.check_cause_is_shown, limit_s=CAUSE_S)
    story.check_refused()
    story.node.reload(f"nacre.auth.anonymous-from={NETWORK}\n")
    began = time.monotonic()
    eventually(story.check_all_informed, limit_s=HEALED_S)
    print(f"   all clients have the missed change {time.monotonic() - began:.1f} s after the reload")


def tell(step, old_program, program):
    make_network()
    with temporary_nodes([PORT], "", NODE) as (node,), contextlib.ExitStack() as stack:
        if step:
            node.configure(step.properties)
            node.variables = step.variables
        start([node], old_program)
        story = Story(node, stack)
        story.connect()
        with repeating(story.check_callers):
            node.stop()
            start([node], program)
            with repeating(story.check_list):
                if not step:
                    decide_late(story)
                story.check_served()
        if step:
            that(not story.warnings(), f"the node warns of a machine: {story.warnings()}")
        story.deregister()


def prepare():
    """Builds all clients. The cases run side by side, and a virtual environment has no lock of its own."""
    for version in (java.HTTP_VERSION, java.GRPC_VERSION):
        java.class_path(version)
    with BUILDING:
        command = ["bash", ROOT / "tests/interop/run", "--prepare", *PYTHON_STACKS]
        built = subprocess.run(command, stdout=subprocess.PIPE, text=True)
    that(built.returncode == 0, built.stdout)


def require():
    java.require()
    if subprocess.run(["sh", "-c", '"$@" ip link set lo up', "sh", *UNSHARE], capture_output=True).returncode != 0:
        raise NoMachines("no network namespace can be made (needs root, ip and unshare)")
    for stack in PYTHON_STACKS:
        if missing := subprocess.check_output([ROOT / "tests/interop" / stack / "story", "needs"], text=True).split():
            raise NoMachines(f"these tools are missing: {', '.join(missing)}")


def upgrade(case, release, program):
    """Runs the story of this case in namespaces of its own."""
    require()
    # The story can't download the clients, because no packet leaves its network.
    prepare()
    command = [*UNSHARE, sys.executable, "-B", __file__, case, release.program(), program]
    that(subprocess.run(command).returncode == 0, "the story has failed")


TESTS = {f"remote-{case}": partial(upgrade, case) for case in STEPS}

if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    # An exception lets the `with` blocks end their processes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the story was ended"))
    tell(STEPS[sys.argv[1]], *sys.argv[2:])
