"""Runs real Nacos clients for Java. `tests/interop/witness/program.py` describes the commands that they take."""

import functools
import json
import os
import queue
import subprocess
import tempfile
import threading
from pathlib import Path

from nodes import LIMIT_S, that
from programs import ROOT

HTTP_VERSION = "1.4.8"
GRPC_VERSION = "2.5.1"
STORY = ROOT / "tests/interop/java/grpc/story"


class NoJava(Exception):
    """The JDK or Maven is missing."""


def require():
    if missing := subprocess.check_output(["bash", STORY, GRPC_VERSION, "needs"], text=True).split():
        raise NoJava(f"these tools are missing: {', '.join(missing)}")


@functools.cache
def class_path(version):
    """Builds the program for this version of the client, and returns its class path."""
    # The builds in this folder share a lock, so that only one Maven runs at a time.
    folder = ROOT / f"target/interop/upgrade-java-{version}"
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["bash", STORY, version, "build", folder], check=True)
    return f"{folder}/classes:{(folder / 'classpath').read_text()}"


class Clients:
    """One Java process holds any number of clients, which all use one service. A `with` block kills it at its end."""

    def __init__(self, version, nodes, service, password=None):
        classes = class_path(version)
        self.service = service
        self.answers = queue.Queue()
        self.lists = []
        # The line at which the reader has given up.
        self.unreadable = None
        self.home = tempfile.TemporaryDirectory()
        java = Path(os.environ["JAVA_HOME"], "bin/java") if os.environ.get("JAVA_HOME") else "java"
        command = [java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", f"-Duser.home={self.home.name}"]
        command += [
            "-Dcom.alibaba.nacos.client.naming.local.ip=127.0.0.1",
            "-Dcom.alibaba.nacos.client.local.ip=127.0.0.1",
        ]
        command += [f"-Dorg.slf4j.simpleLogger.logFile={self.home.name}/client.log"]
        ports = ",".join(str(node.port) for node in nodes)
        command += ["-cp", classes, "nacre.interop.Clients", ports, "public", "DEFAULT_GROUP", service]
        variables = {**os.environ, "NACRE_AUTH_ADMIN_PASSWORD": password} if password else None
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
                self.lists.append(message["notified"])
            else:
                self.answers.put(message)
        self.answers.put({"error": "the program has ended"})

    def check_readable(self):
        # This is no `Failure`, because `eventually` would try again.
        if self.unreadable:
            raise ChildProcessError(f"this line of the clients is no JSON object: {self.unreadable[:1000]!r}")

    @property
    def notified(self):
        """The lists that subscribers have received."""
        self.check_readable()
        return self.lists

    def ask(self, client, command, *instance):
        self.check_readable()
        print(client, command, *map(json.dumps, instance), file=self.process.stdin, flush=True)
        answer = self.answers.get(timeout=LIMIT_S)
        self.check_readable()
        that("error" not in answer, f"{client} {command}: {answer}")
