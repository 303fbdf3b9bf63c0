"""Both kits offer the same."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest
from pytest_nacre import Cluster, Node, Registry

REPOSITORY = os.environ.get("REPOSITORY")
# These are Java's ways to say what Python says with a constructor, with `repr` and with `pid`.
ONLY_JAVA = {"builder", "to_string", "is_running"}


def in_java(name: str) -> set[str]:
    source = Path(REPOSITORY, f"src/kits/java/src/main/java/nacre/junit/{name}.java").read_text()
    methods = re.findall(r"^    public [^=(\n]* (\w+)\(", source, re.MULTILINE)
    return {re.sub("[A-Z]", lambda capital: f"_{capital[0].lower()}", method) for method in methods} - ONLY_JAVA


def in_python(kind: type) -> set[str]:
    return {name for name in [*vars(kind), *kind.__annotations__] if not name.startswith("_")} - {"pid"}


@pytest.mark.skipif(not REPOSITORY, reason="needs the sources of the kit for JUnit")
@pytest.mark.parametrize(("python", "java"), [(Node, "Nacre"), (Cluster, "NacreCluster")])
def test_both_kits_have_the_same_verbs(python: type, java: str) -> None:
    assert in_python(Registry) | in_python(python) == in_java("NacreRegistry") | in_java(java)
