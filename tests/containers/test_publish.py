"""Checks the workflows, and runs conf/publish with buildah against a registry on loopback.

That registry also has the base of the image, for both architectures. Each base only has a shell of this machine, so no
emulator is needed. The binaries are scripts, and so is gh.
"""

import json
import os
import re
import shutil
import ssl
import subprocess
import tarfile
import tempfile
import unittest
import urllib.request
from pathlib import Path

from image import BASE, DOCKERFILE
from shell import ROOT, Failed, eventually, run

REGISTRY = "127.0.0.1:5000"
ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}
USER, TOKEN = "robot", "token-of-the-test"
USERS = "robot:$2y$04$TZKzAeJWdFKww.lBi3xyHevUd4tsi6EM2qGOPsvIwXXAWjAPKbL.S"
# The registry for the bases is open to everybody, and the other one asks for the token.
BASES = "127.0.0.1:5001"
REGISTRIES = f"""
unqualified-search-registries = ["docker.io"]
[[registry]]
prefix = "docker.io/library"
location = "{BASES}"
"""
# This gh notes the arguments of a new release in a file, and `view` looks for that file.
GH = """#!/bin/sh
[ -z "$GH_FAULT" ] || [ "$2" != "$GH_FAULT" ] || { echo 'HTTP 502' >&2; exit 1; }
case $2 in
  view) [ -e "$HOME/release" ] || { echo 'release not found' >&2; exit 1; } ;;
  create) printf '%s\\n' "$@" >"$HOME/release" ;;
esac
"""


def write_script(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    file.chmod(0o755)


class Workflows(unittest.TestCase):
    def test_actionlint_finds_nothing(self):
        self.assertEqual(run("actionlint", *ROOT.glob(".github/workflows/*.yml")), "")

    def test_a_tag_must_name_the_version(self):
        tools = Path(tempfile.mkdtemp())
        write_script(tools / "cargo", """#!/bin/sh\necho '{"packages": [{"version": "1.2.3"}]}'\n""")
        write_script(tools / "mvn", "")
        env = {"PATH": f"{tools}:{os.environ['PATH']}", "CARGO_TARGET_DIR": str(tools)}
        for tag in ("v1.2.4", "1.2.3", ""):
            self.assertRaisesRegex(Failed, "the tag must be v1.2.3", run, "conf/release", "--tag", tag, env=env)


class Publishing(unittest.TestCase):
    def setUp(self):
        run("ip", "link", "set", "lo", "up")
        self.home = Path(tempfile.mkdtemp())
        self.download, self.release = self.home / "download", self.home / "release"
        self.env = {**os.environ, "HOME": str(self.home), "PATH": f"{self.home}/bin:{os.environ['PATH']}"}
        self.env |= {"GITHUB_REPOSITORY": "Shop/Nacre", "GITHUB_ACTOR": USER, "GH_TOKEN": TOKEN}
        (self.home / "registries.conf").write_text(REGISTRIES)
        self.env["CONTAINERS_REGISTRIES_CONF"] = str(self.home / "registries.conf")
        storage = f"--root={self.home}/root --runroot={self.home}/run --storage-driver=vfs"
        write_script(self.home / "bin/buildah", f'#!/bin/sh\nexec {shutil.which("buildah")} {storage} "$@"\n')
        write_script(self.home / "bin/gh", GH)
        self.tls = {"certificate": str(self.home / "certificate.pem"), "key": str(self.home / "key.pem")}
        names = ["-subj", "/CN=registry", "-addext", "subjectAltName=IP:127.0.0.1"]
        files = ["-out", self.tls["certificate"], "-keyout", self.tls["key"]]
        run("openssl", "req", "-x509", "-nodes", "-newkey", "rsa:2048", *names, *files)
        self.env["SSL_CERT_FILE"] = self.tls["certificate"]
        (self.home / "users").write_text(USERS)
        self.serve(REGISTRY, auth={"htpasswd": {"realm": "test", "path": str(self.home / "users")}})
        self.serve(BASES)
        self.push_bases()
        self.make_files()

    def buildah(self, *words):
        return run("buildah", *words, env=self.env).strip()

    def serve(self, address, **settings):
        storage = {"filesystem": {"rootdirectory": str(self.home / address)}}
        config = self.home / f"{address}.json"
        settings |= {"version": 0.1, "storage": storage, "http": {"addr": address, "tls": self.tls}}
        config.write_text(json.dumps(settings))
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        registry = subprocess.Popen(["docker-registry", "serve", config], **quiet)
        self.addCleanup(registry.wait)
        self.addCleanup(registry.kill)
        context = ssl.create_default_context(cafile=self.tls["certificate"])
        eventually(lambda: urllib.request.urlopen(f"https://{address}/", context=context).status)

    def push_bases(self):
        root = self.home / "base"
        for tool in re.findall(r"(?:^RUN|&&) ([a-z-]+) ", DOCKERFILE, re.MULTILINE):
            write_script(root / "usr/bin" / tool, "#!/bin/sh\n")
        (root / "usr/bin/nacre").unlink()
        run("cp", "--parents", "/bin/sh", *re.findall(r"/\S+", run("ldd", "/bin/sh")), root)
        for architecture in ARCHITECTURES:
            base = self.buildah("from", "scratch")
            self.buildah("copy", base, root, "/")
            variables = [f"--env=BASE={architecture}", "--env=PATH=/usr/local/bin:/usr/bin"]
            self.buildah("config", f"--arch={architecture}", *variables, base)
            self.buildah("commit", "--rm", "--manifest=bases", base)
        self.buildah("manifest", "push", "--all", "--rm", "bases", f"docker://{BASES}/{BASE}")

    def make_files(self):
        self.download.mkdir()
        for processor in ARCHITECTURES.values():
            name = f"nacre-1.2.3-{processor}-linux"
            write_script(self.home / name / "nacre", f"#!/bin/sh\necho {processor} on $BASE\n")
            with tarfile.open(self.download / f"{name}.tar.gz", "w:gz") as archive:
                archive.add(self.home / name, name)
        (self.download / "nacre-junit-1.2.3.jar").write_text("a kit")
        run("sh", "-c", f"cd {self.download} && sha256sum nacre-* > SHA256SUMS")

    def publish(self, tag="v1.2.3", **variables):
        return run("conf/publish", "--tag", tag, "--registry", REGISTRY, self.download, env=self.env | variables)

    def tags(self):
        return sorted(tag.name for tag in (self.home / REGISTRY).glob("**/_manifests/tags/*"))

    def test_it_publishes_all_files_and_an_image_for_each_architecture(self):
        self.assertNotIn(TOKEN, self.publish())
        words = self.release.read_text().splitlines()
        self.assertEqual(words[:5], ["release", "create", "v1.2.3", "--repo=Shop/Nacre", "--verify-tag"])
        self.assertCountEqual([Path(word) for word in words if word.startswith("/")], self.download.iterdir())
        self.assertEqual(self.tags(), ["1.2.3", "latest"])
        for architecture, processor in ARCHITECTURES.items():
            pulled = ["--pull-always", f"--creds={USER}:{TOKEN}", f"--arch={architecture}"]
            container = self.buildah("from", *pulled, f"{REGISTRY}/shop/nacre:1.2.3")
            output = self.buildah("run", "--isolation=chroot", container, "nacre")
            self.assertEqual(output, f"{processor} on {architecture}")

    def test_a_failed_run_can_be_repeated_but_a_finished_one_cannot(self):
        self.assertRaisesRegex(Failed, "HTTP 502", self.publish, GH_FAULT="create")
        self.publish()
        shutil.rmtree(self.home / REGISTRY)
        self.assertRaisesRegex(Failed, "already has the release v1.2.3", self.publish)
        self.assertEqual(self.tags(), [])

    def test_nothing_is_published_after_a_fault(self):
        self.assertRaisesRegex(Failed, "needs nacre-1.2.4-x86_64-linux.tar.gz", self.publish, "v1.2.4")
        self.assertRaisesRegex(Failed, "GH_TOKEN is not set", self.publish, GH_TOKEN="")
        self.assertRaisesRegex(Failed, "can't tell whether v1.2.3 is released", self.publish, GH_FAULT="view")
        self.assertRaisesRegex(Failed, "'login'", self.publish, GH_TOKEN="wrong")
        (self.download / "nacre-junit-1.2.3.jar").write_text("another kit")
        self.assertRaisesRegex(Failed, "nacre-junit-1.2.3.jar: FAILED", self.publish)
        self.assertEqual((self.tags(), self.release.exists()), ([], False))
