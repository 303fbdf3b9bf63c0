"""Writes instances and configurations at random, and knows what a node must have of them.

Each writer has services and a group of its own, and sends one request at a time. So only its last request can be in
doubt, and a node must have exactly what was acknowledged before.
"""

import json
import random

from content import LASTING, ODD_TEXT
from nodes import that

KINDS = ("ephemeral", "persistent", "configuration")
# A writer has this many keys of each kind.
SLOTS = 4


class Writer:
    """`wanted` has a text for each kind and slot that exists. An instance carries its text in its metadata."""

    def __init__(self, name):
        self.name = name
        self.random = random.Random(name)
        self.wanted = {}
        # The key and the text of a request without an answer. The text of a removal is None.
        self.in_doubt = None
        self.acknowledged = 0
        self.removed = 0

    def write(self, node):
        """Makes one change at random."""
        key = (self.random.choice(KINDS), self.random.randint(1, SLOTS))
        is_removal = key in self.wanted and self.random.random() < 0.3
        self.change(node, key, None if is_removal else self.new_text())

    def new_text(self):
        filling = self.random.randbytes(self.random.randint(10, 1500)).hex()
        return f"{self.acknowledged} {ODD_TEXT}\r\n{filling}"

    def change(self, node, key, text):
        """Raises a failure unless the change is acknowledged."""
        self.in_doubt = (key, text)
        answer = self.send(node, *key, text)
        that(answer in ("ok", "true"), f"{self.name} got the answer {answer}")
        self.settle(key, text)
        self.acknowledged += 1
        self.removed += text is None

    def send(self, node, kind, slot, text):
        method = "DELETE" if text is None else "POST"
        if kind == "configuration":
            return node.call(method, "cs/configs", group=self.name, dataId=str(slot), content=text or "")
        instance = {"serviceName": f"{self.name}-{kind}", "ip": "127.0.0.1", "port": slot}
        metadata = {**LASTING, "text": text or ""}
        return node.call(method, "ns/instance", **instance, ephemeral=kind == "ephemeral", metadata=metadata)

    def settle(self, key, text):
        self.in_doubt = None
        if text is None:
            self.wanted.pop(key, None)
        else:
            self.wanted[key] = text

    def read(self, node):
        found = {}
        for kind in ("ephemeral", "persistent"):
            for host in node.hosts(f"{self.name}-{kind}"):
                found[kind, host["port"]] = host["metadata"]["text"]
        page = node.get("cs/configs", search="accurate", group=self.name, dataId="", pageNo=1, pageSize=10 * SLOTS)
        for item in page["pageItems"]:
            found["configuration", int(item["dataId"])] = item["content"]
        return found

    def check(self, node):
        """Checks that a node has exactly the acknowledged data. It may also have the change that was in doubt."""
        found = self.read(node)
        if self.in_doubt and found.get(self.in_doubt[0]) == self.in_doubt[1]:
            self.settle(*self.in_doubt)
        self.in_doubt = None
        faults = {
            "lost": [key for key in self.wanted if key not in found],
            "back after their removal": [key for key in found if key not in self.wanted],
            "with another text": [key for key, text in self.wanted.items() if found.get(key, text) != text],
        }
        that(not any(faults.values()), f"{node.home.name} has these keys of {self.name}: {json.dumps(faults)}")


def filled(node, name="writer"):
    """Returns a writer that has left data of every kind, and has removed some of every kind."""
    writer = Writer(name)
    for kind in KINDS:
        for slot in (1, 2, 3):
            writer.change(node, (kind, slot), writer.new_text())
        writer.change(node, (kind, 2), None)
    return writer
