"""Runs the image as the Compose files describe it. Compose itself only reads them."""

import json
import shutil
import signal
import tempfile
import unittest
from pathlib import Path

import image
from container import GATEWAY, Container
from shell import ROOT, Failed, blocks, eventually, run
from story import ADMIN

# The image of Nacos 3 demands these three variables, and people fill all of them with Base64.
OF_NACOS_3 = {
    "NACOS_AUTH_TOKEN": "VGhpcyBrZXkgb25seSBzaWducyB0b2tlbnMgaW4gdGVzdHMgb2YgaW1hZ2VzLg==",
    "NACOS_AUTH_IDENTITY_KEY": "c2hv/cA+bQ==",
    "NACOS_AUTH_IDENTITY_VALUE": "bWVtYmVycyBvZiB0aGUgc2hvcA==",
}


def services(text, *flags):
    return json.loads(run("docker-compose", *flags, "--file=-", "config", "--format=json", input=text))["services"]


def single():
    return services((ROOT / "conf/compose.single.yaml").read_text())["nacre"]


def is_healthy(node, service):
    return node.run("sh", "-c", service["healthcheck"]["test"][1]) == "OK"


class InContainers(unittest.TestCase):
    def setUp(self):
        self.image = image.unpacked()
        self.volumes = Path(tempfile.mkdtemp())

    def mount(self, volume):
        folder = self.volumes / volume["source"]
        if not folder.exists():
            # An engine fills a new volume with the folder that it covers.
            run("cp", "--archive", f"{self.image.root}{volume['target']}", folder)
        return folder, volume["target"], "ro" if volume.get("read_only") else "rw"

    def start(self, service, **variables):
        mounts = [self.mount(volume) for volume in service["volumes"]]
        node = Container(self.image, service.get("hostname", "nacre"), service["environment"] | variables, mounts)
        self.addCleanup(node.stop, signal.SIGKILL)
        return node

    def up(self, service, **variables):
        node = self.start(service, **variables)
        eventually(lambda: is_healthy(node, service))
        return node

    def test_the_user_owns_the_volume_but_not_the_program(self):
        script = 'id; test ! -w "$(command -v nacre)" && NACOS_AUTH_ENABLE=false nacre --check-config'
        output = image.buildah("run", "--isolation=chroot", self.image.name, "sh", "-c", script)
        self.assertIn("uid=8848(nacre) gid=8848(nacre)", output)
        self.assertIn("data /var/lib/nacre/data", output)
        self.assertEqual(list(self.image.config["Volumes"]), ["/var/lib/nacre"])
        self.assertEqual((self.image.root / "var/lib/nacre").stat().st_uid, 8848)

    def test_the_image_declares_the_ports_for_http_grpc_and_dns(self):
        self.assertCountEqual(self.image.config["ExposedPorts"], ["8848/tcp", "9848/tcp", "5353/udp", "5353/tcp"])

    def test_the_image_only_starts_if_a_setting_says_who_may_call(self):
        service = single() | {"environment": {}}
        node = self.start(service)
        self.assertEqual(node.process.wait(30), 2)
        for way_out in ("nacre.auth.anonymous-from", "nacos.core.auth.enabled"):
            self.assertIn(way_out, node.log.read_text())
        # The container with authentication comes last, because its volume remembers that.
        for variables, status in [
            ({"NACRE_AUTH_ANONYMOUS_FROM": "192.0.2.0/24"}, 403),
            ({"NACRE_AUTH_ANONYMOUS_FROM": f"{GATEWAY}/32"}, 200),
            ({"NACOS_AUTH_ENABLE": "false"}, 200),
            ({"NACOS_AUTH_ENABLE": "false", "NACRE_AUTH_ANONYMOUS_FROM": "192.0.2.0/24"}, 403),
            ({"NACOS_AUTH_CONSOLE_ENABLE": "true", "NACOS_AUTH_ADMIN_ENABLE": "true"}, 200),
            ({"NACOS_AUTH_ENABLE": "true"}, 403),
        ]:
            node = self.up(service, **variables)
            self.assertEqual(node.ask("GET", "/nacos/v1/ns/instance/list", serviceName="orders")[0], status, variables)
            node.stop()

    def test_the_compose_files_only_publish_ports_on_loopback(self):
        for file in ROOT.glob("conf/compose*.yaml"):
            hosts = {port.get("host_ip") for one in services(file.read_text()).values() for port in one["ports"]}
            self.assertEqual(hosts, {"127.0.0.1"}, file)

    def test_the_compose_files_and_the_guide_allow_all_private_networks(self):
        private = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7"
        for file in ROOT.glob("conf/compose*.yaml"):
            lists = {one["environment"]["NACRE_AUTH_ANONYMOUS_FROM"] for one in services(file.read_text()).values()}
            self.assertEqual(lists, {private}, file)
        self.assertIn(f"NACRE_AUTH_ANONYMOUS_FROM={private} ", blocks("installing.md", "Run it with Docker")[0])

    def test_three_members_serve_without_a_further_step(self):
        members = list(services((ROOT / "conf/compose.yaml").read_text()).values())
        nodes = [self.start(service) for service in members]
        eventually(lambda: all(is_healthy(node, members[0]) for node in nodes))
        nodes[0].fill()
        eventually(lambda: all(node.check_filled() for node in nodes))

    def test_the_key_of_the_guide_reaches_all_nodes_but_no_volume(self):
        node = self.up(single())
        self.assertRaisesRegex(Failed, "no key for secrets", node.set_secret)
        node.stop()

        conf = shutil.copytree(ROOT / "conf", Path(tempfile.mkdtemp(), "conf"), ignore=shutil.ignore_patterns("*.env"))
        (command,) = blocks("installing.md", "Give containers a key for secrets")
        make_key = ["env", f"--chdir={conf.parent}", "sh", "-c", command]
        run(*make_key)
        key = (conf / "secrets.env").read_text().strip().removeprefix("NACRE_SECRETS_KEY=")
        self.assertRaisesRegex(Failed, "exists", run, *make_key)
        found = {}
        for file in conf.glob("compose*.yaml"):
            found |= services(file.read_text(), f"--project-directory={conf}")
        self.assertEqual([service["environment"]["NACRE_SECRETS_KEY"] for service in found.values()], [key] * 4)

        node = self.up(found["nacre"])
        node.set_secret()
        node.stop()
        self.assertTrue(self.up(found["nacre"]).has_secret())
        for file in filter(Path.is_file, self.volumes.rglob("*")):
            self.assertNotIn(key.encode(), file.read_bytes(), file)

    def test_a_program_that_does_not_run_fails_the_build(self):
        (self.volumes / "foreign").write_bytes(b"\xcf\xfa\xed\xfe" + bytes(100))
        with image.locked(), self.assertRaisesRegex(Failed, 'STEP "RUN nacre --version"'):
            image.build(self.volumes / "foreign", "foreign")

    def test_the_default_build_takes_what_cargo_makes(self):
        # A real build takes 25 minutes. This cargo makes a program that shows the commit and the context.
        cargo = self.volumes / "cargo"
        cargo.write_text("#!/bin/sh\nmkdir -p target/$3 && echo echo $SOURCE_COMMIT * > target/$3/nacre\n")
        context = self.volumes / "context"
        run("mkdir", "-p", context / "src", context / "data", context / "logs")
        run("cp", "--recursive", "conf", context)
        (context / "secrets.env").touch()
        with image.locked():
            compiler = image.buildah("from", "--pull=never", image.BASE).strip()
            image.buildah("copy", "--chmod=755", compiler, cargo, "/usr/bin/cargo")
            image.buildah("commit", "--rm", compiler, image.COMPILER)
            flags = ["--tag=compiled", "--build-arg=SOURCE_COMMIT=1234567", f"--file={context}/conf/Dockerfile"]
            output = image.buildah(*image.BUILD, *flags, context)
            image.buildah("rmi", "compiled", image.COMPILER)
        self.assertIn("\n1234567 conf src target\n", output)

    def test_the_guide_shows_the_file_for_one_node(self):
        (shown,) = blocks("installing.md", "Start one node with Compose", "yaml")
        self.assertEqual(services(shown), {"nacre": single()})

    def test_a_new_container_keeps_an_instance_after_a_kill_and_after_a_stop(self):
        node = self.up(single())
        node.fill()
        node.stop(signal.SIGKILL)
        node = self.up(single())
        node.check_filled()
        self.assertEqual(node.stop(signal.Signals[self.image.config["StopSignal"]]), 0)
        node = self.up(single(), NACRE_BACKUP_EVERY_MS="5000")
        node.check_filled()
        backup = eventually(node.backups)[-1]
        self.assertIn("sound", node.run("nacre", "store", "verify", f"/var/backups/nacre/{backup}"))
        self.assertIn("orders", node.run("nacre", "store", "export", "/var/lib/nacre/data"))

    def test_the_line_of_the_guide_restores_a_lost_volume(self):
        service = single()
        node = self.up(service)
        node.fill()
        eventually(node.is_saved)
        node.stop(signal.SIGKILL)
        run("rm", "-r", self.volumes / "data")
        # The engine starts the node again, on a new volume.
        self.assertEqual(self.up(service).stop(), 0)
        words = blocks("backup.md", "Restore a backup")[1].split(" && ")[1].split("run --rm nacre ")[1].split()
        mounts = [self.mount(volume) for volume in service["volumes"]]
        command = [*self.image.config["Entrypoint"], *words, "--yes"]
        restore = Container(self.image, "restore", service["environment"], mounts, command)
        self.assertEqual(restore.process.wait(60), 0, restore.log.read_text())
        self.up(service).check_filled()

    def test_a_file_for_nacos_3_works_with_the_changes_of_the_guide(self):
        service = single()
        service["volumes"].append({"source": "of-nacos", "target": "/var/lib/nacre/data"})
        node = self.up(service, MODE="standalone", NACOS_CONSOLE_PORT="8080", **OF_NACOS_3)
        node.fill()
        paths = ["", "/actuator/health/liveness", "/actuator/health/readiness", "/v3/console/health/readiness"]
        for tool in ("curl -f", "wget -q -O -", "wget --spider"):
            for path in paths:
                node.run(*tool.split(), f"http://localhost:8848/nacos{path}")
        node.run("nc", "-z", "localhost", "9848")
        self.assertRegex(node.log.read_text(), "NACOS_CONSOLE_PORT.*/nacos/v3/console/health/readiness")

    def test_three_members_with_logins_get_healthy_together(self):
        variables = {"NACOS_AUTH_ENABLE": "true", "NACRE_AUTH_ADMIN_PASSWORD": ADMIN["password"], **OF_NACOS_3}
        first, *others = services((ROOT / "conf/compose.yaml").read_text()).values()
        nodes = [self.start(first, **variables)]
        eventually(lambda: nodes[0].call("GET", "console/health/liveness"))
        self.assertRaises(Failed, is_healthy, nodes[0], first)
        nodes += [self.start(service, **variables) for service in others]
        eventually(lambda: all(is_healthy(node, first) for node in nodes))
        eventually(lambda: nodes[0].call("POST", "auth/login", **ADMIN))
        nodes[0].fill(**ADMIN)
        eventually(lambda: all(node.check_filled(**ADMIN) for node in nodes))
