"""Lets a single node store why callers don't get an instance, which it notes in `presumed-dead` from 0.8.0 on.

The service `judged` has three ephemeral instances. That with the port 1 is healthy, the client of 2 has fallen silent,
and an operator has made 3 unhealthy. The port of the only instance of `database`, a persistent one, has closed.
"""

import socket
import time

from content import LASTING
from nodes import LIMIT_S, eventually, that

# This port lies below those that tests use for nodes.
CLOSED_PORT = 10107
JUDGED = {"serviceName": "judged", "ip": "127.0.0.1"}


def take_two_of_three(node):
    node.call("POST", "ns/instance", **JUDGED, port=1, metadata=LASTING)
    brief = {**LASTING, "preserved.heart.beat.interval": "100", "preserved.heart.beat.timeout": "200"}
    node.call("POST", "ns/instance", **JUDGED, port=2, metadata=brief)
    node.call("POST", "ns/instance", **JUDGED, port=3, metadata=LASTING)
    node.call("PATCH", "ns/instance", **JUDGED, port=3, healthy=False)


def close_a_port(node):
    """A port only counts as closed if a check has found it open before."""
    with socket.create_server(("127.0.0.1", CLOSED_PORT)) as port:
        port.settimeout(LIMIT_S)
        node.call("POST", "ns/instance", serviceName="database", ip="127.0.0.1", port=CLOSED_PORT, ephemeral=False)
        port.accept()[0].close()
        time.sleep(1)


def check(node):
    healthy = [host["port"] for host in node.hosts("judged") if host["healthy"]]
    that(healthy == [1], f"the healthy instances are {healthy}")
    that(not node.hosts("database")[0]["healthy"], "the instance with the closed port is offered")
    note = (node.data / "presumed-dead").read_bytes()
    cells = sum(any(note[start : start + 8]) for start in range(0, len(note), 8))
    that(cells == 3, f"presumed-dead has {cells} verdicts")


def cause_all(node):
    take_two_of_three(node)
    close_a_port(node)
    eventually(check, node)
