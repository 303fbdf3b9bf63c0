"""The verbs that a node and a cluster have in common. Most of them are one line to the program's standard input."""

from __future__ import annotations

import sys
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, fields
from json import dumps
from threading import RLock
from typing import Any, TypeVar

from ._recovery import Recovery, warn_of_nothing
from ._waiting import PAUSE_S, NotYet, countdown, poll
from .errors import NacreError

__tracebackhide__ = True

Self = TypeVar("Self", bound="Registry")
Answer = dict[str, Any]
# This is the limit for a start, for an answer, and for the members of a cluster to agree.
LIMIT_S = 60
# A member that says nothing about its clients for this long holds up no wait.
STUCK_S = 3


@dataclass(frozen=True)
class Instance:
    """An instance of a service, as the registry had it at one moment."""

    ip: str
    port: int
    cluster: str
    weight: float
    healthy: bool
    enabled: bool
    ephemeral: bool
    metadata: Mapping[str, str] = field(hash=False)


class Registry(ABC):
    """A `Node` or a `Cluster`. Any thread may call it. Its calls use no socket, so they work during every fault.

    Without a `group`, `namespace` or `cluster`, a call means the default one, as a client does.

    Once the condition of a wait holds, the wait goes on until the clients have the result. That takes at most 3 s plus
    the delay of `slow`, ends with the timeout, and raises no error. A wait blocks an event loop, so call it with
    `await asyncio.to_thread(...)` in one.
    """

    address: str
    """What a Nacos client connects to, such as `127.0.0.1:41235`. A restart doesn't change it."""

    def __init__(self) -> None:
        # A call waits for a restart that another thread has begun.
        self._lock = RLock()
        self._recovery = Recovery()
        self._is_closed = False

    @abstractmethod
    def kill(self) -> None:
        """Ends what runs as `kill -9` does. The ports then refuse, and Linux keeps them reserved."""

    @abstractmethod
    def stop(self) -> None:
        """Ends what runs in order, as SIGTERM does, and waits for that."""

    @abstractmethod
    def start(self, forget: bool = False, hold: bool = False) -> None:
        """Starts what is down, and waits until it is ready. The arguments are those of `restart`."""

    def restart(self, forget: bool = False, hold: bool = False) -> None:
        """Kills and starts again.

        With `forget`, the ephemeral instances are lost, as in Nacos. With `hold`, the registrations of clients are
        refused until `heal()`.
        """
        with self._lock:
            self._check_start(forget, hold)
            self.kill()
            self.start(forget, hold)

    def hang(self) -> None:
        """Keeps the connections of clients open, but reads and sends nothing until `heal()`. Nothing expires."""
        self._begin_fault("hang")

    def slow(self, ms: int) -> None:
        """Delays every answer and push by so many milliseconds until `heal()`."""
        self._begin_fault(f"slow {round(ms)}")

    def cut(self) -> None:
        """Resets the connections of clients, and each new one until `heal()`. Instances expire as usual."""
        self._begin_fault("cut")

    def fail(self) -> None:
        """Answers every request with the error of a starting Nacos until `heal()`. Connections stay open."""
        self._begin_fault("fail")

    def heal(self) -> None:
        """Ends `hang`, `slow`, `cut`, `fail` and `hold`. What is down has no fault, and stays down."""
        with self._lock:
            if not self._is_down():
                self._recovery.call_roll()
                self._tell_all("heal")

    def publish(
        self,
        data_id: str,
        content: str,
        *,
        group: str | None = None,
        namespace: str | None = None,
        type: str | None = None,
    ) -> None:
        """Creates or changes a configuration."""
        self._tell_one(_line("publish", dataId=data_id, content=content, group=group, namespace=namespace, type=type))

    def register(
        self,
        service: str,
        ip: str,
        port: int,
        *,
        group: str | None = None,
        namespace: str | None = None,
        cluster: str | None = None,
        weight: float | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        """Adds an ephemeral instance that needs no beats. It stays healthy until it is deregistered or forgotten."""
        name = {"service": service, "group": group, "namespace": namespace}
        metadata = None if metadata is None else dict(metadata)
        self._tell_one(_line("register", **name, ip=ip, port=port, cluster=cluster, weight=weight, metadata=metadata))
        self._await_agreement(name, ip, port)

    def deregister(
        self,
        service: str,
        ip: str,
        port: int,
        *,
        group: str | None = None,
        namespace: str | None = None,
        cluster: str | None = None,
    ) -> None:
        """Removes the ephemeral instance at an address, or else the persistent one."""
        name = {"service": service, "group": group, "namespace": namespace}
        self._tell_one(_line("deregister", **name, ip=ip, port=port, cluster=cluster))
        self._await_agreement(name, ip, port)

    def instances(self, service: str, *, group: str | None = None, namespace: str | None = None) -> list[Instance]:
        """Returns the sorted instances of a service, also the unhealthy and the disabled ones."""
        return _instances(self._tell_one(_line("instances", service=service, group=group, namespace=namespace)))

    def wait_for(
        self,
        service: str,
        count: int = 1,
        *,
        subscribers: int = 0,
        timeout: float = 60,
        group: str | None = None,
        namespace: str | None = None,
    ) -> list[Instance]:
        """Waits until exactly `count` instances are healthy and enabled, and returns them.

        At least `subscribers` clients must subscribe to the service. After `timeout` seconds, a `NacreError` says what
        was there instead.
        """
        name = {"service": service, "count": count, "group": group, "namespace": namespace}
        with self._then_delivery(name, timeout):
            return _instances(self._poll_all(_line("expect", **name, subscribers=subscribers), timeout))

    def wait_for_listeners(
        self,
        data_id: str,
        count: int = 1,
        *,
        timeout: float = 60,
        group: str | None = None,
        namespace: str | None = None,
    ) -> None:
        """Waits until at least `count` clients listen to a configuration. Some only begin 5 s after their start.

        After `timeout` seconds, a `NacreError` says what was there instead.
        """
        name = {"dataId": data_id, "group": group, "namespace": namespace}
        with self._then_delivery(name, timeout):
            self._poll_all(_line("listeners", **name, count=count), timeout)

    def wait_for_recovery(self, timeout: float = 60) -> list[str]:
        """Waits until clients have brought back all that they had before the fault, and returns its description.

        That is their ephemeral instances, subscriptions and listeners, in the whole cluster. What a node has restored
        doesn't count. A usable instance must be usable again, unless the test has taken it offline. After `timeout`
        seconds, a `NacreError` names what is missing. If clients had nothing, the call issues a `NacreWarning`.
        """

        def attempt() -> list[str]:
            with self._lock:
                return self._recovery.check()

        with self._then_delivery({}, timeout):
            back = poll(attempt, timeout)
        if not back:
            warn_of_nothing()
        return back

    @abstractmethod
    def journal(self) -> str:
        """Returns the latest changes and starts, one in each line, or why they can't be read. It may be down."""

    @abstractmethod
    def log(self) -> str:
        """Returns what was logged since the last start."""

    @abstractmethod
    def close(self) -> None:
        """Ends everything for good, and removes the folders."""

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        with closing(self):
            if kind is not None and not self._is_closed:
                print(f"journal of nacre at {self.address}\n{self.journal()}", file=sys.stderr)

    @abstractmethod
    def _running(self) -> Sequence[Registry]:
        """Returns the nodes that run. If none does, it returns one whose `_ask` says why."""

    @abstractmethod
    def _ask(self, line: str) -> Answer:
        """Sends a line to one node, and returns its answer, which may be a refusal."""

    @abstractmethod
    def _is_down(self) -> bool:
        """Returns whether the test has ended every node. A node that has died by itself doesn't count."""

    @abstractmethod
    def _check_start(self, forget: bool, hold: bool) -> None:
        """Raises an error if such a start can't work, so that a restart kills nothing in vain."""

    def _tell_one(self, line: str) -> Answer:
        with self._lock:
            answer = self._ask(line)
        if not answer["ok"]:
            raise NacreError(answer["error"])
        return answer

    def _tell_all(self, line: str) -> None:
        with self._lock:
            for node in self._running():
                node._tell_one(line)

    def _begin_fault(self, line: str) -> None:
        with self._lock:
            self._recovery.note_fault()
            self._tell_all(line)

    def _poll_all(self, line: str, limit_s: float) -> Answer:
        """Repeats a line until all running nodes agree to it in one round. Other threads get their turns between."""

        def attempt() -> Answer:
            with self._lock:
                answers = [(node, node._ask(line)) for node in self._running()]
            for node, answer in answers:
                if not answer["ok"]:
                    raise NotYet(answer["error"] if node is self else f"{answer['error']} (at {node.address})")
            return answers[0][1]

        return poll(attempt, limit_s)

    @contextmanager
    def _then_delivery(self, name: Mapping[str, object], limit_s: float) -> Iterator[None]:
        """Follows a wait with that for the clients of all members. The time limit is for both together."""
        line = _line("delivered", **name)
        behind = list(self._recovery.nodes)

        def ask_members() -> float:
            """Drops the members whose clients have the result, and returns how long the others may take."""
            limit_ms = 0
            for node in list(behind):
                answer = None if over.is_set() else node._ask_briefly(line, min(limit_s, STUCK_S))
                if answer is None or answer["delivered"] or not answer["limitMs"]:
                    behind.remove(node)
                else:
                    limit_ms = max(limit_ms, answer["limitMs"])
            return limit_ms / 1000

        with countdown(limit_s) as over:
            yield
            with countdown(ask_members()) as given_up:
                while behind and not given_up.wait(PAUSE_S):
                    ask_members()

    def _await_agreement(self, name: Mapping[str, object], ip: str, port: int) -> None:
        """Waits until all running nodes have the same at an address. One of them has made the change."""
        line = _line("instances", **name)

        def attempt() -> None:
            with self._lock:
                lists = [_instances(node._tell_one(line)) for node in self._running()]
            views = [[one for one in found if (one.ip, one.port) == (ip, port)] for found in lists]
            if any(view != views[0] for view in views):
                raise NotYet(f"the members differ about {ip}:{port}: {views}")

        if len(self._running()) > 1:
            poll(attempt, LIMIT_S)


def _line(verb: str, **arguments: object) -> str:
    return f"{verb} {dumps({name: value for name, value in arguments.items() if value is not None})}"


def _instances(answer: Answer) -> list[Instance]:
    # A later program may report more fields.
    return [Instance(**{known.name: one[known.name] for known in fields(Instance)}) for one in answer["instances"]]
