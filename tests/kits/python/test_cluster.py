"""What a test can do with a cluster. A start takes seconds, so each test tells a longer story."""

from __future__ import annotations

import os
import sys
import tempfile
from pathlib import Path

import pytest
from calls import call, ports, register, text, token
from pytest_nacre import Cluster, NacreError

pytestmark = pytest.mark.filterwarnings("error")


def test_every_running_member_shows_a_change_at_once(nacre_cluster: Cluster) -> None:
    nodes = nacre_cluster.nodes
    assert nacre_cluster.address.split(",") == [node.address for node in nodes]
    assert [call(node, "GET", "core/cluster/settled")[0] for node in nodes] == [200] * 3
    for port in range(1, 11):
        nacre_cluster.publish("orders.yaml", f"port: {port}")
        assert [text(node, "orders.yaml") for node in reversed(nodes)] == [f"port: {port}"] * 3
        nacre_cluster.register(f"service-{port}", "127.0.0.1", port)
        assert [ports(node, serviceName=f"service-{port}") for node in nodes] == [[port]] * 3
        nacre_cluster.deregister(f"service-{port}", "127.0.0.1", port)
        assert [ports(node, serviceName=f"service-{port}") for node in nodes] == [[]] * 3
    nodes[0].kill()
    nacre_cluster.register("orders", "127.0.0.1", 1)
    nacre_cluster.publish("orders.yaml", "port: none")
    assert nacre_cluster.wait_for("orders") == nacre_cluster.instances("orders") != []
    with pytest.raises(NacreError, match=f"not 2.*at {nodes[1].address}"):
        nacre_cluster.wait_for("orders", 2, timeout=0)
    nacre_cluster.start()
    assert (ports(nodes[0]), text(nodes[0], "orders.yaml")) == ([1], "port: none")


def test_faults_reach_all_members_and_only_all_can_forget(nacre_cluster: Cluster) -> None:
    nodes = nacre_cluster.nodes
    nacre_cluster.cut()
    nacre_cluster.register("orders", "127.0.0.1", 1)
    for node in nodes:
        with pytest.raises(ConnectionError):
            ports(node)
    nacre_cluster.heal()
    for forget in (nodes[0].restart, nacre_cluster.start):
        with pytest.raises(NacreError, match="keep the instances"):
            forget(forget=True)
    assert [ports(node) for node in nodes] == [[1]] * 3
    nacre_cluster.stop()
    assert all(node.pid is None and "stopped" in node.log() for node in nodes)
    nacre_cluster.start()
    assert [ports(node) for node in nodes] == [[1]] * 3
    nacre_cluster.restart(forget=True, hold=True)
    assert [(register(node, 2), ports(node)) for node in nodes] == [(503, [])] * 3
    nacre_cluster.heal()
    assert register(nodes[2], 2) == 200
    assert [one.port for one in nacre_cluster.wait_for("orders")] == [2]


@pytest.mark.nacre(preload="../data/configs", flags=["--auth"], properties={"nacre.auth.admin.password": "tea-or-two"})
def test_a_login_and_the_preload_count_on_all_members(nacre_cluster: Cluster) -> None:
    login = {"accessToken": token(nacre_cluster.nodes[0], "tea-or-two")}
    for port, node in enumerate(nacre_cluster.nodes, 1):
        assert text(node, "orders.yaml", **login) == "currency: EUR\n"
        assert (register(node, port), register(node, port, **login)) == (403, 200)
    nacre_cluster.register("orders", "127.0.0.1", 4)
    nacre_cluster.wait_for("orders", 4)


def test_a_failed_start_says_why_and_leaves_nothing(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with pytest.raises(NacreError, match="^nacre: --preload: .*absent.sql"):
        Cluster(preload="absent.sql")
    assert list(tmp_path.iterdir()) == []
    if sys.platform != "win32":
        with pytest.raises(ChildProcessError):
            os.waitpid(-1, os.WNOHANG)
