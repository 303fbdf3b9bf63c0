"""Tests `tests/run failed`. The builds are left out, and each job is replaced by a line of shell."""

import contextlib
import dataclasses
import io
import os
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


class Repetition(unittest.TestCase):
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

        def begin(job, logs):
            if job.name == interrupted_at:
                raise KeyboardInterrupt
            begun.add(job.name)
            command = ["sh", "-c", "echo evidence; false" if job.name in failing else otherwise]
            return Running(dataclasses.replace(job, command=command, count=count_one, is_isolated=False), logs)

        environment = mock.patch.dict(os.environ, {"PATH": os.environ["PATH"], **variables}, clear=True)
        with environment, mock.patch.object(lanes, "Running", begin), contextlib.redirect_stdout(io.StringIO()):
            return main.main(arguments.split()), begun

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
        self.assertRaises(KeyboardInterrupt, self.play, "--failed", interrupted_at="it a")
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
        self.assertRaises(KeyboardInterrupt, self.play, "rust", {"it a"}, interrupted_at=QUIET)
        self.assertEqual(self.play("--failed"), (1, {"it a"}))
