"""Measures how long a caller keeps a dead machine: python3 benches/dead_machine.py CLASSPATH COMMAND...

CLASSPATH has a Java client of Nacos, and COMMAND starts nacre or Nacos on port 8848. Each provider has a network
namespace as its machine. The machines lose their links one after the other, so nothing closes their connections, as
after a power cut. This needs Linux, root and a JDK. All processes run in new namespaces, and end with them.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from statistics import median
from urllib.request import ProxyHandler, build_opener

NETWORK = "192.0.2.0/24"
SERVER = "192.0.2.1"
# The first machine stays up, because servers and clients treat a service without a healthy instance specially.
MACHINES = [f"192.0.2.{number}" for number in range(10, 18)]
SETTLE_S = 20
# This spreads the deaths over the 5 s between two messages of a client.
PAUSE_S = 2.1
LIMIT_S = 180


def ip(*commands: str) -> None:
    for command in commands:
        subprocess.run(["ip", *command.split()], check=True)


def make_network() -> None:
    """Connects each machine to a bridge that has the server's address."""
    subprocess.run(["mount", "-t", "tmpfs", "run", "/run"], check=True)
    ip("link set lo up", "link add lan up type bridge", f"address add {SERVER}/24 dev lan")
    for number, machine in enumerate(MACHINES):
        ip(f"netns add {machine}", f"link add port{number} up master lan type veth peer name eth0 netns {machine}")
        ip(f"-n {machine} address add {machine}/24 dev eth0", f"-n {machine} link set eth0 up")


def turns(goal: str) -> Iterator[float]:
    """Yields the seconds since the first turn, and ends the program if the goal takes too long."""
    began = time.monotonic()
    while (seconds := time.monotonic() - began) < LIMIT_S:
        yield seconds
    sys.exit(f"gave up after waiting {LIMIT_S} s for {goal}")


def wait_for_server() -> None:
    for _ in turns("the server"):
        with suppress(OSError):
            build_opener(ProxyHandler({})).open(f"http://{SERVER}:8848/nacos/v1/console/health/readiness", timeout=5)
            return
        time.sleep(0.5)


def measure(lists: Iterator[list[str]]) -> list[float]:
    """Returns for how many seconds each machine stayed in the caller's `lists` after its death."""
    for _ in turns("the providers"):
        if set(next(lists)) == set(MACHINES):
            break
    deaths: dict[str, float] = {}
    kept: dict[str, float] = {}
    victims = MACHINES[1:]
    for listed, seconds in zip(lists, turns("the caller to lose the machines")):
        if set(MACHINES) - set(deaths) - set(listed):
            sys.exit("the caller has lost a running machine")
        if victims and seconds >= SETTLE_S + PAUSE_S * len(deaths):
            ip(f"-n {victims[-1]} link set eth0 down")
            deaths[victims.pop()] = seconds
        kept |= {machine: seconds - death for machine, death in deaths.items() if machine in listed}
        if listed == MACHINES[:1]:
            return list(kept.values())
    sys.exit("the caller has ended")


def main(classpath: str, command: list[str]) -> None:
    make_network()
    # Without this variable, nacre only serves its own machine. Nacos ignores it.
    subprocess.Popen(command, env={**os.environ, "NACRE_AUTH_ANONYMOUS_FROM": NETWORK}, stdout=subprocess.DEVNULL)
    wait_for_server()
    home = tempfile.mkdtemp(dir="/run")
    source = Path(__file__).with_suffix("") / "Application.java"
    subprocess.run(["javac", "-cp", classpath, "-d", home, source], check=True)
    application = ["java", f"-Duser.home={home}", "-cp", f"{home}:{classpath}", "Application", f"{SERVER}:8848"]
    for machine in MACHINES:
        provider = ["ip", "netns", "exec", machine, *application, machine]
        subprocess.Popen(provider, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        # Clients that start together on few cores run into their timeouts.
        time.sleep(1)
    caller = subprocess.Popen(application, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    assert caller.stdout
    times = measure(line.split()[1:] for line in caller.stdout if line.startswith("providers:"))
    print(f"{len(times)} dead machines were kept for {median(times):.1f} s ({min(times):.1f} to {max(times):.1f} s)")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    if os.getpid() != 1:
        os.execvp("unshare", ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, *sys.argv])
    main(sys.argv[1], sys.argv[2:])
