#!/usr/bin/env python3
"""Stands in for `gh release`, as in pkg/cmd/release of cli/cli. The releases are in ~/releases.json, newest first.

GH_FAULT names a command that GitHub answers with an error. With GH_FAULT=upload, `create` is killed during the upload.
"""

import argparse
import json
import os
import signal
import sys
from pathlib import Path

FILE = Path.home() / "releases.json"
FAULT = os.environ.get("GH_FAULT")


def parse():
    parser = argparse.ArgumentParser(allow_abbrev=False)
    parser.add_argument("group", choices=["release"])
    parser.add_argument("command", choices=["list", "delete", "create"])
    parser.add_argument("--repo", required=True, choices=[os.environ["GITHUB_REPOSITORY"]])
    command = sys.argv[2]
    if command == "list":
        parser.add_argument("--json", required=True)
        parser.add_argument("--limit", type=int, default=30)
    else:
        parser.add_argument("tag")
    if command == "delete":
        parser.add_argument("--yes", action="store_true")
    if command == "create":
        parser.add_argument("files", nargs="+", type=Path)
        parser.add_argument("--title")
        parser.add_argument("--notes")
        # Without this flag, gh would make a missing tag from the main branch.
        parser.add_argument("--verify-tag", action="store_true", required=True)
        parser.add_argument("--prerelease", action="store_true")
        # By default, GitHub marks the release that it has published last.
        parser.add_argument("--latest", choices=["true", "false"], default="true")
    return parser.parse_intermixed_args()


def create(flags, releases):
    """Makes a draft, uploads, and publishes. Only a published release is in the way, so a tag can have many drafts."""
    if any(one["tagName"] == flags.tag and not one["isDraft"] for one in releases):
        sys.exit(f"a release with the same tag name already exists: {flags.tag}")
    new = {"tagName": flags.tag, "isDraft": True, "isPrerelease": flags.prerelease, "isLatest": False, "assets": []}
    releases.insert(0, new)
    for file in flags.files:
        new["assets"].append(file.resolve(strict=True).name)
        if FAULT == "upload":
            FILE.write_text(json.dumps(releases))
            os.kill(os.getpid(), signal.SIGKILL)
    new["isDraft"] = False
    if flags.latest == "true" and not flags.prerelease:
        for one in releases:
            one["isLatest"] = one is new


def main():
    flags, releases = parse(), json.loads(FILE.read_text())
    if flags.command == FAULT:
        sys.exit("HTTP 502")
    if flags.command == "list":
        print(json.dumps([{name: one[name] for name in flags.json.split(",")} for one in releases[: flags.limit]]))
    elif flags.command == "delete":
        # This takes a published release as readily as a draft.
        found = [one for one in releases if one["tagName"] == flags.tag] or sys.exit("release not found")
        releases.remove(found[0])
    else:
        create(flags, releases)
    FILE.write_text(json.dumps(releases))


if __name__ == "__main__":
    main()
