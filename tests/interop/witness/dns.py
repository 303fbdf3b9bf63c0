"""The story of proxies and resolvers that find a service by DNS: python3 -B tests/interop/witness/dns.py GUIDE WORK

Their settings are the code blocks of GUIDE. Requests flow through nginx and HAProxy all the time, while the service
gets an instance, loses one to a maintenance, and while the node is killed and started again. No request may fail.

If $NGINX_WITH_SRV names an nginx from 1.27.3 on, that one takes part too. $INTEROP_NACRE is the server, and PYTHONPATH
must contain tests/upgrade.
"""

import http.client
import os
import re
import subprocess
import sys
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import nodes
from checks import Checks
from nodes import eventually, that

GUIDE, WORK = Path(sys.argv[1]).read_text(), Path(sys.argv[2])
NACRE = os.path.abspath(os.environ["INTEROP_NACRE"])
LASTING = {"preserved.heart.beat.timeout": "900000", "preserved.ip.delete.timeout": "900000"}
# The node stays down for longer than the TTL, so every cache runs out.
DOWN_S = 8
LARGE = 1000

HAPROXY = """
defaults
    mode http
    timeout connect 5s
    timeout client 60s
    timeout server 60s
frontend callers
    bind 127.0.0.1:8002
    default_backend orders
"""
UNBOUND = """
server:
    interface: 127.0.0.1@5301
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
    module-config: iterator
    do-not-query-localhost: no
    qname-minimisation: yes
    qname-minimisation-strict: yes
    use-caps-for-id: yes
stub-zone:
    name: nacos
    stub-addr: 127.0.0.1@5353
"""


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)


def launch(name, settings, *command):
    """Starts a program whose last argument is a file with these settings. tests/interop/stack ends it."""
    (WORK / f"{name}.conf").write_text(settings)
    with (WORK / f"{name}.log").open("w") as log:
        subprocess.Popen([*command, WORK / f"{name}.conf"], cwd=WORK, stdout=log, stderr=log)


def launch_nginx(name, program, block):
    folders = "".join(f"{use}_temp_path {name}-{use};" for use in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    process = f"daemon off; user root; pid {name}.pid; error_log stderr; events {{}}"
    settings = f"{process} http {{ access_log off; {folders} {block} }}"
    launch(name, settings, program, "-e", "stderr", "-p", WORK, "-c")


def dig(*question, port=5353, server="127.0.0.1"):
    done = subprocess.run(["dig", f"@{server}", "-p", str(port), "+short", *question], capture_output=True, text=True)
    that(done.returncode == 0, f"dig {question}: {done.stdout}")
    return sorted(done.stdout.splitlines())


class Instance(ThreadingHTTPServer):
    """A process of the service, which answers with its address."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.requests += 1
            self.send_response(200)
            self.end_headers()
            self.wfile.write(self.server.ip.encode())

        def log_message(self, *_):
            pass

    def __init__(self, node, ip):
        super().__init__((ip, 8080), self.Handler)
        self.ip = ip
        self.requests = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()
        register(node, "orders", ip)

    def stop(self):
        self.shutdown()
        self.server_close()


def register(node, service, ip, **more):
    node.call("POST", "ns/instance", serviceName=service, ip=ip, port=8080, metadata=LASTING, **more)


class Caller:
    """Sends one request after the other to a proxy, and keeps the answers."""

    def __init__(self, name, port):
        self.name = name
        self.port = port
        self.answers = []
        self.longest_s = 0

    def call(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=40)
        try:
            connection.request("GET", "/")
            answer = connection.getresponse()
            return answer.read().decode() if answer.status == 200 else f"failed with {answer.status}"
        except (OSError, http.client.HTTPException) as error:
            return f"failed with {error!r}"
        finally:
            connection.close()

    def keep_calling(self):
        while True:
            began = time.monotonic()
            self.answers.append(self.call())
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            time.sleep(0.02)

    def reaches(self, *instances):
        """Waits until the proxy uses just these instances, and checks that no request has ever failed."""
        since = len(self.answers)
        wanted = {one.ip for one in instances}
        eventually(lambda: that(len(self.answers) > since + 50 and set(self.answers[-50:]) == wanted, self.counts()))
        that(not any(answer.startswith("failed") for answer in self.answers), self.counts())

    def counts(self):
        return f"{dict(Counter(self.answers))}, the last are {self.answers[-5:]}"


def start(node):
    node.run([NACRE, "--home", ".", "--dns"])
    eventually(node.check_ready)


def command(*words):
    done = subprocess.run([NACRE, *words, "--server", "127.0.0.1:8848"], capture_output=True, text=True)
    that(done.returncode == 0, f"nacre {words}: {done.stdout} {done.stderr}")


def check_commands_of_the_guide():
    printed = subprocess.run(["sh", "-c", *blocks("sh")], capture_output=True, text=True).stdout
    expected = [line for n in (2, 3) for line in (f"127.0.0.{n}", f"0 65535 8080 7f00000{n}.addr.nacos.")]
    that(sorted(printed.splitlines()) == sorted(expected), printed)


def check_names(port):
    for question, expected in [
        (["ORDERS.nacos"], ["127.0.0.2", "127.0.0.3"]),
        (["pay.v2.shop.dev.ns.nacos"], ["127.0.0.5"]),
        (["pay.v2.SHOP.dev.ns.nacos", "AAAA"], ["::1"]),
        (["_http._tcp.orders.nacos", "SRV"], [f"0 65535 8080 7f00000{n}.addr.nacos." for n in (2, 3)]),
        (["7f000002.addr.nacos"], ["127.0.0.2"]),
        (["orders.nacos", "AAAA"], []),
        (["unknown.nacos"], []),
    ]:
        # A resolver may show the targets in the letter case that it has asked for.
        that((got := [line.lower() for line in dig(*question, port=port)]) == expected, f"{question}: {got}")
    for kind in ("A", "SRV"):
        that((count := len(set(dig("large.nacos", kind, port=port)))) == LARGE, f"{count} records of the type {kind}")


def check_other_addresses():
    """dig drops an answer that comes from another address than it has asked."""
    for server in ("127.0.0.9", os.environ["NACRE_HOST"]):
        that((got := dig("-b", "127.0.0.1", "orders.nacos", server=server)) == ["127.0.0.2", "127.0.0.3"], got)


def ask_resolvers(checks, node):
    for ip in ("127.0.0.5", "::1"):
        register(node, "SHOP@@pay.v2", ip, namespaceId="dev")
    for number in range(LARGE):
        register(node, "large", f"127.1.{number // 250}.{number % 250}")
    launch("unbound", UNBOUND, "unbound", "-d", "-c")
    launch("dnsmasq", "port=5302\nno-resolv\nbind-interfaces\n" + blocks("dnsmasq")[0], "dnsmasq", "-d", "-C")
    checks.check("the_commands_of_the_guide_print_the_instances", check_commands_of_the_guide)
    checks.check("every_address_of_the_node_answers", check_other_addresses)
    for name, port in [("dig", 5353), ("unbound", 5301), ("dnsmasq", 5302)]:
        checks.check(f"{name}_gets_right_answers", lambda port=port: eventually(check_names, port, limit_s=10))


def start_proxies():
    with_srv, with_variable = blocks("nginx")
    launch_nginx("nginx", "nginx", with_variable)
    launch("haproxy", HAPROXY + blocks("haproxy")[0], "haproxy", "-db", "-f")
    callers = [Caller("nginx", 8000), Caller("haproxy", 8002)]
    if program := os.environ.get("NGINX_WITH_SRV"):
        launch_nginx("nginx-srv", program, with_srv.replace("listen 8000", "listen 8001"))
        callers.append(Caller("nginx_with_srv", 8001))
    for caller in callers:
        eventually(lambda caller=caller: that(caller.call().startswith("127."), f"{caller.name} serves nothing"))
        threading.Thread(target=caller.keep_calling, daemon=True).start()
    return callers


def take_offline(instance, *flags):
    command("offline", f"{instance.ip}:8080", "--wait", "--settle", "0s", *flags)
    # A proxy may repeat a failed request at another instance, so the instance itself counts.
    before = instance.requests
    time.sleep(2)
    that(instance.requests == before, f"{instance.requests - before} requests have come after the wait")
    instance.stop()


def tell():
    checks = Checks()
    node = nodes.Node(WORK / "node", 8848, "nacre.dns.namespaces=public,dev\n")
    node.log = WORK / "node.log"
    start(node)
    first, second = Instance(node, "127.0.0.2"), Instance(node, "127.0.0.3")
    ask_resolvers(checks, node)
    callers = start_proxies()

    def all_reach(name, *instances):
        for caller in callers:
            checks.check(f"{caller.name}_{name}", lambda caller=caller: caller.reaches(*instances))

    all_reach("uses_both_instances", first, second)
    third = Instance(node, "127.0.0.4")
    all_reach("finds_a_new_instance", first, second, third)
    checks.check("no_request_comes_after_offline_has_waited", lambda: take_offline(first))
    all_reach("follows_a_maintenance", second, third)
    node.kill()
    time.sleep(DOWN_S)
    start(node)
    all_reach("gets_through_a_kill_of_the_node", second, third)
    first = Instance(node, first.ip)
    command("online", f"{first.ip}:8080")
    all_reach("follows_the_node_after_its_restart", first, second, third)
    for caller in callers:
        checks.line(f"   {caller.name}: {len(caller.answers)} requests, the longest took {caller.longest_s:.2f} s")
    command("offline", first.ip)
    command("offline", second.ip)
    checks.check("no_request_comes_to_the_last_instance", lambda: take_offline(third, "--force"))
    checks.totals()
    # tests/interop/stack ends the programs.
    os._exit(1 if checks.failed else 0)


if __name__ == "__main__":
    tell()
