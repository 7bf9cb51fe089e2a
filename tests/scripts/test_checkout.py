"""Tests that Git can check the repository out on Windows, with the same bytes as elsewhere."""

import re
import subprocess
import unittest
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Git for Windows allows 259 characters by default. The rest is left for the checkout's own path.
PATH_CHARACTERS_MAX = 140
FORBIDDEN = re.compile(r'[<>:"\\|?*\x00-\x1f]|[. ]$|^(con|prn|aux|nul|com\d|lpt\d|conin\$|conout\$) *(\.|$)', re.I)


def git(*arguments, stdin=None):
    return subprocess.check_output(["git", *arguments, "-z"], cwd=ROOT, input=stdin, text=True).split("\0")[:-1]


class Checkout(unittest.TestCase):
    files = git("ls-files", "--cached", "--others", "--exclude-standard")
    paths = {path for file in files for path in (Path(file), *Path(file).parents)}

    def test_windows_allows_every_name(self):
        self.assertTrue(all(map(FORBIDDEN.search, ("aux.rs", "NUL", "a:b", "a."))))
        self.assertEqual([path for path in self.paths if FORBIDDEN.search(path.name)], [])

    def test_no_path_is_too_long(self):
        self.assertEqual([file for file in self.files if len(file) > PATH_CHARACTERS_MAX], [])

    def test_no_two_paths_differ_only_in_case(self):
        counts = Counter(str(path).casefold() for path in self.paths)
        self.assertEqual([path for path, count in counts.items() if count > 1], [])

    def test_no_symbolic_link_is_tracked(self):
        self.assertEqual([entry for entry in git("ls-files", "--stage") if entry.startswith("120000")], [])

    def test_line_endings_are_never_converted(self):
        values = git("check-attr", "--stdin", "text", stdin="\0".join(self.files))[2::3]
        self.assertEqual(set(values), {"unset"})
