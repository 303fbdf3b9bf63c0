"""Keeps other nodes and outgoing connections from the ports of a node that is down or not yet started.

A *holder* is a socket that is bound to a port but doesn't listen, so the port refuses connections. Only on Linux can
the node listen there at the same time. Other systems keep no holders.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from secrets import choice
from socket import SO_REUSEADDR, SOL_SOCKET, socket

from .errors import NacreError

HOST = "127.0.0.1"
GRPC_OFFSET = 1000
TRIES = 200
# These are the ports for temporary use that leave room for the port for gRPC.
DRAWN_PORTS = range(49152, 65536 - GRPC_OFFSET)


class Holders:
    """The holders of one node or cluster."""

    def __init__(self) -> None:
        self._sockets: dict[int, socket] = {}

    def hold(self, ports: Iterable[int]) -> None:
        """Holds the ports of a node that has just ended."""
        if sys.platform == "linux":
            for port in set(ports) - set(self._sockets):
                holder = self._sockets[port] = socket()
                # The node's last connections still linger on the port.
                holder.setsockopt(SOL_SOCKET, SO_REUSEADDR, 1)
                # If another process has been quicker, the next start says so.
                with suppress(OSError):
                    holder.bind((HOST, port))

    def pick(self, count: int) -> list[int]:
        """Returns free ports for HTTP whose ports for gRPC are free too, and holds all of them."""
        ports = [self._pick_pair() for _ in range(count)]
        if sys.platform != "linux":
            self.release()
        return ports

    def release(self) -> None:
        while self._sockets:
            self._sockets.popitem()[1].close()

    def _pick_pair(self) -> int:
        for attempt in range(TRIES):
            with ExitStack() as on_failure, suppress(OSError, OverflowError):
                http = on_failure.enter_context(socket())
                grpc = on_failure.enter_context(socket())
                # Windows gives out its ports in order, and reserves hundreds in a row.
                http.bind((HOST, choice(DRAWN_PORTS) if attempt else 0))
                port: int = http.getsockname()[1]
                grpc.bind((HOST, port + GRPC_OFFSET))
                # Before the bind, this option would let two holders have the same port.
                for holder in (http, grpc):
                    holder.setsockopt(SOL_SOCKET, SO_REUSEADDR, 1)
                self._sockets.update({port: http, port + GRPC_OFFSET: grpc})
                on_failure.pop_all()
                return port
        raise NacreError(f"{HOST} has no two free ports that are {GRPC_OFFSET} apart")
