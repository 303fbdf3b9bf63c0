"""Measures what a node writes to its device: python3 benches/wear.py PROGRAM [BASELINE] [--seconds 300]

Each node has its home on an ext4 file system of its own, on a loop device, so this needs Linux and root. All nodes run
at the same time. The figures are the counters of the devices, scaled to an hour. Each file system is synced every 30 s,
which is when Linux writes changed pages by default. The first line shows what that costs without a node.
"""

import argparse
import json
import os
import random
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

SERVICES = 100
WARM_UP_S = 30
WRITE_BACK_S = 30
NO_BEATS = "metadata=preserved.heart.beat.timeout=86400000,preserved.ip.delete.timeout=86400000"
CLIENT = build_opener(ProxyHandler({}))

# A load gets the address of the node and the number of the second.
Load = Callable[[str, int], None]


def call(address: str, method: str, route: str, service: int, more: str = "") -> None:
    url = f"http://{address}/nacos/v1/ns/{route}?serviceName=service-{service}&ip=127.0.0.2&port=8080&{more}"
    CLIENT.open(Request(url, method=method), timeout=30).close()


def rest(_address: str, _second: int) -> None:
    pass


def beat(address: str, second: int) -> None:
    for service in range(second % 5, SERVICES, 5):
        call(address, "PUT", "instance/beat", service)


def change(address: str, second: int) -> None:
    call(address, "POST", "instance", random.Random(second).randrange(SERVICES), f"{NO_BEATS},version={second}")


# Each case has its name, its load, the number of changes before it, and the variables of its node.
CASES: list[tuple[str, Load, int, dict[str, str]]] = [
    ("idle", rest, 0, {}),
    ("only heartbeats", beat, 0, {}),
    ("a change per second, synced", change, 0, {}),
    ("the same after 8,000 changes", change, 8_000, {}),
    ("the same, journal in memory", change, 0, {"NACRE_JOURNAL_ON_DISK": "false"}),
    ("a change per second, written", change, 0, {"NACRE_STORE_DURABILITY": "written"}),
    ("a change per second, interval", change, 0, {"NACRE_STORE_DURABILITY": "interval"}),
]


@contextmanager
def disk() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as folder:
        image, home = Path(folder, "image"), Path(folder, "home")
        home.mkdir()
        # Otherwise the kernel would fill the tables during the measurement.
        eager = "lazy_itable_init=0,lazy_journal_init=0"
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-E", eager, image, "2G"], check=True, capture_output=True)
        subprocess.run(["mount", "-o", "loop", image, home], check=True)
        try:
            yield home
        finally:
            subprocess.run(["umount", home], check=True)


@contextmanager
def node(program: str, home: Path, variables: dict[str, str]) -> Iterator[str]:
    """Runs a node with a configuration and one instance in each service, and yields its address."""
    command, pipe = [program, "--owned", "--home", str(home)], subprocess.PIPE
    with subprocess.Popen(command, env=variables, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL) as own:
        assert own.stdout
        address = json.loads(own.stdout.readline())["address"]
        for service in range(SERVICES):
            call(address, "POST", "instance", service, NO_BEATS)
        CLIENT.open(f"http://{address}/nacos/v1/cs/configs", b"dataId=shop&group=G&content=on", timeout=30).close()
        yield address


def counters(home: Path) -> tuple[int, int]:
    """Syncs a file system, and returns the flushes and the written bytes of its device."""
    subprocess.run(["sync", "-f", home], check=True)
    device = home.stat().st_dev
    fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    return int(fields[15]), int(fields[6]) * 512


def measure(program: str, load: Load, earlier: int, variables: dict[str, str], seconds: int) -> str:
    with disk() as home, ExitStack() as end:
        address = end.enter_context(node(program, home, variables)) if program else ""
        for number in range(-earlier, 0):
            change(address, number)
        began, readings = time.monotonic(), []
        for second in range(1, WARM_UP_S + seconds + 1):
            load(address, second)
            time.sleep(max(0, began + second - time.monotonic()))
            if second % WRITE_BACK_S == 0:
                readings.append(counters(home))
    hours = (len(readings) - 1) * WRITE_BACK_S / 3600
    flushes, written = (readings[-1][at] - readings[0][at] for at in range(2))
    return f"{flushes / hours:8,.0f} flushes {written / hours / 1e6:7.1f} MB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="+", metavar="PROGRAM")
    parser.add_argument("--seconds", type=int, default=300, help="a multiple of 60")
    flags = parser.parse_args()
    if flags.seconds <= 0 or flags.seconds % 60:
        parser.error("--seconds must be a multiple of 60")
    with ThreadPoolExecutor(len(CASES) * len(flags.programs) + 1) as pool:
        rows = {"no node": [pool.submit(measure, "", rest, 0, {}, flags.seconds)]}
        for name, load, earlier, variables in CASES:
            rows[name] = [pool.submit(measure, one, load, earlier, variables, flags.seconds) for one in flags.programs]
        print(f"{'in an hour':30}", *(f"{program:>27}" for program in flags.programs))
        for name, cells in rows.items():
            print(f"{name:30}", *(cell.result() for cell in cells))


if __name__ == "__main__":
    main()
