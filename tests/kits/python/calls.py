"""What a client would send, so that the tests don't check the kit with the kit."""

from __future__ import annotations

import json
from http.client import HTTPConnection
from urllib.parse import urlencode

from pytest_nacre import Node


def send(node: Node, method: str, route: str, **query: object) -> HTTPConnection:
    connection = HTTPConnection(node.address, timeout=60)
    headers = {"User-Agent": "Nacos-Java-Client:v1.4.8"}
    try:
        connection.request(method, f"/nacos/v1/{route}?{urlencode(query)}", headers=headers)
    except OSError:
        connection.close()
        raise
    return connection


def receive(connection: HTTPConnection) -> tuple[int, str]:
    try:
        with connection.getresponse() as answer:
            return answer.status, answer.read().decode()
    finally:
        connection.close()


def call(node: Node, method: str, route: str, **query: object) -> tuple[int, str]:
    return receive(send(node, method, route, **query))


def register(node: Node, port: int, **query: object) -> int:
    return call(node, "POST", "ns/instance", serviceName="orders", ip="127.0.0.1", port=port, **query)[0]


def hosts(node: Node, **query: object) -> list[dict]:
    return json.loads(call(node, "GET", "ns/instance/list", **{"serviceName": "orders", **query})[1])["hosts"]


def ports(node: Node, **query: object) -> list[int]:
    return sorted(host["port"] for host in hosts(node, **query))


def text(node: Node, data_id: str, **query: object) -> str:
    return call(node, "GET", "cs/configs", **{"dataId": data_id, "group": "DEFAULT_GROUP", **query})[1]


def token(node: Node, password: str) -> str:
    return json.loads(call(node, "POST", "auth/login", username="nacos", password=password)[1])["accessToken"]
