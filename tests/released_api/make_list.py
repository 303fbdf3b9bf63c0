"""Lists the public Rust items of a release: python3 -B tests/released_api/make_list.py COMMIT

The script writes tests/released_api/COMMIT.rs, which tests/released_api.rs compiles. It leaves out the lines that the
list of an earlier release has. If the new list can't find an item of another crate, extend EXPORTED_BY in paths.py.
"""

import argparse
import re
from pathlib import Path

import rustdoc
import uses
from paths import Paths

HERE = Path(__file__).resolve().parent
IMPORT = re.compile(r"use nacre::(\S+) as _;")


def releases() -> list[str]:
    lines = (HERE.parent / "upgrade/releases").read_text().splitlines()
    return [line.split()[0] for line in lines if not line.startswith("#")]


def write_list(commit: str, crate: rustdoc.Json) -> None:
    commits = releases()
    lists = [(HERE / f"{earlier}.rs").read_text() for earlier in commits[: commits.index(commit)]]
    earlier = "".join(lists)
    left_out = {*earlier.splitlines(), *(HERE / "already_broken.txt").read_text().splitlines()}
    paths = Paths(crate, IMPORT.findall(earlier))
    lines = [line for line in dict.fromkeys(uses.of_crate(paths)) if line not in left_out]
    header = f"// make_list.py generated this list of the items that are new in release {commit}. Don't edit it."
    (HERE / f"{commit}.rs").write_text("\n".join([header, *lines, ""]))
    print(f"{commit}.rs: {len(lines)} lines")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", choices=releases())
    commit = parser.parse_args().commit
    write_list(commit, rustdoc.describe(commit))


if __name__ == "__main__":
    main()
