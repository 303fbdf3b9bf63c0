"""Runs nodes of any release, and sends HTTP requests to them. All tests in Python start their nodes here."""

import contextlib
import http.client
import json
import os
import random
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from urllib.parse import urlencode

LIMIT_S = 60
GRPC_OFFSET = 1000
# Tests run side by side, and a port looks free while its node is down. So each port is handed out only once.
PORTS = iter(random.sample(range(18_000, 18_000 + GRPC_OFFSET), GRPC_OFFSET))
AGENT = "Nacos-Java-Client:v1.4.8"


class Failure(Exception):
    """A node or a client did not do what was expected."""


def that(holds, reason):
    if not holds:
        raise Failure(reason)


def eventually(attempt, *arguments, limit_s=LIMIT_S):
    """Repeats `attempt` until it raises no failure, and returns its result."""
    end = time.monotonic() + limit_s
    while True:
        try:
            return attempt(*arguments)
        except Failure:
            if time.monotonic() > end:
                raise
        time.sleep(0.05)


def target(path, **parameters):
    """Returns the path and query of a request. Values that are not texts are sent as JSON."""
    texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in parameters.items()}
    return f"/nacos/v1/{path}?{urlencode(texts)}"


def free_ports(count):
    """Returns ports below those that the system gives to connections, so none is taken while its node is down."""
    found = []
    for port in PORTS:
        with socket.socket() as for_http, socket.socket() as for_grpc, contextlib.suppress(OSError):
            for_http.bind(("127.0.0.1", port))
            for_grpc.bind(("127.0.0.1", port + GRPC_OFFSET))
            found.append(port)
        if len(found) == count:
            return found
    raise Failure("no ports are free")


class Node:
    """A node keeps its home folder and its port, while its program may change with each start."""

    timeout_s = 20

    def __init__(self, home, port, properties, address="127.0.0.1"):
        self.home = home
        self.data = home / "data"
        self.log = home / "output.txt"
        self.address = address
        self.port = port
        self.process = None
        self.token = None
        # The variables of the next start. The node gets none of its settings from the environment of the test.
        self.variables = {}
        (home / "conf").mkdir(parents=True)
        self.configure(properties)

    def configure(self, properties):
        (self.home / "conf/application.properties").write_text(properties)

    def reload(self, properties):
        """Replaces the properties and sends SIGHUP. It doesn't wait for the effect."""
        self.configure(properties)
        self.process.send_signal(signal.SIGHUP)

    def spawn(self, program):
        variables = {name: value for name, value in os.environ.items() if not name.startswith(("NACRE_", "NACOS_"))}
        place = ["--port", str(self.port), "--bind", self.address, "--ip", self.address]
        self.run([program, "--home", ".", *place], {**variables, **self.variables})

    def run(self, command, variables=None):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, cwd=self.home, env=variables, stdout=log, stderr=log)

    def check_ready(self):
        if self.process.poll() is not None:
            raise ChildProcessError(f"{self.home.name} has ended with status {self.process.returncode}")
        self.call("GET", "console/health/readiness")
        that(self.get("ns/operator/metrics")["status"] == "UP", f"{self.home.name} serves no clients")

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def stop(self):
        self.process.terminate()
        that(self.process.wait(LIMIT_S) == 0, f"{self.home.name} has ended with status {self.process.returncode}")

    def send(self, method, path_and_query, agent=AGENT, body=None, **more_headers):
        """Returns the text of the answer, which must have the status 200."""
        headers = {"User-Agent": agent, **more_headers}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        request = f"{self.home.name}: {method} {path_and_query[:1000]}"
        try:
            connection = http.client.HTTPConnection(self.address, self.port, timeout=self.timeout_s)
            with contextlib.closing(connection):
                connection.request(method, path_and_query, body, headers)
                answer = connection.getresponse()
                text = answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise Failure(f"{request}: {error!r}") from error
        that(answer.status == 200, f"{request}: {answer.status} {text}")
        return text

    def call(self, method, path, **parameters):
        return self.send(method, target(path, **parameters))

    def set_value(self, name, text, **more):
        body = json.dumps({"name": name, "text": text, **more})
        self.send("POST", target("cs/values"), body=body, **{"Content-Type": "application/json"})

    def get(self, path, **parameters):
        return json.loads(self.call("GET", path, **parameters))

    def hosts(self, service, namespace="public"):
        return self.get("ns/instance/list", serviceName=service, namespaceId=namespace)["hosts"]

    def check_members(self, count):
        members = self.get("core/cluster/simple/nodes")["data"]
        that(len(members) == count, f"{self.home.name} regards {members} as healthy")

    def check_settled(self):
        try:
            self.call("GET", "core/cluster/settled")
        except Failure as failure:
            # Releases up to 0.2.0 don't have this route.
            that("settled?: 404 " in str(failure), str(failure))


@contextlib.contextmanager
def temporary_nodes(ports, properties, address="127.0.0.1"):
    """Yields nodes that don't run yet, and kills them at the end. Several nodes form a cluster."""
    with tempfile.TemporaryDirectory() as folder:
        nodes = [Node(Path(folder, f"node{number}"), port, properties, address) for number, port in enumerate(ports)]
        if len(nodes) > 1:
            for node in nodes:
                (node.home / "conf/cluster.conf").write_text("".join(f"{address}:{port}\n" for port in ports))
        try:
            yield nodes
        except Exception:
            for node in nodes:
                if node.log.exists():
                    print(
                        f"--- end of the output of {node.home.name}", *node.log.read_text().splitlines()[-15:], sep="\n"
                    )
            raise
        finally:
            for node in nodes:
                node.kill()


def start(nodes, program):
    for node in nodes:
        node.spawn(program)
    wait_up(nodes)


def wait_up(nodes):
    """Waits until these nodes are ready and regard exactly each other as healthy. A whole cluster must be settled."""
    for node in nodes:
        eventually(node.check_ready)
    for node in nodes:
        eventually(node.check_members, len(nodes))
    if len(nodes[0].get("core/cluster/nodes")["data"]) == len(nodes):
        eventually(lambda: [node.check_settled() for node in nodes])
