"""Measures the time and memory of backups: python3 benches/backup.py PROGRAM

The data are 450 MiB of texts that can't be compressed, and then a million instances. That needs 4 GB of disk.
The baselines are a node that holds the same data, and its writes while it makes no backup.
"""

import base64
import json
import os
import re
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from subprocess import DEVNULL, PIPE, Popen
from urllib.request import ProxyHandler, build_opener

INSTANCES = 1_000_000
EVERY_S = 30
CLIENT = build_opener(ProxyHandler({}))


def store(*words: str | Path) -> str:
    """Runs a command of `nacre store`, and returns its time and its peak memory."""
    begin = time.perf_counter()
    with Popen([sys.argv[1], "store", *words], stdout=DEVNULL, stderr=DEVNULL) as command:
        peak = 0
        while command.poll() is None:
            peak = max(peak, memory_mib(command.pid, "VmHWM"))
            time.sleep(0.002)
    if command.returncode:
        sys.exit(f"{words} has failed")
    return f"{time.perf_counter() - begin:5.1f} s, {peak:4} MiB"


def memory_mib(pid: int, field: str) -> int:
    found = re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) >> 10 if found else 0


@contextmanager
def node(home: Path, **variables: str) -> Iterator[tuple[int, str]]:
    """Runs a node, and yields its process id and its address."""
    variables |= {"NACRE_CONFIGURATIONS_QUOTA_BYTES": "1GB", "NACOS_NAMING_EXPIREINSTANCE": "false"}
    with Popen([sys.argv[1], "--owned", "--home", home], env=variables, stdin=PIPE, stdout=PIPE, stderr=DEVNULL) as own:
        yield own.pid, json.loads(own.stdout.readline())["address"]
        own.terminate()
        own.wait()


def publish(address: str, name: str, size: int) -> float:
    form = f"dataId={name}&group=G&content=".encode() + base64.urlsafe_b64encode(os.urandom(size * 3 // 4))
    begin = time.perf_counter()
    CLIENT.open(f"http://{address}/nacos/v1/cs/configs", form).close()
    return time.perf_counter() - begin


def texts(home: Path) -> None:
    with node(home) as (_, address):
        for number in range(95):
            publish(address, f"rules-{number % 10}", 5_000_000)


def instances(home: Path) -> None:
    # Marked instances need no heartbeats.
    row = {"kind": "instance", "namespace": "public", "cluster": "DEFAULT", "ip": "127.0.0.1", "ephemeral": True}
    row |= {"weight": 1.0, "healthy": True, "enabled": True, "marked": True, "metadata": {"zone": "a", "version": "1"}}
    lines = [{"nacre": "export", "format": 1, "rows": INSTANCES}]
    lines += (row | {"service": f"DEFAULT_GROUP@@service-{at // 100}", "port": at % 100} for at in range(INSTANCES))
    text = "".join(json.dumps(line) + "\n" for line in lines).encode()
    end = {"nacre": "end", "rows": INSTANCES, "crc32": f"{zlib.crc32(text):08x}"}
    (home / "source").write_bytes(text + json.dumps(end).encode())
    store("import", home / "data", home / "source")


def watch(pid: int, address: str, is_over: Callable[[], bool]) -> str:
    """Publishes small texts, and returns the node's peak memory and the longest wait."""
    peak, longest, end = 0, 0.0, time.monotonic() + 600
    while not is_over():
        if time.monotonic() > end:
            sys.exit("the node makes no backup")
        peak, longest = max(peak, memory_mib(pid, "VmRSS")), max(longest, publish(address, "probe", 12))
        time.sleep(0.01)
    return f"{peak:4} MiB, longest write {1000 * longest:.0f} ms"


def measure(home: Path) -> None:
    file, copy, backups = home / "backup.jsonl", home / "copy", home / "backups"
    print("  export        ", store("export", home / "data", file), f"for a file of {file.stat().st_size >> 20} MiB")
    print("  verify        ", store("verify", file))
    print("  import        ", store("import", copy, file))
    print("  import --merge", store("import", "--merge", copy, file))
    print("  restore       ", store("restore", "--yes", "--data-dir", copy, file))
    with node(home, NACRE_BACKUP_DIR="backups", NACRE_BACKUP_EVERY_MS=str(1000 * EVERY_S)) as (pid, address):
        watch(pid, address, lambda: any(backups.glob("*.jsonl")))
        time.sleep(EVERY_S / 6)
        end = time.monotonic() + EVERY_S / 6
        print("  a node between backups", watch(pid, address, lambda: time.monotonic() > end))
        print("  a node during a backup", watch(pid, address, lambda: any(backups.glob("*2.jsonl"))))


if __name__ == "__main__":
    for fill in texts, instances:
        with tempfile.TemporaryDirectory() as folder:
            print(fill.__name__)
            fill(Path(folder))
            measure(Path(folder))
