"""Makes the test data of the latest release with its real program: python3 -B tests/upgrade/make_data.py

The script writes three archives to tests/upgrade/data/COMMIT/, which tests/it/upgrade.rs opens. For a format level N
that no release has yet, `make_data.py --unreleased PROGRAM` writes them to tests/upgrade/data/level-N/, or with
`--name` elsewhere. Such a folder is named in `UNRELEASED` in that test, and it stays when the level is released. The
data of an earlier release never change, and the commit that added them has the script that made them.

    stopped.tar.gz   A single node was stopped with SIGTERM.
    killed.tar.gz    A single node was killed right after it had acknowledged writes.
    cluster.tar.gz   Three members were killed. The last one was killed earlier, and missed Raft entries of all kinds.

Each archive contains these files:

    node0/, ...              the data folder of each node
    backup.jsonl             the result of `nacre store export` for the first node
    backups/                 the last timed backup of the first node, from 0.3.0 on; it may lack the namespace `last`
    paused-backups/          a backup of its earlier series, from 0.4.0 on
    application.properties   the settings of the nodes
    expected.json            the first node's answers and journal, passwords, tokens, and steps of overrides.py

From 0.6.0 on, a fourth archive, dismissed.tar.gz, has only the folder `data` of a member that was removed from its
cluster and then killed. tests/it/cluster/raft/lost.rs opens it.

From 0.7.0 on, troubles-stopped.tar.gz and troubles-killed.tar.gz have a single node after the story of troubles.py.
They contain no backups and no answers.

From 0.8.0 on, there are three more archives. The folders of the same names in tests/upgrade/data/ have such data from
before that release.

    access.tar.gz     A single node was killed after the story of access.py.
    verdicts.tar.gz   A single node was killed after the story of verdicts.py.
    restored.tar.gz   It has the `data` of a node that was restored, and then wrote a regular and five interim
                      `backups`. In `interrupted`, a restore of the latest one was killed while it moved the old files
                      aside. This needs strace.

From 0.9.0 on, emptied.tar.gz has the `data` of a node that had lost its disk and then deleted a user, and the `backups`
of the lost store. `--unreleased PROGRAM --emptied` writes only this archive. It needs /dev/shm as a second disk.

A token is valid for ten years and the history of configurations is kept for a hundred, which is the most that a node
allows. All keys and passwords exist only for tests.
"""

import argparse
import base64
import contextlib
import json
import re
import shutil
import subprocess
import tarfile
import tempfile
import time
from pathlib import Path

import access
import content
import java
import outsiders
import overrides
import side_files
import troubles
import verdicts
from content import EARLY, EPHEMERAL, LATE, NAMESPACES
from nodes import Failure, eventually, start, temporary_nodes, that, wait_up
from programs import HERE, Release, releases

# The Raft log remembers these ports. They lie below those that tests use, so a node never calls one of another test.
PORTS = (10101, 10102, 10103)
PROPERTIES = f"""\
nacos.core.auth.enabled=true
nacos.core.auth.default.token.expire.seconds={10 * 365 * 24 * 3600}
nacos.naming.empty-service.auto-clean=false
nacos.config.retention.days=36500
nacre.configurations.quota-bytes=256KB
"""
# A single node generates the key of its tokens, but members must share one.
SHARED_KEY = base64.b64encode(b"This key only signs tokens in tests of upgrades.").decode()
# No archive has this key, as no data folder or backup has one.
SECRETS_KEY = (Path(__file__).parent / "secrets-key.txt").read_text().strip()
CLUSTER_PROPERTIES = f"""{PROPERTIES}\
nacos.core.auth.default.token.secret.key={SHARED_KEY}
nacos.core.auth.server.identity.key=upgrade-test
nacos.core.auth.server.identity.value=members-of-the-upgrade-test
"""
# Subscriptions are stored, and ephemeral instances are replicated, some time after the answer.
SETTLE_S = 3


def log_in(nodes):
    answer = nodes[0].call("POST", "auth/login", username="nacos", password=content.ADMIN_PASSWORD)
    for node in nodes:
        node.token = json.loads(answer)["accessToken"]


def record(node, questions):
    return {question: json.loads(node.send("GET", question)) for question in questions}


def fill(release, program, nodes, stack, replace_eve):
    """Writes all data and returns the content of expected.json. The gRPC clients stay connected until `stack` ends."""
    first = nodes[0]
    start(nodes, program)
    eventually(log_in, nodes)
    content.create_agreed(first, EARLY)
    content.create_configurations(first, EARLY)
    content.create_instances(first, EARLY, EPHEMERAL)
    content.subscribe(first, EARLY)
    if len(nodes) == 1:
        side_files.register_at_the_reused_port(first, "former")
        first.stop()
        subprocess.run([program, "store", "compact", first.data], check=True)
        start(nodes, program)
        content.beat(first, EARLY)
        side_files.cause_a_takeover(first)
    content.create_instances(first, LATE, EPHEMERAL)
    content.set_health(nodes)
    content.let_an_instance_expire(first)
    side_files.cause_an_incident_and_a_miss(first)
    side_files.leave_one_unhealthy(first)
    side_files.fall_below_a_minimum(first)
    side_files.pause_the_series(first)
    content.stop_health_checks(first)
    clients = java.Clients(java.GRPC_VERSION, [first], content.CONNECTED, content.ADMIN_PASSWORD)
    content.connect(stack.enter_context(clients))
    clients.ask("persistent", "register", {"ip": "127.0.0.1", "port": 5, "ephemeral": False})
    clients = java.Clients(java.GRPC_VERSION, [first], overrides.SERVICE, content.ADMIN_PASSWORD)
    before = overrides.before_upgrade(release.level)
    overrides.perform(before, stack.enter_context(clients), nodes)
    steps = [overrides.step(before[-1]["hosts"]), *overrides.after_upgrade(release.level)]
    for namespace in NAMESPACES:
        content.change_instances(first, namespace, EPHEMERAL)
        content.subscribe(first, namespace)
    time.sleep(SETTLE_S)
    if len(nodes) > 1:
        nodes[-1].kill()
        wait_up(nodes[:-1])
    # The killed member may have been the leader. Unlike the later changes, these can be repeated.
    eventually(content.change_switches, first)
    content.create_agreed(first, LATE)
    for namespace in NAMESPACES:
        content.change_agreed(first, namespace)
    content.create_configurations(first, LATE)
    for namespace in NAMESPACES:
        content.change_configurations(first, namespace)
    of_level_5 = [content.exceed_quota(first), content.amend(first), content.roll_back(first), *content.vary(first)]
    of_level_6 = [*content.maintain(first), *content.refer(first)] if release.level >= 6 else []
    of_level_7 = content.guard(first) if release.level >= 7 else []
    if release.level >= 7:
        outsiders.grant_to_a_leaver(first, replace_eve)
    time.sleep(SETTLE_S)
    expected = {"token": first.token, "logins": content.logins(), "steps": steps, "outsiders": outsiders.log_in(first)}
    side_files.wait_for_ages(first)
    side_files.fill_the_backlog(first)
    expected["journal"] = side_files.entries(first)
    subscribers = record(first, content.questions_about_subscribers())
    that(all(answer["count"] == 2 for answer in subscribers.values()), f"subscribers are missing: {subscribers}")
    answers = record(first, [*content.questions(), *of_level_5, *of_level_6, *of_level_7])
    answers.update(record(first, content.questions_about_configurations(first)))
    answers.update(record(first, [content.write_last(first)]))
    return {**expected, "answers": answers, "subscribers": subscribers}


def without_owner(entry):
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def pack(release, name, folder, packed_as):
    file = HERE / "data" / release.commit / f"{name}.tar.gz"
    file.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(file, "w:gz") as archive:
        archive.add(folder, packed_as, filter=without_owner)
    print(f"{file.relative_to(HERE)}: {file.stat().st_size} bytes")


def make(release, program, name, directory_properties, replace_eve):
    ports, properties = (PORTS, CLUSTER_PROPERTIES) if name == "cluster" else (PORTS[:1], PROPERTIES)
    # The archive lacks the password property. Otherwise a node that has lost the user would create it again.
    unrecorded = f"nacre.auth.admin.password={content.ADMIN_PASSWORD}\n{directory_properties}{side_files.PROPERTIES}"
    with temporary_nodes(ports, properties + unrecorded) as nodes:
        with contextlib.ExitStack() as stack:
            expected = fill(release, program, nodes, stack, replace_eve)
            for node in nodes:
                if name == "stopped":
                    node.stop()
                else:
                    node.kill()
        folder = nodes[0].home / "archive"
        for node in nodes:
            shutil.copytree(node.data, folder / node.home.name)
        shutil.copytree(nodes[0].home / "backups", folder / "backups")
        shutil.copytree(nodes[0].home / "paused-backups", folder / "paused-backups")
        if name != "stopped":
            side_files.check_backlog(nodes[0])
        subprocess.run([program, "store", "export", nodes[0].data, folder / "backup.jsonl"], check=True)
        (folder / "application.properties").write_text(properties)
        (folder / "expected.json").write_text(json.dumps(expected, indent=1))
        pack(release, name, folder, ".")


def make_dismissed(release, program):
    with temporary_nodes(PORTS, "") as nodes:
        start(nodes, program)
        removed = nodes[-1]
        removed.call("POST", "cs/configs", dataId="kept", group="DEFAULT_GROUP", content="before")
        for node in nodes:
            (node.home / "conf/cluster.conf").write_text("".join(f"127.0.0.1:{port}\n" for port in PORTS[:-1]))
        eventually(check_dismissed, removed)
        time.sleep(SETTLE_S)
        removed.kill()
        pack(release, "dismissed", removed.data, "data")


def check_dismissed(node):
    try:
        answer = node.call("GET", "console/health/readiness")
    except Failure as failure:
        answer = str(failure)
    that("has gone on without this node" in answer, answer)


def make_troubles(release, program, end):
    properties = PROPERTIES + troubles.PROPERTIES
    with temporary_nodes(PORTS[:1], f"{properties}nacre.auth.admin.password={content.ADMIN_PASSWORD}") as nodes:
        [node] = nodes
        start(nodes, program)
        eventually(log_in, nodes)
        troubles.cause_an_outage(node)
        with contextlib.ExitStack() as stack:
            clients = java.Clients(java.GRPC_VERSION, nodes, content.CONNECTED, content.ADMIN_PASSWORD)
            troubles.fall_silent(node, stack.enter_context(clients), stack)
            troubles.register_from_another_machine(node)
            time.sleep(SETTLE_S)
            if end == "stopped":
                node.stop()
            else:
                node.kill()
        expected = {"token": node.token, "logins": {"nacos": content.ADMIN_PASSWORD}, "ended_s": int(time.time())}
        troubles.set_the_same_password(node, program)
        troubles.check_files(node)
        pack_story(release, f"troubles-{end}", node, properties, expected)


def make_access(release, program):
    with temporary_nodes(PORTS[:1], f"{PROPERTIES}nacre.auth.admin.password={content.ADMIN_PASSWORD}") as nodes:
        [node] = nodes
        start(nodes, program)
        cookies = access.end_one_of_two_sessions(node)
        eventually(log_in, nodes)
        access.add_an_instance_after_a_password(node)
        node.kill()
        expected = {"token": node.token, "logins": {"nacos": content.ADMIN_PASSWORD}, "cookies": cookies}
        pack_story(release, "access", node, PROPERTIES, expected)


def make_verdicts(release, program):
    with temporary_nodes(PORTS[:1], f"{PROPERTIES}nacre.auth.admin.password={content.ADMIN_PASSWORD}") as nodes:
        [node] = nodes
        start(nodes, program)
        eventually(log_in, nodes)
        verdicts.cause_all(node)
        time.sleep(SETTLE_S)
        node.kill()
        expected = {"token": node.token, "logins": {"nacos": content.ADMIN_PASSWORD}, "ended_s": int(time.time())}
        pack_story(release, "verdicts", node, PROPERTIES, expected)


def make_restored(release, program):
    def save(content):
        start(nodes, program)
        node.call("POST", "cs/configs", dataId="orders", group="G", content=content)
        node.stop()

    with temporary_nodes(PORTS[:1], "nacre.backup.dir=backups\nnacre.backup.every-ms=2592000000") as nodes:
        [node] = nodes
        restore = [program, "store", "restore", "--yes", "--home", node.home]
        save("before the restore")
        subprocess.run(restore, check=True)
        shutil.rmtree(node.home / "backups")
        for number in range(5):
            save(f"version {number}")
        folder = node.home / "archive"
        for name in ("data", "backups"):
            shutil.copytree(node.home / name, folder / name)
        node.configure("")
        save("after the backups")
        paths = [f"--trace-path={node.data / name}" for name in ("CURRENT", "tail")]
        killing = ["strace", "--output=/dev/null", *paths, "--inject=/^rename:signal=KILL:when=2"]
        subprocess.run([*killing, *restore, folder / "backups"], check=False)
        that((node.data / "restore.ready/old/CURRENT").exists(), "the restore was not killed in its middle")
        shutil.copytree(node.data, folder / "interrupted")
        pack(release, "restored", folder, ".")


def make_emptied(release, program):
    properties = f"nacos.core.auth.enabled=true\nnacre.auth.admin.password={content.ADMIN_PASSWORD}\n"
    with (
        tempfile.TemporaryDirectory(dir="/dev/shm") as backups,
        temporary_nodes(PORTS[:1], f"{properties}nacre.backup.dir={backups}") as nodes,
    ):
        [node] = nodes
        start(nodes, program)
        eventually(log_in, nodes)
        node.call("POST", "cs/configs", dataId="orders", group="G", content="lost")
        node.stop()
        folder = node.home / "archive"
        shutil.copytree(backups, folder / "backups")
        shutil.rmtree(node.data)
        old_token, node.token = node.token, None
        node.spawn(program)
        eventually(node.call, "GET", "console/health/readiness")
        with contextlib.suppress(Failure):
            node.call("GET", "ns/instance/list", serviceName="orders", accessToken=old_token)
        eventually(log_in, nodes)
        eventually(lambda: that("has older data" in node.call("GET", "status"), "there is no alert"))
        node.call("POST", "auth/users", username="leaver", password=content.ADMIN_PASSWORD)
        node.stop()
        start(nodes, program)
        node.call("DELETE", "auth/users", username="leaver")
        node.stop()
        shutil.copytree(node.data, folder / "data")
        (folder / "application.properties").write_text(properties)
        pack(release, "emptied", folder, ".")


def pack_story(release, name, node, properties, expected):
    """Packs the folder of a single node, without recorded answers."""
    folder = node.home / "archive"
    shutil.copytree(node.data, folder / node.home.name)
    (folder / "application.properties").write_text(properties)
    (folder / "expected.json").write_text(json.dumps({**expected, "answers": {}, "subscribers": {}}, indent=1))
    pack(release, name, folder, ".")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--unreleased", type=Path, metavar="PROGRAM")
    parser.add_argument("--name", help="the folder for --unreleased, if the level has grown since its first data")
    parser.add_argument("--emptied", action="store_true", help="write only emptied.tar.gz")
    arguments = parser.parse_args()
    if program := arguments.unreleased:
        program = program.resolve()
        level = int(re.search(r"format level (\d+)", subprocess.check_output([program, "--version"], text=True))[1])
        release = Release(arguments.name or f"level-{level}", level)
    else:
        release = releases()[-1]
        program = release.program()
    if release.level >= 7:
        make_emptied(release, program)
    if arguments.emptied:
        return
    with outsiders.directory() as (of_directory, replace_eve):
        properties = of_directory + (f"nacre.secrets.key={SECRETS_KEY}\n" if release.level >= 6 else "")
        for name in ("stopped", "killed", "cluster"):
            make(release, program, name, properties, replace_eve)
    if arguments.unreleased:
        return
    make_dismissed(release, program)
    for end in ("stopped", "killed"):
        make_troubles(release, program, end)
    make_access(release, program)
    make_verdicts(release, program)
    make_restored(release, program)


if __name__ == "__main__":
    main()
