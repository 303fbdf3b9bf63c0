"""Runs nginx and HAProxy with the settings of the guide to DNS, and the instances and callers around them.

All of them have fixed ports, so a story needs a network namespace. tests/interop/stack ends the programs.
"""

import contextlib
import http.client
import os
import re
import subprocess
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from nodes import Failure, eventually, that

GUIDE = Path(__file__).resolve().parents[3] / "src/guide/dns.md"
INSTANCE_PORT = 8080
# The guide has both kinds of nginx listen on the first of these ports.
NGINX_PORT, NGINX_WITH_SRV_PORT, HAPROXY_PORT = 8000, 8001, 8002
HAPROXY = f"""
defaults
    mode http
    timeout connect 5s
    timeout client 60s
    timeout server 60s
frontend callers
    bind 127.0.0.1:{HAPROXY_PORT}
    default_backend orders
"""
# This stands in for the status of a query that gets no answer.
SILENCE = "silence"


def block(language, containing=""):
    """Returns the guide's first code block in this language that contains this text."""
    blocks = re.findall(rf"^```{language}\n(.*?)^```$", GUIDE.read_text(), re.MULTILINE | re.DOTALL)
    return next(one for one in blocks if containing in one)


def launch(work, name, settings, *command):
    """Starts a program whose last argument is a file with these settings."""
    (work / f"{name}.conf").write_text(settings)
    with (work / f"{name}.log").open("w") as log:
        subprocess.Popen([*command, work / f"{name}.conf"], cwd=work, stdout=log, stderr=log)


def launch_nginx(work, name, program, servers):
    folders = "".join(f"{use}_temp_path {name}-{use};" for use in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    process = f"daemon off; user root; pid {name}.pid; error_log stderr; events {{}}"
    settings = f"{process} http {{ access_log off; {folders} {servers} }}"
    launch(work, name, settings, program, "-e", "stderr", "-p", work, "-c")


def start_nginx(work):
    """Starts the nginx that asks for A records, and returns its caller."""
    launch_nginx(work, "nginx", "nginx", block("nginx", "set $"))
    return ProxyCaller("nginx", NGINX_PORT)


def start_nginx_with_srv(work):
    servers = block("nginx", "service=").replace(f"listen {NGINX_PORT}", f"listen {NGINX_WITH_SRV_PORT}")
    launch_nginx(work, "nginx-srv", os.environ["NGINX_WITH_SRV"], servers)
    return ProxyCaller("nginx_with_srv", NGINX_WITH_SRV_PORT)


def start_haproxy(work):
    launch(work, "haproxy", HAPROXY + block("haproxy"), "haproxy", "-db", "-f")
    return ProxyCaller("haproxy", HAPROXY_PORT)


def check_no_records(name, kind, expected, port=5353):
    """Checks that a query gets no records, and has this status."""
    command = ["dig", "@127.0.0.1", "-p", str(port), "+tries=1", f"+time={2 if expected == SILENCE else 10}"]
    printed = subprocess.run([*command, name, kind], capture_output=True, text=True).stdout
    if header := re.search(r"status: (\w+).*?ANSWER: (\d+)", printed, re.DOTALL):
        status, count = header.groups()
        that(status == expected and count == "0", f"{name} {kind}: {status} with {count} records, not {expected}")
    else:
        that(expected == SILENCE and "timed out" in printed, f"{name} {kind}: {printed}")


class Instance(ThreadingHTTPServer):
    """A process of the service, which answers with its address."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.requests += 1
            if self.server.drops_next_request:
                self.server.drops_next_request = False
                return
            self.send_response(200)
            self.end_headers()
            self.wfile.write(self.server.ip.encode())

        def log_message(self, *_):
            pass

    def __init__(self, ip):
        super().__init__((ip, INSTANCE_PORT), self.Handler)
        self.ip = ip
        self.requests = 0
        self.drops_next_request = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()


def get(ip, port):
    try:
        with contextlib.closing(http.client.HTTPConnection(ip, port, timeout=40)) as connection:
            connection.request("GET", "/")
            answer = connection.getresponse()
            that(answer.status == 200, answer.status)
            return answer.read().decode()
    except (OSError, http.client.HTTPException) as error:
        raise Failure(repr(error)) from error


class Caller:
    """Makes one call after the other, and keeps the answers."""

    def __init__(self, name):
        self.name = name
        self.answers = []
        self.longest_s = 0
        self.thread = None
        self.is_calling = False

    def call(self):
        """Returns the address of the instance that has answered, or raises a failure."""
        raise NotImplementedError

    def start(self, pause_s):
        """Waits until a call works. From then on, every call counts."""
        eventually(self.call)
        self.is_calling = True
        self.thread = threading.Thread(target=self.keep_calling, args=[pause_s], daemon=True)
        self.thread.start()

    def stop(self):
        self.is_calling = False
        self.thread.join()

    def keep_calling(self, pause_s):
        while self.is_calling:
            began = time.monotonic()
            try:
                self.answers.append(self.call())
            except Exception as error:
                self.answers.append(f"failed with {error}")
            self.longest_s = max(self.longest_s, time.monotonic() - began)
            time.sleep(pause_s)

    def reaches(self, *instances):
        """Waits until the calls reach just these instances, and checks that no call has ever failed."""
        since = len(self.answers)
        wanted = {one.ip for one in instances}
        eventually(lambda: that(len(self.answers) > since + 50 and set(self.answers[-50:]) == wanted, self.counts()))
        that(not self.failures(), self.counts())

    def failures(self):
        return sum(answer.startswith("failed") for answer in self.answers)

    def counts(self):
        return f"{dict(Counter(self.answers))}, the last are {self.answers[-5:]}"

    def summary(self):
        calls = f"{self.failures()} of {len(self.answers)} calls have failed"
        return f"   {self.name}: {calls}, and the longest took {self.longest_s:.2f} s"


class ProxyCaller(Caller):
    def __init__(self, name, port):
        super().__init__(name)
        self.port = port

    def call(self):
        return get("127.0.0.1", self.port)
