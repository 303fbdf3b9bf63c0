"""Lets a node write the files that it keeps beside its store from 0.3.0 on.

These are a journal of version 2, the ages of the history, timed backups with the file that names their series, and the
note of an orderly stop about unhealthy instances. From 0.4.0 on, there are also the journal's backlog, the incident of
a service below its minimum, and a paused series of backups. From 0.5.0 on, a single node notes which instances it
presumes dead.
"""

import json
import struct

from content import BRIEF, CONFIG_GROUP, EPHEMERAL, LASTING, instance_calls, publish
from nodes import eventually, that

NAMESPACE = "troubled"
SUSPECT = "orders.yaml"
# A node counts the ages once a minute, and an entry has the age 0 at its first count.
AGES_LIMIT_S = 300
PROPERTIES = """\
nacre.backup.dir=backups
nacre.backup.every-ms=5000
nacre.backup.keep=1
nacre.incidents.reduced-ms=1000
"""


def entries(node, **query):
    return node.get("journal", pageSize=1000, **query)["entries"]


def cause_an_incident_and_a_miss(node):
    """Either kind of entry raises the journal to version 2. The incident has a suspect, and stays open."""
    publish(node, NAMESPACE, SUSPECT, "pool: 0")
    call = instance_calls(node, NAMESPACE, EPHEMERAL)
    call("POST", "ns/instance", port=1, metadata=LASTING)
    node.call("POST", "cs/configs/listener", **{"Listening-Configs": f"{SUSPECT}\2{CONFIG_GROUP}\2\2{NAMESPACE}\1"})
    call("POST", "ns/instance", port=2, metadata=BRIEF)
    node.hosts("DEFAULT_GROUP@@Orders", NAMESPACE)
    eventually(lambda: that(entries(node, kind="miss"), "the journal has no miss"))
    eventually(lambda: that(SUSPECT in str(entries(node, kind="incident")), "no incident names the suspect"))


def fall_below_a_minimum(node):
    """The incident stays open until the service gets a second instance."""
    call = instance_calls(node, "scarce", EPHEMERAL)
    call("POST", "ns/instance", port=1, metadata=LASTING)
    call("PUT", "ns/service", protectThreshold=0, metadata={"nacre.min-instances": "2"})
    eventually(lambda: that(entries(node, kind="incident", namespaceId="scarce"), "the minimum has caused no incident"))


def pause_the_series(node):
    """Moves the backups away, so that the node begins a new series and remembers the old one."""

    def check(field):
        file = node.data / "backup-series"
        that(file.exists() and json.loads(file.read_text())[field], f"the series has no `{field}`")

    eventually(check, "checkedMs")
    (node.home / "paused-backups").mkdir()
    for backup in node.home.glob("backups/*.jsonl"):
        backup.rename(node.home / "paused-backups" / backup.name)
    eventually(check, "paused")


def fill_the_backlog(node):
    """Makes changes until the journal stops committing each one. It commits the rest after 10 s without a change."""
    for port in range(1, 13):
        instance_calls(node, "backlog", EPHEMERAL)("POST", "ns/instance", port=port, metadata=LASTING)
        # A read ends the journal's batch.
        entries(node, namespaceId="backlog")


def check_backlog(node):
    that(b'"backlog"' in (node.data / "journal.db-backlog").read_bytes(), "the backlog lacks the last changes")


def leave_one_unhealthy(node):
    instance_calls(node, "unwell", EPHEMERAL)("POST", "ns/instance", port=1, healthy=False, metadata=LASTING)


def register_at_the_reused_port(node, name):
    service = {"namespaceId": "reused", "serviceName": name}
    node.call("POST", "ns/instance", **service, ip="127.0.0.1", port=77, metadata=LASTING)


def cause_a_takeover(node):
    """The node has restored the instance of `former`, and presumes it dead once another service has its port."""
    that(node.hosts("former", "reused"), "the instance is not restored")
    register_at_the_reused_port(node, "newcomer")
    eventually(lambda: that(any((node.data / "presumed-dead").read_bytes()), "no instance is presumed dead"))


def wait_for_ages(node):
    """Waits until the file has all present entries of the history, each with an age above 0."""
    file = node.data / "history.ages"

    def read():
        return list(struct.iter_unpack("<QQ", file.read_bytes()[:-4])) if file.exists() else []

    def check(before):
        ages = read()
        that(ages != before and all(age_s > 0 for _, age_s in ages), f"{file.name} has {ages}")

    eventually(check, read(), limit_s=AGES_LIMIT_S)
