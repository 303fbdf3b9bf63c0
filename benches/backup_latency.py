"""Measures what interim backups cost requests: python3 benches/backup_latency.py PROGRAM

A node has 10 MB of configurations, and one of them changes each second. Meanwhile a client reads configurations and
changes an ephemeral instance, 200 times a second each. The baseline is the same node without a backup directory. The
runs take turns, and the backups share the disk of the data, which is the worst case.
"""

import base64
import http.client
import os
import statistics
import tempfile
import time
from collections import defaultdict
from pathlib import Path

from backup import node

CONFIGURATIONS = 1_000
BYTES = 10_000
RATE = 200
RUN_S = 115
TURNS = 2
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def timed_ms(connection: http.client.HTTPConnection, method: str, path: str, body: bytes | None = None) -> float:
    begin = time.perf_counter()
    connection.request(method, f"/nacos/v1/{path}", body, FORM)
    answer = connection.getresponse()
    answer.read()
    if answer.status != 200:
        raise SystemExit(f"{path} has the status {answer.status}")
    return 1000 * (time.perf_counter() - begin)


def publish(connection: http.client.HTTPConnection, number: int) -> float:
    content = base64.urlsafe_b64encode(os.urandom(BYTES * 3 // 4))
    return timed_ms(connection, "POST", f"cs/configs?dataId=c{number % CONFIGURATIONS}&group=G", b"content=" + content)


def run(has_backups: bool, times: dict[str, list[float]]) -> int:
    """Adds the latencies of one run to `times`, and returns the number of backups that it has left."""
    with tempfile.TemporaryDirectory() as folder:
        home = Path(folder)
        with node(home, NACRE_BACKUP_DIR="backups" if has_backups else "") as (_, address):
            connection = http.client.HTTPConnection(address)
            for number in range(CONFIGURATIONS):
                publish(connection, number)
            begin = time.monotonic()
            for tick in range(RATE * RUN_S):
                time.sleep(max(0, begin + tick / RATE - time.monotonic()))
                times["read"].append(timed_ms(connection, "GET", f"cs/configs?dataId=c{tick % CONFIGURATIONS}&group=G"))
                instance = f"ns/instance?serviceName=s&ip=127.0.0.1&port=1&weight={1 + tick % 2}"
                times["registration"].append(timed_ms(connection, "POST", instance))
                if tick % RATE == 0:
                    times["publication"].append(publish(connection, tick // RATE))
            return len(list(home.glob("backups/*.jsonl")))


def main() -> None:
    times: dict[bool, dict[str, list[float]]] = {False: defaultdict(list), True: defaultdict(list)}
    backups = sum(run(has_backups, times[has_backups]) for _ in range(TURNS) for has_backups in times)
    print(f"{backups} backups in {TURNS * RUN_S} s\n{'ms':30}  median    99 %  99.9 %  longest")
    for request in times[False]:
        for has_backups, requests in times.items():
            cuts = statistics.quantiles(requests[request], n=1000, method="inclusive")
            name = f"{request}, {'with' if has_backups else 'without'} backups"
            print(f"{name:30} {cuts[499]:7.2f} {cuts[989]:7.2f} {cuts[998]:7.2f} {max(requests[request]):8.2f}")


if __name__ == "__main__":
    main()
