"""Which files scripts/lint checks."""

import io
import os
import runpy
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
RELEASE = "18550c9"
EXEMPT_MAX = 147


class Lint(unittest.TestCase):
    lint = runpy.run_path(str(ROOT / "scripts" / "lint"))
    exempt = [line for line in (ROOT / "scripts" / "lint-exempt.txt").read_text().splitlines() if line[:1] != "#"]

    def test_the_list_of_exemptions_does_not_grow(self):
        self.assertLessEqual(len(self.exempt), EXEMPT_MAX)

    def test_only_files_of_the_release_are_exempt(self):
        listing = subprocess.run(["git", "ls-tree", "-r", "--name-only", RELEASE], cwd=ROOT, capture_output=True)
        if listing.returncode:
            self.skipTest("this checkout does not have the commit of the release: it is no full clone")
        self.assertEqual(set(self.exempt) - set(listing.stdout.decode().splitlines()), set())

    def test_new_files_are_checked_and_exempt_ones_are_not(self):
        python, shell = self.lint["files"]("python"), self.lint["files"]("shell")
        self.assertLessEqual({"scripts/lint", "tests/scripts/run.py"}, set(python))
        self.assertIn("scripts/toolchain", shell)
        self.assertEqual(set(self.exempt) & {*python, *shell}, set())

    def test_only_modules_of_one_name_need_another_run_of_mypy(self):
        in_packages = ["compat-tests/compat/records.py", "compat-tests/compat/suites/schema_registry/records.py"]
        first, second = ["a/records.py", *in_packages, "scripts/lint"], ["b/main.py", "b/records.py"]
        self.assertEqual(self.lint["mypy_runs"](sorted(first + second)), [first, second])

    def test_mypy_gets_each_file_once(self):
        names = self.lint["files"]("python")
        self.assertCountEqual([name for run in self.lint["mypy_runs"](names) for name in run], names)

    def test_advisories_without_their_database_fail_in_ci_and_are_skipped_elsewhere(self):
        advisories = self.lint["advisories"]
        for ci, failed_and_skipped in (("true", (1, 0)), ("", (0, 1))):
            report = self.lint["summary"].Report("lint", io.StringIO())
            failing_fetch = mock.patch.dict(advisories.__globals__, cargo_deny=lambda: ["false"])
            with failing_fetch, mock.patch.dict(os.environ, CI=ci, OTTLA_TEST_PARTIAL=""):
                advisories(report)
            self.assertEqual((len(report.failed), len(report.skipped)), failed_and_skipped)

    def test_only_a_pass_with_the_same_input_is_reused(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, OTTLA_CACHE=str(folder)))
        source, runs, report = folder / "source", folder / "runs", self.lint["summary"].Report("lint", io.StringIO())
        command = ["sh", "-c", 'tee -a "$1" < "$0" | grep good', source, runs]
        for text in ("good", "good", "bad", "bad"):
            source.write_text(f"{text}\n")
            self.lint["check_if_changed"](report, "tool", [source], *command)
        self.assertEqual(runs.read_text().split(), ["good", "bad", "bad"])
        self.assertEqual((len(report.passed), len(report.failed)), (2, 2))

    def test_a_script_without_a_suffix_is_known_by_its_first_line(self):
        lines = {"#!/usr/bin/env python3": "python", "#!/bin/sh": "shell", "#!/usr/bin/env bash": "shell", "sh": None}
        with tempfile.TemporaryDirectory() as folder:
            script = Path(folder, "script")
            for line, language in lines.items():
                script.write_text(f"{line}\n")
                self.assertEqual(self.lint["language_of"](script), language)
