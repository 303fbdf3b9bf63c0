"""Forwards the gRPC connections of one client to a node, so that a story decides when this client can return."""

import asyncio
import contextlib

from nodes import GRPC_OFFSET, free_ports


class Relay:
    def __init__(self, node_port, offset=GRPC_OFFSET):
        """With the offset 0, the relay forwards the node's port for HTTP, and no other."""
        self.node_port = node_port
        self.offset = offset
        # The client gets this as the port of the node, and adds the offset for gRPC.
        (self.port,) = free_ports(1)
        self.listener = None
        # These are the bytes that have passed since the relay was opened, for each direction of each connection.
        self.streams = []

    async def open(self):
        self.streams = []
        self.listener = await asyncio.start_server(self.connect, "127.0.0.1", self.port + self.offset)

    def shut(self):
        """Refuses new connections, as a stopped node does."""
        self.listener.close()

    def has_passed(self, message_type):
        """Whether a message of this type has passed. Each message of Nacos contains its type as plain text."""
        return any(message_type.encode() in stream for stream in self.streams)

    async def connect(self, from_client, to_client):
        with contextlib.closing(to_client), contextlib.suppress(OSError):
            from_node, to_node = await asyncio.open_connection("127.0.0.1", self.node_port + self.offset)
            await asyncio.gather(self.forward(from_client, to_node), self.forward(from_node, to_client))

    async def forward(self, reader, writer):
        stream = bytearray()
        self.streams.append(stream)
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                stream += data
                writer.write(data)
                await writer.drain()
