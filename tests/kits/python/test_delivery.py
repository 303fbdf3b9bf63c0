"""A wait returns when the client has the result, and also if it never gets it."""

from __future__ import annotations

import json
import os
import signal
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from threading import Thread

import pytest
from calls import ports, register
from pytest_nacre import Cluster, Node

pytestmark = pytest.mark.filterwarnings("error")


@contextmanager
def subscriber(node: Node) -> Iterator[socket.socket]:
    with socket.socket(type=socket.SOCK_DGRAM) as pushes:
        pushes.bind(("127.0.0.1", 0))
        pushes.settimeout(60)
        subscribe(node, pushes)
        yield pushes


def subscribe(node: Node, pushes: socket.socket) -> None:
    ports(node, udpPort=pushes.getsockname()[1])


@contextmanager
def sizes_until(last: int, pushes: socket.socket) -> Iterator[list[int]]:
    """Acknowledges pushes up to the one with so many instances, and yields the sizes of their lists."""
    sizes: list[int] = []

    def receive() -> None:
        while last not in sizes:
            data, sender = pushes.recvfrom(4096)
            push = json.loads(data)
            sizes.append(len(json.loads(push["data"])["hosts"]))
            pushes.sendto(json.dumps({"type": "push-ack", "lastRefTime": str(push["lastRefTime"])}).encode(), sender)

    thread = Thread(target=receive)
    thread.start()
    yield sizes
    thread.join()


@pytest.mark.parametrize("delay_ms", [0, 3500])
def test_wait_for_outlasts_the_pause_between_two_pushes(nacre: Node, delay_ms: int) -> None:
    with subscriber(nacre) as pushes, sizes_until(2, pushes) as sizes:
        nacre.slow(delay_ms)
        nacre.register("orders", "127.0.0.1", 1)
        nacre.register("orders", "127.0.0.1", 2)
        nacre.wait_for("orders", 2)
        assert 2 in sizes


def test_a_recovery_includes_the_list(nacre: Node) -> None:
    with subscriber(nacre) as pushes, sizes_until(2, pushes) as sizes:
        register(nacre, 1)
        nacre.restart(forget=True)
        subscribe(nacre, pushes)
        nacre.register("orders", "127.0.0.1", 2)
        register(nacre, 1)
        nacre.wait_for_recovery()
        assert 2 in sizes


def test_a_member_waits_for_the_clients_of_the_others(nacre_cluster: Cluster) -> None:
    first, second, _ = nacre_cluster.nodes
    with subscriber(second) as pushes, sizes_until(2, pushes) as sizes:
        first.register("orders", "127.0.0.1", 1)
        first.register("orders", "127.0.0.1", 2)
        first.wait_for("orders", 2)
        assert 2 in sizes


def test_a_client_that_takes_nothing_fails_no_wait(nacre: Node) -> None:
    with subscriber(nacre):
        nacre.register("orders", "127.0.0.1", 1)
        # Without their limits, these waits would take an hour each.
        assert len(nacre.wait_for("orders", timeout=3600)) == 1
        nacre.slow(3_600_000)
        assert len(nacre.wait_for("orders", timeout=0.1)) == 1
        nacre.hang()
        assert len(nacre.wait_for("orders", timeout=3600)) == 1


@pytest.mark.skipif(not hasattr(signal, "SIGSTOP"), reason="Windows can't pause a process with a signal")
def test_a_member_that_stands_still_fails_no_wait_of_another(nacre_cluster: Cluster) -> None:
    first, second, _ = nacre_cluster.nodes
    os.kill(second.pid, signal.SIGSTOP)
    assert first.wait_for("orders", 0) == []
    os.kill(second.pid, signal.SIGCONT)
    assert second.instances("orders") == []
