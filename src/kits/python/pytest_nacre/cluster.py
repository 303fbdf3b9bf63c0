"""Three nodes that form a cluster on 127.0.0.1.

Each member must know the ports of all before it starts, so the kit picks them. A new member is only ready once it has
met the others, so all are launched before the kit waits for one.
"""

from __future__ import annotations

import os
import re
from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from secrets import token_bytes, token_hex
from typing import Literal

from ._ports import HOST, Holders
from ._waiting import NotYet, poll
from .errors import NacreError
from .node import Node, command_line, start_together
from .registry import LIMIT_S, Answer, Registry, _line

__tracebackhide__ = True

SIZE = 3


class Cluster(Registry):
    """Three members, each with the options of a `Node`. It is settled when it is created, and `with` removes it.

    A verb of the cluster acts on all members that run. To let one of them fail, call that of `member_of(...)`.
    """

    address: str
    """The addresses of all members, joined by commas, as a Nacos client takes them."""
    nodes: Sequence[Node]

    def __init__(
        self,
        *,
        preload: str | os.PathLike[str] | None = None,
        properties: Mapping[str, str | float | bool] | None = None,
        flags: Sequence[str] = (),
    ) -> None:
        super().__init__()
        shared_flags = command_line(flags, preload)
        shared_properties = _with_secrets(properties or {})
        self._holders = Holders()
        self.nodes = ()
        with ExitStack() as on_failure:
            on_failure.callback(self.close)
            ports = self._holders.pick(SIZE)
            self.address = ",".join(f"{HOST}:{port}" for port in ports)
            for port in ports:
                shared_flags += ["--member", f"{HOST}:{port}"]
            for port in ports:
                member = _Member(properties=shared_properties, flags=[*shared_flags, "--port", str(port)])
                # With one lock, no thread kills a member between the cluster's choice of it and the call.
                member._lock = self._lock
                member._recovery = self._recovery
                self._recovery.nodes.append(member)
                self.nodes = (*self.nodes, member)
            self.start()
            on_failure.pop_all()

    def kill(self) -> None:
        with self._lock:
            for node in self.nodes:
                node.kill()

    def stop(self) -> None:
        with self._lock:
            for node in self.nodes:
                node.stop()

    def start(self, forget: bool = False, hold: bool = False) -> None:
        """Starts the members that are down, and waits until the cluster is settled. `forget` needs all to be down."""
        with self._lock:
            if self._is_closed:
                raise NacreError("this cluster is closed")
            down = [node for node in self.nodes if node.pid is None]
            if len(down) < SIZE:
                if forget:
                    raise NacreError("a running member would keep the instances; call kill() first, or restart()")
                if hold:
                    self._tell_all("hold")
            self._recovery.call_roll()
            start_together(down, ["--forget-instances", "--peers-forget-too"] if forget else [], hold)
            poll(self._check_settled, LIMIT_S)

    def member_of(
        self,
        name: str,
        role: Literal["provider", "subscriber", "listener"] = "provider",
        *,
        timeout: float = 60,
        group: str | None = None,
        namespace: str | None = None,
    ) -> Node:
        """Waits until a provider or subscriber of a service, or a listener of a data ID, is connected to a member.

        Returns that member, or the first of several.
        """
        line = _line("connected", name=name, role=role, group=group, namespace=namespace)

        def attempt() -> Node:
            with self._lock:
                running = self._running()
                for node in self.nodes:
                    if node in running and node._tell_one(line)["connected"]:
                        return node
            raise NotYet(f"no {role} of {name} is connected; over HTTP, only listeners stay with a member")

        return poll(attempt, timeout)

    def journal(self) -> str:
        return "\n".join(f"member {node.address}\n{node.journal()}" for node in self.nodes)

    def log(self) -> str:
        return "\n".join(f"member {node.address}\n{node.log()}" for node in self.nodes)

    def close(self) -> None:
        with self._lock, ExitStack() as steps:
            self._is_closed = True
            steps.callback(self._holders.release)
            for node in self.nodes:
                steps.callback(node.close)

    def __repr__(self) -> str:
        return f"<nacre cluster at {getattr(self, 'address', 'no address')}>"

    def _running(self) -> Sequence[Registry]:
        running = [node for node in self.nodes if node.pid is not None]
        return running or [node for node in self.nodes if not node._is_down()] or self.nodes

    def _ask(self, line: str) -> Answer:
        return self._running()[0]._ask(line)

    def _is_down(self) -> bool:
        return all(node._is_down() for node in self.nodes)

    def _check_start(self, forget: bool, hold: bool) -> None:
        """A cluster that has started once can start in every way."""

    def _check_settled(self) -> None:
        for node in self.nodes:
            answer = node._ask("settled")
            if not answer["ok"]:
                raise NotYet(f"{answer['error']} (at {node.address})")


class _Member(Node):
    """A node that its cluster starts for the first time."""

    def _first_start(self) -> None:
        pass

    def _check_start(self, forget: bool, hold: bool) -> None:
        if forget:
            raise NacreError("one member can't forget, because the others keep the instances; restart the cluster")
        super()._check_start(forget, hold)


def _with_secrets(properties: Mapping[str, str | float | bool]) -> dict[str, str | float | bool]:
    """Adds what members must share for logins, unless the test has set it under any of its names."""
    names = [re.sub("[^a-z]", "", name.lower()) for name in properties]
    secrets: dict[str, str | float | bool] = {}
    if not any(name.endswith("tokensecretkey") for name in names):
        secrets["nacos.core.auth.default.token.secret.key"] = b64encode(token_bytes(32)).decode()
    if not any("serveridentity" in name for name in names):
        secrets["nacos.core.auth.server.identity.key"] = "nacre-kit"
        secrets["nacos.core.auth.server.identity.value"] = token_hex(16)
    return {**secrets, **properties}
