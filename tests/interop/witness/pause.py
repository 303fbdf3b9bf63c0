"""A part of the story of gRPC clients: their process stands still, as in a blocking call or a garbage collection.

The server counts a silence from a client's last message, which is usually a health check some seconds before the
pause. So the clients register one second apart, and the pause meets each at another point of its rhythm.

A silence can thus exceed 25 s. The instances outlast it because their ports accept connections, as those of a busy
process do.
"""

import asyncio
import signal
import socket
import time

import server
from checks import that
from lists import Lists
from program import Program

PAUSE_S = 20
CLIENTS = 8


async def keep_instances(command, names, instance_at, watch_s):
    """Pauses a new program, and fails if a list lacks one of its instances until `watch_s` after the pause.

    `names` are the port of the server, the namespace, the group and the service. `instance_at` makes the instance of
    a port.
    """
    port, namespace, group, service = names
    program = Program()
    await program.start([*command, *map(str, names)])
    lists = Lists(port, namespace, f"{group}@@{service}", server.login())
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(CLIENTS)]
    ports = [listener.getsockname()[1] for listener in listeners]
    try:
        for number, own in enumerate(ports):
            await asyncio.gather(program.ask(f"paused-{number}", "register", instance_at(own)), asyncio.sleep(1))
        polling = asyncio.ensure_future(lists.poll_for_ever())
        paused_at = time.monotonic()
        program.process.send_signal(signal.SIGSTOP)
        await asyncio.sleep(PAUSE_S)
        program.process.send_signal(signal.SIGCONT)
        await asyncio.sleep(watch_s)
        polling.cancel()
    finally:
        await program.kill()
        for listener in listeners:
            listener.close()
    served = [answer for answer in lists.answers if answer.status]
    gaps = [round(answer.at - paused_at, 1) for answer in served if answer.lacks(ports)]
    that(not gaps, f"instances are missing from {gaps[:1]} to {gaps[-1:]} s after the pause began")
    that(len(served) >= PAUSE_S + watch_s, f"there are only {len(served)} lists")
