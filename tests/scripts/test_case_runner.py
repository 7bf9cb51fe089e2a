"""Tests compat/runner with stub suites, through the supervisor and the process that it starts."""

import ast
import os
import re
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUITES = ROOT / "compat-tests" / "compat" / "suites"
MAIN = """
import argparse, signal, sys, stub
from compat.runner import commands
signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
parser = argparse.ArgumentParser()
commands.add_options(parser, stub.COMMAND)
sys.exit(commands.start(stub, parser.parse_args(), sys.argv[1:]))
"""
IMPORTS = """
import contextlib, itertools, subprocess, threading
from compat.runner import *
from compat.runner import execution
from compat.waiting import until
"""


class CaseRunner(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("stub", "tmp"):
            (self.home / folder).mkdir()
        self.write("__init__", "COMMAND = Suite('a stub')")

    def write(self, module, code):
        (self.home / "stub" / f"{module}.py").write_text(IMPORTS + textwrap.dedent(code))

    def start(self, *arguments, **variables):
        paths = {"PYTHONPATH": f"{ROOT / 'compat-tests'}:{self.home}", "TMPDIR": str(self.home / "tmp")}
        env = {"PATH": os.environ["PATH"], **paths, **variables}
        command = [sys.executable, "-Bc", MAIN, *arguments]
        return subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def check(self, code, counts, *arguments, **variables):
        process = self.start(*arguments, **variables)
        output = process.communicate(timeout=120)[0]
        closing = re.findall(r"(?m)^stub: (\d+) passed, (\d+) failed, (\d+) skipped$", output)
        found = [tuple(map(int, line)) for line in closing]
        self.assertEqual((process.returncode, found), (code, [counts] if counts else []), output)
        return output

    def test_cases_are_discovered_and_selected(self):
        self.write("test_a", "def test_one(case): pass\ndef test_one_more(case): pass")
        self.write("test_b", "def test_two(case): pass")
        self.assertEqual(self.check(0, None, "--list"), "a: one\na: one_more\nb: two\n")
        self.check(0, (3, 0, 0))
        self.check(0, (1, 0, 0), "--only", "a: one")
        self.check(0, (2, 0, 0), "--only", "more$", "--only", "^b")
        self.assertIn("--only three matches none", self.check(1, None, "--only", "one", "three"))
        self.assertIn("nor a regular expression", self.check(1, None, "--only", "("))
        self.assertEqual(list((self.home / "tmp").iterdir()), [])

    def test_a_family_and_a_case_outside_the_sample_are_selected(self):
        cases = "[Test('a 1', id, family='a'), Test('a 2', id, family='a', is_default=False), Test('b', id)]"
        self.write("suite", f"def tests(run): return {cases}")
        self.check(0, (2, 0, 0))
        self.assertEqual(self.check(0, None, "--list", "--only", "^a$"), "a 1\na 2  (needs --only)\n")

    def test_one_failure_among_repetitions_fails_the_run_and_keeps_its_log(self):
        code = """
            rounds = itertools.count()
            def test_flaky(case):
                assert case.client(["echo", str(next(rounds))]).wait_for(r"[0-9]")[0] != "1"
        """
        self.write("test_a", code)
        output = self.check(1, (2, 1, 0), "--repeat", "3", "--jobs", "2", "--only", "flaky")
        self.assertIn("to repeat: scripts/compat stub --jobs 2 --only 'a: flaky'\n", output)
        self.assertEqual([log.read_text() for log in self.home.rglob("client.log")], ["1\n"])

    def test_every_kind_of_failure_counts_and_the_other_cases_still_run(self):
        code = """
            def test_check(case): case.check("something", False)
            def test_exit(case): raise SystemExit(0)
            def test_cleanup(case): case.stack.callback(lambda: 1 / 0)
            def test_client(case): case.client(["true"]).wait_for("never")
            def test_last(case): pass
        """
        self.write("test_a", code)
        self.check(1, (1, 4, 0))

    def test_a_case_that_cannot_run_fails_only_in_ci_and_an_empty_suite_always(self):
        self.check(1, (0, 0, 0))
        self.write("test_a", "def test_tool(case): raise CannotRun('Install it.')")
        self.assertIn("cannot run a: tool -- Install it.", self.check(0, (0, 0, 1)))
        self.check(1, (0, 1, 0), CI="true")

    def test_a_hung_case_fails_at_its_deadline_and_the_next_one_runs(self):
        code = """
            execution.CLEANUP_SECONDS = 0.1
            def tests(run):
                return [
                    Test("polls", lambda _: until("never", bool), deadline_seconds=0.1),
                    Test("blocks", lambda _: threading.Event().wait(), deadline_seconds=0.1),
                    Test("next", id),
                ]
        """
        self.write("suite", code)
        self.assertEqual(self.check(1, (1, 2, 0)).count("it did not end within 0.1 s"), 2)

    def test_parallel_cases_share_one_fixture_and_a_lone_case_waits_for_them(self):
        code = """
            @contextlib.contextmanager
            def meeting():
                yield threading.Barrier(2)
                print("closed")
            def tests(run):
                met = []
                def meet(_): met.append(run.shared(meeting).wait(60))
                def alone(_): assert len(met) == 2
                return [Test("a", meet), Test("b", meet), Test("c", alone, is_alone=True)]
        """
        self.write("suite", code)
        self.assertEqual(self.check(0, (3, 0, 0), "--jobs", "3").count("closed"), 1)

    @unittest.skipUnless(sys.platform == "linux", "only Linux lets a process adopt its descendants")
    def test_an_interrupted_run_fails_and_leaves_its_logs_but_no_process(self):
        code = """
            def test_leak(case):
                case.directory()
                print(subprocess.Popen(["sleep", "300"], start_new_session=True).pid, flush=True)
                until("never", bool)
        """
        self.write("test_a", code)
        process = self.start()
        leaked = int(process.stdout.readline())
        process.terminate()
        self.assertIn("stub: 0 passed, 1 failed", process.communicate(timeout=120)[0])
        self.assertFalse(Path(f"/proc/{leaked}").exists())
        self.assertEqual((process.returncode, len(list(self.home.glob("tmp/*/*")))), (143, 1))


class Layout(unittest.TestCase):
    def test_no_suite_has_a_runner_of_its_own(self):
        for path in SUITES.rglob("*.py"):
            own = re.findall(r"\bReport\(|traceback\.|os\.execv\(", path.read_text())
            self.assertEqual(own, [], f"{path} must leave this to compat/runner")

    def test_the_runner_and_the_shared_fixtures_import_no_suite(self):
        for path in [*SUITES.parent.glob("runner/*.py"), *SUITES.parent.glob("support/*.py")]:
            modules = [
                it.module or "" for it in ast.walk(ast.parse(path.read_text())) if isinstance(it, ast.ImportFrom)
            ]
            self.assertEqual([module for module in modules if "suites" in module], [], path)
