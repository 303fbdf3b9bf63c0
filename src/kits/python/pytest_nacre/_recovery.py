"""Keeps what clients had before each fault, because a killed node can't. The nodes compare it with what they have."""

from __future__ import annotations

import sys
import warnings
from json import dumps
from typing import TYPE_CHECKING, Any

from ._waiting import NotYet
from .errors import NacreError, NacreWarning

if TYPE_CHECKING:
    from .node import Node

__tracebackhide__ = True

# This is an instance, a subscription or a listener of one client, as the verb `ties` reports it.
Tie = dict[str, Any]
NOTHING_AWAITED = (
    "no client had an instance, a subscription or a listener before the fault, so this recovery proves nothing; "
    "wait for your application first"
)


class Recovery:
    """What a node or a cluster awaits. Members share one, since a client may move. The caller holds their lock."""

    def __init__(self) -> None:
        self.nodes: list[Node] = []
        # A second fault may come before the clients are back, so each has its own list.
        self._before: list[list[Tie]] = []
        self._unknown: str | None = None
        self._is_over = False

    def conclude(self) -> None:
        """Lets the next fault begin anew."""
        self._is_over = True

    def note_fault(self) -> None:
        """Call this just before a fault."""
        if self._is_over:
            self._before.clear()
            self._unknown = None
            self._is_over = False
        ties = self.call_roll()
        if ties not in self._before:
            self._before.append(ties)

    def call_roll(self) -> list[Tie]:
        """Makes all clients unheard, and returns their ties. Call this just before the end of a fault."""
        ties: list[Tie] = []
        for node in self.nodes:
            reported = node._call_roll()
            if reported is None:
                self._unknown = f"the clients of {node.address} are unknown, because it had died or was stuck"
            ties += reported or []
        return ties

    def check(self) -> list[str]:
        """Returns what is back, or raises `NotYet`."""
        running = [node for node in self.nodes if not node._is_down()] or self.nodes
        now = [tie for node in running for tie in node._tell_one("ties")["ties"]]
        if self._unknown:
            self.conclude()
            raise NacreError(self._unknown)
        lines = [f"recovered {dumps({'ties': ties, 'elsewhere': now})}" for ties in self._before]
        answers = [node._ask(line) for line in lines for node in running]
        for answer in answers:
            if not answer["ok"]:
                raise NotYet(answer["error"])
        self.conclude()
        return sorted({name for answer in answers for name in answer["back"]})


def warn_of_nothing() -> None:
    """Warns at the line that has called the wait. A filter that makes errors of warnings must not fail the test."""
    try:
        warnings.warn(NOTHING_AWAITED, NacreWarning, stacklevel=3)
    except NacreWarning as warning:
        caller = sys._getframe(2)
        warnings.showwarning(warning, NacreWarning, caller.f_code.co_filename, caller.f_lineno)
