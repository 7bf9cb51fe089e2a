"""Tests when scripts/test-if-changed runs a test program again."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = """#!/bin/sh
if [ "$1" = --list ]; then echo 'one: test'; echo 'two: test'; else echo ran; exit "${CODE:-0}"; fi
"""


class IfChanged(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("scripts", "target"):
            (self.root / folder).mkdir()
        self.script = shutil.copy(ROOT / "scripts" / "test-if-changed", self.root / "scripts")
        for name in ("unit", "ottla_tests-1"):
            (self.root / "target" / name).write_text(PROGRAM)
            (self.root / "target" / name).chmod(0o755)
        (self.root / ".gitignore").write_text("target\n")
        self.env = {"PATH": os.environ["PATH"]}
        subprocess.run(["git", "init", "--quiet", self.root], env=self.env, check=True)

    def runs(self, name="unit", *arguments, **variables):
        command = [sys.executable, self.script, self.root / "target" / name, *arguments]
        self.done = subprocess.run(command, env={**self.env, **variables}, capture_output=True, text=True, check=False)
        return self.done.stdout == "ran\n"

    def test_a_program_runs_until_it_passes_and_is_then_counted_as_skipped(self):
        self.assertEqual((self.runs(CODE="101"), self.done.returncode), (True, 101))
        self.assertEqual([self.runs(), self.runs()], [True, False])
        self.assertIn("\nunit: 0 passed, 0 failed, 2 skipped\n", self.done.stdout)

    def test_a_change_of_the_program_its_data_or_its_settings_runs_it_again(self):
        self.runs()
        (self.root / "target" / "unit").write_text(PROGRAM + "\n")
        self.assertTrue(self.runs())
        (self.root / "golden.tsv").touch()
        self.assertTrue(self.runs())
        (self.root / "golden.tsv").unlink()
        self.assertTrue(self.runs())
        self.assertTrue(self.runs("unit", "filter"))
        self.assertTrue(self.runs("unit", "filter", OTTLA_SEED="7"))

    def test_the_source_of_another_crate_affects_only_the_program_that_reads_it(self):
        self.assertEqual([self.runs(), self.runs("ottla_tests-1")], [True, True])
        (self.root / "lib.rs").touch()
        self.assertEqual([self.runs(), self.runs("ottla_tests-1")], [False, True])

    def test_nothing_is_skipped_outside_a_git_checkout(self):
        shutil.rmtree(self.root / ".git")
        self.env["GIT_CEILING_DIRECTORIES"] = str(self.root.parent)
        self.assertEqual([self.runs(), self.runs()], [True, True])
