"""Measures what real clients do in each fault of the kit for pytest, and prints the table of src/guide/kits.md.

PROGRAM gets the name of a client, and becomes its probe, see probe.py. $NACRE_PROGRAM is the server, and PYTHONPATH
must contain src/kits/python. Each fault has its own node or cluster, with a probe for each client. The probes start one
after the other, and then all faults run side by side, because they mostly wait.

    a change arrives -> the fault -> its end -> a change arrives -> the watch goes on -> a change arrives

A change is a new text of the probe's configuration and a further instance of its service. A probe makes one look-up and
one read in each second. It has recovered when the change after the fault has arrived, its instance stays listed, and no
further call fails. A node lists an instance for a while without its client, so the watch lasts longer than that while.
A client may have fetched the change when it connected again, so only the last change shows that pushes reach it.

The kit's `wait_for_recovery` has to agree. At last the fault comes again and the probes are killed, so it has to fail.
"""

import argparse
import contextlib
import re
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple
from urllib.request import ProxyHandler, build_opener

from checks import Checks, Failure, that
from probe import Probe
from pytest_nacre import Cluster, NacreError, Node

CLIENTS = {"java": "Java", "spring": "Spring Cloud", "go": "Go", "python": "Python"}
FAULT_S = 20
# A node waits up to 40 s for the client of an instance, and a cluster 180 s for those of a lost member.
NODE_WATCH_S, CLUSTER_WATCH_S = 60, 200
# The client for Python may drop a listener until it compares all texts, which it does every five minutes.
LIMIT_S = 330
# If that client connects twice while it listens again, it cancels its own task for listeners for good. No server can
# prevent that. It is rare, so only more such losses than this in one run are a failure.
MOST_PYTHON_LOSSES = 2
START_LIMIT_S = 120
# A push takes less than a second. If the last change takes longer than this, the client had not recovered before.
PUSH_S = 10
# Spring needs much processor time for a change, so the faults begin this long after one another.
STAGGER_S = 7
TICK_S = 0.2
NEVER = float("inf")


class Fault(NamedTuple):
    name: str
    label: str
    begin: object
    # This is called after FAULT_S. Without it, the fault ends when `begin` returns.
    end: object = None
    has_cluster: bool = False


FAULTS = (
    Fault("kill", "`kill`, `start`", Node.kill, Node.start),
    Fault("stop", "`stop`, `start`", Node.stop, Node.start),
    Fault("forget", "`restart(forget)`", lambda node: node.restart(forget=True)),
    Fault("hold", "`restart(forget, hold)`", lambda node: node.restart(forget=True, hold=True), Node.heal),
    Fault("hang", "`hang`", Node.hang, Node.heal),
    Fault("slow_2s", "`slow(2000)`", lambda node: node.slow(2000), Node.heal),
    Fault("slow_5s", "`slow(5000)`", lambda node: node.slow(5000), Node.heal),
    Fault("cut", "`cut`", Node.cut, Node.heal),
    Fault("fail", "`fail`", Node.fail, Node.heal),
    Fault("member", "`kill` of its member", lambda cluster: cluster.member_of("java").kill(), has_cluster=True),
)


class Figures(NamedTuple):
    """What one client has done in one fault. For each field, more is worse."""

    recovery_s: float
    failed_lookups: int
    failed_reads: int
    longest_call_s: float
    saw_empty_list: bool
    # Whether all has recovered but the listener.
    lost_only_listener: bool
    # What `wait_for_recovery` got wrong about this client.
    wrong_verdict: str = ""

    def __str__(self):
        parts = [f"**over {LIMIT_S} s**" if self.recovery_s == NEVER else f"**{max(round(self.recovery_s), 1)} s**"]
        failed = [f"{self.failed_lookups} L"] * bool(self.failed_lookups)
        failed += [f"{self.failed_reads} R"] * bool(self.failed_reads)
        if failed:
            parts.append(" + ".join(failed))
        if self.longest_call_s >= 1:
            parts.append("hangs" if self.longest_call_s == NEVER else f"waits {self.longest_call_s:.0f} s")
        if self.saw_empty_list:
            parts.append("empty")
        if self.lost_only_listener:
            parts[0] = "**listener lost**"
        return ", ".join(parts)


class Trial:
    """One fault with its registry and its probes."""

    def __init__(self, fault, resources):
        self.fault = fault
        self.resources = resources
        properties = {"management.endpoints.web.exposure.include": "prometheus"}
        self.registry = resources.enter_context(Cluster(properties=properties) if fault.has_cluster else Node())
        self.probes = []
        self.next_call = 0
        # This has the last time at which the registry lacked a probe's instance, by the name of the probe.
        self.unlisted = {}

    def start_probes(self, command, work):
        # A client picks a member at random. While the others are cut, all its connections go to the first.
        others = self.registry.nodes[1:] if self.fault.has_cluster else ()
        for member in others:
            member.cut()
        for client in CLIENTS:
            self.registry.publish(client, text_of(0))
            probe = Probe([*command, client], self.registry.address, client, work / f"{self.fault.name}-{client}")
            self.resources.callback(probe.close)
            self.probes.append(probe)
            end = time.monotonic() + START_LIMIT_S
            while not probe.is_ready:
                probe.check_alive()
                that(time.monotonic() < end, f"the probe {client} is not ready after {START_LIMIT_S} s")
                time.sleep(TICK_S)
        for member in others:
            member.heal()
        before = self.change(1, time.monotonic() + START_LIMIT_S)
        that(NEVER not in before.values(), f"a change doesn't arrive before the fault: {before}")
        # With the instance of that change, no list could be empty.
        for probe in self.probes:
            self.registry.deregister(probe.name, "127.0.0.1", 1)

    def run(self, delay_s):
        """Returns the figures by client."""
        self.call_until(time.monotonic() + delay_s)
        if self.fault.has_cluster:
            counts = [connections(member) for member in self.registry.nodes]
            that(counts[0] and not any(counts[1:]), f"the members have {counts} connections")
        began = time.monotonic()
        self.calling(self.fault.begin)
        if self.fault.end:
            self.call_until(began + FAULT_S)
            self.calling(self.fault.end)
        ended = time.monotonic()

        first = self.change(2, ended + LIMIT_S)
        self.watch_until(ended + (CLUSTER_WATCH_S if self.fault.has_cluster else NODE_WATCH_S))
        watched = time.monotonic()
        last = self.change(3, max(ended + LIMIT_S, watched + 2 * PUSH_S))
        arrived = {name: last[name] if last[name] > watched + PUSH_S else first[name] for name in first}
        # The last calls get their time to return.
        time.sleep(PUSH_S)
        cells = {probe.name: self.figures(probe, began, ended, arrived[probe.name]) for probe in self.probes}
        for name, problem in self.wrong_verdicts(cells):
            cells[name] = cells[name]._replace(wrong_verdict=problem)
        return cells

    def wrong_verdicts(self, cells):
        missing = self.complaint()
        for name, figures in cells.items():
            if (f" of {name}" in missing) != (figures.recovery_s == NEVER):
                yield name, f"the client has {figures}, but the wait says: {missing or 'all is back'}"
        if self.fault.has_cluster:
            self.registry.start()
        self.fault.begin(self.registry)
        for probe in self.probes:
            probe.process.kill()
            probe.process.wait()
        if self.fault.end:
            self.fault.end(self.registry)
        missing = self.complaint()
        for probe in self.probes:
            if f":{probe.port} of {probe.name}" not in missing:
                yield probe.name, f"the client is killed, but the wait says: {missing or 'all is back'}"

    def complaint(self):
        try:
            self.registry.wait_for_recovery(timeout=PUSH_S)
        except NacreError as error:
            return str(error)
        return ""

    def figures(self, probe, began, ended, arrived):
        calls = [call for call in probe.calls.values() if call.began >= began]
        failed = [call for call in calls if call.has_failed]
        troubles = [self.unlisted.get(probe.name, ended), *(call.began for call in failed)]
        # A client that still had a trouble at the end of the watch has not recovered.
        is_troubled = max(troubles) > calls[-1].began - 1
        recovered = NEVER if is_troubled else max(arrived, *troubles)
        has_last_list = any(ports >= {probe.port, 3} for _, ports in probe.lists)
        has_last_text = any(text == text_of(3) for _, text in probe.texts)
        return Figures(
            recovery_s=recovered - ended,
            failed_lookups=sum(call.kind == "lookup" for call in failed),
            failed_reads=sum(call.kind == "read" for call in failed),
            longest_call_s=max(call.ended - call.began for call in calls),
            saw_empty_list=any(at >= began and not ports for at, ports in probe.lists),
            lost_only_listener=has_last_list and not has_last_text and not is_troubled,
        )

    def change(self, number, limit):
        """Makes a change for each probe, and returns when it has arrived, by the name of the probe."""
        port, text = number, text_of(number)
        for probe in self.probes:
            self.calling(until_accepted, probe.name, text)
        unchanged = set(self.probes)
        while time.monotonic() < limit and not all(probe.heard(port, text) for probe in self.probes):
            # An earlier instance would fill the empty list of a client that has not registered again.
            for probe in unchanged & self.watch():
                self.calling(lambda registry, name=probe.name: registry.register(name, "127.0.0.1", port))
                unchanged.remove(probe)
        return {probe.name: probe.heard(port, text) or NEVER for probe in self.probes}

    def watch(self):
        """Lets a moment pass, and returns the probes whose instances are listed as healthy."""
        self.tick()
        listed = set()
        for probe in self.probes:
            if any(one.port == probe.port and one.healthy for one in self.registry.instances(probe.name)):
                listed.add(probe)
            else:
                self.unlisted[probe.name] = time.monotonic()
        return listed

    def watch_until(self, end):
        while time.monotonic() < end:
            self.watch()

    def call_until(self, end):
        while time.monotonic() < end:
            self.tick()

    def calling(self, action, *arguments):
        """Does something with the registry, while the calls go on."""
        with ThreadPoolExecutor(1) as helper:
            done = helper.submit(action, self.registry, *arguments)
            while not done.done():
                self.tick(TICK_S / 10)
        done.result()

    def tick(self, pause_s=TICK_S):
        if time.monotonic() >= self.next_call:
            self.next_call = int(time.monotonic()) + 1
            for probe in self.probes:
                probe.call("lookup")
                probe.call("read")
        time.sleep(pause_s)


def text_of(number):
    return f"version={number}"


def until_accepted(registry, data_id, text):
    """Publishes a text. A cluster refuses that while it has no leader."""
    end = time.monotonic() + START_LIMIT_S
    while time.monotonic() < end:
        with contextlib.suppress(NacreError):
            return registry.publish(data_id, text)
        time.sleep(TICK_S)
    return registry.publish(data_id, text)


def connections(node):
    with build_opener(ProxyHandler({})).open(f"{node.url}/actuator/prometheus", timeout=PUSH_S) as answer:
        return int(float(re.search(r"^nacre_grpc_connections\b.* (\S+)$", answer.read().decode(), re.MULTILINE)[1]))


def measure(faults, command, work):
    """Returns the figures by client for each fault."""
    with contextlib.ExitStack() as resources:
        trials = [Trial(fault, resources) for fault in faults]
        for trial in trials:
            trial.start_probes(command, work)
        with ThreadPoolExecutor(len(trials)) as threads:
            # The last fault takes longest, so it begins first.
            delays = [STAGGER_S * turn for turn in range(len(trials), 0, -1)]
            rows = dict(zip(faults, threads.map(Trial.run, trials, delays)))
        for trial in trials:
            (work / f"{trial.fault.name}.journal").write_text(trial.registry.journal() + trial.registry.log())
        return rows


def print_table(rows):
    print("| fault |", " | ".join(CLIENTS.values()), "|")
    print("|---" * (1 + len(CLIENTS)) + "|")
    for fault, cells in rows.items():
        print(f"| {fault.label} |", " | ".join(map(str, cells.values())), "|", flush=True)


def worst(runs, fault):
    return {client: Figures(*map(max, zip(*(run[fault][client] for run in runs)))) for client in CLIENTS}


def judge(rows, checks):
    losses = sum(cells["python"].lost_only_listener for cells in rows.values())
    for fault, cells in rows.items():
        for client, figures in cells.items():
            is_excused = client == "python" and figures.lost_only_listener and losses <= MOST_PYTHON_LOSSES
            problem = Failure(f"it has not within {LIMIT_S} s") if figures.recovery_s == NEVER else None
            checks.result(f"{client}_recovers_from_{fault.name}", None if is_excused else problem)
            verdict = Failure(figures.wrong_verdict) if figures.wrong_verdict else None
            checks.result(f"the_kit_sees_whether_{client}_recovers_from_{fault.name}", verdict)
        if fault.name == "hold":
            # The libraries for Go and Python ignore an empty list.
            has_seen = cells["java"].saw_empty_list and cells["spring"].saw_empty_list
            checks.result("java_and_spring_see_the_empty_list_of_hold", None if has_seen else Failure("one has not"))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", type=Path, help="keep the logs in this folder")
    parser.add_argument("--runs", type=int, default=1, help="the last table has the worst figures of so many runs")
    parser.add_argument("--only", action="append", choices=[fault.name for fault in FAULTS])
    parser.add_argument("program", nargs="+")
    flags = parser.parse_args()
    faults = [fault for fault in FAULTS if not flags.only or fault.name in flags.only]
    runs = []
    for number in range(1, flags.runs + 1):
        with tempfile.TemporaryDirectory() as scratch:
            work = Path(flags.work or scratch, f"run{number}").resolve()
            work.mkdir(parents=True)
            runs.append(measure(faults, flags.program, work))
        print_table(runs[-1])
        print()
    if len(runs) > 1:
        print(f"The worst of {len(runs)} runs:")
        print_table({fault: worst(runs, fault) for fault in faults})
    checks = Checks()
    for rows in runs:
        judge(rows, checks)
    checks.totals()
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(main())
