"""Adds the fixtures and the mark `nacre` to pytest, and the journal to the report of a failed test."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from .cluster import Cluster
from .node import OPEN_NODES, Node

__tracebackhide__ = True


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "nacre(preload, properties, flags): set up `nacre` or `nacre_cluster`")


@pytest.fixture
def nacre(request: pytest.FixtureRequest) -> Iterator[Node]:
    """A running nacre node for this test alone, with `address` and verbs such as `restart`, `hang` and `wait_for`.

    `@pytest.mark.nacre(...)` takes the arguments of `Node`. For each, the mark that is closest to the test counts.
    A relative `preload` begins at pytest's root folder.
    """
    with Node(**_options(request)) as node:
        yield node


@pytest.fixture
def nacre_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A settled cluster for this test alone, with three `nodes`. It has the verbs and the mark of `nacre`."""
    with Cluster(**_options(request)) as cluster:
        yield cluster


def pytest_runtest_teardown() -> None:
    # The next test of a shared node must not await the clients of this one.
    for node in list(OPEN_NODES):
        node._recovery.conclude()


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    outcome = yield
    if outcome.excinfo is None and outcome.get_result().failed:
        report: pytest.TestReport = outcome.get_result()
        report.sections += [(f"journal of nacre at {node.address}", _journal(node)) for node in list(OPEN_NODES)]


def _journal(node: Node) -> str:
    """The mocks of the failed test are still in place, and an exception in a hook would end the whole run."""
    try:
        return str(node.journal())
    except KeyboardInterrupt:
        raise
    # A mock may call `pytest.fail` or `sys.exit`, which raise no `Exception`.
    except BaseException as error:
        return f"the journal can't be read: {error!r}"


def _options(request: pytest.FixtureRequest) -> dict[str, Any]:
    options: dict[str, Any] = {}
    # Unlike `iter_markers`, this order lets the mark of a parameter win over that of its function.
    marks = [mark for level in request.node.listchain() for mark in level.own_markers if mark.name == "nacre"]
    for mark in marks:
        if mark.args:
            raise TypeError("the arguments of pytest.mark.nacre need names: preload, properties or flags")
        options.update(mark.kwargs)
    if options.get("preload") is not None:
        options["preload"] = request.config.rootpath / options["preload"]
    return options
