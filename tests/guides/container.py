"""A Debian container in which systemd is running, for the commands that install nacre as a service."""

import fcntl
import os
import pathlib
import signal
import subprocess
import time

BOOT_S = 60
TIMEOUT_S = 120
# systemd-nspawn ends with this code when the container wants to be started again.
REBOOT = 133


class Failure(Exception):
    pass


class Unavailable(Exception):
    """This machine can't run systemd in a container."""


class Container:
    """A running container. Its root folder is a copy of `system`, and `folder` is visible in it as /repository."""

    def __init__(self, folder, system):
        self.root = folder / "container"
        self.log = open(folder / "terminal.log", "ab")
        subprocess.run(["cp", "--archive", system, self.root], check=True)
        self.folder = folder
        # Two containers would share their control groups, and stop each other's services.
        self.turn = os.open(system, os.O_RDONLY)
        fcntl.flock(self.turn, fcntl.LOCK_EX)
        try:
            self.boot()
        except Failure as failure:
            # The system is fresh, so this is no fault of nacre.
            self.close()
            raise Unavailable(failure) from failure

    def boot(self):
        # There is no systemd outside that could manage the container.
        options = ["--register=no", "--keep-unit", "--private-network", "--machine=nacre-guides"]
        self.process = subprocess.Popen(
            ["systemd-nspawn", "--quiet", "--boot", f"--directory={self.root}", f"--bind={self.folder}:/repository", *options],
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log,
        )
        end = time.monotonic() + BOOT_S
        while True:
            code, output = self.enter("systemctl is-system-running")
            if output.strip() in ("running", "degraded"):
                return
            if time.monotonic() > end or self.process.poll() is not None:
                raise Failure(f"the container doesn't start: {output}")
            time.sleep(0.2)

    def enter(self, text):
        """Runs commands in the container. Returns the exit code and the output."""
        leader = self.leader()
        if leader is None:
            return 1, "there is no first process"
        command = ["nsenter", f"--target={leader}", "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup", "--root", "--wd"]
        env = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "LANG": "C.UTF-8"}
        script = f"cd /repository 2>/dev/null || true; {text}"
        done = subprocess.run(
            [*command, "bash", "-e", "-c", script], env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, timeout=TIMEOUT_S, check=False,
        )
        return done.returncode, done.stdout.decode(errors="replace")

    def leader(self):
        """Returns the process that is number 1 in the container."""
        try:
            for child in pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split():
                if os.readlink(f"/proc/{child}/ns/pid") != os.readlink("/proc/self/ns/pid"):
                    return int(child)
        except FileNotFoundError:
            # The process has just ended.
            pass
        return None

    def run(self, text):
        code, output = self.enter(text)
        # `systemctl reboot` returns before the container ends.
        if "reboot" in text:
            if self.process.wait(BOOT_S) != REBOOT:
                raise Failure("the container has ended, but not for a reboot")
            self.boot()
            code = 0
        return code, output

    def close(self):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
            try:
                self.process.wait(20)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        os.close(self.turn)
