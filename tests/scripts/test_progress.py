"""Tests that scripts/test shows what a running suite does, in a log and on a terminal."""

import os
import re
import subprocess
import sys

from test_runner import Checkout


class Progress(Checkout):
    def watch(self, channel, printed, expected):
        """Keeps a suite running until the runner has shown `expected`, and returns the output up to there."""
        self.suite("slow", f"printf '{printed}'; until [[ -e seen ]]; do sleep 0.05; done", minutes=0.5)
        (self.root / "tests" / "suites.toml").write_text(self.table)
        reader, writer = channel
        self.addCleanup(os.close, reader)
        command, shown = [sys.executable, self.script, "--status-interval", "0.2"], ""
        with subprocess.Popen(command, stdout=writer, env={"PATH": str(self.root / "bin")}) as runner:
            os.close(writer)
            while not re.search(expected, shown) and (more := os.read(reader, 4096)):
                shown += more.decode()
            (self.root / "seen").touch()
        self.assertEqual(runner.returncode, 0, shown)
        self.assertRegex(shown, expected)
        return shown

    def test_a_log_gets_plain_lines_with_the_time_and_the_crate(self):
        printed = r"   Compiling a v1\n\033[1m   Compiling\033[0m b v2\n"
        self.assertNotRegex(self.watch(os.pipe(), printed, r"running slow \d+:\d\d crate 2: b\n"), r"[\r\x1b]")

    def test_a_terminal_gets_one_line_that_is_redrawn(self):
        self.assertNotIn("running", self.watch(os.openpty(), r"first\nlast\n", r"(\r\x1b\[Kslow \d+:\d\d last){2}"))
