"""`wait_for_recovery`, `wait_for_listeners` and `member_of`."""

from __future__ import annotations

import os
import signal
from contextlib import closing
from http.client import HTTPConnection

import pytest
from calls import call, ports, register
from pytest_nacre import Cluster, NacreError, NacreWarning, Node, Registry
from pytest_nacre._waiting import NotYet, poll

pytestmark = pytest.mark.filterwarnings("error")

INSTANCE = "the instance 127.0.0.1:1 of orders"
LISTENER = "a listener of orders.yaml"


def check_current(node: Node) -> None:
    status, text = call(node, "GET", "cs/configs", dataId="orders.yaml", group="DEFAULT_GROUP")
    if status != 404:
        raise NotYet(text)


def listen(node: Node) -> closing[HTTPConnection]:
    # A member refuses polls while a leader is being elected. A real client polls again, but this one polls only once.
    poll(lambda: check_current(node), 60)
    connection = HTTPConnection(node.address)
    route = "/nacos/v1/cs/configs/listener?Listening-Configs=orders.yaml%02DEFAULT_GROUP%02%01"
    connection.request("POST", route, headers={"Long-Pulling-Timeout": "60000"})
    return closing(connection)


def assert_missing(registry: Registry, what: str) -> None:
    with pytest.raises(NacreError, match=f"not back: {what}$"):
        registry.wait_for_recovery(timeout=0)


def test_only_the_client_can_end_the_wait(nacre: Node) -> None:
    nacre.register("orders", "127.0.0.1", 2)
    register(nacre, 1)
    for begin, end in [
        (nacre.stop, nacre.start),
        (nacre.restart, nacre.restart),
        (nacre.hang, nacre.heal),
        (nacre.cut, nacre.heal),
        (nacre.fail, nacre.heal),
        (lambda: nacre.slow(1), nacre.heal),
        (lambda: nacre.restart(forget=True, hold=True), nacre.heal),
    ]:
        begin()
        end()
        assert_missing(nacre, INSTANCE)
        register(nacre, 1)
        assert nacre.wait_for_recovery() == [INSTANCE]
    call(nacre, "DELETE", "ns/instance", serviceName="orders", ip="127.0.0.1", port=1)
    nacre.restart()
    with pytest.warns(NacreWarning, match="proves nothing"):
        assert nacre.wait_for_recovery() == []


def test_the_warning_is_shown_and_fails_no_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(test_empty="def test(nacre):\n    assert nacre.wait_for_recovery() == []")
    for flags in ([], ["-W", "error"]):
        result = pytester.runpytest_subprocess(*flags)
        result.assert_outcomes(passed=1, warnings=1)
        result.stdout.fnmatch_lines(["*test_empty.py:2: NacreWarning: no client had*"])


def test_the_clients_of_a_node_that_has_died_are_unknown(nacre: Node) -> None:
    os.kill(nacre.pid, getattr(signal, "SIGKILL", signal.SIGTERM))
    nacre.restart()
    with pytest.raises(NacreError, match="unknown"):
        nacre.wait_for_recovery()


def test_a_client_may_return_to_any_member(nacre_cluster: Cluster) -> None:
    first, second, third = nacre_cluster.nodes
    register(first, 1)
    with pytest.raises(NacreError, match="no provider of orders"):
        nacre_cluster.member_of("orders", timeout=0)
    with pytest.raises(NacreError, match="orders.yaml has 0 listeners, not 1"):
        nacre_cluster.wait_for_listeners("orders.yaml", timeout=0)
    with listen(second):
        nacre_cluster.wait_for_listeners("orders.yaml")
        with pytest.raises(NacreError, match="in the group shop in the namespace dev has 0 listeners, not 2"):
            first.wait_for_listeners("orders.yaml", 2, timeout=0, group="shop", namespace="dev")
        assert nacre_cluster.member_of("orders.yaml", "listener") is second
        second.kill()
    assert_missing(nacre_cluster, f"{INSTANCE}, {LISTENER}")
    register(third, 1)
    assert_missing(second, LISTENER)
    with listen(third):
        assert nacre_cluster.wait_for_recovery() == [LISTENER, INSTANCE]
        nacre_cluster.restart(forget=True)
    with listen(first):
        register(first, 1)
        nacre_cluster.wait_for_recovery()
    assert [ports(node) for node in nacre_cluster.nodes] == [[1]] * 3
