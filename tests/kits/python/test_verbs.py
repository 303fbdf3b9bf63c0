"""Each verb of a node, as a client sees it."""

from __future__ import annotations

import os
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from select import select

import pytest
from calls import call, hosts, ports, receive, register, send, text
from pytest_nacre import Instance, NacreError, Node, _program

pytestmark = pytest.mark.filterwarnings("error")


def test_stop_is_orderly_and_kill_is_not(nacre: Node) -> None:
    nacre.kill()
    assert "stopped" not in nacre.log()
    nacre.start()
    nacre.hang()
    nacre.stop()
    nacre.stop()
    assert "stopped" in nacre.log()
    with pytest.raises(ConnectionRefusedError):
        ports(nacre)
    with pytest.raises(NacreError, match="is down"):
        nacre.hang()
    nacre.heal()
    nacre.start()
    assert ports(nacre) == []


def test_a_hang_keeps_the_answer_back_until_heal(nacre: Node) -> None:
    nacre.hang()
    waiting = send(nacre, "GET", "ns/instance/list", serviceName="orders")
    assert select([waiting.sock], [], [], 0.5)[0] == []
    nacre.heal()
    assert receive(waiting)[0] == 200


def test_slow_delays_an_answer(nacre: Node) -> None:
    nacre.slow(500)
    start = time.monotonic()
    assert ports(nacre) == []
    assert time.monotonic() - start > 0.45
    with pytest.raises(NacreError, match="slow needs a delay"):
        nacre.slow(-1)


def test_a_cut_resets_connections_until_heal(nacre: Node) -> None:
    nacre.cut()
    with pytest.raises(ConnectionError):
        ports(nacre)
    nacre.heal()
    assert ports(nacre) == []


def test_a_hold_refuses_clients_but_not_the_test(nacre: Node) -> None:
    nacre.register("orders", "127.0.0.1", 1)
    nacre.restart(forget=True, hold=True)
    assert register(nacre, 2) == 503
    nacre.register("orders", "127.0.0.1", 3)
    nacre.heal()
    assert register(nacre, 4) == 200
    nacre.restart(hold=True)
    assert (register(nacre, 5), ports(nacre)) == (503, [3, 4])


def test_publish_takes_any_text(nacre: Node) -> None:
    content = 'a: "\\ 订单 😀"\r\n\tstop\n' * 10_000
    nacre.publish("orders.yaml", content)
    nacre.publish("orders.yaml", "{}", group="shop", namespace="dev", type="json")
    assert text(nacre, "orders.yaml") == content
    assert '"type":"json"' in text(nacre, "orders.yaml", group="shop", tenant="dev", show="all")


def test_register_and_deregister_pass_all_their_arguments(nacre: Node) -> None:
    name = {"group": "shop", "namespace": "dev"}
    query = {"serviceName": "shop@@orders", "namespaceId": "dev"}
    nacre.register("orders", "127.0.0.1", 1, **name, cluster="east", weight=2.5, metadata={"区": '"a"\n'})
    (host,) = hosts(nacre, **query)
    assert (host["clusterName"], host["weight"], host["metadata"]) == ("east", 2.5, {"区": '"a"\n'})
    expected = [Instance("127.0.0.1", 1, "east", 2.5, True, True, True, {"区": '"a"\n'})]
    assert nacre.instances("orders", **name) == nacre.wait_for("orders", **name) == expected
    assert (nacre.instances("orders"), len(set(expected))) == ([], 1)
    nacre.deregister("orders", "127.0.0.1", 1, **name, cluster="east")
    assert ports(nacre, **query) == []


def test_only_instances_shows_the_unusable_ones(nacre: Node) -> None:
    register(nacre, 2, enabled="false")
    register(nacre, 1)
    assert [(one.port, one.enabled) for one in nacre.instances("orders")] == [(1, True), (2, False)]
    assert [one.port for one in nacre.wait_for("orders")] == [1]
    with pytest.raises(NacreError, match=r"^after 0.1 s: orders has 1 usable .* not 2: .*:2 \(disabled\)"):
        nacre.wait_for("orders", 2, timeout=0.1)


def test_wait_for_counts_subscribers(nacre: Node) -> None:
    with pytest.raises(NacreError, match="0 subscribers"):
        nacre.wait_for("orders", 0, subscribers=1, timeout=0)
    with socket.socket(type=socket.SOCK_DGRAM) as subscriber:
        subscriber.bind(("127.0.0.1", 0))
        ports(nacre, clientIP="127.0.0.1", udpPort=subscriber.getsockname()[1])
        assert nacre.wait_for("orders", 0, subscribers=1) == []


def test_threads_get_their_own_answers_while_one_waits_and_one_restarts(nacre: Node) -> None:
    def story(port: int) -> list[int]:
        nacre.register(f"service-{port}", "127.0.0.1", port)
        return [one.port for one in nacre.instances(f"service-{port}")]

    with ThreadPoolExecutor(8) as pool:
        waiting = pool.submit(nacre.wait_for, "orders")
        restart = pool.submit(nacre.restart)
        assert list(pool.map(story, range(1, 41))) == [[port] for port in range(1, 41)]
        restart.result()
        assert not waiting.done()
        nacre.register("orders", "127.0.0.1", 1)
        assert len(waiting.result()) == 1


@pytest.mark.nacre(flags=["--auth"])
@pytest.mark.parametrize("fault", ["hang", "cut"])
def test_the_calls_work_with_logins_and_during_a_fault(nacre: Node, fault: str) -> None:
    assert call(nacre, "GET", "ns/instance/list", serviceName="orders")[0] == 403
    getattr(nacre, fault)()
    nacre.publish("orders.yaml", "a: 1")
    nacre.register("orders", "127.0.0.1", 1)
    assert len(nacre.wait_for("orders")) == 1
    assert "orders.yaml created" in nacre.journal()


def test_a_node_that_has_died_shows_its_log(nacre: Node) -> None:
    os.kill(nacre.pid, 9)
    with pytest.raises(NacreError, match="has died") as raised:
        nacre.wait_for("orders")
    assert nacre.log() in str(raised.value)
    nacre.restart()
    assert nacre.instances("orders") == []


@pytest.mark.skipif(sys.platform == "win32", reason="Windows doesn't run a script as a program")
def test_a_program_without_verbs_still_restarts(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    old = tmp_path / "old"
    old.write_text(f'#!/bin/sh\n"{_program.find_program(sys.platform)}" "$@" | {{ read -r line; '
                   'echo "$line" | sed s/verbs/other/; cat; }\n')
    old.chmod(0o755)
    monkeypatch.setenv("NACRE_PROGRAM", str(old))
    with Node() as node:
        for verb in (node.hang, node.stop, lambda: node.restart(hold=True), lambda: node.wait_for("orders")):
            with pytest.raises(NacreError, match="too old"):
                verb()
        register(node, 1)
        node.restart()
        assert "orders registered" in node.journal()
