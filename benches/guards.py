"""Compares publications in a cluster of three members: python3 benches/guards.py PROGRAM BASELINE [--rounds 9]

Each writer has its own configuration of 1 KiB, and publishes it again and again through one member, with or without
`casMd5`. The writers are spread evenly over the members. Both clusters run all the time and take turns, and the figures
are medians of the rounds. This needs Linux, and takes about three minutes.
"""

import argparse
import hashlib
import itertools
import socket
import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from statistics import mean, median

HOST = "127.0.0.1"
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
PER_TURN = 960
PATIENCE_S = 60
KEYS = itertools.count()


def free_port() -> int:
    with socket.create_server((HOST, 0)) as listener:
        return int(listener.getsockname()[1])


def wait_until_settled(port: int) -> None:
    end = time.monotonic() + PATIENCE_S
    while time.monotonic() < end:
        with closing(HTTPConnection(HOST, port)) as connection, suppress(OSError):
            connection.request("GET", "/nacos/v1/core/cluster/settled")
            if connection.getresponse().status == 200:
                return
        time.sleep(0.1)
    raise TimeoutError(f"the member at port {port} is not settled")


@contextmanager
def cluster(program: str) -> Iterator[dict[int, int]]:
    """Yields the process id of the member at each port."""
    ports = [free_port() for _ in range(3)]
    members = {}
    with ExitStack() as stack:
        for port in ports:
            home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            (home / "conf").mkdir()
            (home / "conf/cluster.conf").write_text("".join(f"{HOST}:{member}\n" for member in ports))
            command = [program, "--home", str(home), "--port", str(port), "--bind", HOST, "--ip", HOST]
            member = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT))
            stack.callback(member.kill)
            members[port] = member.pid
        for port in ports:
            wait_until_settled(port)
        yield members


def write(port: int, count: int, guarded: bool) -> list[float]:
    """Returns the time of each publication in seconds."""
    key, md5, times = next(KEYS), "0", []
    with closing(HTTPConnection(HOST, port)) as connection:
        for number in range(count):
            text = f"{key}-{number}-".ljust(1024, "x")
            body = f"dataId={key}&group=G&content={text}" + (f"&casMd5={md5}" if guarded else "")
            start = time.perf_counter()
            connection.request("POST", "/nacos/v1/cs/configs", body.encode(), FORM)
            answer = connection.getresponse().read()
            times.append(time.perf_counter() - start)
            if answer != b"true":
                raise RuntimeError(f"a publication has failed: {answer!r}")
            md5 = hashlib.md5(text.encode()).hexdigest()
    return times


def cpu_s(members: dict[int, int]) -> float:
    threads = (thread for pid in members.values() for thread in Path(f"/proc/{pid}/task").glob("*/schedstat"))
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9


def measure(members: dict[int, int], writers: int, guarded: bool) -> dict[str, float]:
    """A single writer goes to each member in turn, because the leader answers sooner."""
    ports = list(members) * max(1, writers // len(members))
    before = cpu_s(members)
    with ThreadPoolExecutor(writers) as pool:
        times = list(pool.map(lambda port: write(port, PER_TURN // len(ports), guarded), ports))
    return {"ms": 1e3 * mean(map(median, times)), "CPU ms": 1e3 * (cpu_s(members) - before) / PER_TURN}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("baseline")
    parser.add_argument("--rounds", type=int, default=9)
    flags = parser.parse_args()
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with cluster(flags.program) as program, cluster(flags.baseline) as baseline:
        sides = [("program", program), ("baseline", baseline)]
        for _, writers, guarded in itertools.product(range(flags.rounds), (1, 24), (False, True)):
            for side, members in sides:
                for unit, value in measure(members, writers, guarded).items():
                    rows[f"{writers:2} at once, {'casMd5' if guarded else 'no guard'}, {unit}"][side].append(value)
            if guarded and writers > 1:
                sides.reverse()
    print(f"{'':30}{'program':>10}{'baseline':>10}{'ratio':>8}")
    for name, row in rows.items():
        new, old = median(row["program"]), median(row["baseline"])
        print(f"{name:30}{new:10.2f}{old:10.2f}{new / old:8.2f}")


if __name__ == "__main__":
    main()
