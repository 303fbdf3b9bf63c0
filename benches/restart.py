"""Compares a restart after `kill -9` with that of Redis: python3 benches/restart.py PROGRAM [BASELINE]

`nacre load` registers ten instances in each service. Redis gets them in the same order, as JSON in a hash for each
service, with `appendonly yes` and otherwise its defaults. The servers then take turns. A time runs from the start of
the process to its first answer that lists a service, and that list must be complete. Memory is read after the last
start. This needs Linux and `redis-server`, and takes about two minutes.
"""

import argparse
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from ipaddress import IPv4Address
from pathlib import Path
from statistics import median

PER_SERVICE = 10
# These are the instances of `nacre load --keep`.
SERVICE = "DEFAULT_GROUP@@nacre-load-1-{:05}"
FIRST_IP = IPv4Address("10.0.0.0")
METADATA = {"preserved.heart.beat.timeout": "86400000", "preserved.ip.delete.timeout": "86400000"}
POLL_S = 0.001
PATIENCE_S = 120


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class Server(ABC):
    """A program with its data directory, which is started and killed again and again."""

    def __init__(self, name: str, program: str, home: Path, instances: int) -> None:
        self.name = name
        self.program = program
        self.home = home
        self.instances = instances
        self.services = instances // PER_SERVICE
        self.port = free_port()
        self.times_s: list[float] = []
        self.memory_bytes = 0
        home.mkdir(exist_ok=True)

    @abstractmethod
    def command(self) -> list[str]:
        """Returns the words that start the server."""

    @abstractmethod
    def fill(self) -> None:
        """Gives the running server its instances."""

    @abstractmethod
    def addresses(self, service: int) -> set[str]:
        """Returns the IP addresses of a service. Raises ConnectionError while the server isn't ready."""

    def first_answer(self, service: int) -> set[str]:
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end:
            try:
                return self.addresses(service)
            except ConnectionError:
                time.sleep(POLL_S)
        sys.exit(f"{self.name} doesn't answer")

    @contextmanager
    def running(self) -> Iterator[int]:
        """Yields the process id, and afterwards kills the server with the children that rewrite Redis' log."""
        nowhere = subprocess.DEVNULL
        with subprocess.Popen(self.command(), stdout=nowhere, stderr=nowhere, start_new_session=True) as process:
            try:
                yield process.pid
            finally:
                os.killpg(process.pid, signal.SIGKILL)

    def restart(self, rest_s: float) -> None:
        # This service has got the very last instance.
        service = self.services - 1
        began = time.perf_counter()
        with self.running() as pid:
            listed = self.first_answer(service)
            self.times_s.append(time.perf_counter() - began)
            if listed != {str(FIRST_IP + number) for number in range(service, self.instances, self.services)}:
                sys.exit(f"the first list of {self.name} is wrong: {sorted(listed)}")
            time.sleep(rest_s)
            self.memory_bytes = 1024 * int(re.findall(r"VmRSS:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0])


class Nacre(Server):
    def command(self) -> list[str]:
        return [self.program, "--home", str(self.home), "--bind", "127.0.0.1", "--port", str(self.port)]

    def fill(self) -> None:
        load = f"load --server http://127.0.0.1:{self.port} --scenario list --warm-up 0s --count 1 --keep"
        sizes = f"--services {self.services} --instances {PER_SERVICE}"
        subprocess.run([self.program, *load.split(), *sizes.split()], check=True, capture_output=True)

    def addresses(self, service: int) -> set[str]:
        connection = HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)
        connection.request("GET", "/nacos/v1/ns/instance/list?serviceName=" + SERVICE.format(service))
        hosts = json.load(connection.getresponse())["hosts"]
        connection.close()
        return {host["ip"] for host in hosts if host["healthy"]}


class Redis(Server):
    def command(self) -> list[str]:
        return [self.program, "--dir", str(self.home), *f"--bind 127.0.0.1 --port {self.port} --appendonly yes".split()]

    def client(self, *words: str, given: bytes = b"") -> bytes:
        command = ["redis-cli", "-p", str(self.port), *words]
        return subprocess.run(command, input=given, check=True, capture_output=True).stdout

    def fill(self) -> None:
        fields: dict[str, object] = {"port": 8080, "weight": 1.0, "healthy": True, "enabled": True, "ephemeral": True}
        fields |= {"clusterName": "DEFAULT", "metadata": METADATA}
        lines = []
        for number in range(self.instances):
            ip = str(FIRST_IP + number)
            value = json.dumps({"ip": ip} | fields, separators=(",", ":"))
            lines.append(f"HSET {SERVICE.format(number % self.services)} {ip}:8080 '{value}'\r\n")
        self.client("--pipe", given="".join(lines).encode())
        # Redis syncs its log once a second, and gets the time to finish a rewrite of it.
        time.sleep(2)
        while re.search(rb"(in_progress|rewrite_scheduled):1", self.client("info", "persistence")):
            time.sleep(1)

    def addresses(self, service: int) -> set[str]:
        with socket.create_connection(("127.0.0.1", self.port), PATIENCE_S) as connection:
            connection.sendall(f"HVALS {SERVICE.format(service)}\r\n".encode())
            with connection.makefile("rb") as answer:
                head = answer.readline()
                if not head.startswith(b"*"):
                    raise ConnectionError(head)
                # Each value has a line with its length, and then one with its text.
                lines = [answer.readline() for _ in range(2 * int(head[1:]))]
        return {json.loads(line)["ip"] for line in lines[1::2]}


def compare(servers: list[Server], rounds: int, rest_s: float) -> None:
    """Restarts the servers in turns, and prints their figures. The last server is the yardstick."""
    for number in range(rounds):
        for server in servers:
            server.restart(rest_s if number == rounds - 1 else 0)
    for server in servers:
        times_s = server.times_s
        # Neighbouring turns share the state of the machine, so the ratio is taken in each round.
        ratio = median(own / other for own, other in zip(times_s, servers[-1].times_s, strict=True))
        print(
            f"{server.instances:>9,} instances  {server.name:8}  {median(times_s):.3f} s"
            f" ({min(times_s):.3f} to {max(times_s):.3f})  {ratio:.2f} of Redis"
            f"  {server.memory_bytes / 2**20:4.0f} MiB",
            flush=True,
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("baseline", nargs="?")
    parser.add_argument("--thousands", type=int, nargs="+", default=[100, 1_000], help="of instances")
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--rest", type=float, default=5, help="seconds before the memory is read")
    flags = parser.parse_args()
    if min(flags.rounds, *flags.thousands) < 1:
        parser.error("--rounds and --thousands must be at least 1")
    kinds: list[tuple[type[Server], str, str]] = [(Nacre, "nacre", flags.program), (Redis, "Redis", "redis-server")]
    if flags.baseline:
        kinds.insert(1, (Nacre, "baseline", flags.baseline))
    for _, _, program in kinds:
        if not shutil.which(program):
            parser.error(f"{program} is not there, or can't be run")
    for thousands in flags.thousands:
        with tempfile.TemporaryDirectory() as folder:
            servers = [kind(name, program, Path(folder, name), 1_000 * thousands) for kind, name, program in kinds]
            for server in servers:
                with server.running():
                    server.first_answer(0)
                    server.fill()
            compare(servers, flags.rounds, flags.rest)


if __name__ == "__main__":
    main()
