"""Upgrades the Debian package from 0.7.0 and 0.8.0, in a container with systemd.

The test's own network is the other machine.
cargo-deb would need a build of each release. So `dpkg-deb` packs the assets and scripts that Cargo.toml names.
"""

import os
import runpy
import shutil
import socket
import tempfile
import unittest
from pathlib import Path

import programs
import tomllib
from shell import ROOT, eventually, run

RELEASE_0_7_0 = programs.Release("59e1c34", 5)
RELEASE_0_8_0 = programs.Release("9293003", 6)
NODE, OTHER = "192.0.2.10", "192.0.2.20"
# cargo-deb adds these commands, and some that enable the unit. They restart the node after a stopped upgrade too.
OF_CARGO_DEB = {
    "postinst": """systemctl daemon-reload
        if [ -n "$2" ]; then action=restart; else action=start; systemctl enable nacre; fi
        deb-systemd-invoke $action nacre.service || true""",
    "prerm": """if [ "$1" = remove ]; then deb-systemd-invoke stop nacre.service; fi""",
}
INSTALL = "dpkg --install --force-confold"
PASSWORD = "NACRE_AUTH_ADMIN_PASSWORD=correct-horse-battery"
IDENTITY = "NACOS_CORE_AUTH_SERVER_IDENTITY_KEY=nacre-node NACOS_CORE_AUTH_SERVER_IDENTITY_VALUE=0123456789abcdef"
TOKEN_KEY = "NACOS_CORE_AUTH_DEFAULT_TOKEN_SECRET_KEY=VGhpcyBrZXkgb25seSBzaWducyB0b2tlbnMgaW4gdGVzdHMgb2YgcGFja2FnZXMu"
LIST = "ns/instance/list?serviceName=orders"
PROPERTIES = "/etc/nacre/application.properties"
FOR_PEOPLE = "NACOS_AUTH_CONSOLE_ENABLE=true NACOS_AUTH_ADMIN_ENABLE=true"
OTHER_NETWORKS = "NACRE_AUTH_ANONYMOUS_FROM=10.0.0.0/8,192.0.2.0/28,::/0"
KEY = "/etc/nacre/secrets.key"
MAKE_KEY = "head --bytes=32 /dev/urandom | base64"


def pack(source, program, package):
    """Packs the program with the files of a source tree."""
    manifest = tomllib.loads((source / "Cargo.toml").read_text())["package"]
    deb, root = manifest["metadata"]["deb"], Path(tempfile.mkdtemp(), "root")
    (root / "DEBIAN").mkdir(parents=True)
    for file, folder, mode in [*deb["assets"], ("conf/nacre.service", "lib/systemd/system/", "644")]:
        origin = program if file.startswith("target/") else source / file
        run("install", "-D", f"--mode={mode}", origin, root / folder / Path(file).name)
    for name in ("preinst", "postinst", "prerm", "postrm"):
        own = source / deb["maintainer-scripts"] / name
        text = own.read_text() if own.exists() else "#!/bin/sh\nset -e\n#DEBHELPER#\n"
        assert "#DEBHELPER#" in text, f"cargo-deb would refuse {own}"
        (root / "DEBIAN" / name).write_text(text.replace("#DEBHELPER#", OF_CARGO_DEB.get(name, "")))
        (root / "DEBIAN" / name).chmod(0o755)
    (root / "DEBIAN/conffiles").write_text("".join(f"{file}\n" for file in deb["conf-files"]))
    fields = f"Package: nacre\nVersion: {manifest['version']}-1\nArchitecture: all\nMaintainer: -\nDescription: -\n"
    (root / "DEBIAN/control").write_text(fields)
    run("dpkg-deb", "--build", "-Znone", root, package)
    shutil.rmtree(root)


def call(method, path):
    """Sends a request from the other machine, and returns its status. The node closes the connection first."""
    with socket.create_connection((NODE, 8848), 10) as connection:
        connection.sendall(f"{method} /nacos/v1/{path} HTTP/1.1\r\nHost: {NODE}\r\nConnection: close\r\n\r\n".encode())
        return int(connection.makefile("rb").read().split()[1])


class Package(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = Path(tempfile.mkdtemp())
        for version, old in [("0.7.0", RELEASE_0_7_0), ("0.8.0", RELEASE_0_8_0)]:
            source = Path(tempfile.mkdtemp())
            run("git", "-c", "safe.directory=*", "archive", f"--output={source}/tar", old.commit, "conf", "Cargo.toml")
            run("tar", "--extract", f"--file={source}/tar", f"--directory={source}")
            pack(source, old.program(), folder / f"{version}.deb")
        pack(ROOT, os.environ["SERVER_BIN"], folder / "new.deb")
        run("mount", "-t", "tmpfs", "run", "/run")
        system = Path(run("bash", "tests/runner/debian").strip())
        cls.machine = runpy.run_path(ROOT / "tests/guides/container.py")["Container"](folder, system)
        cls.addClassCleanup(cls.machine.close)
        run("ip", *f"link add other up type veth peer name eth0 netns {cls.machine.leader()}".split())
        run("ip", "addr", "add", f"{OTHER}/24", "dev", "other")
        inside = ["nsenter", f"--target={cls.machine.leader()}", "--net", "ip", "-batch", "-"]
        run(*inside, input=f"link set eth0 up\naddr add {NODE}/24 dev eth0")

    def sh(self, script):
        code, output = self.machine.run(script)
        self.assertEqual(code, 0, f"{script}\n{output}\n{self.machine.run('journalctl -u nacre -n 15')[1]}")
        return output

    def tearDown(self):
        self.sh("""dpkg --purge nacre; systemctl reset-failed
            rm -rf /etc/nacre /etc/default/nacre /etc/systemd/system/nacre.service.d /var/lib/{,private/}nacre""")

    def install_old(self, variables="", peer=None, version="0.7.0"):
        self.add(variables)
        if peer:
            self.sh(f"mkdir /etc/nacre; printf '%s\\n' {NODE}:8848 {peer} > /etc/nacre/cluster.conf")
        self.sh(f"{INSTALL} {version}.deb; systemctl is-active nacre")

    def add(self, variables):
        self.sh(f"printf '%s\\n' {variables} >> /etc/default/nacre")

    def connect(self, port=8848):
        self.addCleanup(socket.create_connection((NODE, port), 10).close)

    def check_stopped(self, reason, variables=""):
        """Checks that the upgrade names the reason, and leaves the old package and its process as they were."""
        state = "dpkg-query --show --showformat='${Status} ${Version}' nacre; systemctl show -p MainPID nacre"
        before = self.sh(state)
        code, output = self.machine.run(f"{variables} {INSTALL} new.deb")
        self.assertNotEqual(code, 0, output)
        self.assertRegex(output, f"(?s){reason}")
        self.assertEqual(self.sh(state), before)
        self.sh("test ! -e /usr/sbin/policy-rc.d")

    def check_upgraded(self, variables=""):
        self.sh(f"{variables} {INSTALL} new.deb; systemctl is-active nacre")
        self.assertNotRegex(self.sh("/proc/$(systemctl show --value -p MainPID nacre)/exe -V"), r"nacre 0\.[78]\.")

    def test_a_connected_client_on_another_machine_needs_its_network(self):
        self.install_old("NACRE_AUTH_ANONYMOUS_FROM=")
        self.connect(9848)
        self.check_stopped(rf"clients on other machines \({OTHER}\).*NACRE_AUTH_ANONYMOUS_FROM=")
        self.add("NACRE_AUTH_ANONYMOUS_FROM=192.0.2.0/24")
        self.check_upgraded()
        self.assertEqual(call("GET", LIST), 200)

    def test_a_client_without_a_lasting_connection_is_found_by_its_instance(self):
        self.install_old()
        self.assertEqual(call("POST", f"ns/instance?serviceName=orders&ip={OTHER}&port=80"), 200)
        self.check_stopped("clients on other machines")
        self.sh("echo nacos.core.auth.enabled=false >> /etc/nacre/application.properties")
        self.check_upgraded()
        self.assertEqual(call("GET", LIST), 200)

    def test_local_clients_and_health_probes_need_no_step(self):
        self.install_old()
        self.assertEqual(call("GET", "console/health/readiness"), 200)
        self.sh("curl -X POST '127.0.0.1:8848/nacos/v1/ns/instance?serviceName=orders&ip=192.0.2.30&port=80'")
        self.sh(f"exec 3<>/dev/tcp/127.0.0.2/8848 4<>/dev/tcp/{NODE}/9848 5<>/dev/tcp/::1/8848; {INSTALL} new.deb")
        self.assertEqual(call("GET", LIST), 403)

    def test_a_decision_counts_in_each_place(self):
        drop_in = "mkdir -p /etc/systemd/system/nacre.service.d; cd $_; printf '%s\\n' [Service]"
        for decision in [
            f"{drop_in} 'Environment=\"A=b c\" NACOS_AUTH_ENABLE=false' > own.conf",
            f"{drop_in} ExecStart= 'ExecStart=nacre --home /var/lib/nacre --auth' > own.conf",
            f"{drop_in} EnvironmentFile=/run/own > own.conf; echo NACRE_AUTH_ANONYMOUS_FROM={OTHER} > /run/own",
            "printf 'NACOS_AUTH_%s_ENABLE=true\\n' CONSOLE ADMIN > /etc/default/nacre",
        ]:
            with self.subTest(decision):
                self.tearDown()
                self.install_old()
                self.connect()
                self.sh(decision)
                self.check_upgraded()

    def test_a_check_that_cannot_be_made_does_not_stop_the_upgrade(self):
        self.install_old()
        self.connect()
        # The old binary refuses this property, so it prints no settings.
        self.sh("echo nacre.auth.anonymous-from=192.0.2.0/24 >> /etc/nacre/application.properties")
        self.check_upgraded()
        self.assertEqual(call("GET", LIST), 200)

    def test_authentication_that_got_lost_needs_a_decision(self):
        self.install_old(f"NACOS_AUTH_ENABLE=true {PASSWORD}")
        self.sh(": > /etc/default/nacre; systemctl restart nacre")
        self.connect()
        self.check_stopped("has had authentication")
        self.add("NACOS_CORE_AUTH_ENABLED=false")
        self.check_upgraded()
        self.assertEqual(call("GET", LIST), 200)

    def test_an_undecided_member_needs_a_step_if_a_peer_is_on_another_machine(self):
        self.install_old(peer=f"{OTHER}:8848")
        self.check_stopped(rf"peers on other machines \({OTHER}:8848\)")
        self.add("NACRE_AUTH_ANONYMOUS_FROM=192.0.2.0/24")
        self.check_upgraded()
        self.tearDown()
        self.install_old(peer=f"{NODE}:8850")
        self.check_upgraded()

    def test_a_member_with_authentication_needs_an_identity(self):
        self.install_old(f"NACOS_AUTH_CONSOLE_ENABLE=true NACOS_AUTH_ADMIN_ENABLE=true {TOKEN_KEY}", f"{OTHER}:8848")
        self.check_stopped("no usable server identity.*NACRE_CLUSTER_CHECK_PEERS=false")
        self.add("NACOS_AUTH_IDENTITY_KEY=serverIdentity NACOS_AUTH_IDENTITY_VALUE=security")
        self.check_stopped("no usable server identity")
        self.add(f"{IDENTITY} NACRE_CLUSTER_CHECK_PEERS=false")
        self.check_upgraded()

    def test_a_member_without_peers_needs_no_identity(self):
        self.install_old(f"NACOS_AUTH_ENABLE=true NACOS_MEMBER_LIST={NODE}:8848 {TOKEN_KEY}")
        self.check_upgraded()

    def test_the_public_password_needs_a_step_even_at_a_stopped_node(self):
        for step in (PASSWORD, "NACRE_AUTH_ALLOW_PUBLIC_SECRETS=true", "NACOS_AUTH_ENABLE=false"):
            with self.subTest(step):
                self.tearDown()
                self.install_old("NACOS_AUTH_ENABLE=true NACRE_AUTH_ADMIN_PASSWORD=nacos")
                self.sh("systemctl stop nacre; echo NACOS_AUTH_ENABLE=true > /etc/default/nacre")
                self.check_stopped("has the password nacos")
                self.add(step)
                self.check_upgraded()

    def test_another_password_needs_no_step(self):
        self.install_old("NACOS_AUTH_ENABLE=true")
        self.connect()
        self.check_upgraded()

    def test_a_list_that_0_7_0_has_ignored_must_have_the_clients(self):
        self.install_old(OTHER_NETWORKS)
        self.connect()
        self.check_stopped(rf"leave out clients on other machines \({OTHER}\)")
        self.add("NACRE_AUTH_ANONYMOUS_FROM=192.0.2.16/28")
        self.check_upgraded()

    def test_a_list_that_had_no_effect_must_have_the_clients_or_go(self):
        for step in ("NACRE_AUTH_ANONYMOUS_FROM=fd00::/8,192.0.2.16/28", "NACRE_AUTH_ANONYMOUS_FROM="):
            with self.subTest(step):
                self.tearDown()
                self.install_old(f"NACOS_AUTH_ENABLE=false {OTHER_NETWORKS}", version="0.8.0")
                self.connect(9848)
                # No login helps at a node without authentication.
                self.check_stopped(rf"other machines \({OTHER}\). Add their networks", "NACRE_CLIENTS_HAVE_LOGINS=true")
                self.add(step)
                self.check_upgraded()
                self.assertEqual(call("GET", LIST), 200)

    def test_the_operator_can_say_that_the_clients_outside_of_the_list_have_logins(self):
        self.install_old(f"{FOR_PEOPLE} {OTHER_NETWORKS}", version="0.8.0")
        self.connect()
        self.check_stopped(rf"\({OTHER}\).*NACRE_CLIENTS_HAVE_LOGINS=true")
        self.check_upgraded("NACRE_CLIENTS_HAVE_LOGINS=true")
        self.assertEqual(call("GET", LIST), 403)

    def test_a_list_needs_no_step_if_it_changes_nothing_for_a_caller(self):
        for variables, peer in [
            ("", None),
            ("NACOS_AUTH_ENABLE=true", None),
            (f"NACOS_AUTH_ENABLE=false NACRE_TRUSTED_PROXIES={OTHER}", None),
            ("NACOS_AUTH_ENABLE=false", f"{OTHER}:8848"),
        ]:
            with self.subTest(variables, peer=peer):
                self.tearDown()
                self.install_old(f"{variables} {OTHER_NETWORKS}", peer, "0.8.0")
                self.connect()
                self.check_upgraded()

    def test_authentication_that_0_8_0_has_kept_needs_no_step(self):
        self.install_old(f"NACOS_AUTH_ENABLE=true {PASSWORD}", version="0.8.0")
        self.sh(f"echo {OTHER_NETWORKS} > /etc/default/nacre; echo server.ssl.client-auth=need >> {PROPERTIES}")
        self.connect()
        self.check_upgraded()

    def test_settings_that_forbid_plain_text_need_a_decision(self):
        self.install_old(version="0.8.0")
        for lines, variables, name in [
            ("server.ssl.enabled = On\r", "", "server.ssl.enabled"),
            ("server.ssl.keyStore: a.p12", "", "server.ssl.key-store"),
            ("server.ssl.enabled=false", "SERVER_SSL_ENABLED=true", "server.ssl.enabled"),
            ("", "JAVA_OPT=-Dserver.ssl.bundle=a", "server.ssl.bundle"),
            ("nacos.remote.server.rpc.tls.compatibility=false", "", "nacos.remote.server.rpc.tls.compatibility"),
        ]:
            with self.subTest(lines, variables=variables):
                self.sh(f"echo '{lines}' > {PROPERTIES}; echo '{variables}' > /etc/default/nacre")
                self.check_stopped(rf"plain text \({name}\).*NACRE_TLS_REQUIRED=false")
        self.add("NACRE_TLS_REQUIRED=false")
        self.check_upgraded()

    def test_settings_for_tls_that_demand_nothing_need_no_step(self):
        for lines in [
            "#server.ssl.enabled=true\nserver.ssl.key-store=\nserver.ssl.bundle=${BUNDLE:}",
            "server.ssl.enabled=true\nserver.ssl.enabled=false\nserver.ssl.key-store=a\nserver.ssl.client-auth=need",
            "nacos.remote.server.rpc.tls.enable=${TLS:false}\nnacos.remote.server.rpc.tls.compatibility=false",
            "nacos.remote.peer.rpc.tls.compatibility=false\nserver.ssl.client-auth=want",
        ]:
            with self.subTest(lines):
                self.tearDown()
                self.install_old(version="0.8.0")
                self.sh(f"echo '{lines}' > {PROPERTIES}")
                self.check_upgraded()

    def test_a_demand_for_tls_between_members_needs_a_decision(self):
        self.install_old("NACOS_AUTH_ENABLE=false", f"{OTHER}:8848", "0.8.0")
        for line in ("compatibility=false", "mutualAuthEnable=true"):
            self.sh(f"echo nacos.remote.peer.rpc.tls.{line} > {PROPERTIES}")
            self.check_stopped("demand TLS of peers.*NACRE_CLUSTER_TLS_REQUIRED=false")
        self.add("NACRE_CLUSTER_TLS_REQUIRED=false")
        self.check_upgraded()

    def test_a_demand_for_certificates_of_clients_needs_authentication(self):
        self.install_old(FOR_PEOPLE, version="0.8.0")
        for line in ("server.ssl.client-auth=need", "nacos.remote.server.rpc.tls.mutualAuthEnable=true"):
            self.sh(f"echo {line} > {PROPERTIES}")
            self.check_stopped(rf"certificates of clients \({line.partition('=')[0]}\)")
        self.add("NACOS_CORE_AUTH_ENABLED=true")
        self.check_upgraded()

    def test_an_ignored_token_key_needs_a_step_if_it_is_unusable(self):
        self.install_old(FOR_PEOPLE, version="0.8.0")
        self.add("NACOS_AUTH_TOKEN=short")
        self.check_stopped("unusable key for tokens.*NACOS_AUTH_TOKEN")
        self.add(f"NACOS_AUTH_TOKEN={TOKEN_KEY.partition('=')[2]}")
        self.check_upgraded()

    def check_closed(self):
        for file in ("/etc/nacre/application.properties", KEY, "/etc/default/nacre", "/var/lib/nacre/logs"):
            self.sh(f"test -e {file}; runuser --user=nobody -- test ! -r {file}")

    def check_settings_are_read(self, port):
        self.sh(f"echo server.port={port} >> /etc/nacre/application.properties; systemctl restart nacre")
        eventually(lambda: self.sh(f"curl --silent 127.0.0.1:{port}/nacos/v1/console/health/readiness") == "OK")
        self.sh("systemctl reload nacre")

    def test_a_new_installation_is_closed_to_other_users(self):
        self.check_upgraded()
        self.check_closed()
        self.check_settings_are_read(8850)
        self.sh("dpkg --purge nacre; test ! -e /etc/default/nacre; test ! -e /etc/systemd/system/nacre.service.d")

    def test_an_upgrade_closes_the_settings_and_a_downgrade_still_reads_them(self):
        self.install_old(PASSWORD)
        self.check_upgraded()
        self.check_closed()
        self.sh(f"{INSTALL} 0.7.0.deb")
        self.check_settings_are_read(8850)
        self.sh("dpkg --purge nacre; test -s /etc/default/nacre")

    def set_secret(self):
        self.sh("echo open-sesame | nacre values set password --secret")
        fields = "dataId=a.txt&group=A&content=${nacre.value.password}"
        self.sh(f"curl --fail 127.0.0.1:8848/nacos/v1/cs/configs -d '{fields}'")

    def has_secret(self):
        return self.sh("curl --silent '127.0.0.1:8848/nacos/v1/cs/configs?dataId=a.txt&group=A'") == "open-sesame"

    def test_a_secret_needs_no_step_and_survives_a_reinstallation_and_a_purge(self):
        self.check_upgraded()
        self.set_secret()
        key = self.sh(f"cat {KEY}")
        for step in ("true", "dpkg --remove nacre", "dpkg --purge nacre"):
            self.sh(step)
            self.check_upgraded()
            self.assertEqual(self.sh(f"cat {KEY}"), key, step)
            self.assertTrue(self.has_secret(), step)

    def test_a_reader_of_the_settings_can_check_them_but_gets_no_key(self):
        self.check_upgraded()
        reader = "runuser --user=nobody --group=nacre-settings --"
        self.sh(f"{reader} test -r /etc/nacre/application.properties; {reader} test ! -r {KEY}")
        self.sh("mkdir -p /tmp/home; ln -sfT /etc/nacre /tmp/home/conf")
        self.sh(f"{reader} nacre --home /tmp/home --check-config")
        self.sh("nacre --home /var/lib/nacre --check-config; nacre store verify /var/lib/nacre/data")

    def test_a_new_key_takes_over_from_the_old_one(self):
        self.check_upgraded()
        self.set_secret()
        self.sh(f'sed -i "1i $({MAKE_KEY})" {KEY}; systemctl restart nacre; nacre values reseal')
        self.sh(f"sed -i 2d {KEY}; systemctl restart nacre")
        self.assertTrue(self.has_secret())

    def test_a_key_that_was_there_before_the_package_is_used(self):
        key = self.sh(f"mkdir /etc/nacre; umask 077; {MAKE_KEY} | tee {KEY}")
        self.check_upgraded()
        self.assertEqual(self.sh(f"cat {KEY}"), key)
        self.set_secret()

    def test_a_link_to_a_missing_key_stays(self):
        self.sh(f"mkdir /etc/nacre; ln -s /mnt/key {KEY}")
        self.check_upgraded()
        self.sh(f"test -L {KEY}; test ! -e {KEY}")

    def test_an_own_key_file_wins_and_an_own_key_adds(self):
        self.check_upgraded()
        self.set_secret()
        own, drop_in = "/etc/nacre/own.key", "/etc/systemd/system/nacre.service.d/own.conf"
        key = self.sh(f"{MAKE_KEY} | tee {own}").strip()
        properties, variables = PROPERTIES, "/etc/default/nacre"
        for file, text, uses_package_key in [
            (properties, f"nacre.secrets.key-file={own}", False),
            (properties, f"  nacre.secrets.keyFile : {own}", False),
            (variables, f"NACRE_SECRETS_KEY_FILE={own}", False),
            (variables, f"JAVA_OPT=-Dnacre.secrets.key-file={own}", False),
            (drop_in, f"[Service]\nEnvironment=NACRE_SECRETS_KEY_FILE={own}", False),
            (properties, f"#nacre.secrets.key-file={own}\nnacre.secrets.key-file= \r", True),
            (properties, f"nacre.secrets.key={key}", True),
            (variables, f"NACRE_SECRETS_KEY={key}", True),
        ]:
            with self.subTest(text):
                self.sh(f"truncate --size=0 {properties} {variables} {drop_in}; echo '{text}' > {file}")
                self.sh("systemctl daemon-reload; systemctl reset-failed; systemctl restart nacre")
                self.assertEqual(self.has_secret(), uses_package_key)
