"""Lets a single node store what it remembers of its troubles from 0.7.0 on.

    connected    A gRPC client and the port of its instance have fallen silent. The file `presumed-dead` says that
                 an open port ends the presumption.
    remote       Three instances have come from another machine, which `machines.json` names.
    rejected     Three of four instances have deregistered, and the last one has expired while its heartbeat lacked a
                 login. The outage is open. The journal's memo has that cause, and the number that it began with.

After the node has ended, `nacre user passwd` sets the administrator's password again. The name of its file says that
the password is the same. These states only last for minutes, so the archive has the time at which the node has ended.
"""

import contextlib
import json
import signal
import socket
import subprocess
import time

from content import ADMIN_PASSWORD
from nodes import LIMIT_S, Failure, eventually, target, that

# tests/it/upgrade/troubles.rs opens this port. It lies below those that tests use for nodes.
SILENT_PORT = 10104
# This address is reserved for documentation, and the properties keep the node from connecting to it.
REMOTE_IP = "192.0.2.9"
PROPERTIES = """\
nacre.trusted-proxies=127.0.0.1
nacre.health.allow-networks=127.0.0.1
nacre.journal.outage-ms=1000
nacre.incidents.unstable-ms=15000
"""
BRIEF = {"preserved.heart.beat.timeout": "6000", "preserved.ip.delete.timeout": "6000"}


def cause_an_outage(node):
    """The usual number falls to one after `unstable-ms`, when the outage is already open."""
    service = {"serviceName": "rejected", "ip": "127.0.0.1"}
    for port in range(1, 5):
        node.call("POST", "ns/instance", **service, port=port, metadata=BRIEF)
    # A number only becomes the usual one if it has lasted.
    time.sleep(1)
    for port in range(2, 5):
        node.call("DELETE", "ns/instance", **service, port=port)
    token = node.token
    node.token = "wrong"
    with contextlib.suppress(Failure):
        node.call("PUT", "ns/instance/beat", **service, port=1)
    node.token = token
    eventually(lambda: that("valid login" in str(node.get("status")["incidents"]), "no outage names the rejection"))


def fall_silent(node, clients, stack):
    """Suspends the client when the node has found its port open. The port stays silent until `stack` ends."""
    port = stack.enter_context(socket.create_server(("127.0.0.1", SILENT_PORT), backlog=0))
    port.settimeout(LIMIT_S)
    clients.ask("provider", "register", {"ip": "127.0.0.1", "port": SILENT_PORT})
    port.accept()[0].close()
    # This connection fills the backlog, so the port answers no further one.
    stack.enter_context(socket.create_connection(("127.0.0.1", SILENT_PORT)))
    clients.process.send_signal(signal.SIGSTOP)
    eventually(lambda: that(any((node.data / "presumed-dead").read_bytes()), "no instance is presumed dead"))


def register_from_another_machine(node):
    """The node takes this script for a proxy, and believes its header."""
    for port in range(1, 4):
        for method, path in [("POST", "ns/instance"), ("PUT", "ns/instance/beat")]:
            request = target(path, serviceName="remote", ip=REMOTE_IP, port=port)
            node.send(method, request, **{"X-Forwarded-For": REMOTE_IP})
    eventually(lambda: that((node.data / "machines.json").exists(), "the machine is not noted"))


def set_the_same_password(node, program):
    command = [program, "user", "passwd", "--stdin", "--home", node.home]
    subprocess.run(command, input=ADMIN_PASSWORD, text=True, check=True)


def check_files(node):
    that(json.loads((node.data / "machines.json").read_text()) == [REMOTE_IP], "machines.json lacks the address")
    that(any((node.data / "presumed-dead").read_bytes()), "presumed-dead is empty")
    that(list(node.data.glob("new-password-*+*")), "no file says that the password is the same")
