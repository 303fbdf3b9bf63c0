"""Measures how long the current program needs to open a large folder of an earlier release, and how much memory."""

import itertools
import json
import re
import subprocess
import time
import zlib
from pathlib import Path

from nodes import eventually, free_ports, temporary_nodes, that

INSTANCES_PER_SERVICE = 100
START_LIMIT_S = 1800


def instance(number):
    return {
        "kind": "instance",
        "namespace": "public",
        "service": f"DEFAULT_GROUP@@service-{number // INSTANCES_PER_SERVICE}",
        "cluster": "DEFAULT",
        "ip": f"127.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}",
        "port": 8080,
        "ephemeral": True,
        "weight": 1.0,
        "healthy": True,
        "enabled": True,
        "marked": False,
        "metadata": {"preserved.register.source": "SPRING_CLOUD", "zone": f"zone-{number % 3}"},
    }


def write_backup(path, count):
    """Writes a backup in the first format, which every release imports."""
    header = {"nacre": "export", "format": 1, "rows": count, "lastAliveMs": int(time.time() * 1000)}
    checksum = 0
    with path.open("wb") as file:
        for row in itertools.chain([header], map(instance, range(count))):
            line = json.dumps(row).encode() + b"\n"
            checksum = zlib.crc32(line, checksum)
            file.write(line)
        file.write(json.dumps({"nacre": "end", "rows": count, "crc32": f"{checksum:08x}"}).encode() + b"\n")


def measure_start(title, node, program, count):
    began = time.monotonic()
    node.spawn(program)
    eventually(node.check_ready, limit_s=START_LIMIT_S)
    seconds = time.monotonic() - began
    peak_kib = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1])
    found = node.get("ns/operator/metrics", onlyStatus=False)["instanceCount"]
    that(found == count, f"the node has {found} instances, not {count}")
    node.kill()
    print(node.log.read_text(), end="")
    node.log.unlink()
    print(f"   {title}: {count} instances are served after {seconds:.1f} s; peak memory {peak_kib // 1024} MiB")


def upgrade(count, release, program):
    old_program = release.program()
    with temporary_nodes(free_ports(1), "") as (node,):
        backup = node.home / "backup.jsonl"
        write_backup(backup, count)
        subprocess.run([old_program, "store", "import", node.data, backup], check=True)
        backup.unlink()
        measure_start("upgrade", node, program, count)
        measure_start("next start", node, program, count)
