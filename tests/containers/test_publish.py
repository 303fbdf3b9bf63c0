"""Checks the workflows, and runs conf/publish with buildah against a registry on loopback.

That registry also has the base of the image, for both architectures. Each base only has a shell of this machine, so no
emulator is needed. The binaries are scripts, and so is gh. The class `Rules` also has a script for buildah, so it only
needs Python.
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
# This buildah notes the tag of each push.
BUILDAH = """#!/bin/sh
[ "$1" != "$BUILDAH_FAULT" ] || exit 1
for last; do :; done
[ "$2" != push ] || echo "${last##*:}" >>"$HOME/pushed"
"""


def write_script(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    file.chmod(0o755)


def release(tag, **marks):
    return {"tagName": tag, "isDraft": False, "isPrerelease": False, "isLatest": False, "assets": [], **marks}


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


class WithGitHub(unittest.TestCase):
    def setUp(self):
        self.home = Path(tempfile.mkdtemp())
        self.download = self.home / "download"
        self.env = {**os.environ, "HOME": str(self.home), "PATH": f"{self.home}/bin:{os.environ['PATH']}"}
        self.env |= {"GITHUB_REPOSITORY": "Shop/Nacre", "GITHUB_ACTOR": USER, "GH_TOKEN": TOKEN}
        write_script(self.home / "bin/gh", Path(__file__).with_name("gh.py").read_text())
        self.set_releases()
        self.make_files("1.2.3")

    def make_files(self, version):
        shutil.rmtree(self.download, ignore_errors=True)
        self.download.mkdir()
        for processor in ARCHITECTURES.values():
            name = f"nacre-{version}-{processor}-linux"
            write_script(self.home / name / "nacre", f"#!/bin/sh\necho {processor} on $BASE\n")
            with tarfile.open(self.download / f"{name}.tar.gz", "w:gz") as archive:
                archive.add(self.home / name, name)
        (self.download / f"nacre-junit-{version}.jar").write_text("a kit")
        run("sh", "-c", f"cd {self.download} && sha256sum nacre-* > SHA256SUMS")

    def set_releases(self, *releases):
        (self.home / "releases.json").write_text(json.dumps(releases))

    def releases(self):
        return json.loads((self.home / "releases.json").read_text())

    def publish(self, tag="v1.2.3", **variables):
        return run("conf/publish", "--tag", tag, "--registry", REGISTRY, self.download, env=self.env | variables)

    def complete(self, tag="v1.2.3", **marks):
        """Returns the published release that has all files."""
        files = sorted(file.name for file in self.download.glob("nacre-*"))
        return release(tag, assets=[*files, "SHA256SUMS"], **marks)


class Rules(WithGitHub):
    def setUp(self):
        super().setUp()
        write_script(self.home / "bin/buildah", BUILDAH)
        self.pushed = self.home / "pushed"
        self.pushed.touch()

    def check(self, version, earlier, tags, **marks):
        """Publishes a version after the `earlier` releases, and expects these tags of the image and these marks."""
        self.set_releases(*earlier)
        self.make_files(version)
        self.pushed.write_text("")
        self.publish(f"v{version}")
        new, *others = self.releases()
        self.assertEqual(self.pushed.read_text().split(), tags)
        self.assertEqual(new, self.complete(f"v{version}", **marks))
        self.assertEqual(others, [one | {"isLatest": False} if new["isLatest"] else one for one in earlier])

    def test_the_highest_final_version_is_the_latest(self):
        self.check("0.8.0", [], ["0.8.0", "latest"], isLatest=True)
        self.check("0.10.0", [release("v0.9.0", isLatest=True)], ["0.10.0", "latest"], isLatest=True)
        self.check("0.9.0", [release("v0.9.0-rc.1", isPrerelease=True)], ["0.9.0", "latest"], isLatest=True)

    def test_a_pre_release_is_marked_and_is_never_the_latest(self):
        for earlier in ([], [release("v0.8.0", isLatest=True)]):
            self.check("0.9.0-rc.1", earlier, ["0.9.0-rc.1"], isPrerelease=True)

    def test_a_patch_of_an_older_line_is_not_the_latest(self):
        self.check("0.7.1", [release("v0.8.0", isLatest=True), release("v0.7.0")], ["0.7.1"])
        self.check("0.9.1", [release("v0.10.0", isLatest=True), release("v0.9.0")], ["0.9.1"])

    def test_the_highest_version_counts_beyond_the_first_page(self):
        patches = [release(f"v0.7.{patch}") for patch in range(150, 0, -1)]
        self.check("0.7.151", [*patches, release("v0.8.0", isLatest=True)], ["0.7.151"])

    def test_drafts_pre_releases_and_other_tags_do_not_count(self):
        others = [release("v2.0.0", isDraft=True), release("v3.0.0", isPrerelease=True)]
        others += map(release, ("v4.0.0-rc.1", "nightly", "v5", "v6.0.0.1", "chart-v7.0.0"))
        self.check("0.8.0", others, ["0.8.0", "latest"], isLatest=True)

    def test_a_run_replaces_the_draft_of_a_killed_one(self):
        self.assertRaisesRegex(Failed, "SIGKILL", self.publish, GH_FAULT="upload")
        self.assertEqual([(one["isDraft"], len(one["assets"])) for one in self.releases()], [(True, 1)])
        self.publish()
        self.assertEqual(self.releases(), [self.complete(isLatest=True)])

    def test_all_drafts_of_the_tag_go_and_no_others(self):
        draft, other = release("v1.2.3", isDraft=True), release("v1.2.4", isDraft=True)
        self.set_releases(draft, other, draft)
        self.publish()
        self.assertEqual(self.releases(), [self.complete(isLatest=True), other])

    def test_a_published_release_and_its_image_stay(self):
        final, draft = release("v1.2.3"), release("v1.2.3", isDraft=True)
        later = [release(f"v1.3.{patch}") for patch in range(150)]
        for releases in ([final], [release("v1.2.3", isPrerelease=True)], [draft, final], [*later, final]):
            self.set_releases(*releases)
            self.assertRaisesRegex(Failed, "already has the release v1.2.3", self.publish)
            self.assertEqual((self.pushed.read_text(), self.releases()), ("", releases))

    def test_a_fault_leaves_the_draft_and_pushes_nothing(self):
        draft = release("v1.2.3", isDraft=True)
        self.set_releases(draft)
        self.assertRaisesRegex(Failed, "'build'", self.publish, BUILDAH_FAULT="build")
        self.assertRaisesRegex(Failed, "'login'", self.publish, BUILDAH_FAULT="login")
        for command in ("list", "delete"):
            self.assertRaisesRegex(Failed, "HTTP 502", self.publish, GH_FAULT=command)
        (self.download / "nacre-junit-1.2.3.jar").write_text("another kit")
        self.assertRaisesRegex(Failed, "nacre-junit-1.2.3.jar: FAILED", self.publish)
        self.assertEqual((self.pushed.read_text(), self.releases()), ("", [draft]))


class Publishing(WithGitHub):
    def setUp(self):
        super().setUp()
        run("ip", "link", "set", "lo", "up")
        (self.home / "registries.conf").write_text(REGISTRIES)
        self.env["CONTAINERS_REGISTRIES_CONF"] = str(self.home / "registries.conf")
        storage = f"--root={self.home}/root --runroot={self.home}/run --storage-driver=vfs"
        write_script(self.home / "bin/buildah", f'#!/bin/sh\nexec {shutil.which("buildah")} {storage} "$@"\n')
        self.tls = {"certificate": str(self.home / "certificate.pem"), "key": str(self.home / "key.pem")}
        names = ["-subj", "/CN=registry", "-addext", "subjectAltName=IP:127.0.0.1"]
        files = ["-out", self.tls["certificate"], "-keyout", self.tls["key"]]
        run("openssl", "req", "-x509", "-nodes", "-newkey", "rsa:2048", *names, *files)
        self.env["SSL_CERT_FILE"] = self.tls["certificate"]
        (self.home / "users").write_text(USERS)
        self.serve(REGISTRY, auth={"htpasswd": {"realm": "test", "path": str(self.home / "users")}})
        self.serve(BASES)
        self.push_bases()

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

    def tags(self):
        return sorted(tag.name for tag in (self.home / REGISTRY).glob("**/_manifests/tags/*"))

    def test_it_publishes_all_files_and_an_image_for_each_architecture(self):
        self.assertNotIn(TOKEN, self.publish())
        self.assertEqual(self.releases(), [self.complete(isLatest=True)])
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
        self.assertRaisesRegex(Failed, "HTTP 502", self.publish, GH_FAULT="list")
        self.assertRaisesRegex(Failed, "'login'", self.publish, GH_TOKEN="wrong")
        (self.download / "nacre-junit-1.2.3.jar").write_text("another kit")
        self.assertRaisesRegex(Failed, "nacre-junit-1.2.3.jar: FAILED", self.publish)
        self.assertEqual((self.tags(), self.releases()), ([], []))
