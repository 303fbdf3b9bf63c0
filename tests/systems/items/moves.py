"""Moves data folders and backups between Linux and Windows."""

import shutil
from functools import partial

from content import stop_health_checks
from load import filled
from nodes import start, that

PROGRAMS = ["windows"]


def journal(node):
    return node.get("journal", kind="configuration", pageSize=1000, after=0)["entries"]


def move_folder(place, source, destination):
    """Moves the folder of a stopped node, and then that of a killed one."""
    old = place.started("old", program=source)
    stop_health_checks(old)
    writers = [filled(old, "before")]
    entries = journal(old)
    old.stop()
    place.run("store", "compact", old.data, program=source)
    for name, end in (("stopped", old.stop), ("killed", old.kill)):
        start([old], source)
        writers.append(filled(old, name))
        end()
        new = place.node(name)
        shutil.copytree(old.data, new.data)
        place.run("store", "verify", new.data, words=["sound"], program=destination)
        start([new], destination)
        new.check_undamaged()
        that(entries and journal(new)[: len(entries)] == entries, "the journal has lost or changed entries")
        later = filled(new, "later")
        new.kill()
        start([new], destination)
        for writer in (*writers, later):
            writer.check(new)
        new.stop()
        new.check_log()


def move_backups(place, source, destination):
    """Moves a backup that the running node has sent, and one that the command has written."""
    old = place.started("old", program=source)
    stop_health_checks(old)
    writer = filled(old)
    (place.folder / "sent.jsonl").write_bytes(old.call("GET", "backup").encode())
    old.stop()
    place.run("store", "export", old.data, "written.jsonl", program=source)
    there = partial(place.run, program=destination)
    for name in ("sent", "written"):
        new = place.node(name)
        there("store", "verify", f"{name}.jsonl")
        there("store", "import", new.data, f"{name}.jsonl")
        start([new], destination)
        new.check_undamaged()
        writer.check(new)


def a_folder_moves_from_linux_to_windows(place):
    move_folder(place, place.linux, place.windows)


def a_folder_moves_from_windows_to_linux(place):
    move_folder(place, place.windows, place.linux)


def backups_move_from_linux_to_windows(place):
    move_backups(place, place.linux, place.windows)


def backups_move_from_windows_to_linux(place):
    move_backups(place, place.windows, place.linux)


STORIES = [
    a_folder_moves_from_linux_to_windows,
    a_folder_moves_from_windows_to_linux,
    backups_move_from_linux_to_windows,
    backups_move_from_windows_to_linux,
]
