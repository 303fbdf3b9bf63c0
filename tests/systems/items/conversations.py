"""Replays the recorded conversations of tests/conformance*/ with the program for Windows."""

from harness import against_windows

PROGRAMS = ["windows", "harness"]


def the_recorded_conversations_hold(place):
    return against_windows(place, "conformance::", "like_2::the_recorded_cases_hold")


STORIES = [the_recorded_conversations_hold]
