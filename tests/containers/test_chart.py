"""Tests what the chart renders and refuses. This needs no API server."""

import json
import re
import shutil
import tempfile
import textwrap
import unittest
from pathlib import Path

from shell import ROOT, Failed, blocks, run

MONITORING = "metrics.enabled=true,metrics.serviceMonitor.enabled=true,metrics.prometheusRule.enabled=true"
INGRESS = "ingress.enabled=true,ingress.hosts[0].host=*.example,ingress.hosts[0].paths[0].path=/nacos"
DNS_LISTS = "dns.namespaces={public,dev},dns.allowNetworks={10.244.0.0/16,fd00::/8}"
DNS = f"dns.enabled=true,{DNS_LISTS}"
ALL_KINDS = f"replicaCount=3,serviceAccount.create=true,{INGRESS},{MONITORING},{DNS}"
NETWORKS = "auth.anonymousFrom={10.244.0.0/16,fd00::/8,127.0.0.6}"
FROM_SECRET = "valueFrom.secretKeyRef.name=a"
RELEASE_0_5_0 = "b7c709f"


def render(*flags, **options):
    """Renders the chart in the mode that adds no setting about who may call, unless the flags choose another."""
    return run("helm", "template", "nacre", "conf/chart", "--set=auth.mode=external", *flags, **options)


def variable(name, value, index=0):
    return f"extraEnv[{index}].name={name},extraEnv[{index}].{value}"


def parse(manifest):
    """Returns the objects of a manifest by `KIND/NAME`. Python has no YAML parser, so Helm reads them as values."""
    documents = re.split(r"^---\n", manifest, flags=re.MULTILINE)[1:]
    values = "objects:\n" + "".join("-\n" + textwrap.indent(document, "  ") for document in documents)
    with tempfile.TemporaryDirectory() as chart:
        Path(chart, "Chart.yaml").write_text("{apiVersion: v2, name: json, version: 1.0.0}")
        Path(chart, "templates").mkdir()
        Path(chart, "templates/json.yaml").write_text("{{ toJson .Values }}")
        printed = run("helm", "template", chart, "--values=-", input=values)
    items = json.loads(printed[printed.index("{") :])["objects"]
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in items}


def pod_of(objects):
    return objects["StatefulSet/nacre"]["spec"]["template"]["spec"]


class Chart(unittest.TestCase):
    def test_the_linter_of_helm_passes(self):
        for values in (NETWORKS, f"auth.existingSecret=a,backups.existingClaim=b,{ALL_KINDS}"):
            self.assertIn(" 0 chart(s) failed", run("helm", "lint", "--strict", "conf/chart", "--set", values))

    def test_the_manifest_is_made_from_the_chart(self):
        self.assertEqual((ROOT / "conf/kubernetes.yaml").read_text(), run("conf/render-manifest"))

    def test_the_notes_warn_of_outer_ports_that_need_no_login(self):
        for values, warns in [
            ("service.type=ClusterIP,auth.mode=none", False),
            ("service.type=LoadBalancer,auth.mode=none", True),
            (f"service.type=LoadBalancer,{NETWORKS}", True),
            ("service.type=LoadBalancer,extraArgs={--auth}", False),
            ("service.type=NodePort,auth.existingSecret=a,auth.mode=people", True),
            ("service.type=LoadBalancer,auth.existingSecret=a", False),
            (f"{INGRESS},auth.mode=none", True),
            (f"{INGRESS},auth.existingSecret=a,auth.mode=people", True),
            (f"{INGRESS},auth.existingSecret=a", False),
        ]:
            notes = run("helm", "install", "nacre", "conf/chart", "--dry-run=client", "--set", values)
            self.assertEqual(f"WARNING: {values.split(',')[0]} opens" in notes, warns, values)

    def test_the_pods_take_the_key_for_secrets_from_a_secret_that_the_chart_does_not_own(self):
        objects = parse(render("--set", f"fullnameOverride=shop,{ALL_KINDS}"))
        self.assertEqual([key for key in objects if key.startswith("Secret/")], [])
        (container,) = objects["StatefulSet/shop"]["spec"]["template"]["spec"]["containers"]
        # The first source loses against all others, so a key that the user has set elsewhere wins.
        self.assertEqual(container["envFrom"][0], {"secretRef": {"name": "shop-secrets-key", "optional": True}})
        notes = run("helm", "install", "shop", "conf/chart", "--dry-run=client", "--set", NETWORKS)
        self.assertIn("create secret generic shop-nacre-secrets-key --from-literal=NACRE_SECRETS_KEY=", notes)

    def test_wrong_values_are_refused_with_a_reason(self):
        for values, reason in [
            ("replicaCount=2", "one of 1, 3"),
            ("replicas=3", "'replicas' not allowed"),
            ("auth.enabled=true", "'enabled' not allowed"),
            ("auth.mode=people", "needs auth.existingSecret"),
            ("auth.existingSecret=a", "Remove auth.existingSecret"),
            ("auth.anonymousFrom={pods}", "does not match"),
            (f"{NETWORKS},properties.nacre.auth.anonymous-from=::/0", "decides on NACRE_AUTH_ANONYMOUS_FROM"),
            ("image.repository=registry.example:5000/nacre:0.5.0", "does not match"),
            ("fullnameOverride=" + "n" * 53, "at most 52"),
            ("persistence.size=2GB", "does not match"),
            ("persistence.size=1Gi", "at least 1292Mi"),
            ("persistence.size=1.5Gi,replicaCount=3", "at least 1881Mi"),
            ("properties.nacre.configurations.quotaBytes=1gb", "at least 3942Mi"),
            ("extraEnv[0].name=NACRE_JOURNAL_MAX_BYTES,extraEnv[0].value=1 GiB", "at least 2175Mi"),
            ("properties.nacre.journal.max-bytes=1Gi", "no size for a property"),
            ("properties.server.port=80", "decides on server.port"),
            ("properties.nacre.backup.dir=/mnt", "decides on NACRE_BACKUP_DIR"),
            (r"properties.a.b=1,properties.a\.b=2", "has a.b twice"),
            ("backups.enabled=false,backups.existingClaim=a", "needs backups.enabled"),
            ("metrics.serviceMonitor.enabled=true", "needs metrics.enabled"),
            ("metrics.enabled=true,metrics.prometheusRule.enabled=true", "needs metrics.serviceMonitor"),
            ("properties.nacre.grpc.port=9000", "decides on nacre.grpc.port"),
            (r"commonLabels.app\.kubernetes\.io/name=a", "use the label app.kubernetes.io/name"),
            (r"commonLabels.app\.kubernetes\.io/component=a", "use the label app.kubernetes.io/component"),
            ("commonLabels.team=two words", "does not match"),
            ("serviceAccount.name=a,serviceAccount.annotations.a=b", "needs serviceAccount.create"),
            ("serviceAccount.name=My Account", "does not match"),
            ("ingress.enabled=true", "at least one entry in ingress.hosts"),
            ("ingress.hosts[0].host=a", "missing property 'paths'"),
            (f"{INGRESS},ingress.hosts[0].host=https://a", "does not match"),
            (f"{INGRESS},ingress.hosts[0].paths[0].path=nacos", "does not match"),
            (f"{INGRESS},ingress.hosts[0].paths[0].pathType=prefix", "one of 'Prefix'"),
            (f"{INGRESS},ingress.tls[0].secret=a", "'secret' not allowed"),
            ("service.type=NodePort,service.loadBalancerSourceRanges={10.0.0.0/8}", "needs service.type=LoadBalancer"),
            ("service.type=LoadBalancer,service.loadBalancerSourceRanges={192.0.2.1}", "does not match"),
            ("persistence.existingClaim=a,replicaCount=3", "needs replicaCount=1"),
            ("persistence.existingClaim=a,persistence.storageClass=b", "Remove persistence.storageClass"),
            ("persistence.existingClaim=a,backups.existingClaim=a", "must be different claims"),
            ("persistence.existingClaim=a,persistence.enabled=false", "'enabled' not allowed"),
            ("dns.port=53", "'port' not allowed"),
            ("dns.namespaces={*}", "does not match"),
            ("dns.namespaces[0]=" + "n" * 64, "does not match"),
            ("dns.allowNetworks={pods}", "does not match"),
            (f"{DNS},properties.nacos.naming.dns.port=53", "decides on nacos.naming.dns.port"),
            (f"{DNS},properties.nacos.naming.dns.enabled=false", "decides on NACOS_NAMING_DNS_ENABLED"),
            (f"{DNS},properties.nacre.dns.namespaces=test", "decides on NACRE_DNS_NAMESPACES"),
            ("image.digest=sha256:abc", "does not match"),
            ("image.digest=" + "a" * 64, "does not match"),
        ]:
            with self.subTest(values), self.assertRaisesRegex(Failed, reason):
                render("--set", values)

    def test_a_property_stays_one_line_of_text(self):
        properties = {"a": "{{ x }} # \\ 商店\nb=c", "d": {"e": 3600000000, "f": False}, "g": ["h", "i"], "j": None}
        flags = ["--values=-", "--show-only=templates/configmap.yaml"]
        text = render(*flags, input=json.dumps({"properties": properties})).split("properties: |\n")[1]
        lines = textwrap.dedent(text).strip().splitlines()
        self.assertEqual(lines, [r"a={{ x }} # \\ 商店\nb=c", "d.e=3600000000", "d.f=false", "g=h,i"])

    def test_a_bare_off_reaches_each_property_that_knows_the_word(self):
        described = re.findall(r"((?:^# .*\n)+)#([\w.-]+)=", (ROOT / "conf/application.properties").read_text(), re.M)
        names = [name for comment, name in described if re.search(r"(:|,|\bor|\b[Ww]ith)[\s#]+off\b", comment)]
        self.assertLessEqual({"nacre.grpc.port", "nacre.log.level", "nacre.store.durability"}, set(names))
        values = "properties:\n" + "".join(f"  {name}: off\n" for name in names)
        lines = parse(render("--values=-", input=values))["ConfigMap/nacre"]["data"]["application.properties"]
        self.assertCountEqual(lines.split(), [f"{name}=off" for name in names])

    def test_properties_variables_and_arguments_keep_their_meaning(self):
        values = """
            properties:
              nacre: {log: {level: off, files: off}, journal.on-disk: true}
              numbers: [1000000, 1.4]
            extraEnv:
              - {name: NACRE_STORE_DURABILITY, value: off}
              - {name: RUST_LOG, value: off}
              - {name: NACRE_TLS_REQUIRED, value: false}
              - {name: NACRE_JOURNAL_MAX_BYTES, value: 100000000}
              - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            extraArgs: [--durability, off, --preload-namespace, 20270102]
            backups: {enabled: off}
        """
        objects = parse(render("--values=-", input=textwrap.dedent(values)))
        self.assertCountEqual(
            objects["ConfigMap/nacre"]["data"]["application.properties"].split(),
            ["nacre.log.level=off", "nacre.log.files=false", "nacre.journal.on-disk=true", "numbers=1000000,1.4"],
        )
        (container,) = pod_of(objects)["containers"]
        self.assertEqual([entry.get("value") for entry in container["env"]], ["off", "off", "false", "100000000", None])
        self.assertEqual(container["args"], ["--durability", "off", "--preload-namespace", "20270102"])

    def test_a_value_that_yaml_has_changed_for_good_is_refused(self):
        for values, reason in [
            ("properties: {nacre.notify.secret: 12345678901234567891}", "nacre.notify.secret has too many digits"),
            ("podAnnotations: {buffering: off}", "got boolean, want string"),
        ]:
            with self.subTest(values), self.assertRaisesRegex(Failed, reason):
                render("--values=-", input=values)

    def test_common_labels_reach_all_objects_and_the_pods_but_nothing_else(self):
        expected = parse(render("--set", ALL_KINDS))
        for item in [*expected.values(), expected["StatefulSet/nacre"]["spec"]["template"]]:
            item["metadata"]["labels"]["team"] = "off"
        self.assertEqual(parse(render("--set", f"{ALL_KINDS},commonLabels.team=off")), expected)

    def test_the_labels_for_one_object_win_over_common_ones(self):
        values = f"{MONITORING},commonLabels.team=all,podLabels.team=pod,metrics.serviceMonitor.labels.team=monitor"
        objects = parse(render("--set", values))
        self.assertEqual(objects["StatefulSet/nacre"]["spec"]["template"]["metadata"]["labels"]["team"], "pod")
        self.assertEqual(objects["ServiceMonitor/nacre"]["metadata"]["labels"]["team"], "monitor")

    def test_the_pods_use_a_new_or_an_existing_service_account(self):
        for values, name, created in [
            ("serviceAccount.create=false", None, []),
            ("serviceAccount.name=ours", "ours", []),
            ("serviceAccount.create=true", "nacre", ["ServiceAccount/nacre"]),
            ("serviceAccount.create=true,serviceAccount.name=off", "off", ["ServiceAccount/off"]),
        ]:
            objects = parse(render("--set", values))
            self.assertEqual(pod_of(objects).get("serviceAccountName"), name)
            self.assertEqual(pod_of(objects).get("serviceAccount"), name)
            self.assertIs(pod_of(objects)["automountServiceAccountToken"], False)
            self.assertEqual([key for key in objects if key.startswith("ServiceAccount/")], created)

    def test_a_service_account_gets_its_annotations_and_the_pods_its_token(self):
        values = "serviceAccount.create=true,serviceAccount.automount=true,serviceAccount.annotations.role=backup"
        objects = parse(render("--set", values))
        self.assertEqual(objects["ServiceAccount/nacre"]["metadata"]["annotations"], {"role": "backup"})
        self.assertIs(pod_of(objects)["automountServiceAccountToken"], True)

    def test_the_ingress_of_the_guide_leads_to_the_http_port(self):
        (values,) = blocks("helm.md", "Reach nacre from outside", "yaml")
        ingress = parse(render("--values=-", "--set=ingress.annotations.a=off", input=values))["Ingress/nacre"]
        self.assertEqual(ingress["metadata"]["annotations"], {"a": "off"})
        path = {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "nacre", "port": {"name": "http"}}}}
        expected = {
            "ingressClassName": "traefik",
            "rules": [{"host": "nacre.example", "http": {"paths": [path]}}],
            "tls": [{"secretName": "nacre-tls", "hosts": ["nacre.example"]}],
        }
        self.assertEqual(ingress["spec"], expected)

    def test_an_ingress_takes_several_paths_whose_default_type_is_prefix(self):
        second = "ingress.hosts[0].paths[1].path=/,ingress.hosts[0].paths[1].pathType=Exact"
        (rule,) = parse(render("--set", f"{INGRESS},{second}"))["Ingress/nacre"]["spec"]["rules"]
        self.assertEqual(rule["host"], "*.example")
        paths = [(path["path"], path["pathType"]) for path in rule["http"]["paths"]]
        self.assertEqual(paths, [("/nacos", "Prefix"), ("/", "Exact")])

    def test_source_ranges_limit_the_load_balancer(self):
        values = "service.type=LoadBalancer,service.loadBalancerSourceRanges={192.0.2.0/24,2001:db8::/32}"
        service = parse(render("--set", values))["Service/nacre"]
        self.assertEqual(service["spec"]["loadBalancerSourceRanges"], ["192.0.2.0/24", "2001:db8::/32"])

    def test_an_existing_claim_replaces_the_template_for_the_data(self):
        for values, templates in [("backups.enabled=true", ["backups"]), ("backups.enabled=false", [])]:
            objects = parse(render("--set", f"persistence.existingClaim=ours,{values}"))
            self.assertIn({"name": "data", "persistentVolumeClaim": {"claimName": "ours"}}, pod_of(objects)["volumes"])
            claims = objects["StatefulSet/nacre"]["spec"].get("volumeClaimTemplates", [])
            self.assertEqual([claim["metadata"]["name"] for claim in claims], templates)

    def test_a_digest_pins_the_image(self):
        digest = "sha256:" + "0123456789abcdef" * 4
        for tag, image in [("", f"a/b@{digest}"), ("1.2.3", f"a/b:1.2.3@{digest}")]:
            objects = parse(render("--set", f"image.repository=a/b,image.tag={tag},image.digest={digest}"))
            self.assertEqual(pod_of(objects)["containers"][0]["image"], image)

    def test_openshift_assigns_the_ids_that_the_user_has_not_chosen(self):
        expected = pod_of(parse(render()))["securityContext"]
        for field in ("runAsUser", "runAsGroup", "fsGroup"):
            del expected[field]
        self.assertEqual(pod_of(parse(render("--set=openshift.enabled=true")))["securityContext"], expected)
        chosen = render("--set=openshift.enabled=true", "--values=-", input="podSecurityContext: {fsGroup: 1000650000}")
        self.assertEqual(pod_of(parse(chosen))["securityContext"], expected | {"fsGroup": 1000650000})

    def test_the_alerts_only_watch_their_own_release(self):
        text = render("--namespace=shop", "--set", MONITORING).split("kind: PrometheusRule")[1].split("\n---")[0]
        self.assertEqual(text.count("- alert:"), (ROOT / "conf/alerts.yml").read_text().count("- alert:"))
        self.assertEqual(text.count("- alert:"), text.count("namespace: shop"))
        series = {"up": 0, "nacre_build_info": 1, "nacre_store_healthy": 0}
        tests = [
            {
                "input_series": [
                    {"series": f'{name}{{job="{job}"}}', "values": f"{value}x10"} for name, value in series.items()
                ],
                "interval": "1m",
                "promql_expr_test": [
                    {
                        "expr": "count by (alertname) (ALERTS)",
                        "eval_time": "9m",
                        "exp_samples": [{"labels": f'{{alertname="Nacre{name}"}}', "value": 1} for name in alerts],
                    }
                ],
            }
            for job, alerts in [("shop/nacre", ["NodeDown", "StoreFails"]), ("other/nacre", ["Absent"])]
        ]
        folder = Path(tempfile.mkdtemp())
        (folder / "rules").write_text(text.split("\nspec:\n")[1])
        (folder / "tests").write_text(json.dumps({"rule_files": ["rules"], "tests": tests}))
        self.assertIn("SUCCESS", run("promtool", "test", "rules", folder / "tests"))


class Access(unittest.TestCase):
    """Tests how the chart learns who may call."""

    def check(self, cases, reason, prefix="replicaCount=1"):
        for values, renders in cases:
            flags = ["--set=auth.mode=all", f"--set={prefix},{values}"]
            with self.subTest(values):
                if renders:
                    render(*flags)
                else:
                    self.assertRaisesRegex(Failed, reason, render, *flags)

    def test_the_chart_only_renders_if_a_value_says_who_may_call(self):
        console, admin = "properties.nacos.core.auth.console.enabled", "properties.nacos.core.auth.admin.enabled"
        cases = [
            ("replicaCount=1", False),
            ("replicaCount=3", False),
            (NETWORKS, True),
            (f"replicaCount=3,{NETWORKS}", True),
            ("auth.existingSecret=a", True),
            ("auth.mode=none", True),
            ("auth.mode=external", True),
            ("extraArgs={--auth}", True),
            ("properties.nacos.core.auth.enabled=true", True),
            ("properties.nacos.core.auth.enabled=false", True),
            ("properties.nacos.core.auth.enabled=", False),
            ("properties.nacre.auth.anonymousFrom=10.0.0.0/8", True),
            (f"{console}=true,{admin}=on", True),
            (f"{console}=true,{admin}=false", False),
            (f"{console}=true", False),
            (f"{console}=true,{variable('NACOS_AUTH_ADMIN_ENABLE', 'value=true')}", True),
            (f"{console}=true,{variable('NACOS_AUTH_ADMIN_ENABLE', FROM_SECRET)}", True),
            (variable("NACOS_AUTH_ENABLE", "value=false"), True),
            (variable("NACOS_CORE_AUTH_ENABLED", FROM_SECRET), True),
            (variable("NACRE_AUTH_ANONYMOUS_FROM", FROM_SECRET), True),
            (variable("NACRE_AUTH_ANONYMOUS_FROM", "value="), False),
            (variable("JAVA_OPT", "value=-Xmx1g -Dnacos.core.auth.enabled=false"), True),
            (variable("JAVA_OPT_EXT", "value=--nacos.core.auth.enabled=true"), True),
            (variable("JAVA_OPT", "value=-Xmx1g"), False),
        ]
        self.check(cases, "(?s)who may call.*existingSecret.*anonymousFrom.*mode=none.*mode=external")

    def test_a_cluster_with_any_authentication_needs_an_identity(self):
        enabled, key = "properties.nacos.core.auth.enabled", "properties.nacos.core.auth.server.identity.key=a"
        cases = [
            ("auth.existingSecret=a", True),
            (f"{enabled}=false", True),
            (f"{enabled}=true", False),
            ("extraArgs={--auth}", False),
            (f"{NETWORKS},properties.nacos.core.auth.console.enabled=true", False),
            (f"{enabled}=true,{key}", False),
            (f"{enabled}=true,{key},{variable('NACOS_AUTH_IDENTITY_VALUE', FROM_SECRET)}", True),
            (f"{enabled}=true,auth.mode=external", True),
            (variable("NACOS_AUTH_ENABLE", FROM_SECRET), True),
        ]
        self.check(cases, "needs a server identity", "replicaCount=3")

    def test_dns_with_authentication_needs_namespaces_and_networks(self):
        secret = "auth.existingSecret=a"
        networks = variable("NACRE_DNS_ALLOW_NETWORKS", FROM_SECRET)
        cases = [
            (secret, False),
            (f"{secret},dns.namespaces={{public}}", False),
            (f"{secret},dns.allowNetworks={{10.244.0.0/16}}", False),
            (f"{secret},{NETWORKS},dns.namespaces={{public}}", False),
            (f"{secret},{DNS_LISTS}", True),
            (f"{secret},properties.nacre.dns.namespaces=public,{networks}", True),
            (f"{secret},dns.enabled=false", True),
            (f"{secret},auth.mode=people", True),
            (f"{secret},auth.mode=none", True),
            ("extraArgs={--auth}", False),
            ("properties.nacos.core.auth.enabled=true", False),
            ("properties.nacos.core.auth.enabled=true,auth.mode=external", True),
            (NETWORKS, True),
            ("auth.mode=none", True),
        ]
        self.check(cases, "(?s)DNS has no login.*dns.namespaces.*dns.allowNetworks", "dns.enabled=true")

    def test_the_networks_reach_the_node_in_every_mode_as_a_variable_which_an_old_pod_ignores(self):
        expected = {"name": "NACRE_AUTH_ANONYMOUS_FROM", "value": "10.244.0.0/16,fd00::/8,127.0.0.6"}
        with_secret = [f"{mode},auth.existingSecret=a" for mode in ("all", "people", "none")]
        for mode in ["all", "none", "external", *with_secret]:
            (container,) = pod_of(parse(render("--set", f"{NETWORKS},auth.mode={mode}")))["containers"]
            self.assertIn(expected, container["env"], mode)

    def test_the_notes_say_what_the_networks_mean(self):
        sentences = ["All others are refused.", "All others need one.", "nacre.trusted-proxies"]
        for values, expected in [
            ("auth.mode=all", [True, False, True]),
            ("properties.nacos.core.auth.enabled=false", [True, False, True]),
            ("auth.existingSecret=a,auth.mode=none", [True, False, True]),
            ("auth.existingSecret=a,auth.mode=people", [False, True, True]),
            ("auth.existingSecret=a,auth.mode=all", [False, False, False]),
        ]:
            flags = ["--dry-run=client", "--set", f"{INGRESS},{NETWORKS},{values}"]
            notes = run("helm", "install", "nacre", "conf/chart", *flags)
            self.assertEqual([sentence in notes for sentence in sentences], expected, values)

    def test_the_chart_only_adds_the_properties_that_callers_without_a_login_need(self):
        for values, lines in [
            ("auth.mode=none", ["nacos.core.auth.enabled=false"]),
            (f"auth.mode=none,{NETWORKS}", []),
            ("auth.mode=none,properties.nacos.core.auth.enabled=true", ["nacos.core.auth.enabled=true"]),
            (f"{INGRESS},{NETWORKS}", ["nacre.http.allowed-hosts=*.example"]),
            (f"{INGRESS},{NETWORKS},ingress.hosts[0].host=", []),
            (f"{INGRESS},{NETWORKS},properties.nacre.http.allowed-hosts=a", ["nacre.http.allowed-hosts=a"]),
            (f"{INGRESS},{NETWORKS},auth.mode=none,auth.existingSecret=a", ["nacre.http.allowed-hosts=*.example"]),
            (f"{INGRESS},{NETWORKS},auth.mode=people,auth.existingSecret=a", ["nacre.http.allowed-hosts=*.example"]),
            (f"{INGRESS},{NETWORKS},auth.mode=all,auth.existingSecret=a", []),
            (f"{INGRESS},{NETWORKS},extraArgs={{--auth}}", []),
            (f"{INGRESS},auth.mode=people,auth.existingSecret=a", []),
        ]:
            text = parse(render("--set", values))["ConfigMap/nacre"]["data"]["application.properties"]
            self.assertEqual(text.split(), lines, values)


class Dns(unittest.TestCase):
    def test_the_lists_change_nothing_while_dns_is_off(self):
        manifest = render("--set", DNS_LISTS)
        self.assertEqual(manifest, render())
        self.assertNotIn("5353", manifest)

    def test_the_node_gets_the_values_that_are_set(self):
        enabled = {"NACOS_NAMING_DNS_ENABLED": "true"}
        lists = {"NACRE_DNS_NAMESPACES": "public,dev", "NACRE_DNS_ALLOW_NETWORKS": "10.244.0.0/16,fd00::/8"}
        for values, expected in [("dns.enabled=true", enabled), (DNS, enabled | lists)]:
            (container,) = pod_of(parse(render("--set", f"backups.enabled=false,{values}")))["containers"]
            self.assertEqual({entry["name"]: entry["value"] for entry in container["env"]}, expected)

    def test_port_53_leads_to_the_pods_over_udp_and_tcp(self):
        objects = parse(render("--set", DNS))
        service = objects["Service/nacre-dns"]["spec"]
        self.assertEqual(service["selector"], objects["StatefulSet/nacre"]["spec"]["selector"]["matchLabels"])
        ports = [(port["port"], port["targetPort"], port["protocol"]) for port in service["ports"]]
        self.assertEqual(ports, [(53, 5353, "UDP"), (53, 5353, "TCP")])
        (container,) = pod_of(objects)["containers"]
        protocols = [port["protocol"] for port in container["ports"] if port["containerPort"] == 5353]
        self.assertEqual(protocols, ["UDP", "TCP"])

    def test_dns_stays_inside_the_cluster(self):
        for kind in ("NodePort", "LoadBalancer"):
            outside = f"service.type={kind},service.annotations.a=b"
            objects = parse(render("--set", f"{outside},{DNS}"))
            self.assertEqual(objects["Service/nacre"], parse(render("--set", outside))["Service/nacre"])
            self.assertEqual(objects["Service/nacre-dns"]["spec"]["type"], "ClusterIP")
            self.assertNotIn("annotations", objects["Service/nacre-dns"]["metadata"])

    def test_the_notes_say_how_to_get_the_address(self):
        notes = run("helm", "install", "shop", "conf/chart", "--dry-run=client", "--set", f"{NETWORKS},{DNS}")
        self.assertIn("get service shop-nacre-dns --output 'jsonpath={.spec.clusterIP}'", notes)


class Upgrade(unittest.TestCase):
    """Compares the chart with that of 0.5.0."""

    @classmethod
    def setUpClass(cls):
        folder = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, folder)
        run("git", "-c", "safe.directory=*", "archive", f"--output={folder}/tar", RELEASE_0_5_0, "conf/chart")
        run("tar", "--extract", f"--file={folder}/tar", f"--directory={folder}")
        cls.released = folder / "conf/chart"
        # `helm upgrade --reuse-values` replaces the defaults of the new chart by those of the old one.
        cls.reusing = shutil.copytree(ROOT / "conf/chart", folder / "reusing")
        shutil.copy(cls.released / "values.yaml", cls.reusing)

    def test_the_objects_stay_the_same_but_for_the_type_of_the_volume_templates_and_the_key_for_secrets(self):
        single = "properties.nacos.core.auth.enabled=false"
        for values in (single, "replicaCount=3,auth.existingSecret=a,service.type=LoadBalancer"):
            flags = ["--set", f"image.tag=same,{values}"]
            expected = parse(run("helm", "template", "nacre", self.released, *flags))
            for claim in expected["StatefulSet/nacre"]["spec"]["volumeClaimTemplates"]:
                claim.update(apiVersion="v1", kind="PersistentVolumeClaim")
            (container,) = pod_of(expected)["containers"]
            container["envFrom"].insert(0, {"secretRef": {"name": "nacre-secrets-key", "optional": True}})
            for chart in ("conf/chart", self.reusing):
                self.assertEqual(parse(run("helm", "template", "nacre", chart, *flags)), expected)

    def test_later_values_work_without_their_defaults(self):
        for values in [
            "replicaCount=1",
            "commonLabels.team=shop",
            "serviceAccount.create=true",
            INGRESS,
            "openshift.enabled=true",
            "dns.enabled=true",
            DNS,
            NETWORKS,
        ]:
            reused = run("helm", "template", "nacre", self.reusing, "--set=auth.mode=external", "--set", values)
            self.assertEqual(reused, render("--set", values), values)
