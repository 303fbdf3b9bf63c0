"""A temporary folder that doesn't outlast this process, however that ends.

Each folder has a sweeper: a second Python process that waits for the end of its standard input. That pipe ends when
this process does, and the sweeper then removes the folder.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from pathlib import Path
from subprocess import DEVNULL, PIPE, Popen
from typing import Any

# With these options, a process gets no Ctrl-C from the terminal of the tests, and doesn't end when that is closed.
APART: dict[str, Any] = {"start_new_session": True}
if sys.platform == "win32":
    from subprocess import CREATE_NO_WINDOW

    APART = {"creationflags": CREATE_NO_WINDOW}

# The script gives the node time to end. It tries again, because Windows doesn't remove a file that is still open.
# Most sweepers are killed while they wait, so they import the slow modules only afterwards.
SWEEPER = """
import signal, sys
signal.signal(signal.SIGTERM, signal.SIG_IGN)
signal.signal(signal.SIGINT, signal.SIG_IGN)
if hasattr(signal, "SIGHUP"):
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
sys.stdin.buffer.read()
import os, shutil, time
for _ in range(30):
    time.sleep(1)
    shutil.rmtree(sys.argv[1], ignore_errors=True)
    if not os.path.exists(sys.argv[1]):
        break
"""

# These folders could not be removed yet. The list keeps the pipes of their sweepers open until this process ends.
_POSTPONED: list[Folder] = []


class Folder:
    """A new temporary folder with its sweeper."""

    def __init__(self) -> None:
        self.path = Path(tempfile.mkdtemp(prefix="nacre-kit-")).absolute()
        try:
            self._sweeper = Popen(
                [sys.executable, "-I", "-S", "-c", SWEEPER, str(self.path)],
                stdin=PIPE,
                stdout=DEVNULL,
                stderr=DEVNULL,
                # Windows doesn't remove the working folder of a process, and that of the test may be temporary.
                cwd=self.path.parent,
                **APART,
            )
        except OSError:
            self.path.rmdir()
            raise

    def remove(self) -> None:
        """Removes the folder. If something stays, the sweeper tries again when this process ends."""
        shutil.rmtree(self.path, ignore_errors=True)
        if os.path.exists(self.path):
            _POSTPONED.append(self)
            return
        with self._sweeper:
            self._sweeper.kill()
