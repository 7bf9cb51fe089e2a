"""Tests how scripts/test and the suites handle missing tools and capabilities."""

import shlex
import sys

from test_runner import ROOT, Checkout

COMPAT = {"PYTHONPATH": str(ROOT / "compat-tests")}
REPORTING_SUITE = """from compat.summary import Report
report = Report("walls")
report.check("glue", True)
report.skip("paint", "not applicable")
report.cannot_run("nails: long", "Buy\\na hammer.")
raise SystemExit(report.close())"""


class WithStubs(Checkout):
    def stub(self, name, script):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def python(self, code, **variables):
        self.assertEqual(self.start(sys.executable, "-SBc", code, **COMPAT, **variables), 0, self.said)
        return self.said.strip()

    def skips(self):
        return self.said.partition("Not run on this machine, and how to enable it:\n")[2].partition("\n\n")[0]


class Skips(WithStubs):
    def test_skipped_suites_and_their_dependents_are_listed_with_the_remedy(self):
        self.suite("nails", toolchains=["hammer"])
        self.suite("pictures", needs=["nails"])
        self.suite("other")
        self.assertEqual(self.run_as(1000), 0)
        self.assertEqual(self.lines("ran"), ["other"])
        self.assertRegex(self.skips(), r"hammer \(not installed\).* hammers\n +- suite nails\n +- suite pictures\Z")

    def test_a_skipped_suite_fails_in_ci_and_at_full_size_unless_the_run_is_partial(self):
        self.suite("nails", toolchains=["hammer"])
        self.suite("other")
        for args, variables in (([], {"CI": "true"}), (["--full"], {})):
            self.assertEqual(self.run_as(1000, *args, **variables), 1)
            self.assertIn(" 1 failed", self.said.splitlines()[-1])
            self.assertEqual(self.run_as(1000, "--partial", *args, **variables), 0)

    def test_a_skipped_case_is_listed_and_fails_only_in_ci(self):
        plain = "echo 'cannot run nails: long -- Buy a hammer.'"
        tools = self.table
        for command in (shlex.join([sys.executable, "-SBc", REPORTING_SUITE]), plain):
            self.table = tools
            self.suite("walls", command, optional_toolchains=["hammer"])
            for args, ci, code in (([], "", 0), ([], "true", 1), (["--partial"], "true", 0)):
                self.assertEqual(self.run_as(1000, *args, CI=ci, **COMPAT), code, self.said)
                self.assertEqual(self.skips(), "  Buy a hammer.\n    - walls: nails: long")

    def test_a_tool_that_exists_but_does_not_work_is_missing(self):
        self.stub("bin/hammer", "echo the head is loose >&2; exit 1")
        self.suite("nails", toolchains=["hammer"])
        self.assertEqual(self.run_as(1000, "--partial"), 1)
        self.assertIn("the head is loose", self.skips())
        self.assertIn("The run fails: nothing was tested.", self.said)

    def test_a_run_without_the_build_never_passes(self):
        self.suite("build", toolchains=["hammer"], builds_binary=True)
        self.suite("other")
        self.assertEqual([self.run_as(1000), self.run_as(1000, "--partial")], [1, 1])
        self.assertTrue(self.said.endswith("build could not run.\n1 passed, 1 failed, 1 skipped\n"), self.said)

    def test_only_a_partial_run_may_skip_an_essential_suite(self):
        self.suite("rust", toolchains=["hammer"], essential=True)
        self.suite("other")
        self.assertEqual([self.run_as(1000), self.run_as(1000, "--partial")], [1, 0])


class Fetching(WithStubs):
    def setUp(self):
        super().setUp()
        (self.root / "scripts" / "tooling").symlink_to(ROOT / "scripts" / "tooling")
        self.table += 'drill = { apt = ["drills"], conda = ["drills=1"], download = "echo download >> fetched" }\n'
        self.stub("bin/micromamba", 'echo "$8" >> fetched; mkdir -p "$5/bin"; ln drill "$5/bin"')
        self.suite("holes", "drill 'two words' > drilled", toolchains=["drill"])

    def test_a_user_gets_a_tool_in_the_cache_once(self):
        self.stub("drill", 'echo "$1"')
        cache = str(self.root / "the user's cache")
        self.assertEqual([self.run_as(1000, OTTLA_CACHE=cache) for _ in range(2)], [0, 0], self.said)
        self.assertEqual(self.lines("fetched") + self.lines("drilled"), ["drills=1", "two words"])

    def test_a_broken_copy_is_removed_and_the_next_source_is_tried(self):
        self.stub("drill", "exit 1")
        self.assertEqual(self.run_as(1000), 1)
        self.assertEqual(self.lines("fetched"), ["drills=1", "download"])
        self.assertEqual(list((self.root / ".cache" / "toolchains" / "bin").iterdir()), [])

    def test_an_unpacked_program_finds_its_own_links_and_libraries(self):
        self.stub("package/opt/drill", 'echo "$LD_LIBRARY_PATH"')
        package = self.root / "package"
        (package / "lib" / "any-linux-gnu").mkdir(parents=True)
        (package / "bin").mkdir()
        (package / "bin" / "drill").symlink_to("/opt/drill")
        code = f"import compat; from tooling.programs import *; root = Path({str(package)!r}); confine_links(root)"
        launcher = self.python(f"{code}; print(write_launcher(root, 'drill'))", OTTLA_CACHE=str(self.root))
        self.assertEqual(self.start(launcher, LD_LIBRARY_PATH="first"), 0)
        self.assertEqual(self.said, f"first:{package}/lib/any-linux-gnu\n")


class Capabilities(WithStubs):
    def test_each_capability_is_checked_by_using_it(self):
        self.stub("bin/umount", "true")
        for capability, program in (("namespaces", "unshare"), ("mounts", "mount"), ("virtual_network", "ip")):
            code = f"from compat import capabilities; print(capabilities.why_no_{capability}())"
            self.assertIn(f"{program}: No such file", self.python(code))
            self.stub(f"bin/{program}", "echo not permitted >&2; exit 1")
            self.assertRegex(self.python(code), r"\(not permitted\)\. .* as root")
            self.stub(f"bin/{program}", "true")
            self.assertEqual(self.python(code), "None")

    def test_ports_are_found_without_proc(self):
        code = """from compat import nodes
from unittest import mock
with mock.patch("pathlib.Path.read_text", side_effect=FileNotFoundError):
    print(*nodes.free_ports(1))"""
        self.assertIn(int(self.python(code, OTTLA_CACHE=str(self.root))), range(10_000, 49_152))
