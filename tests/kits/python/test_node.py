"""What a test can do with its node."""

import json
import os
import socket
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from pytest_nacre import NacreError, Node

# This also finds files, sockets and processes that nobody has closed.
pytestmark = pytest.mark.filterwarnings("error")
NEEDS_FALSE = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no program `false`")


def ask(node, method, route, **query):
    request = Request(f"{node.url}/v1/{route}?{urlencode(query)}", method=method)
    with build_opener(ProxyHandler({})).open(request) as answer:
        return answer.read().decode()


def register(node, port, ephemeral="true"):
    ask(node, "POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=port, ephemeral=ephemeral)


def ports(node):
    hosts = json.loads(ask(node, "GET", "ns/instance/list", serviceName="orders"))["hosts"]
    return sorted(host["port"] for host in hosts)


def test_a_restart_keeps_the_address_and_forgets_only_on_request(nacre):
    address, pid = nacre.address, nacre.pid
    register(nacre, 1)
    register(nacre, 2, ephemeral="false")
    nacre.restart()
    assert (nacre.address, ports(nacre)) == (address, [1, 2])
    assert nacre.pid != pid
    nacre.restart(forget=True)
    register(nacre, 3)
    nacre.restart()
    assert (nacre.address, ports(nacre)) == (address, [2, 3])


def test_the_ports_of_a_killed_node_refuse_and_stay_reserved(nacre):
    nacre.kill()
    nacre.kill()
    assert nacre.pid is None
    for port in (nacre.port, nacre.grpc_port):
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port))
        if sys.platform == "linux":
            with socket.socket() as other, pytest.raises(OSError, match="in use"):
                other.bind(("127.0.0.1", port))
    nacre.start()
    with pytest.raises(NacreError, match="is running"):
        nacre.start()
    nacre.close()
    with pytest.raises(NacreError, match="is closed"):
        nacre.start()


@pytest.mark.nacre(preload="../data/configs")
@pytest.mark.parametrize("currency", ["EUR", pytest.param("CNY", marks=pytest.mark.nacre(preload="../data/dump.sql"))])
def test_a_folder_or_a_dump_fills_the_node_once(nacre, currency):
    key = {"dataId": "orders.yaml", "group": "DEFAULT_GROUP"}
    assert ask(nacre, "GET", "cs/configs", **key) == f"currency: {currency}\n"
    assert "orders.yaml created (by nacre --preload from 127.0.0.1)" in nacre.journal()
    ask(nacre, "POST", "cs/configs", content="currency: USD", **key)
    nacre.restart(forget=True)
    assert ask(nacre, "GET", "cs/configs", **key) == "currency: USD"


def test_properties_reach_the_node_and_variables_do_not(monkeypatch):
    monkeypatch.setenv("SERVER_SERVLET_CONTEXT_PATH", "/shop")
    password = "a\\b=c #密码😀\nd: long enough"
    with Node(properties={"nacos.core.auth.enabled": True, "nacre.auth.admin-password": password}) as node:
        assert node.url == f"http://{node.address}/nacos"
        node.restart()
        assert "accessToken" in ask(node, "POST", "auth/login", username="nacos", password=password)
        assert "account" in node.journal()


@pytest.mark.parametrize(
    ("options", "program", "message"),
    [
        ({"preload": "absent.sql"}, None, "nacre: --preload: .*absent.sql"),
        ({"properties": {"nacre.grcp.port": 1}}, None, "nacre: .*did you mean nacre.grpc.port"),
        ({"flags": ["--colour"]}, None, "nacre: unexpected argument '--colour'"),
        ({}, "absent", "NACRE_PROGRAM=absent is no program"),
        pytest.param({}, "false", ".*false has ended without a word", marks=NEEDS_FALSE),
    ],
)
def test_a_failed_start_says_why_and_leaves_nothing(options, program, message, monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    if program:
        monkeypatch.setenv("NACRE_PROGRAM", program)
    with pytest.raises(NacreError, match=f"^{message}"):
        Node(**options)
    assert list(tmp_path.iterdir()) == []
    if sys.platform != "win32":
        with pytest.raises(ChildProcessError):
            os.waitpid(-1, os.WNOHANG)


def test_twenty_nodes_start_and_restart_at_once():
    def story(port):
        with Node() as node:
            register(node, port)
            node.restart()
            return ports(node)

    with ThreadPoolExecutor(20) as pool:
        assert list(pool.map(story, range(1, 21))) == [[port] for port in range(1, 21)]
