"""Remembers which jobs of the last run have failed, so that `tests/run failed` can repeat them.

The file is written after each change, so an interrupted run leaves one too. A job only leaves the list when a
repetition of it succeeds.
"""

from __future__ import annotations

import json
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path

from job import Result

FILE = "failed.json"
# These variables decide how many random cases a test tries, so a repetition needs them too.
VARIABLES = ("SIM_SEEDS", "PROPTEST_CASES")


def current_variables() -> dict[str, str]:
    return {name: os.environ[name] for name in VARIABLES if name in os.environ}


@dataclass
class Failures:
    """How a run was started, and the names of its jobs that still fail."""

    parts: list[str]
    is_short: bool
    variables: dict[str, str] = field(default_factory=current_variables)
    jobs: list[str] = field(default_factory=list)
    # Whether the run has come to its end with no fault besides these jobs.
    is_complete: bool = False

    @staticmethod
    def load(logs: Path) -> Failures | None:
        try:
            return Failures(**json.loads((logs / FILE).read_text()))
        except (FileNotFoundError, TypeError, ValueError):
            return None

    def save(self, logs: Path) -> None:
        draft = logs / f"{FILE}.new"
        draft.write_text(json.dumps(asdict(self), indent=1))
        draft.replace(logs / FILE)

    def note(self, result: Result, logs: Path) -> None:
        if result.fault and result.name not in self.jobs:
            self.jobs.append(result.name)
            self.save(logs)
        elif not result.fault and result.count.passed and result.name in self.jobs:
            self.jobs.remove(result.name)
            self.save(logs)

    def failed_parts(self) -> list[str]:
        """Returns the parts that have a failed job. A job's name begins with its part, except in the part `rust`."""
        words = {name.split()[0] for name in self.jobs}
        failed = {word if word in self.parts else "rust" for word in words}
        return [part for part in self.parts if part in failed]
