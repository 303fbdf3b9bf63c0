"""Finds the program nacre, and chooses what it gets from the test: its variables and its file of properties."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Mapping
from pathlib import Path

from .errors import NacreError

__tracebackhide__ = True

# A node gets no other variables, because it would take those of the application, such as SERVER_PORT, for its settings.
VARIABLES = ("PATH", "HOME", "TMPDIR", "TZ", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH")
# Without SYSTEMROOT, a process on Windows can't open a socket.
WINDOWS_VARIABLES = (
    "SYSTEMROOT", "SYSTEMDRIVE", "WINDIR", "COMSPEC", "PATHEXT", "TEMP", "TMP", "USERPROFILE", "COMPUTERNAME"
)


def environment(platform: str) -> dict[str, str]:
    """Returns the variables that a node gets. On Windows, `os.environ` ignores the case of their names."""
    names = [*VARIABLES, *WINDOWS_VARIABLES] if platform == "win32" else VARIABLES
    return {name: os.environ[name] for name in names if name in os.environ}


def find_program(platform: str) -> str:
    suffix = ".exe" if platform == "win32" else ""
    if given := os.environ.get("NACRE_PROGRAM"):
        if found := shutil.which(given + suffix) or shutil.which(given):
            return os.path.abspath(found)
        raise NacreError(f"NACRE_PROGRAM={given} is no program that can be run")
    packed = Path(__file__).with_name(f"nacre{suffix}")
    if found := str(packed) if packed.exists() else shutil.which(packed.name):
        return os.path.abspath(found)
    raise NacreError(f"neither this package nor the PATH has the program {packed.name}; set NACRE_PROGRAM to its path")


def configure(home: Path, properties: Mapping[str, str | float | bool]) -> None:
    (home / "conf").mkdir()
    lines = [f"{_escaped(name)}={_escaped(value)}\n" for name, value in properties.items()]
    (home / "conf/application.properties").write_bytes("".join(lines).encode())


def _escaped(value: str | float | bool) -> str:
    """Returns a name or a value as a file of properties has it."""
    text = str(value).lower() if isinstance(value, bool) else str(value)
    return re.sub(r"[\\\s=:#!]", lambda found: f"\\u{ord(found[0]):04x}", text)
