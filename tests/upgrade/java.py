"""Runs real Nacos clients for Java. `tests/interop/witness/program.py` describes the commands that they take."""

import functools
import os
import subprocess
from pathlib import Path

from applications import Application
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


def command(version, home, address="127.0.0.1"):
    """Returns the command for a JVM on the machine with this address, without the main class."""
    java = Path(os.environ["JAVA_HOME"], "bin/java") if os.environ.get("JAVA_HOME") else "java"
    return [
        *(java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", f"-Duser.home={home}"),
        # Otherwise JVMs with equal process IDs in different namespaces share a file, and warn on their standard output.
        "-XX:-UsePerfData",
        f"-Dcom.alibaba.nacos.client.naming.local.ip={address}",
        f"-Dcom.alibaba.nacos.client.local.ip={address}",
        f"-Dorg.slf4j.simpleLogger.logFile={home}/client.log",
        *("-cp", class_path(version)),
    ]


class Clients(Application):
    """A Java application on this machine, whose clients all use one service."""

    def __init__(self, version, nodes, service, password=None):
        super().__init__()
        self.service = service
        ports = ",".join(str(node.port) for node in nodes)
        arguments = ["nacre.interop.Clients", ports, "public", "DEFAULT_GROUP", service]
        variables = {**os.environ, "NACRE_AUTH_ADMIN_PASSWORD": password} if password else None
        self.start([*command(version, self.home.name), *arguments], variables)
