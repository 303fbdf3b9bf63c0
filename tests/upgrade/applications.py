"""Runs an application with real Nacos clients, which take commands from its standard input.

`tests/interop/witness/program.py` describes the commands for services, and `configs.py` beside it those for
configurations.
"""

import json
import queue
import subprocess
import tempfile
import threading

from nodes import LIMIT_S, that


class Application:
    """One process with any number of clients, and their home folder. A `with` block kills it at its end."""

    def __init__(self):
        self.answers = queue.Queue()
        self.notifications = []
        # The line at which the reader has given up.
        self.unreadable = None
        self.home = tempfile.TemporaryDirectory()
        self.process = None

    def start(self, command, variables):
        self.process = subprocess.Popen(
            command, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE, errors="replace"
        )
        threading.Thread(target=self.read, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.home.cleanup()

    def read(self):
        for line in self.process.stdout:
            try:
                message = json.loads(line)
            except ValueError:
                message = None
            if not isinstance(message, dict):
                self.unreadable = line
                break
            if "notified" in message:
                self.notifications.append(message["notified"])
            else:
                self.answers.put(message)
        self.answers.put({"error": "the program has ended"})

    def check_readable(self):
        # This is no `Failure`, because `eventually` would try again.
        if self.unreadable:
            raise ChildProcessError(f"this line of the clients is no JSON object: {self.unreadable[:1000]!r}")

    @property
    def notified(self):
        """What subscribers or listeners have received."""
        self.check_readable()
        return self.notifications

    def ask(self, client, command, *arguments):
        """Returns the answer to a command, which must be no error."""
        self.check_readable()
        print(client, command, *map(json.dumps, arguments), file=self.process.stdin, flush=True)
        answer = self.answers.get(timeout=LIMIT_S)
        self.check_readable()
        that("error" not in answer, f"{client} {command}: {answer}")
        return answer
