"""Time limits that need no clock, because a test may have frozen it. They only use the timeouts of locks."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import TIMEOUT_MAX, Event, Thread
from typing import TypeVar

from .errors import NacreError

__tracebackhide__ = True

T = TypeVar("T")
PAUSE_S = 0.01


class NotYet(Exception):
    """An attempt of `poll` has found something else than it waits for. The message says what."""


def pause(seconds: float) -> None:
    Event().wait(seconds)


@contextmanager
def countdown(limit_s: float) -> Iterator[Event]:
    """Yields an event that is set after the time limit."""
    over = Event()

    def count_down() -> None:
        over.wait(min(limit_s, TIMEOUT_MAX))
        over.set()

    Thread(target=count_down, name="nacre-limit", daemon=True).start()
    try:
        yield over
    finally:
        over.set()


def poll(attempt: Callable[[], T], limit_s: float) -> T:
    """Repeats an attempt until it raises no `NotYet`. The last one begins after the time limit."""
    with countdown(limit_s) as over:
        while True:
            is_last = over.is_set()
            try:
                return attempt()
            except NotYet as reason:
                if is_last:
                    raise NacreError(f"after {limit_s:g} s: {reason}") from None
            over.wait(PAUSE_S)
