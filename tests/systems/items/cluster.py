"""Lets three nodes replicate, and one of them catch up after a kill and after the loss of its folder."""

import shutil

from content import stop_health_checks
from load import filled
from nodes import eventually, start, that, wait_up

PROGRAMS = ["windows"]
# Snapshots and compactions replace files that are open, which Windows refuses more often than Linux.
PROPERTIES = """\
nacos.core.protocol.raft.data.snapshot_interval_secs=1
nacre.store.compact-min-bytes=64KB
nacre.store.compact-factor=2
"""
# Members warn of peers that are down. These parts of a line show a fault of the node itself.
OWN_FAULTS = ("panicked", "nacre::store", "nacre::journal", "damaged", "can't be removed", "can't be renamed")


def check_all(nodes, writers):
    for node in nodes:
        for writer in writers:
            eventually(writer.check, node)


def members_replicate_and_catch_up(place):
    nodes = [place.node(f"node{number}", PROPERTIES) for number in range(3)]
    for node in nodes:
        (node.home / "conf/cluster.conf").write_text("".join(f"127.0.0.1:{member.port}\n" for member in nodes))
    *others, last = nodes
    start(nodes, place.windows)
    stop_health_checks(last)
    writers = [filled(node, f"by-{node.home.name}") for node in nodes]
    check_all(nodes, writers)

    last.kill()
    wait_up(others)
    # The killed member may have been the leader. Unlike the changes of a writer, this one can be repeated.
    for node in others:
        eventually(stop_health_checks, node)
    for writer in writers:
        for _ in range(15):
            writer.write(others[0])
    last.spawn(place.windows)
    wait_up(nodes)
    last.check_undamaged()
    check_all(nodes, writers)

    for node in nodes:
        eventually(lambda node=node: that(list(node.data.glob("protocol/raft/*/snapshot")), "there is no snapshot"))
    last.stop()
    shutil.rmtree(last.data)
    last.spawn(place.windows)
    wait_up(nodes)
    check_all(nodes, writers)

    for node in nodes:
        node.kill()
    start(nodes, place.windows)
    check_all(nodes, writers)
    for node in nodes:
        node.check_undamaged()
    for node in nodes:
        node.stop()
        complaints = [line for line in node.log.read_text().splitlines() if " INFO " not in line]
        faults = [line for line in complaints if any(text in line for text in OWN_FAULTS)]
        that(not faults, f"{node.home.name} has logged:\n" + "\n".join(faults[:10]))
        place.run("store", "verify", node.data, words=["sound"])


STORIES = [members_replicate_and_catch_up]
