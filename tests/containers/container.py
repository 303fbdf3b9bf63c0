"""Runs an image in Linux namespaces, in place of a container engine.

The program is process 1, without capabilities, and its root folder is read-only. Each container has a new address on a
bridge, and all share one /etc/hosts in place of DNS. There are no limits for resources and no seccomp filter.
"""

import functools
import itertools
import json
import os
import shlex
import signal
import subprocess
import tempfile
import threading
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

from shell import eventually, run

# This is in the network of the pods that src/guide/helm.md names.
GATEWAY = "10.244.0.1"
SECRET = "open-sesame"


class Network:
    def __init__(self):
        run("mount", "-t", "tmpfs", "run", "/run")
        steps = ["link set lo up", "link add hub address 02:00:00:00:00:01 up type bridge"]
        run("ip", "-batch", "-", input="\n".join([*steps, f"addr add {GATEWAY}/24 dev hub"]))
        self.numbers = itertools.count(2)
        self.addresses = {"localhost": "127.0.0.1"}
        self.lock = threading.Lock()
        self.hosts = Path("/run/hosts")
        self.hosts.touch()

    def join(self, name):
        """Makes a network namespace for the host `name`. Returns its address, which also names the namespace."""
        with self.lock, self.hosts.open("r+") as hosts:
            ip = self.addresses[name] = f"10.244.0.{next(self.numbers)}"
            run("ip", "netns", "add", ip)
            run("ip", *f"link add v{ip} master hub up type veth peer name eth0 netns {ip}".split())
            run("ip", "-n", ip, "-batch", "-", input=f"link set lo up\nlink set eth0 up\naddr add {ip}/24 dev eth0")
            # The file only grows, so a reader never finds it empty.
            hosts.write("".join(f"{address} {host}\n" for host, address in self.addresses.items()))
        return ip


network = functools.cache(Network)


class Container:
    def __init__(self, image, name, variables, mounts, command=None, user=None):
        """Starts the image. `mounts` has a source, a path in the container and "ro" or "rw" for each volume."""
        self.name = name
        self.ip = network().join(name)
        self.log = Path(tempfile.mkdtemp(), "log")
        uid, gid = (user or image.config["User"]).split(":")
        self.as_user = [
            *("setpriv", f"--reuid={uid}", f"--regid={gid}", "--clear-groups", "--no-new-privs", "--bounding-set=-all"),
            *("env", "-i", *image.config["Env"], *(f"{key}={value}" for key, value in variables.items())),
        ]
        root = image.root
        steps = [["hostname", name.partition(".")[0]], ["mount", "--bind", root, root]]
        for source, path, mode in [("/dev", "/dev", "rw"), (network().hosts, "/etc/hosts", "ro"), *mounts]:
            steps.append(["mkdir", "-p", f"{root}{path}"] if Path(source).is_dir() else ["touch", f"{root}{path}"])
            steps.append(["mount", "--bind", "-o", mode, source, f"{root}{path}"])
        steps += [
            ["mount", "-t", "proc", "proc", root / "proc"],
            ["mount", "-t", "tmpfs", "-o", "size=64m", "shm", root / "dev/shm"],
            ["mount", "-o", "remount,bind,ro", root],
            ["exec", "chroot", root, *self.as_user, *(command or image.config["Entrypoint"])],
        ]
        script = " && ".join(shlex.join(map(str, step)) for step in steps)
        apart = ["nsenter", f"--net=/run/netns/{self.ip}", "unshare", "--mount", "--uts", "--pid", "--fork"]
        with self.log.open("w") as log:
            self.process = subprocess.Popen([*apart, "sh", "-c", script], stdout=log, stderr=log)
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        # A program that refuses its settings may have ended before it is seen.
        child = eventually(lambda: children.read_text() if self.process.poll() is None else "ended")
        self.pid = None if child == "ended" else int(child)
        eventually(lambda: self.process.poll() is not None or Path(f"/proc/{self.pid}/root").samefile(root))

    def entrance(self):
        """Returns the words that run the command after them inside."""
        shared = ["--mount", "--uts", "--net", "--pid", "--root", "--wd"]
        return ["nsenter", f"--target={self.pid}", *shared, *self.as_user]

    def run(self, *command):
        return run(*self.entrance(), *command)

    def stop(self, how=signal.SIGTERM):
        """Returns the exit status."""
        if self.process.poll() is None:
            os.kill(self.pid, how)
        return self.process.wait(30)

    def ask(self, method, path, port=8848, /, **parameters):
        """Returns the status and the body of an answer. The status is 0 if there is none."""
        query = f"?{urllib.parse.urlencode(parameters)}" if parameters else ""
        request = urllib.request.Request(f"http://{self.ip}:{port}{path}{query}", method=method)
        try:
            with urllib.request.urlopen(request, timeout=10) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError as error:
            return 0, str(error)

    def call(self, method, path, **parameters):
        """Returns the body of an answer below /nacos/v1, which must be a success."""
        status, body = self.ask(method, f"/nacos/v1/{path}", **parameters)
        assert status == 200, f"{self.name} answers {path} with {status} {body}\n{self.log.read_text()[-2000:]}"
        return body

    def fill(self, **login):
        """Publishes a configuration, and registers an ephemeral instance that outlasts a test without heartbeats."""
        self.call("POST", "cs/configs", dataId="shop.yaml", group="SHOP", content="currency: EUR", **login)
        timeouts = json.dumps({"preserved.heart.beat.timeout": "3600000", "preserved.ip.delete.timeout": "3600000"})
        self.call("POST", "ns/instance", serviceName="orders", ip="127.0.0.9", port=80, metadata=timeouts, **login)

    def check_filled(self, **login):
        hosts = json.loads(self.call("GET", "ns/instance/list", serviceName="orders", **login))["hosts"]
        assert [(host["ip"], host["healthy"]) for host in hosts] == [("127.0.0.9", True)], f"{self.name} has {hosts}"
        assert self.call("GET", "cs/configs", dataId="shop.yaml", group="SHOP", **login) == "currency: EUR"
        return True

    def backups(self):
        return sorted(name for name in self.run("ls", "/var/backups/nacre").split() if name.endswith(".jsonl"))

    def is_saved(self, **login):
        backups = json.loads(self.call("GET", "status", **login))["backups"]
        return backups["latestMs"] and backups["unsavedForMs"] is None

    def set_secret(self):
        """Sets a secret by the command, and publishes a configuration that refers to it."""
        self.run("nacre", "values", "set", "password", "--secret", SECRET)
        self.call("POST", "cs/configs", dataId="login", group="SHOP", content="${nacre.value.password|raw}")

    def has_secret(self):
        return self.ask("GET", "/nacos/v1/cs/configs", dataId="login", group="SHOP") == (200, SECRET)
