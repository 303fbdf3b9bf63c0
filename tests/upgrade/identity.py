"""Replaces the members of a cluster that has authentication but no server identity, one by one and under load.

Members of release 0.7.0 then recognize each other by their addresses. The current program needs an identity, and also
accepts its peers' addresses while `nacre.cluster.check-peers` is `false`. So each member gets both settings when it is
replaced, and a reload of all takes the second one back. The load and its checks are those of cluster.py.
"""

import base64
import contextlib
import copy
import itertools
import json
import time

import java
from cluster import AFTERWARDS_S, CLIENT_PORTS, MIXED_S, Publisher, Watcher, Writer, check_subscriber, repeating
from nodes import LIMIT_S, Failure, eventually, free_ports, temporary_nodes, that, wait_up

PASSWORD = "correct-horse-battery"
TOKEN_KEY = base64.b64encode(b"This key only signs tokens in tests of upgrades.").decode()
BEFORE = f"""\
nacos.core.auth.enabled=true
nacre.auth.admin.password={PASSWORD}
nacos.core.auth.default.token.secret.key={TOKEN_KEY}
"""
AFTER = f"""{BEFORE}\
nacos.core.auth.server.identity.key=upgrade-test
nacos.core.auth.server.identity.value=members-of-the-upgrade-test
"""
DURING = f"{AFTER}nacre.cluster.check-peers=false\n"
VERSIONS = {"http": java.HTTP_VERSION, "grpc": java.GRPC_VERSION}


def log_in(nodes):
    """The token that the old release gives must stay valid throughout."""
    answer = eventually(lambda: nodes[0].call("POST", "auth/login", username="nacos", password=PASSWORD))
    for node in nodes:
        node.token = json.loads(answer)["accessToken"]


def check_step_is_named(node, program):
    """Checks that the member doesn't start without the step, and says what is missing."""
    earlier = len(node.log.read_text())
    node.spawn(program)
    that(node.process.wait(LIMIT_S) != 0, f"{node.home.name} has ended with status 0")
    output = node.log.read_text()[earlier:]
    for name in ("nacos.core.auth.server.identity", "nacre.cluster.check-peers=false"):
        that(name in output, f"the refusal of the start doesn't name {name}: {output}")


def check_address_proves_nothing(node):
    """This process has the address of the members, but neither their identity nor a token."""
    stranger = copy.copy(node)
    stranger.token = None
    try:
        stranger.send("GET", "/nacos/v1/ns/distro/datums", agent="Nacos-Server:1.4.8")
    except Failure as failure:
        that(": 403 " in str(failure), str(failure))
    else:
        raise Failure(f"{node.home.name} takes an address for a member")


def upgrade(release, program):
    java.require()
    old_program = release.program()
    with temporary_nodes(free_ports(3), BEFORE) as nodes, contextlib.ExitStack() as stack:
        for node in nodes:
            node.spawn(old_program)
        log_in(nodes)
        wait_up(nodes)
        writer = Writer(nodes)
        writers = [writer, Publisher(nodes)]
        applications = [stack.enter_context(java.Clients(VERSIONS[name], nodes, name, PASSWORD)) for name in VERSIONS]
        for clients, port in itertools.product(applications, CLIENT_PORTS):
            clients.ask(f"provider-{port}", "register", {"ip": "127.0.0.1", "port": port})
        watchers = [Watcher(node, list(VERSIONS)) for node in nodes]
        for watcher in watchers:
            watcher.wait_whole()
        for clients in applications:
            clients.ask("consumer", "subscribe")

        def check_mixture():
            wait_up(nodes)
            time.sleep(MIXED_S)
            for one in writers:
                one.check()

        with contextlib.ExitStack() as load:
            for step in (writer.write, *(watcher.look for watcher in watchers)):
                load.enter_context(repeating(step))
            for node in nodes:
                node.stop()
                if node is nodes[0]:
                    check_step_is_named(node, program)
                node.configure(DURING)
                node.spawn(program)
                check_mixture()
                print(f"   {node.home.name} is replaced")
            for node in nodes:
                node.reload(AFTER)
                eventually(check_address_proves_nothing, node)
            check_mixture()
            time.sleep(AFTERWARDS_S)
        for watcher in watchers:
            watcher.wait_whole()
        for clients in applications:
            check_subscriber(clients)
        print(f"   {writer.acknowledged} acknowledged writes, {len(writer.uncertain)} refused")
