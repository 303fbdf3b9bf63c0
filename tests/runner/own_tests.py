"""Tests of the runner itself: no kind of failure may count as a success. This also runs the files test_*.py."""

import contextlib
import io
import shlex
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import lanes
import parts
import stock_mac
from job import JVM_FOLDER, Count, Job, can_isolate, count_one, count_rust, count_script
from report import Report

WITNESS = Path(__file__).parent.parent / "interop/witness/grpc.py"
PORTABLE = shlex.join([sys.executable, "-B", str(Path(__file__).with_name("portable.py"))])
RUST = "echo 'test result: ok. {} passed; 0 failed; 0 ignored'"


def run(script, count=count_one, limit_s=60):
    """Runs a shell script as the job `sample`, and returns the exit status and the output of the run."""
    report, output = Report(), io.StringIO()
    with tempfile.TemporaryDirectory() as logs, contextlib.redirect_stdout(output):
        lane = lanes.Lane([Job("sample", ["sh", "-c", script], limit_s, count)], lanes.WhileIdle())
        lanes.run([lane], Path(logs), report.note)
        status = report.finish()
    return status, output.getvalue()


class Runner(unittest.TestCase):
    def test_each_ending_is_counted(self):
        cases = [
            ("true", count_one, "1 passed, 0 failed"),
            ("false", count_one, "0 passed, 1 failed"),
            ("echo 'SKIPPED: no root'", count_one, "0 passed, 0 failed, 1 skipped"),
            ("echo 'SKIPPED: no root'; false", count_one, "0 passed, 1 failed"),
            ("echo '3 passed, 0 failed, 2 skipped'", count_script, "3 passed, 0 failed, 2 skipped"),
            ("echo '3 passed, 2 failed'", count_script, "3 passed, 2 failed"),
            ("echo '3 passed, 0 failed'; kill -9 $$", count_script, "0 passed, 1 failed"),
            ("echo no result", count_script, "0 passed, 1 failed"),
            (RUST.format(1), count_rust, "1 passed, 0 failed"),
            (RUST.format(0), count_rust, "0 passed, 1 failed"),
            ("echo 'SKIPPED: a: no root'; " + RUST.format(1), count_rust, "0 passed, 0 failed, 1 skipped"),
        ]
        for script, count, line in cases:
            status, output = run(script, count)
            self.assertEqual((status, output.splitlines()[-1]), (int(", 0 failed" not in line), line), script)

    def test_a_slow_line_only_applies_to_its_program_and_must_match(self):
        jobs = [Job(name, [], 1) for name in ("it cluster::a", "it grpc::cluster::b", "it push::c", "lib cluster::d")]
        kept, unused = parts.without_slow(jobs, {"it cluster::", "lib push::"})
        self.assertEqual(([job.name for job in kept], unused), (["it push::c", "lib cluster::d"], ["lib push::"]))

    def test_a_guide_is_only_a_job_if_one_of_its_blocks_runs(self):
        block, unrun = "\n```sh\nls\n```\n", "\n<!-- not run: slow -->"
        guides = ["", unrun + block, block, unrun + block + "\n<!-- terminal -->" + block]
        self.assertEqual([parts.has_commands(guide) for guide in guides], [False, False, True, True])

    @unittest.skipUnless(can_isolate(), "only root can isolate jobs")
    def test_a_job_with_its_own_process_ids_finds_no_file_of_another_jvm(self):
        with tempfile.NamedTemporaryFile(dir=JVM_FOLDER) as other:
            self.assertEqual(run(f"test ! -e {other.name}")[0], 0)

    def test_a_story_ends_with_the_line_that_it_cannot_read(self):
        cases = [
            ("echo '[0.002s][warning] locked'; cat", "[0.002s][warning] locked"),
            ("echo '[1]'; cat", "[1]"),
            (r"printf '\377\n'; cat", r"\xff"),
            ("head -c 5000000 /dev/zero; cat", "limit"),
            ("read command", "ended early"),
        ]
        for client, shown in cases:
            story = [sys.executable, "-B", str(WITNESS), "1", "15", "sh", "-c", client]
            status, output = run(shlex.join(story), count_script)
            (failure,) = (line for line in output.splitlines() if line.startswith("FAIL "))
            self.assertEqual(status, 1)
            self.assertIn(shown, failure)
            self.assertNotIn("it hung", output)

    def test_a_hanging_job_is_named_and_ended_with_its_children(self):
        seconds = f"300.{time.time_ns()}"
        status, output = run(f"sleep {seconds} & sleep {seconds}", limit_s=1)
        self.assertEqual(status, 1)
        self.assertIn("FAIL sample: it hung, and was ended after 1 s", output)
        self.await_end_of(seconds)

    def await_end_of(self, seconds: str) -> None:
        """Waits until no process sleeps for this unique time."""
        deadline = time.monotonic() + 30
        while subprocess.run(["pgrep", "-f", seconds], capture_output=True, check=False).returncode == 0:
            self.assertLess(time.monotonic(), deadline, "a child has outlived its job")
            time.sleep(0.05)

    def test_a_limit_keeps_the_status_of_a_command_or_ends_it_with_its_children(self) -> None:
        seconds = f"300.{time.time_ns()}"
        cases = [(60, "exit 3", 3), (60, "kill -9 $$", 137), (1, f"sleep {seconds} & sleep {seconds}", 124)]
        for limit_s, script, status in cases:
            done = subprocess.run(f"{PORTABLE} limit {limit_s} sh -c {shlex.quote(script)}", shell=True, check=False)
            self.assertEqual(done.returncode, status, script)
        self.await_end_of(seconds)

    def test_a_lock_lasts_until_the_shell_closes_its_file(self) -> None:
        attempt = "import fcntl; fcntl.flock(0, fcntl.LOCK_EX | fcntl.LOCK_NB)"
        is_free = f'{shlex.join([sys.executable, "-c", attempt])} <"$TMPDIR/lock"'
        script = f'exec 9>"$TMPDIR/lock" && {PORTABLE} lock 9 && ! {is_free} && exec 9>&- && {is_free}'
        status, output = run(script)
        self.assertEqual(status, 0, output)

    def test_the_scripts_need_nothing_that_a_mac_lacks(self) -> None:
        self.assertEqual(stock_mac.faults(), [])
        wrong = ["mapfile -t a", "declare -A a", "echo ${a,,}", "wait -n", "exec {a}>b", "exec timeout 1 a", "sed -i a"]
        for script in [*wrong, 'a=()\nb "${a[@]}"']:
            self.assertTrue(list(stock_mac.faults_of(script)), script)
        for script in ["# mapfile", "a --test-timeout 1", 'a=()\nb ${a[@]+"${a[@]}"}', 'a=(1)\nb "${a[@]}"']:
            self.assertFalse(list(stock_mac.faults_of(script)), script)


if __name__ == "__main__":
    modules = ["__main__", *sorted(file.stem for file in Path(__file__).parent.glob("test_*.py"))]
    result = unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromNames(sys.argv[1:] or modules))
    failed = len(result.failures) + len(result.errors)
    print(Count(result.testsRun - failed - len(result.skipped), failed, len(result.skipped)))
    sys.exit(failed)
