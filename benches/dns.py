"""Measures the queries per CPU second of DNS: python3 benches/dns.py PROGRAM

The baselines are CoreDNS and Consul, with the same service of ten instances. A second node has 100,000 more services,
which should not change what a query costs. The servers take turns, because the speed of a machine drifts. Their CPU
time is that of the whole process. At the end, a flood of queries should not delay heartbeats.

This needs Linux, `dig`, `dnsperf`, `coredns` and `consul`, and takes five minutes. Run it in a network namespace of its
own, because the servers use fixed ports.
"""

import http.client
import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
import zlib
from contextlib import ExitStack
from pathlib import Path

ADDRESSES = [f"127.0.1.{number}" for number in range(1, 11)]
SERVICES = 100_000
ROUNDS = 7
ROUND_S = 2
# The type of the questions, and dnsperf's flags. At the low rate, a server has to wake up for each query.
WAYS = {
    "A": ("A", []),
    "SRV": ("SRV", []),
    "A over TCP": ("A", ["-m", "tcp"]),
    "A at 2,000/s": ("A", ["-Q", "2000"]),
}


class Server:
    """A program that answers for `name` at its own port."""

    def __init__(self, title: str, port: int, work: Path, name: str = "orders.nacos") -> None:
        self.title = title
        self.port = port
        self.name = name
        self.folder = work / str(port)
        self.folder.mkdir()
        self.pid = 0

    def start(self, command: list[str], running: ExitStack) -> None:
        variables = {"PATH": os.environ["PATH"], "NACOS_NAMING_DNS_PORT": str(self.port)}
        quiet = subprocess.DEVNULL
        process = subprocess.Popen(command, cwd=self.folder, env=variables, stdout=quiet, stderr=quiet)
        running.enter_context(process)
        running.callback(process.kill)
        self.pid = process.pid
        end = time.monotonic() + 60
        while not (self.has_all("A") and self.has_all("SRV")):
            if time.monotonic() > end:
                sys.exit(f"{self.title} doesn't answer for {self.name}")
            time.sleep(0.2)

    def has_all(self, kind: str) -> bool:
        question = ["dig", "@127.0.0.1", "-p", str(self.port), "+short", "+tries=1", self.name, kind]
        done = subprocess.run(question, capture_output=True, text=True, check=False)
        return done.returncode == 0 and len(done.stdout.splitlines()) == len(ADDRESSES)

    def cpu_s(self) -> float:
        # This is how Linux numbers the clock of another process.
        return time.clock_gettime(~self.pid << 3 | 2)

    def load(self, kind: str, flags: list[str]) -> list[str]:
        questions = self.folder / "questions"
        questions.write_text(f"{self.name} {kind}\n")
        place = ["-s", "127.0.0.1", "-p", str(self.port)]
        return ["dnsperf", *place, "-d", str(questions), "-l", str(ROUND_S), "-e", *flags]

    def rate(self, kind: str, flags: list[str]) -> float:
        """Returns the answered queries per CPU second, in one round."""
        before_s = self.cpu_s()
        report = subprocess.run(self.load(kind, flags), capture_output=True, text=True, check=True).stdout
        answered = re.search(r"NOERROR (\d+) \(100", report)
        if not answered:
            sys.exit(report)
        return int(answered[1]) / (self.cpu_s() - before_s)


def start_nacre(server: Server, others: int, http_port: int, running: ExitStack) -> None:
    """Gives a node the service `orders`, and this many others with one instance each."""
    # Marked instances need no heartbeats.
    row = {"kind": "instance", "namespace": "public", "cluster": "DEFAULT", "port": 8080, "ephemeral": True}
    row |= {"weight": 1.0, "healthy": True, "enabled": True, "marked": True, "metadata": {}}
    places = [("orders", ip) for ip in ADDRESSES] + [(f"service-{number}", ADDRESSES[0]) for number in range(others)]
    rows = [row | {"service": f"DEFAULT_GROUP@@{name}", "ip": ip} for name, ip in places]
    lines = [{"nacre": "export", "format": 1, "rows": len(rows)}, *rows]
    text = "".join(json.dumps(line) + "\n" for line in lines).encode()
    end = {"nacre": "end", "rows": len(rows), "crc32": f"{zlib.crc32(text):08x}"}
    (server.folder / "export").write_bytes(text + json.dumps(end).encode())
    program = os.path.abspath(sys.argv[1])
    subprocess.run([program, "store", "import", "data", "export"], cwd=server.folder, check=True, capture_output=True)
    server.start([program, "--dns", "--bind", "127.0.0.1", "--port", str(http_port)], running)


def start_coredns(server: Server, plugins: str, running: ExitStack) -> None:
    records = ["$TTL 5", "@ SOA nacos. nobody.invalid. 1 3600 600 86400 5"]
    for number, ip in enumerate(ADDRESSES):
        records += [f"orders A {ip}", f"orders SRV 0 1 8080 {number}.addr", f"{number}.addr A {ip}"]
    (server.folder / "zone").write_text("\n".join(records) + "\n")
    (server.folder / "Corefile").write_text(f"nacos:{server.port} {{\nbind 127.0.0.1\nfile zone\n{plugins}\n}}\n")
    server.start(["coredns"], running)


def start_consul(server: Server, running: ExitStack) -> None:
    services = [{"id": ip, "name": "orders", "address": ip, "port": 8080} for ip in ADDRESSES]
    settings = {"services": services, "ports": {"dns": server.port}, "log_level": "err", "disable_update_check": True}
    (server.folder / "consul.json").write_text(json.dumps(settings | {"dns_config": {"use_cache": True}}))
    server.start(["consul", "agent", "-dev", "-config-file", "consul.json"], running)


def time_heartbeats() -> str:
    """Sends the first node a heartbeat every 2 ms for one round, and describes their latencies."""
    connection = http.client.HTTPConnection("127.0.0.1", 8848)
    times_ms = []
    end = time.monotonic() + ROUND_S
    while (began := time.monotonic()) < end:
        connection.request("PUT", f"/nacos/v1/ns/instance/beat?serviceName=orders&ip={ADDRESSES[0]}&port=8080")
        if b"10200" not in connection.getresponse().read():
            sys.exit("a heartbeat has failed")
        times_ms.append((time.monotonic() - began) * 1000)
        time.sleep(0.002)
    percentiles = statistics.quantiles(times_ms, n=100)
    return f"median {percentiles[49]:.2f} ms, 99th percentile {percentiles[98]:.2f} ms"


def compare(work: Path, running: ExitStack) -> None:
    servers = small, large, plain, caching, consul = [
        Server("nacre", 5351, work),
        Server(f"nacre with {SERVICES:,} more services", 5352, work),
        Server("CoreDNS with a zone file", 5353, work),
        Server("CoreDNS with its cache too", 5354, work),
        Server("Consul with its cache", 5355, work, "orders.service.consul"),
    ]
    start_nacre(small, 0, 8848, running)
    start_nacre(large, SERVICES, 8849, running)
    start_coredns(plain, "", running)
    start_coredns(caching, "cache", running)
    start_consul(consul, running)
    for way, (kind, flags) in WAYS.items():
        print(f"{way}: queries per CPU second, as the median of {ROUNDS} rounds")
        rounds = [[server.rate(kind, flags) for server in servers] for _ in range(ROUNDS)]
        for server, rates in zip(servers, zip(*rounds, strict=True), strict=True):
            print(f"  {server.title:36}{statistics.median(rates):9,.0f}", flush=True)
    print("Heartbeats without queries:", time_heartbeats())
    with subprocess.Popen(small.load("A", ["-q", "5000", "-t", "1"]), stdout=subprocess.DEVNULL):
        print("Heartbeats during a flood: ", time_heartbeats())


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        compare(Path(folder), stack)
