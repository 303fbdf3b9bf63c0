"""Tests the turns of a run, and `tests/run failed`. Nothing is built, and each job is replaced by a line of shell."""

import contextlib
import dataclasses
import io
import os
import re
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import builds
import lanes
import main
import parts
from job import Job, Running, count_one

QUIET = "it a_second_signal_ends_at_once"


class Runs(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.logs = Path(stack.enter_context(tempfile.TemporaryDirectory()), "logs")
        self.build = mock.Mock(return_value={})
        self.rust = ["it a", "it b", QUIET]
        stack.enter_context(mock.patch.multiple(main, LOGS=self.logs, build=self.build))
        stack.enter_context(mock.patch.object(builds, "share_dependencies"))
        stack.enter_context(mock.patch.object(parts, "rust_jobs", lambda _: [Job(name, [], 60) for name in self.rust]))
        stack.enter_context(mock.patch.object(parts, "without_slow", lambda jobs, _: (jobs, [])))

    def play(self, arguments, failing=(), otherwise="true", interrupted_at=None, **variables):
        """Returns the exit status of a run, and the names of the jobs that it has begun."""
        begun = set()
        self.output = io.StringIO()

        def begin(job, logs):
            if job.name == interrupted_at:
                raise KeyboardInterrupt
            begun.add(job.name)
            command = ["sh", "-c", "echo evidence; false" if job.name in failing else otherwise]
            return Running(dataclasses.replace(job, command=command, count=count_one, is_isolated=False), logs)

        environment = mock.patch.dict(os.environ, {"PATH": os.environ["PATH"], **variables}, clear=True)
        with environment, mock.patch.object(lanes, "Running", begin), contextlib.redirect_stdout(self.output):
            return main.main(arguments.split()), begun

    def lines(self):
        """Returns the output so far, without the times of the turns."""
        return re.sub(r", in \d+ min \d+ s", "", self.output.getvalue()).splitlines()


class Turns(Runs):
    def test_a_part_is_built_after_the_result_of_the_one_before(self):
        self.build.side_effect = lambda names, *_: print("built", *names)
        self.assertEqual(self.play("rust proxies")[0], 0)
        rust = "== PASS rust: 5 passed, 0 failed"
        proxies = "== PASS proxies: 2 passed, 0 failed"
        told = [line for line in self.lines() if line.startswith("built") or "passed" in line]
        self.assertEqual(told, ["built rust", rust, "built proxies", proxies, rust, proxies, "7 passed, 0 failed"])

    def test_the_short_tier_has_one_turn(self):
        self.play("--short kits rust")
        self.build.assert_called_once_with(["kits", "rust"], {"kits": ["source"]}, True, mock.ANY)

    def test_a_stopped_run_says_what_has_passed_and_how_to_go_on(self):
        status, _ = self.play("rust upgrade proxies kits", {"upgrade single"}, interrupted_at="proxies nginx")
        summary = [
            "== PASS rust: 5 passed, 0 failed",
            "== FAIL upgrade: 5 passed, 1 failed",
            "== for the parts that have not passed, run: bash tests/run upgrade proxies kits",
            "10 passed, 2 failed",
        ]
        self.assertEqual((status, self.lines()[-4:]), (130, summary))

    def test_a_part_whose_build_has_not_succeeded_remains(self):
        endings = [(builds.BuildError, 1), (KeyboardInterrupt, 130), (lambda *given: given[-1].fail("no client"), 1)]
        for ending, status in endings:
            self.build.side_effect = ending
            self.assertEqual(self.play("proxies kits")[0], status)
            self.assertRegex(self.lines()[-2], "bash tests/run proxies kits$")

    def test_a_part_that_is_skipped_is_not_shown_as_passed(self):
        self.play("proxies", otherwise="echo 'SKIPPED: no root'")
        self.assertEqual(self.lines()[-2], "== SKIP proxies: 0 passed, 0 failed, 2 skipped")


class Repetition(Runs):
    def test_the_failed_jobs_of_all_lanes_are_repeated_until_they_pass(self):
        failing = {"proxies nginx", "it b", QUIET, "lint ruff", "examples in the documentation"}
        self.assertEqual(self.play("proxies kits rust lint", failing)[0], 1)
        self.assertEqual(self.play("--failed", {"proxies nginx"}), (1, failing))
        self.assertEqual(self.play("--failed"), (0, {"proxies nginx"}))
        self.build.assert_called_with(["proxies"], {"proxies": ["nginx"]}, False, mock.ANY)
        self.assertEqual(self.play("--failed"), (0, set()))
        self.assertEqual((self.logs / "it-b.log").read_text(), "evidence\n")

    def test_a_repetition_has_the_build_and_the_random_cases_of_its_run(self):
        self.play("--short kits rust", {"it a"}, SIM_SEEDS="7")
        self.assertEqual(self.play("--failed", otherwise='test "$SIM_SEEDS" = 7'), (0, {"it a"}))
        self.build.assert_called_with(["rust"], {}, True, mock.ANY)

    def test_a_new_run_replaces_the_list(self):
        self.play("rust", {"it a"})
        self.play("proxies", {"proxies haproxy"})
        self.assertEqual(self.play("--failed"), (0, {"proxies haproxy"}))

    def test_a_job_stays_listed_while_it_is_not_run(self):
        self.play("rust", {"it a"})
        self.assertEqual(self.play("--failed", interrupted_at="it a"), (130, set()))
        self.assertEqual(self.play("--failed", otherwise="echo 'SKIPPED: no root'"), (1, {"it a"}))
        with mock.patch.object(main, "build", side_effect=builds.BuildError):
            self.assertEqual(self.play("--failed"), (1, set()))
        with mock.patch.object(self, "rust", ["it renamed"]):
            self.assertEqual(self.play("--failed"), (1, set()))
        self.assertEqual(self.play("--failed"), (0, {"it a"}))

    def test_no_repetition_makes_a_success_of_a_run_that_has_not_ended(self):
        self.assertEqual(self.play("--failed"), (1, set()))
        with mock.patch.object(main, "build", side_effect=builds.BuildError):
            self.play("rust")
        self.assertEqual(self.play("--failed"), (1, set()))
        self.assertEqual(self.play("rust", {"it a"}, interrupted_at=QUIET)[0], 130)
        self.assertEqual(self.play("--failed"), (1, {"it a"}))
