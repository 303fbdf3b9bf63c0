"""Opens the stored data of the oldest and the latest release, and compares the answers with theirs.

The oldest data have format 1, so the node converts them. The part `rust` opens those of every release on Linux.
"""

from harness import against_windows
from job import Count

PROGRAMS = ["windows", "harness"]
SINGLE_NODES = [
    "the_folder_of_a_stopped_node_opens_whole",
    "the_folder_of_a_killed_node_opens_whole",
    "a_journal_keeps_its_entries_and_its_lists",
    "every_backup_imports_whole",
    "the_store_tools_read_every_folder_without_changing_it",
]
# The clusters of earlier releases would double the time of this item, and use no other calls of the system.
CLUSTERS = ["a_killed_cluster_of_the_latest_release_opens_whole"]


def one_by_one(place, tests):
    """These tests kill many nodes, and what Wine keeps of those would slow down the next test."""
    total = Count()
    for test in tests:
        total += against_windows(place, f"upgrade::{test}")
        place.wine.drop_orphans()
    return total


def the_data_of_single_nodes_open_whole(place):
    return one_by_one(place, SINGLE_NODES)


def the_data_of_clusters_open_whole(place):
    return one_by_one(place, CLUSTERS)


STORIES = [the_data_of_single_nodes_open_whole, the_data_of_clusters_open_whole]
