"""What a whole run of pytest shows and leaves."""

import socket
import sys
import time
from pathlib import Path


def test_only_a_failed_test_shows_the_journal_up_to_its_last_change(pytester):
    pytester.makepyfile("""
        from http.client import HTTPConnection
        from pytest_nacre import Node

        def register(node, name):
            connection = HTTPConnection(node.address)
            connection.request("POST", f"/nacos/v1/ns/instance?serviceName={name}&ip=127.0.0.1&port=1")
            connection.getresponse()

        def test_passed(nacre):
            register(nacre, "passed")

        def test_running(nacre):
            register(nacre, "running")
            assert False

        def test_killed(nacre):
            register(nacre, "killed")
            nacre.kill()
            assert False

        def test_own():
            with Node() as node:
                register(node, "own")
                assert False
    """)
    result = pytester.runpytest_subprocess("-rA")
    result.assert_outcomes(passed=1, failed=3)
    for name in ("running", "killed", "own"):
        result.stdout.fnmatch_lines([f"*_ test_{name} _*", "*journal of nacre at 127.0.0.1:*", f"*/{name} registered*"])
    result.stdout.no_fnmatch_line("*/passed registered*")


def test_a_run_that_is_killed_leaves_nothing(pytester):
    pytester.makepyfile("""
        import os, pathlib
        from pytest_nacre import Node

        def test_dies(nacre):
            down = Node()
            down.kill()
            pathlib.Path("found").write_text(f"{nacre.port}\\n{nacre.home}\\n{down.home}")
            os.kill(os.getpid(), 9)
    """)
    assert pytester.runpytest_subprocess().ret == (9 if sys.platform == "win32" else -9)
    port, *homes = Path("found").read_text().splitlines()
    end = time.monotonic() + 20
    while any(Path(home).exists() for home in homes):
        assert time.monotonic() < end
        time.sleep(0.05)
    with socket.socket() as client:
        assert client.connect_ex(("127.0.0.1", int(port))) != 0
