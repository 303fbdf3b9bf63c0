"""Applies conf/kubernetes.yaml over a running installation of the last release, and then hands it over to Helm."""

import re

import image
import programs
from shell import blocks, run
from story import ADMIN, Story

RELEASE = programs.releases()[-1]
WAIT = "kubectl rollout status statefulset/nacre --timeout=5m"


class Manifest(Story):
    def install_release(self):
        """Installs the last release, fills it, and returns its version."""
        released = run("git", "-c", "safe.directory=*", "show", f"{RELEASE.commit}:conf/kubernetes.yaml")
        version = re.search(r"image: registry\.example/nacre:(\S+)", released)[1]
        self.pods.images[f"registry.example/nacre:{version}"] = image.unpacked(RELEASE.program())
        self.sh("kubectl create secret generic nacre --from-literal=NACRE_AUTH_ANONYMOUS_FROM=10.244.0.0/16")
        self.sh(f"kubectl apply --filename -; {WAIT}", input=released)
        self.nodes()[0].fill()
        return version

    def test_an_installation_without_logins_is_upgraded_and_then_gets_logins(self):
        version = self.install_release()
        # The guide's commands create this Secret.
        self.sh("kubectl delete secret nacre")
        self.follow("Install without Helm")
        self.assertNotIn(f"nacre {version}\n", self.versions())
        self.check_nodes(3)
        (logins,) = blocks("helm.md", "Enable authentication without Helm")
        self.sh(logins + WAIT)
        self.check_nodes(3, **ADMIN)

    def test_an_installation_keeps_its_data_and_its_logins(self):
        version = self.install_release()
        (logins,) = blocks("helm.md", "Enable authentication without Helm")
        self.sh(logins + WAIT)
        self.assertEqual(self.versions(), {f"nacre {version}\n"})

        self.sh(f"kubectl apply --filename conf/kubernetes.yaml; {WAIT}")
        self.assertNotIn(f"nacre {version}\n", self.versions())
        self.check_nodes(3, **ADMIN)
        ports = [port for service in self.get("services")["items"] for port in service["spec"]["ports"]]
        self.assertEqual({(port["name"], port["appProtocol"]) for port in ports}, {("http", "tcp"), ("grpc", "tcp")})

        self.follow("Switch from the manifest to Helm")
        self.check_nodes(3, **ADMIN)
        self.sh("helm upgrade nacre conf/chart --reuse-values --set image.tag=later,resources.limits.memory=2Gi --wait")
        self.check_nodes(3, **ADMIN)

    def versions(self):
        return {node.run("nacre", "-V") for node in self.nodes()}
