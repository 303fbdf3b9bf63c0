"""Applies conf/kubernetes.yaml over a running installation of 0.4.0, and then hands it over to Helm."""

import image
import programs
from shell import blocks, run
from story import ADMIN, Story

RELEASE = programs.Release("70c3d18", 5)
WAIT = "kubectl rollout status statefulset/nacre --timeout=5m"


class Manifest(Story):
    def test_an_installation_keeps_its_data_and_its_logins(self):
        self.pods.images["registry.example/nacre:0.4.0"] = image.unpacked(RELEASE.program())
        released = run("git", "-c", "safe.directory=*", "show", f"{RELEASE.commit}:conf/kubernetes.yaml")
        self.sh(f"kubectl apply --filename -; {WAIT}", input=released)
        self.nodes()[0].fill()
        (logins,) = blocks("helm.md", "Enable authentication without Helm")
        self.sh(logins + WAIT)
        self.assertEqual(self.versions(), {"nacre 0.4.0\n"})

        self.sh(f"kubectl apply --filename conf/kubernetes.yaml; {WAIT}")
        self.assertNotIn("nacre 0.4.0\n", self.versions())
        self.check_nodes(3, **ADMIN)
        ports = [port for service in self.get("services")["items"] for port in service["spec"]["ports"]]
        self.assertEqual({(port["name"], port["appProtocol"]) for port in ports}, {("http", "tcp"), ("grpc", "tcp")})

        self.follow("Switch from the manifest to Helm")
        self.check_nodes(3, **ADMIN)
        self.sh("helm upgrade nacre conf/chart --reuse-values --set image.tag=later,resources.limits.memory=2Gi --wait")
        self.check_nodes(3, **ADMIN)

    def versions(self):
        return {node.run("nacre", "-V") for node in self.nodes()}
