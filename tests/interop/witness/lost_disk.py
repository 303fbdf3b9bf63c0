"""The story that the loss of a node's disk costs no call:

    python3 -B tests/interop/witness/lost_disk.py WORK "CLIENT..." PROGRAM [ARGUMENT...]

The node has authentication, DNS and automatic backups. Each client has a provider and a caller of one service, which
log in as the applications' user. nginx and HAProxy follow the service's SRV records. All of them call all the time:

    a backup -> the disk is lost -> the node runs empty -> it stops -> a restore -> it starts -> a new provider

The empty node doesn't know the applications' user, so nobody can register. It runs for over five minutes. After that
time, only its alert keeps DNS from denying the service, and the backup's instances are restored as presumed dead.

PROGRAM contains the real clients, see program.py. Before the arguments that are named there, it gets the name of a
client and a home folder. $NGINX_WITH_SRV is an nginx from 1.27.3 on, $INTEROP_NACRE is the server, and PYTHONPATH must
contain tests/upgrade.
"""

import asyncio
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import grpc
import nodes
import proxies
from checks import Checks
from nodes import eventually, that
from program import Program
from proxies import INSTANCE_PORT, SILENCE, Caller, Instance, check_no_records

NACRE = os.path.abspath(os.environ["INTEROP_NACRE"])
SERVICE = "orders"
ADMIN = {"username": "nacos", "password": "correct-horse-battery"}
USER = {"username": "shop", "password": "staple-tape-window"}
PROPERTIES = """
nacos.core.auth.enabled=true
nacos.naming.dns.enabled=true
nacre.dns.namespaces=public
nacre.backup.dir={backups}
"""

PAUSE_S = 0.1
ALERT_LIMIT_S = 10
# An answer after the first five minutes has the time to empty HAProxy's list, which takes 32 s for NXDOMAIN.
EMPTY_S = 300 + 40
# The providers return this long after the restored node, so that the callers and the proxies ask first.
LATE_S = 5
# The node removes a restored instance whose client stays away for 15 s, so the calls go on for longer than that.
AFTER_S = 30
# These only keep the story from hanging. A change is in a backup within a minute.
BACKUP_LIMIT_S = 120
COMMAND_LIMIT_S = 60

# The programs run in this event loop, while each caller has a thread.
LOOP = asyncio.new_event_loop()


def wait_for(coroutine):
    return asyncio.run_coroutine_threadsafe(coroutine, LOOP).result(COMMAND_LIMIT_S)


class Application:
    """A process with real clients that log in as the applications' user."""

    def __init__(self, command, client, home, node):
        self.program = Program()
        login = [f"INTEROP_USER={USER['username']}", f"INTEROP_PASSWORD={USER['password']}"]
        place = [str(node.port), "", "DEFAULT_GROUP", SERVICE]
        wait_for(self.program.start(["env", *login, *command, client, home, *place]))

    def ask(self, name, command, argument=None):
        return wait_for(self.program.ask(name, command, argument))

    def provide(self, ip):
        """Starts an instance, and registers it with a client of its own."""
        instance = Instance(ip)
        self.ask(ip, "register", {**grpc.instance(INSTANCE_PORT), "ip": ip})
        return instance


class LibraryCaller(Caller):
    """Calls the instance that a client's library chooses. The library for Go ignores an empty list by default."""

    def __init__(self, name, application):
        super().__init__(name)
        self.application = application

    def call(self):
        (host,) = self.application.ask("ignores-empty", "choose")
        return proxies.get(host["ip"], host["port"])


class Story:
    def __init__(self, work):
        self.work = work
        self.checks = Checks()
        self.backups = work / "backups"
        self.node = nodes.Node(work / "node", 8848, PROPERTIES.format(backups=self.backups))
        # The logs in WORK are shown after a failure.
        self.node.log = work / "node.log"
        self.node.variables["NACRE_AUTH_ADMIN_PASSWORD"] = ADMIN["password"]
        self.providers = []
        self.instances = []
        self.callers = []

    def start_node(self):
        self.node.token = None
        self.node.spawn(NACRE)
        self.node.token = json.loads(eventually(lambda: self.node.call("POST", "auth/login", **ADMIN)))["accessToken"]
        eventually(self.node.check_ready)

    def check_alert(self, is_raised):
        alerts = {alert["name"]: alert["detail"] for alert in self.node.get("status")["nodeAlerts"]}
        that(("empty" in alerts) == is_raised, f"the alerts are {alerts}")

    def all_reach_all(self, name):
        for caller in self.callers:
            self.checks.check(f"{caller.name}_{name}", lambda caller=caller: caller.reaches(*self.instances))

    def add_instance(self, provider):
        self.instances.append(provider.provide(f"127.0.0.{len(self.instances) + 2}"))

    def arrive(self, clients, command):
        self.start_node()
        self.node.call("POST", "auth/users", **USER)
        self.node.call("POST", "auth/roles", username=USER["username"], role="applications")
        self.node.call("POST", "auth/permissions", role="applications", resource="public:*:*", action="rw")
        for client in clients:
            self.providers.append(Application(command, client, self.work / f"{client}-provider", self.node))
            self.add_instance(self.providers[-1])
            application = Application(command, client, self.work / f"{client}-caller", self.node)
            self.callers.append(LibraryCaller(client, application))
        self.callers += [proxies.start_nginx_with_srv(self.work), proxies.start_haproxy(self.work)]
        for caller in self.callers:
            caller.start(PAUSE_S)
        self.all_reach_all("reaches_all_providers")
        self.checks.check("the_new_node_has_no_alert", lambda: self.check_alert(False))

    def wait_for_backup(self):
        """Returns an automatic backup with all instances. Only a change to persistent data brings one about soon."""
        self.node.call("POST", "cs/configs", dataId="last-change", group="DEFAULT_GROUP", content="pool: 10")

        def find():
            found = [file for file in self.backups.glob("*.jsonl") if "last-change" in file.read_text()]
            that(found, "no backup has the last change")
            return found[0]

        return eventually(find, limit_s=BACKUP_LIMIT_S)

    def lose_disk(self):
        self.node.kill()
        shutil.rmtree(self.node.data)
        began = time.monotonic()
        self.start_node()

        def check_alert_in_time():
            eventually(self.check_alert, True, limit_s=ALERT_LIMIT_S)
            that((took_s := time.monotonic() - began) <= ALERT_LIMIT_S, f"the alert came after {took_s:.1f} s")

        self.checks.check("the_empty_node_raises_its_alert_in_time", check_alert_in_time)
        time.sleep(max(0, began + EMPTY_S - time.monotonic()))
        self.checks.check("the_alert_lasts", lambda: self.check_alert(True))
        self.all_reach_all("keeps_its_list_while_the_node_is_empty")

    def restore(self, backup):
        self.node.stop()
        # The empty node may have begun a second series of backups, so the command needs the file.
        words = [NACRE, "store", "restore", "--yes", "--home", self.node.home, backup]
        done = subprocess.run(words, capture_output=True, text=True, timeout=COMMAND_LIMIT_S)
        that(done.returncode == 0, f"the restore has failed: {done.stdout} {done.stderr}")
        self.signal_providers(signal.SIGSTOP)
        self.start_node()
        back_at = time.monotonic() + LATE_S
        self.checks.check("the_restored_instances_are_presumed_dead", self.check_presumed_dead)
        self.checks.check("dns_waits_for_their_clients", lambda: check_no_records(f"{SERVICE}.nacos", "SRV", SILENCE))
        time.sleep(max(0, back_at - time.monotonic()))
        self.signal_providers(signal.SIGCONT)
        self.checks.check("the_restore_ends_the_alert", lambda: self.check_alert(False))

    def signal_providers(self, number):
        for provider in self.providers:
            os.kill(provider.program.process.pid, number)

    def check_presumed_dead(self):
        """Checks that the backup counts as old. Otherwise the story would have the easier case."""
        dead = self.node.get("ns/operator/restore")["unhealthy_until_beat"]
        that(dead == len(self.instances), f"the node presumes {dead} of {len(self.instances)} instances dead")

    def go_on(self):
        time.sleep(AFTER_S)
        # A list that stands still would get this far too, so each caller must also learn of a change.
        self.checks.check("a_new_provider_registers", lambda: self.add_instance(self.providers[0]))
        self.all_reach_all("follows_the_restored_node_and_has_lost_no_call")
        self.checks.check("the_alert_stays_away", lambda: self.check_alert(False))
        for caller in self.callers:
            self.checks.line(caller.summary())


def tell(work, clients, command):
    threading.Thread(target=LOOP.run_forever, daemon=True).start()
    story = Story(work)
    story.arrive(clients, command)
    backup = story.wait_for_backup()
    story.lose_disk()
    story.restore(backup)
    story.go_on()
    story.checks.totals()
    # tests/interop/stack ends the node, the proxies and the clients.
    os._exit(1 if story.checks.failed else 0)


if __name__ == "__main__":
    tell(Path(sys.argv[1]), sys.argv[2].split(), sys.argv[3:])
