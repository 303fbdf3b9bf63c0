"""The base of the tests on Kubernetes. Each has a namespace that enforces the Pod Security Standard "restricted"."""

import json
import secrets
import time
import unittest

import control_plane
import image
from pods import Pods
from shell import Failed, blocks, eventually, run

ADMIN = {"username": "nacos", "password": "correct-horse-battery"}
ANONYMOUS = "auth.anonymousFrom={10.244.0.0/16}"
UPGRADE = "helm upgrade nacre conf/chart --reuse-values --wait"


class Story(unittest.TestCase):
    def setUp(self):
        image.unpacked()
        control_plane.start()
        namespace = f"test-{secrets.token_hex(4)}"
        run("kubectl", "create", "namespace", namespace)
        run("kubectl", "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
        run("kubectl", "config", "set-context", "--current", "--namespace", namespace)
        self.pods = Pods(namespace)
        self.addCleanup(self.pods.close)
        eventually(lambda: self.pods.get("serviceaccounts/default"))

    def sh(self, script, **options):
        """Runs commands as a user would. Only `kubectl exec POD -- COMMAND` is replaced, because it needs a kubelet."""
        enter = f'pod=${{2#pod/}}; until [ "$1" = -- ]; do shift; done; sh {self.pods.folder}/"$pod" "${{@:2}}"'
        kubectl = f'kubectl() {{ if [ "$1" = exec ]; then {enter}; else command kubectl "$@"; fi; }}'
        try:
            return run("bash", "-e", "-c", f"{kubectl}\n{script}", timeout=600, **options)
        except Failed as failure:
            logs = "".join(f"\n--- {node.name}\n{node.log.read_text()[-1500:]}" for node in self.nodes())
            raise Failed(f"{failure}{logs}") from None

    def follow(self, heading, block=0):
        self.sh(blocks("helm.md", heading)[block])

    def get(self, *what):
        return json.loads(run("kubectl", "get", *what, "--output=json"))

    def nodes(self):
        return [container for _, container in sorted(self.pods.running.items())]

    def check_nodes(self, count, **login):
        """Checks that this many nodes have the data, and that they ask for a login if there is one."""
        self.assertEqual(len(self.nodes()), count)
        for node in self.nodes():
            node.check_filled(**login)
            status, _ = node.ask("GET", "/nacos/v1/ns/instance/list", serviceName="orders")
            self.assertEqual(status, 403 if login else 200)
            self.assertNotRegex(node.log.read_text(), "WARN.*(quota|ignored|no effect|backup)")

    def check_refused(self, values, reason):
        """Checks that an upgrade fails before it changes anything."""
        before = run("helm", "history", "nacre")
        with self.assertRaisesRegex(Failed, reason):
            self.sh(f"{UPGRADE} --set {values}")
        self.assertEqual(run("helm", "history", "nacre"), before)

    def lose_and_restore(self, **login):
        first, *others = self.nodes()
        eventually(lambda: first.is_saved(**login))
        before = int(time.time())
        # The names of backups have whole seconds.
        time.sleep(1)
        first.call("DELETE", "cs/configs", dataId="shop.yaml", group="SHOP", **login)
        self.follow("Maintenance mode")
        restore = blocks("backup.md", "Restore a backup")[2].strip()
        self.sh(f"{restore} --at {before}", input="y\n")
        for number in range(1, len(others) + 1):
            self.sh(f"{restore.replace('nacre-0', f'nacre-{number}')} --empty", input="y\n")
        self.follow("Maintenance mode", 1)
        for node in self.nodes():
            self.assertEqual(node.call("GET", "cs/configs", dataId="shop.yaml", group="SHOP", **login), "currency: EUR")
