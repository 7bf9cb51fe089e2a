"""Which files scripts/lint checks."""

import runpy
import subprocess
import tempfile
import unittest
from pathlib import Path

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

    def test_a_script_without_a_suffix_is_known_by_its_first_line(self):
        lines = {"#!/usr/bin/env python3": "python", "#!/bin/sh": "shell", "#!/usr/bin/env bash": "shell", "sh": None}
        with tempfile.TemporaryDirectory() as folder:
            script = Path(folder, "script")
            for line, language in lines.items():
                script.write_text(f"{line}\n")
                self.assertEqual(self.lint["language_of"](script), language)
