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


def test_the_kit_works_among_mocks_and_in_frozen_time(pytester):
    pytester.makepyfile("""
        import sys, time
        from unittest.mock import Mock
        import pytest
        from pytest_nacre import Cluster, NacreError

        @pytest.fixture(autouse=True)
        def mocks(monkeypatch):
            for name in ("subprocess.Popen", "socket.socket", "time.sleep", "threading.Thread"):
                monkeypatch.setattr(name, Mock(side_effect=RuntimeError(name)))
            # As freezegun does, this also replaces the clocks that modules have imported.
            clocks = (time.time, time.monotonic)
            for module in [time, *(one for name, one in sys.modules.items() if name.startswith("pytest_nacre"))]:
                for name, value in list(vars(module).items()):
                    if any(value is clock for clock in clocks):
                        monkeypatch.setattr(module, name, lambda: 1.0)

        def test_works(nacre):
            nacre.register("orders", "127.0.0.1", 1)
            nacre.restart()
            with pytest.raises(NacreError, match="after 0.1 s"):
                nacre.wait_for("orders", 2, timeout=0.1)
            nacre.stop()
            Cluster().close()

        def test_fails(nacre):
            nacre.register("mocked", "127.0.0.1", 1)
            assert False

        @pytest.mark.parametrize("error", [RuntimeError, SystemExit, pytest.fail.Exception])
        def test_breaks_the_journal(nacre, monkeypatch, error):
            monkeypatch.setattr(nacre, "journal", Mock(side_effect=error))
            assert False

        def test_last():
            pass
    """)
    result = pytester.runpytest_subprocess(timeout=600)
    result.assert_outcomes(passed=2, failed=4)
    result.stdout.fnmatch_lines(["*/mocked registered*", "the journal can't be read: RuntimeError*"])
