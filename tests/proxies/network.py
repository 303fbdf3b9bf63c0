"""Builds the network that the files in conf/ describe, so that the proxies can run with these files unchanged.

    the namespace of this process                       the namespace `proxy`
    clients  192.168.16.50       <---- veth pair ---->  192.168.16.100
    nodes    192.168.16.101-103

The process must have network and mount namespaces of its own.
"""

import contextlib
import json
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

from nodes import LIMIT_S, Node, eventually, target, wait_up
from programs import ROOT

CLIENT = "192.168.16.50"
PROXY = "192.168.16.100"
MEMBERS = ("192.168.16.101", "192.168.16.102", "192.168.16.103")
PORT = 8848
PASSWORD = "correct-horse-battery"
PROPERTIES = f"""\
nacre.trusted-proxies={PROXY}
nacos.core.auth.enabled=true
nacre.auth.admin.password={PASSWORD}
nacos.core.auth.default.token.secret.key=VGhpcyBrZXkgb25seSBzaWducyB0b2tlbnMgaW4gdGVzdHMgb2YgcHJveGllcy4=
nacos.core.auth.server.identity.key=proxy-test
nacos.core.auth.server.identity.value=members-of-the-proxy-test
"""


class Program(NamedTuple):
    """A proxy's command, which stays in the foreground, and the installed files that it needs."""

    command: list
    needs: list


PROXIES = {
    "nginx": Program(
        ["/usr/sbin/nginx", "-g", "daemon off;", "-c", ROOT / "conf/nginx.conf"],
        ["/usr/sbin/nginx", "/usr/lib/nginx/modules/ngx_stream_module.so"],
    ),
    "haproxy": Program(["/usr/sbin/haproxy", "-db", "-f", ROOT / "conf/haproxy.cfg"], ["/usr/sbin/haproxy"]),
}


class Host(Node):
    """A node with an address of its own. The proxy is a host too, because it answers like a node."""

    timeout_s = LIMIT_S

    def __init__(self, home, address, properties=""):
        super().__init__(home, PORT, properties, address)

    def check_ready(self):
        if self.process.poll() is not None:
            raise ChildProcessError(f"{self.home.name} has ended with status {self.process.returncode}")
        self.call("GET", "console/health/readiness")
        if not self.token:
            answer = self.send("POST", target("auth/login", username="nacos", password=PASSWORD))
            self.token = json.loads(answer)["accessToken"]

    def print_log(self):
        for log in (self.log, self.home / "error.log"):
            if log.exists():
                print(f"--- end of {log.name} of {self.home.name}", *log.read_text().splitlines()[-10:], sep="\n")


def connect(proxy_home):
    """Makes the network, and hides the folders in which a proxy would meet the machine's own one."""
    script = f"""
        mount -t tmpfs tmpfs /run
        [ ! -d /var/log/nginx ] || mount --bind "$1" /var/log/nginx
        ip link set lo up
        for member in {" ".join(MEMBERS)}; do ip addr add $member/32 dev lo; done
        ip netns add proxy
        ip link add near type veth peer name far netns proxy
        ip addr add {CLIENT}/24 dev near
        ip link set near up
        ip -n proxy addr add {PROXY}/24 dev far
        ip -n proxy link set far up
    """
    subprocess.run(["sh", "-e", "-c", script, "sh", proxy_home], check=True)


@contextlib.contextmanager
def cluster_behind(name, program):
    """Yields the running proxy of this name and the three nodes behind it, and ends them afterwards."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        proxy = Host(Path(folder, name), PROXY)
        nodes = [Host(Path(folder, f"node{number}"), address, PROPERTIES) for number, address in enumerate(MEMBERS, 1)]
        connect(proxy.home)
        try:
            for node in nodes:
                (node.home / "conf/cluster.conf").write_text("\n".join(MEMBERS))
                node.spawn(program)
                stack.callback(node.kill)
            wait_up(nodes)
            proxy.run(["ip", "netns", "exec", "proxy", *PROXIES[name].command])
            # SIGKILL would leave the workers of nginx behind.
            stack.callback(proxy.process.wait)
            stack.callback(proxy.process.terminate)
            eventually(proxy.check_ready)
            yield proxy, nodes
        except Exception:
            for host in (proxy, *nodes):
                host.print_log()
            raise
