"""Installs and upgrades the chart with one node, by the commands of src/guide/helm.md."""

import json

import control_plane
from shell import Failed, blocks, eventually
from story import ADMIN, ANONYMOUS, UPGRADE, Story


class OneNode(Story):
    def test_the_namespace_refuses_a_pod_that_is_not_restricted(self):
        with self.assertRaisesRegex(Failed, "violates PodSecurity"):
            self.sh("kubectl run plain --image=nacre")

    def test_each_upgrade_keeps_the_data(self):
        self.follow("Install one node")
        self.nodes()[0].fill()
        self.assertIn('"standalone"', self.nodes()[0].call("GET", "console/server/state"))
        self.follow("Change settings")
        self.assertIn("nacre.backup.keep=48 ", self.nodes()[0].run("nacre", "--check-config"))
        self.check_nodes(1)
        self.follow("Enable authentication")
        self.follow("Enable authentication", 1)
        self.check_nodes(1, **ADMIN)
        self.check_refused("auth.existingSecret=", "Logins are on")
        self.lose_and_restore(**ADMIN)
        self.sh("kubectl delete statefulset nacre --cascade=foreground")
        self.check_refused("auth.existingSecret=", "Logins are on")

    def test_only_the_named_networks_are_served_but_the_probes_pass(self):
        self.sh("helm install nacre conf/chart --wait --set auth.anonymousFrom={192.0.2.0/24}")
        self.assertEqual(self.nodes()[0].ask("GET", "/nacos/v1/ns/instance/list", serviceName="orders")[0], 403)
        no_networks = "--set-json 'auth.anonymousFrom=[]'"
        self.check_refused(f"auth.mode=all {no_networks}", "No value says who may call")
        password = f"--from-literal=NACRE_AUTH_ADMIN_PASSWORD={ADMIN['password']}"
        self.sh(f"kubectl create secret generic nacre --from-literal=NACOS_AUTH_ENABLE=true {password}")
        # The mode `none` must not end authentication that the chart can't see.
        self.sh(f"{UPGRADE} --set auth.mode=none {no_networks}")
        self.nodes()[0].fill(**ADMIN)
        self.check_nodes(1, **ADMIN)

    def test_the_networks_stay_in_force_while_logins_are_introduced(self):
        def statuses(*logins):
            (node,) = self.nodes()
            return [node.ask("GET", "/nacos/v1/ns/instance/list", serviceName="orders", **one)[0] for one in logins]

        self.follow("Enable authentication")
        values = "auth.existingSecret=nacre-logins,auth.mode=none,auth.anonymousFrom={192.0.2.0/24}"
        self.sh(f"helm install nacre conf/chart --wait --set {values}")
        self.assertEqual(statuses({}, ADMIN), [403, 403])
        self.sh(f"{UPGRADE} --set auth.mode=people")
        self.assertEqual(statuses({}, ADMIN), [403, 200])
        self.sh(f"{UPGRADE} --set {ANONYMOUS}")
        self.assertEqual(statuses({}, ADMIN), [200, 200])

    def test_the_volumes_change_as_the_guide_says_and_outlast_the_release(self):
        values = "auth.mode=none,backups.enabled=false,persistence.size=1.5Gi"
        self.sh(f"helm install nacre conf/chart --wait --set {values}")
        self.nodes()[0].fill()
        self.sh(UPGRADE)
        self.check_refused("backups.enabled=true", r"volumes are data \(1536Mi\), and .* and backups")
        self.sh(f"kubectl delete statefulset nacre --cascade=foreground; {UPGRADE} --set backups.enabled=true")
        (node,) = self.nodes()
        eventually(node.backups)
        self.check_refused("persistence.size=2Gi", r"ask for data \(2048Mi\)")
        self.sh(f"kubectl delete statefulset nacre --cascade=orphan; {UPGRADE} --set persistence.size=2Gi")
        self.assertEqual(self.nodes(), [node])
        self.sh("helm uninstall nacre")
        eventually(lambda: not self.nodes())
        self.follow("Install one node")
        self.check_nodes(1)

    def test_a_secret_survives_an_upgrade_a_rollback_and_a_new_release(self):
        self.follow("Install one node")
        self.follow("Add a key for secrets")
        self.nodes()[0].set_secret()
        self.assertRaisesRegex(Failed, "already exists", self.follow, "Add a key for secrets")
        self.follow("Change settings")
        self.sh("helm rollback nacre --wait; helm uninstall nacre")
        eventually(lambda: not self.nodes())
        self.follow("Install one node")
        (node,) = self.nodes()
        self.assertTrue(node.has_secret())
        copy = self.sh(blocks("helm.md", "Add a key for secrets")[1])
        self.assertEqual(node.run("printenv", "NACRE_SECRETS_KEY"), f"{copy}\n")

    def test_the_monitor_finds_the_metrics_of_its_own_release(self):
        control_plane.define_monitoring()
        self.sh(f"helm install shop conf/chart --wait --set metrics.enabled=true,{ANONYMOUS}")
        self.follow("Install one node")
        self.follow("Collect metrics")
        monitor = self.get("servicemonitor", "nacre")["spec"]
        (endpoint,) = monitor["endpoints"]
        (service,) = self.select("services", monitor["selector"]["matchLabels"])
        (pod,) = self.select("pods", service["spec"]["selector"])
        (target,) = (port["targetPort"] for port in service["spec"]["ports"] if port["name"] == endpoint["port"])
        (port,) = (port["containerPort"] for port in pod["spec"]["containers"][0]["ports"] if port["name"] == target)
        page = self.pods.running[pod["metadata"]["name"]].ask("GET", endpoint["path"], port)[1]
        self.assertIn("\nnacre_backup_healthy 1\n", page)
        self.assertIn(endpoint["relabelings"][0]["replacement"], json.dumps(self.get("prometheusrule", "nacre")))

    def select(self, kind, labels):
        return self.get(kind, "--selector", ",".join(f"{key}={value}" for key, value in labels.items()))["items"]

    def test_unusual_values_reach_the_node(self):
        self.sh(f"kubectl create secret generic 123 --from-literal=admin-password={ADMIN['password']}")
        values = {
            "properties": {"server.servlet.context-path": "/", "nacre.configurations.quota-bytes": 134217728},
            "persistence": {"size": "851Mi", "storageClass": "-"},
            "auth": {"existingSecret": "123", "mode": "people"},
            "image": {"repository": "images.example:5000/nacre", "tag": 20270102},
            "service": {"type": "NodePort"},
            "podSecurityContext": {"runAsUser": 1000650000, "runAsGroup": 1000650000, "fsGroup": 1000650000},
            "extraArgs": ["--metrics-bind", "*:9100"],
            "extraEnv": [{"name": "TZ", "value": "Asia/Shanghai"}],
            "tolerations": [{"operator": "Exists"}],
        }
        self.sh("helm install shop conf/chart --wait --values -", input=json.dumps(values))
        (node,) = self.nodes()
        self.assertIn("nacre_configuration_quota_bytes 134217728", node.ask("GET", "/actuator/prometheus", 9100)[1])
        self.assertEqual(node.ask("GET", "/v1/ns/instance/list", serviceName="orders")[0], 200)
        self.assertEqual([node.ask("GET", "/v1/backup", **login)[0] for login in ({}, ADMIN)], [403, 200])
        self.assertEqual(node.run("date", "+%z"), "+0800\n")
        ports = self.get("service", "shop-nacre")["spec"]["ports"]
        self.assertEqual([port["nodePort"] for port in ports], [30848, 31848])
        del values["image"]
        with self.assertRaisesRegex(Failed, "pods run images.example:5000/nacre:20270102, but"):
            self.sh("helm upgrade shop conf/chart --values -", input=json.dumps(values))
