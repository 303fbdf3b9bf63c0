"""Checks that real Java clients notice no difference behind a proxy: story.py PROXY PROGRAM (started by proxies.py).

The clients report the address 127.0.0.1 in their messages. So the nodes can only learn the real one from the proxy.
"""

import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import java
from cluster import repeating
from network import CLIENT, PASSWORD, PROXY, cluster_behind
from nodes import Failure, eventually, target, that

# Each of these instances has a client of its own, so that the proxy spreads them over the nodes.
PORTS = {"http": {7001, 7002, 7003}, "grpc": {7011, 7012, 7013}, "killed": {7021, 7022, 7023}}
GONE_S = 2
# A busy machine can only lengthen the time until a killed client is gone, so a slow attempt is repeated.
ATTEMPTS = 3
# A node only trusts a refusal if it has seen the port open before.
OPEN_S = 2
# An instance without beats becomes unhealthy after 15 s.
WATCH_S = 20


def healthy(hosts):
    return {host["port"] for host in hosts if host["healthy"]}


def check_whole(service, hosts, source):
    that(healthy(hosts) == PORTS[service], f"{source} has {healthy(hosts)} as the healthy ports of {service}")


def datagrams():
    """Returns the number of UDP datagrams that the clients and the nodes have received."""
    names, values = (line.split() for line in Path("/proc/net/snmp").read_text().splitlines() if line[:4] == "Udp:")
    return int(values[names.index("InDatagrams")])


class Story:
    def __init__(self, proxy, nodes, stack):
        self.proxy = proxy
        self.nodes = nodes
        self.killed = None
        self.stack = stack
        self.clients = {"http": self.start(java.HTTP_VERSION, "http"), "grpc": self.start(java.GRPC_VERSION, "grpc")}

    def start(self, version, service):
        return self.stack.enter_context(java.Clients(version, [self.proxy], service, PASSWORD))

    def register(self, clients, ports):
        for port in ports:
            instance = {"ip": CLIENT, "port": port}
            clients.ask(port, "listen", instance)
            # A first connection can take longer than the client waits, if the machine is busy.
            eventually(clients.ask, port, "register", instance)

    def check_lists(self, service):
        for node in self.nodes:
            check_whole(service, node.hosts(service), node.home.name)

    def subscribers(self, node, service):
        return node.get("ns/service/subscribers", serviceName=service, aggregation=False)["subscribers"]

    def check_connected(self):
        count = sum(len(self.subscribers(node, "grpc")) for node in self.nodes)
        that(count == len(PORTS["grpc"]), f"{count} gRPC clients are connected and have subscribed")

    def clients_log_in_and_register(self):
        for service, clients in self.clients.items():
            self.register(clients, PORTS[service])
            eventually(self.check_lists, service)
        for port in PORTS["grpc"]:
            self.clients["grpc"].ask(port, "subscribe")
        eventually(self.check_connected)

    def a_subscriber_of_1x_gets_a_push(self):
        clients = self.clients["http"]
        port = min(PORTS["http"])
        clients.ask(port, "subscribe")
        before = datagrams()
        self.proxy.call("PUT", "ns/instance", serviceName="http", ip=CLIENT, port=port, weight=2)
        # The subscriber also polls, so only a datagram shows a push. One that goes to the proxy is not counted.
        eventually(lambda: that(datagrams() > before, "no datagram has reached the client"), limit_s=20)
        reason = "the subscriber has not learned of the change"
        eventually(lambda: that(any(host["weight"] == 2 for hosts in clients.notified for host in hosts), reason))

    def nodes_show_the_address_of_the_client(self):
        shown = {subscriber["ip"] for node in self.nodes for subscriber in self.subscribers(node, "grpc")}
        that(shown == {CLIENT}, f"the gRPC clients have the addresses {shown}")

    def seconds_until_gone(self):
        """Kills a new Java process, and returns the time until no node lists one of its instances."""
        clients = self.start(java.GRPC_VERSION, "killed")
        self.register(clients, PORTS["killed"])
        eventually(self.check_lists, "killed")
        time.sleep(OPEN_S)
        clients.process.kill()
        clients.process.wait()
        killed = time.monotonic()
        eventually(lambda: that(not any(node.hosts("killed") for node in self.nodes), "the killed client is listed"))
        return time.monotonic() - killed

    def a_killed_client_is_gone_within_2_s(self):
        for _ in range(ATTEMPTS):
            seconds = self.seconds_until_gone()
            print(f"   the killed client was gone after {seconds:.1f} s")
            if seconds <= GONE_S:
                return
        raise Failure(f"each of {ATTEMPTS} attempts took longer")

    def look(self):
        for host in (self.proxy, *self.nodes):
            for service in self.clients:
                check_whole(service, host.hosts(service), host.home.name)

    def hold_long_poll(self, seconds):
        """Checks that a long poll stays open for this time, and that a publication then ends it."""
        poll = target("cs/configs/listener", **{"Listening-Configs": "polled\x02G\x02\x01"})
        with ThreadPoolExecutor(1) as pool:
            answer = pool.submit(self.proxy.send, "POST", poll, **{"Long-Pulling-Timeout": "60000"})
            time.sleep(seconds)
            if answer.done():
                raise Failure(f"the long poll has ended early: {answer.result()!r}")
            eventually(lambda: self.proxy.call("POST", "cs/configs", dataId="polled", group="G", content="text"))
            that("polled" in answer.result(), "the answer of the long poll doesn't name the configuration")

    def a_killed_node_shortens_no_list(self):
        self.killed = max(self.nodes, key=lambda node: len(self.subscribers(node, "grpc")))
        self.nodes.remove(self.killed)
        self.killed.kill()
        # No request may fail either, although the proxy doesn't know yet that the node is dead.
        with repeating(self.look):
            # If the killed node was the Raft leader, the others refuse this poll until they have elected a new one.
            eventually(self.hold_long_poll, WATCH_S)
            eventually(self.check_connected)
        for service, clients in self.clients.items():
            that(clients.notified, f"the subscriber of {service} has got no list")
            for hosts in list(clients.notified):
                check_whole(service, hosts, "a subscriber")

    def health_checks_notice_the_killed_node(self):
        for section in ("nacre_http", "nacre_grpc"):
            line = f"Server {section}/{self.killed.home.name} is DOWN"
            that(line in self.proxy.log.read_text(), f"the log lacks {line!r}")

    def checks(self, name):
        yield self.clients_log_in_and_register
        yield self.a_subscriber_of_1x_gets_a_push
        yield self.nodes_show_the_address_of_the_client
        yield self.a_killed_client_is_gone_within_2_s
        yield self.a_killed_node_shortens_no_list
        if name == "haproxy":
            yield self.health_checks_notice_the_killed_node


def main(name, program):
    sys.stdout.reconfigure(line_buffering=True)
    # An exception lets the `with` blocks end their processes.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("the story was ended"))
    os.environ["INTEROP_SERVER_HOST"] = PROXY
    with cluster_behind(name, program) as (proxy, nodes), ExitStack() as stack:
        failed = False
        for check in Story(proxy, list(nodes), stack).checks(name):
            try:
                check()
                print(f"PASS {name}: {check.__name__}")
            except Failure as failure:
                print(f"FAIL {name}: {check.__name__}: {failure}")
                failed = True
        if failed:
            for host in (proxy, *nodes):
                host.print_log()


if __name__ == "__main__":
    main(*sys.argv[1:])
