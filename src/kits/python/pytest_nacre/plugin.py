"""Adds the fixture and the mark `nacre` to pytest, and the journal to the report of a failed test."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from .node import OPEN_NODES, Node


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "nacre(preload, properties, flags): set up the node of the fixture `nacre`")


@pytest.fixture
def nacre(request: pytest.FixtureRequest) -> Iterator[Node]:
    """A running nacre node for this test alone, with `address`, `kill()`, `start()` and `restart(forget=False)`.

    `@pytest.mark.nacre(...)` takes the arguments of `Node`. For each, the mark that is closest to the test counts.
    A relative `preload` begins at pytest's root folder.
    """
    __tracebackhide__ = True
    options: dict[str, Any] = {}
    # Unlike `iter_markers`, this order lets the mark of a parameter win over that of its function.
    marks = [mark for level in request.node.listchain() for mark in level.own_markers if mark.name == "nacre"]
    for mark in marks:
        if mark.args:
            raise TypeError("the arguments of pytest.mark.nacre need names: preload, properties or flags")
        options.update(mark.kwargs)
    if options.get("preload") is not None:
        options["preload"] = request.config.rootpath / options["preload"]
    with Node(**options) as node:
        yield node


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, Any, None]:
    report: pytest.TestReport = (yield).get_result()
    if report.failed:
        report.sections += [(f"journal of nacre at {node.address}", node.journal()) for node in list(OPEN_NODES)]
