"""Finds the lines of shell scripts that the stock bash 3.2 or the BSD tools of a Mac can't run.

This is a search for known words, which keeps the usual mistakes out. It doesn't prove that a script runs there.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
SCRIPTS = ("run", "*/run", "runner/tools", "lint/scripts", "interop/stack", "interop/**/story", "*/**/*.bash")
RULES = {
    "needs bash 4 or later": (
        r"\b(mapfile|readarray|coproc)\b|\b(declare|local|readonly|typeset) +-\w*[Aglnu]|\bwait +-[nfp]"
        r"|\$\{\w+(\[[^]]*])?(,|\^|@[A-Za-z])|\$\{\w+\[-\d|\bexec +\{\w+}|\|&|&>>|;;?&|\[\[? +-v "
        r"|\b(globstar|lastpipe|inherit_errexit|BASHPID|EPOCHSECONDS|EPOCHREALTIME)\b|\bread\b.* -t \d*\.\d"
    ),
    "needs a tool of Linux": r"(?<![\w./-])(timeout|setsid|flock|nproc|sha256sum|realpath|tac) |\(nproc\)|/proc/",
    "needs a flag of the GNU tools": r"\b(sed +-i|xargs +-d|grep +-\w*P|stat +-c|date +-d|find\b.* -printf)\b",
}


def faults_of(script: str) -> Iterator[tuple[int, str]]:
    """Yields the number of each line that a Mac can't run, with the reason."""
    lines = ["" if line.lstrip().startswith("#") else line for line in script.splitlines()]
    arrays = set(re.findall(r"\b(\w+)=\(\)", script))
    for number, line in enumerate(lines, 1):
        yield from ((number, reason) for reason, pattern in RULES.items() if re.search(pattern, line))
        # With `set -u`, bash 3.2 takes an empty array for unset. The line or the one before it must guard against that.
        near = "\n".join(lines[max(number - 2, 0) : number])
        for name in arrays.intersection(re.findall(r"\$\{(\w+)\[[@*]][}/]", line)):
            if f"${{{name}[@]+" not in near and f"${{#{name}[@]}}" not in near:
                yield number, f"the array {name} may be empty"


def faults() -> list[str]:
    """Returns the faults of all scripts that must run on a Mac."""
    found = []
    paths = {path for pattern in SCRIPTS for path in TESTS.glob(pattern) if path.is_file()}
    for path in sorted(paths):
        name, script = path.relative_to(TESTS).as_posix(), path.read_text()
        if "/linux_only.bash" not in script:
            found += [f"tests/{name}:{number}: {reason}" for number, reason in faults_of(script)]
    return found
