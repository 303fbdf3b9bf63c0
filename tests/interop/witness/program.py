"""Runs a program that contains real clients, and tells them what to do.

The program gets the port of the server, a namespace, a group and the name of a service as arguments. It reads commands
from its standard input, one a line. The first word names a client. The program creates the client at its first command.

    one register {"ip": "127.0.0.1", "port": 7001, ...}    with all fields that an instance has in Nacos
    one deregister {...}
    one register [{...}, {...}]                            if the witness was started with --batch
    two subscribe
    two list
    two choose                                             one healthy instance or an error; in Go, Python and Java

Clients have the default settings of their library, with which some ignore an empty list. Only the client with the name
`accepts-empty` is set to accept one, and in Java the client `ignores-empty` is set to ignore one.

It prints one JSON object a line: for each command a list of instances (`{"hosts": [...]}`, empty if the command doesn't
ask for one) or `{"error": "..."}`, and `{"notified": [...]}` when a subscriber gets a list. It ends when its input ends.
Any other line, or an earlier end, fails the story at once, because all later checks would only wait in vain.
"""

import asyncio
import json
import time

from checks import Failure, that

MAX_LINE_BYTES = 4 << 20


class Program:
    def __init__(self):
        self.process = None
        self.may_end = False
        self.answers = None
        # The lists that subscribers got, each with its time.
        self.notified = []

    async def start(self, command):
        # In Python 3.9, a queue belongs to the event loop that runs when it is made.
        self.answers = asyncio.Queue()
        self.process = await asyncio.create_subprocess_exec(
            *command, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, limit=MAX_LINE_BYTES)
        self.reader = asyncio.ensure_future(self.read())

    async def read(self):
        try:
            while line := await self.process.stdout.readline():
                self.take(line)
            that(self.may_end, "the program has ended early")
        except (Failure, ValueError) as error:
            print(f"FAIL program_can_be_read: {error}", flush=True)
            # Of a task's exceptions, only this kind ends the event loop.
            raise SystemExit(1) from error

    def take(self, line):
        try:
            message = json.loads(line)
        except ValueError:
            message = None
        that(isinstance(message, dict), f"this line is no JSON object: {line[:1000]!r}")
        if "notified" in message:
            self.notified.append((time.monotonic(), message["notified"]))
        else:
            self.answers.put_nowait(message)

    async def ask(self, client, command, instance=None):
        """Returns the list of instances that the client got."""
        return (await self.send(client, command, instance))["hosts"]

    async def send(self, client, command, argument):
        """Returns the program's answer, unless it is an error."""
        line = f"{client} {command} {json.dumps(argument)}\n" if argument else f"{client} {command}\n"
        self.process.stdin.write(line.encode())
        answer = await self.answers.get()
        if "error" in answer:
            raise Failure(f"{client} {command}: {answer['error']}")
        return answer

    def notified_since(self, start):
        return [hosts for at, hosts in self.notified if at >= start]

    async def end(self):
        """Closes the program's input and returns its exit status."""
        self.may_end = True
        self.process.stdin.close()
        return await self.process.wait()

    async def kill(self):
        self.may_end = True
        self.process.kill()
        await self.process.wait()
