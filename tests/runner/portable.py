"""Does what the scripts would need `setsid`, `timeout` and `flock` of Linux for, on any Unix.

    portable.py session COMMAND...          becomes the command, in a session and a process group of its own
    portable.py limit SECONDS COMMAND...    ends the command and its children after that time, with the status 124
    portable.py lock DESCRIPTOR             locks a file that the caller has open, until the caller closes it
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import signal
import subprocess
import sys

# A command has this long to end after SIGTERM.
GRACE_S = 10
TIMED_OUT = 124


def become_session(command: list[str]) -> None:
    # Python ignores these signals, and the command would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.setsid()
    os.execvp(command[0], command)


def run_with_limit(limit_s: float, command: list[str]) -> int:
    """Returns the exit status of the command, in the form that a shell uses."""
    # The command has a process group of its own, so a signal must end it by way of an exception.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(130))
    process = subprocess.Popen(command, start_new_session=True)
    try:
        status = process.wait(limit_s)
        return status if status >= 0 else 128 - status
    except subprocess.TimeoutExpired:
        return TIMED_OUT
    finally:
        if process.returncode is None:
            end_group(process)


def end_group(process: subprocess.Popen[bytes]) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):
            os.killpg(process.pid, number)
            process.wait(GRACE_S)


def main(action: str = "", *arguments: str) -> int | str | None:
    if action == "session" and arguments:
        become_session(list(arguments))
    if action == "limit" and len(arguments) > 1:
        return run_with_limit(float(arguments[0]), list(arguments[1:]))
    if action == "lock" and len(arguments) == 1:
        fcntl.flock(int(arguments[0]), fcntl.LOCK_EX)
        return 0
    return __doc__


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
