"""Runs a probe, which is a small application with a real client, and records what it sees.

A probe gets the addresses of the registry, a name and a port. It registers that port under the name, subscribes to the
service of that name, and reads and listens to the configuration of that name. Its client has the default settings, and
keeps its files in the home folder or the current one. It ends when its input ends.

Each line of input, such as `lookup7` or `read8`, starts a call at once, also while others still wait. These lines of
the output count, and all others go to its log:

    probe ready                  it has started
    probe list 7001,7002         the subscription has a list with these healthy ports, or with none
    probe text version=2         the listener has this text
    probe lookup7 7001,7002      the healthy ports that a look-up has returned; none after an error
    probe read8 version=2        the text that a read has returned; none after an error
"""

import os
import socket
import subprocess
import threading
import time
from dataclasses import dataclass

from checks import that


@dataclass
class Call:
    """A call that the probe was asked to make. One that never returns has failed."""

    kind: str
    began: float
    ended: float = float("inf")
    has_failed: bool = True


class Probe:
    def __init__(self, command, addresses, name, home):
        self.name = name
        # The node may try the port of an instance, so that is open, as in a real application.
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.is_ready = False
        self.calls = {}
        # These have the time of each notification, and its set of ports or its text.
        self.lists, self.texts = [], []
        home.mkdir()
        self.log = open(f"{home}.log", "a", buffering=1)  # noqa: SIM115
        variables = {key: value for key, value in os.environ.items() if not key.startswith(("NACRE_", "NACOS_"))}
        # Linux shares the processors among sessions, so in a common one the probes would hold each other up.
        self.process = subprocess.Popen(
            [*command, addresses, name, str(self.port)], cwd=home, env={**variables, "HOME": str(home)},
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log, errors="replace", bufsize=1,
            start_new_session=True)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        try:
            while True:
                self.listener.accept()[0].close()
        except OSError:
            return

    def read(self):
        for line in self.process.stdout:
            print(f"{time.strftime('%X')} {line.rstrip()}", file=self.log)
            if line.startswith("probe "):
                word, _, value = line.removeprefix("probe ").strip().partition(" ")
                self.take(word, value)

    def take(self, word, value):
        now = time.monotonic()
        if word == "ready":
            self.is_ready = True
        elif word == "list":
            self.lists.append((now, ports(value)))
        elif word == "text":
            self.texts.append((now, value))
        else:
            call = self.calls[word]
            call.has_failed = self.port not in ports(value) if call.kind == "lookup" else not value
            call.ended = now

    def call(self, kind):
        self.check_alive()
        name = f"{kind}{len(self.calls)}"
        self.calls[name] = Call(kind, time.monotonic())
        print(name, file=self.process.stdin)

    def check_alive(self):
        that(self.process.poll() is None, f"the probe {self.name} has ended with status {self.process.returncode}")

    def heard(self, port, text):
        """Returns since when it has had both this text and a list with this port beside its own, or None."""
        listed = [at for at, found in self.lists if found >= {self.port, port}]
        told = [at for at, found in self.texts if found == text]
        return max(listed[0], told[0]) if listed and told else None

    def close(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.listener.close()
        self.log.close()


def ports(value):
    return {int(port) for port in value.split(",") if port}
