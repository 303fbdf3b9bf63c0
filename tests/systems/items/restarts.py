"""Kills and stops a node under load, 20 times each, while it compacts its store and writes backups.

Each round lasts until the node has finished a compaction. Every second round then ends as soon as the next compaction
has begun, and the others at a random moment.
"""

import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from content import stop_health_checks
from load import Writer
from nodes import LIMIT_S, Failure, eventually, start, that
from wine import Node

PROGRAMS = ["windows"]
ROUNDS = 20
WRITERS = 3
# A writer that has made this many changes in one round has waited in vain for a compaction.
MAX_WRITES = 5_000
# The small quota evicts the history, so that the live data stay small and the next compaction is soon due.
PROPERTIES = """\
nacre.store.compact-min-bytes=64KB
nacre.store.compact-factor=2
nacre.configurations.quota-bytes=64KB
nacre.backup.dir=backups
nacre.backup.every-ms=1000
nacre.backup.keep=2
"""
EXPECTED_WARNINGS = ["nacre.backup.dir is on the same disk"]
# A kill can leave the generation that a compaction reads, the one that it writes, and one that was about to go.
MAX_GENERATIONS = 3
# These are the two latest backups, one that waits to be verified, one from before midnight, and a draft.
MAX_BACKUP_FILES = 5
# An orderly stop writes an interim backup, and the manual promises that no more than these are kept.
MAX_INTERIM_BACKUPS = 5


def generations(node):
    return sorted(folder.name for folder in node.data.glob("store-*"))


def write_until_the_end(writer, node, is_ending):
    for _ in range(MAX_WRITES):
        try:
            writer.write(node)
        except Failure as failure:
            # A node that stops may refuse a request with the status 503, and a request without an answer has a cause.
            if is_ending.is_set() and (failure.__cause__ or ": 503 " in str(failure)):
                return
            raise
    raise Failure(f"the round has not ended after {MAX_WRITES} changes of {writer.name}")


def wait_for(condition, what, loads):
    end = time.monotonic() + LIMIT_S
    while not condition():
        for load in loads:
            if load.done():
                load.result()
        that(time.monotonic() < end, f"the wait for {what} was in vain")
        time.sleep(0.005)


def end_under_load(node, writers, end, during_compaction):
    """Runs one round, and returns the number of compactions that the node has reported."""
    is_ending = threading.Event()
    before = [writer.acknowledged for writer in writers]
    inherited = set(generations(node))

    def has_compacted():
        have_written = all(writer.acknowledged > count for writer, count in zip(writers, before))
        return have_written and node.metric("nacre_store_compactions_total") > 0

    with ThreadPoolExecutor(len(writers)) as pool:
        loads = [pool.submit(write_until_the_end, writer, node, is_ending) for writer in writers]
        try:
            wait_for(has_compacted, "a compaction", loads)
            wait_for(lambda: inherited.isdisjoint(generations(node)), f"the removal of {inherited}", loads)
            compactions = node.metric("nacre_store_compactions_total")
            that(node.metric("nacre_store_failures_total") == 0, "a write to the store has failed")
            that(node.metric("nacre_backup_failures_total") == 0, "a backup has failed")
            if during_compaction:
                newest = generations(node)[-1]
                wait_for(lambda: generations(node)[-1] != newest, "the next generation", loads)
            else:
                time.sleep(random.uniform(0, 0.3))
            is_ending.set()
            end(node)
        finally:
            is_ending.set()
            node.kill()
    for load in loads:
        load.result()
    return compactions


def write_until_compacted(node, writer):
    """The generations of a compaction that was cut short stay until the next one."""
    for _ in range(MAX_WRITES):
        writer.write(node)
        if node.metric("nacre_store_compactions_total") > 0:
            return
    raise Failure(f"{MAX_WRITES} changes have caused no compaction")


def check_tidy(node):
    """Checks the folders of a node that has had the time to finish its work."""
    that(len(generations(node)) == 1, f"the store has the generations {generations(node)}")
    names = [path.name for folder in (node.data, node.home / "backups") for path in folder.iterdir()]
    marks = ("damaged", "compacting", "unfinished", ".new", ".tmp", ".part")
    left = [name for name in names if any(mark in name for mark in marks)]
    that(not left, f"these files are left: {left}")
    backups = [path.name for path in (node.home / "backups").iterdir()]
    that(backups and all(name.endswith(".jsonl") for name in backups), f"the backups are {backups}")
    that(len({name.split("-")[2] for name in backups}) == 1, f"a restart has begun a new series: {backups}")


def check_number_of_backups(node):
    files = {path.name for path in node.home.glob("backups/*")}
    interim = files & set(re.findall(r"(nacre-[\w-]+\.jsonl) .* is_interim=true", node.log.read_text()))
    that(len(interim) <= MAX_INTERIM_BACKUPS, f"interim backups pile up: {sorted(interim)}")
    that(len(files - interim) <= MAX_BACKUP_FILES, f"backups pile up: {sorted(files - interim)}")


def survive(place, end):
    node = place.started(properties=PROPERTIES)
    stop_health_checks(node)
    writers = [Writer(f"writer{number}") for number in range(WRITERS)]
    compactions = interrupted = 0
    for number in range(ROUNDS):
        compactions += end_under_load(node, writers, end, during_compaction=number % 2 == 0)
        interrupted += len(generations(node)) > 1
        that(len(generations(node)) <= MAX_GENERATIONS, f"generations pile up: {generations(node)}")
        check_number_of_backups(node)
        place.wine.drop_orphans()
        start([node], place.windows)
        node.check_undamaged()
        for writer in writers:
            writer.check(node)
    changes, removals = sum(one.acknowledged for one in writers), sum(one.removed for one in writers)
    print(f"   {changes} changes, {removals} of them removals; {compactions:.0f} compactions, {interrupted} cut short")
    that(removals >= ROUNDS, "the writers have removed too little")
    write_until_compacted(node, writers[0])
    eventually(check_tidy, node)
    node.stop()
    node.check_log(*EXPECTED_WARNINGS)
    place.run("store", "verify", node.data, words=["sound"])
    return node


def kills_lose_nothing(place):
    survive(place, Node.kill)


def orderly_stops_lose_nothing(place):
    stops = survive(place, Node.stop).log.read_text().count("nacre::cli::serve: stopped")
    that(stops == ROUNDS + 1, f"the node has logged {stops} orderly stops")


STORIES = [kills_lose_nothing, orderly_stops_lose_nothing]
