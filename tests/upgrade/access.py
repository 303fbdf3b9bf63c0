"""Lets a node store what limits access from 0.8.0 on: a logout, and the addresses of a MySQL password."""

import contextlib
import http.client
import urllib.parse

from content import ADMIN_PASSWORD
from nodes import that

# The name of the cookie has the port in this header.
CONSOLE = {"Host": "localhost:8848", "Nacre-Console": "1"}
BOUND_PORT = 10105
LATER_PORT = 10106


def begin_session(node):
    """Logs in to the console, and returns the cookie."""
    form = urllib.parse.urlencode({"username": "nacos", "password": ADMIN_PASSWORD})
    headers = {**CONSOLE, "Content-Type": "application/x-www-form-urlencoded"}
    with contextlib.closing(http.client.HTTPConnection(node.address, node.port, timeout=node.timeout_s)) as connection:
        connection.request("POST", "/nacos/login", form, headers)
        cookie = connection.getresponse().getheader("Set-Cookie")
    that(cookie, "the login has set no cookie")
    return cookie.split(";")[0]


def end_one_of_two_sessions(node):
    """Returns the cookies of the ended session and of the other one."""
    cookies = [begin_session(node), begin_session(node)]
    node.send("POST", "/nacos/logout", Cookie=cookies[0], **CONSOLE)
    that((node.data / "logouts.json").exists(), "the logout isn't stored")
    return cookies


def add_an_instance_after_a_password(node):
    instance = {"serviceName": "db", "ip": "127.0.0.1", "ephemeral": False}
    checker = {"type": "MYSQL", "user": "probe", "pwd": "probe-password", "cmd": "select 1"}
    check = {"healthChecker": checker, "checkPort": 3306, "useInstancePort4Check": True}
    node.call("POST", "ns/instance", port=BOUND_PORT, **instance)
    node.call("PUT", "ns/cluster", serviceName="db", clusterName="DEFAULT", **check)
    node.call("POST", "ns/instance", port=LATER_PORT, **instance)
