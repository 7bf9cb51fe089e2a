"""Tests scripts/test in a temporary checkout with stub suites and tools, and validates tests/suites.toml."""

import functools
import json
import os
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TOOLS = """
[tool]
hammer = { apt = ["hammers"] }
saw = { check = "[ -e sharp ]", apt = ["saws"], then = ": > sharp" }
"""
# Takes a user id and a script as arguments, and runs the script with `os.geteuid` returning that id.
AS_USER = """import os, runpy, sys
user, sys.argv = int(sys.argv[1]), sys.argv[2:]
os.geteuid = lambda: user
runpy.run_path(sys.argv[0])"""


class Checkout(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in ("scripts", "tests", "bin"):
            (self.root / folder).mkdir()
        self.script = shutil.copy(ROOT / "scripts" / "test", self.root / "scripts")
        for module in ("planning.py", "prerequisites.py", "progress.py"):
            shutil.copy(ROOT / "scripts" / module, self.root / "scripts")
        for program in ("bash", "ln", "git", "mkdir", "rm", "sleep"):
            (self.root / "bin" / program).symlink_to(shutil.which(program))
        self.table = TOOLS

    def suite(self, name, command="true", **keys):
        keys = {"name": name, "command": f"echo {name} >> ran; {command}", "minutes": 5, **keys}
        self.table += "[[suite]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())

    def apt(self, then=""):
        stub = self.root / "bin" / "apt-get"
        stub.write_text(f'#!/bin/sh\necho "$*" >> {self.root}/apt\n{then}\n')
        stub.chmod(0o755)

    def start(self, *command, **variables):
        (self.root / "tests" / "suites.toml").write_text(self.table)
        env = {"PATH": str(self.root / "bin"), **variables}
        done = subprocess.run(command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.said = done.stdout
        return done.returncode

    def run_as(self, user, *args, **variables):
        return self.start(sys.executable, "-Sc", AS_USER, str(user), self.script, *args, **variables)

    def lines(self, name):
        """Returns the lines that the stubs wrote to a file, and deletes the file."""
        path = self.root / name
        lines = path.read_text().splitlines() if path.exists() else []
        path.unlink(missing_ok=True)
        return lines


class Runner(Checkout):
    def test_cases_of_all_suites_are_counted_in_the_last_line(self):
        self.suite("ours", "echo 'ours: 3 passed, 0 failed, 1 skipped'")
        self.suite("rust", "echo 'test result: ok. 4 passed; 0 failed; 2 ignored; 0 measured'")
        self.suite("plain")
        self.assertEqual(self.run_as(1000), 0)
        self.assertEqual(self.said.splitlines()[-1], "8 passed, 0 failed, 3 skipped")

    def test_a_suite_that_fails_is_shown_and_not_run_again(self):
        self.suite("bad", "echo the reason; false")
        self.suite("after", needs=["bad"])
        self.assertEqual(self.run_as(1000, "--partial"), 1)
        self.assertIn("\nthe reason\n", self.said)
        self.assertEqual(self.lines("ran"), ["bad"])

    def test_a_failed_case_fails_the_run_whatever_the_exit_code_of_its_suite(self):
        self.suite("lying", "echo 'lying: 3 passed, 1 failed, 0 skipped'")
        self.assertEqual(self.run_as(1000), 1)

    def test_a_named_suite_that_cannot_run_fails_although_what_it_needs_passed(self):
        self.suite("build")
        self.suite("nails", toolchains=["hammer"], needs=["build"])
        self.assertEqual(self.run_as(1000, "nails"), 1)

    def test_a_user_is_told_the_line_and_nothing_is_installed(self):
        self.apt()
        self.suite("both", toolchains=["hammer", "saw"])
        self.assertEqual(self.run_as(1000), 1)
        self.assertIn("sudo apt-get -q install -y --no-install-recommends hammers\n", self.said)
        self.assertIn("sudo apt-get -q install -y --no-install-recommends saws && : > sharp", self.said)
        self.assertEqual(self.lines("apt"), [])

    def test_root_gets_what_is_missing_or_too_old_once(self):
        self.apt("ln -sf bash bin/hammer")
        self.suite("both", toolchains=["hammer", "saw"])
        self.assertEqual([self.run_as(0), self.run_as(0)], [0, 0])
        self.assertEqual(self.lines("apt"), ["-q update", "-q install -y --no-install-recommends hammers saws"])

    def test_an_installation_that_fails_is_shown_and_fails_the_run_in_ci(self):
        self.apt("echo no such package; exit 100")
        self.suite("nails", toolchains=["hammer"])
        self.suite("other")
        self.assertEqual(self.run_as(0, CI="true"), 1)
        self.assertIn("no such package", self.said)

    def test_each_size_runs_its_suites_and_names_the_others(self):
        self.suite("short", quick=True)
        self.suite("usual")
        self.suite("long", only_full=True, needs=["short"])
        sizes = {"--quick": "short", "--full": "long short usual", "long": "long short", "": "short usual"}
        for args, expected in sizes.items():
            self.assertEqual(self.run_as(1000, *args.split()), 0)
            self.assertEqual(sorted(self.lines("ran")), expected.split())
        self.assertRegex(self.said, r"(?m)^long +left out .* runs only with --full$")

    def test_tools_of_the_full_size_are_needed_only_there(self):
        self.suite("nails", full_toolchains=["hammer"])
        self.suite("other")
        self.assertEqual([self.run_as(1000), self.run_as(1000, "--full")], [0, 1])

    def test_too_old_a_python_gets_a_sentence(self):
        code = "import runpy, sys; sys.version_info = (3, 9, 2); runpy.run_path(sys.argv[1])"
        self.assertEqual(self.start(sys.executable, "-c", code, self.script), 1)
        self.assertRegex(self.said, r"\Ascripts/test needs Python 3.14 or later, and this is 3.9\..*\n\Z")

    def test_the_shell_hands_over_to_python_or_says_that_there_is_none(self):
        self.suite("plain")
        self.assertEqual(self.start(self.script), 1)
        self.assertIn("needs Python 3.14 or later", self.said)
        (self.root / "bin" / "python3").symlink_to(sys.executable)
        self.assertEqual(self.start(self.script, "plain"), 0)

    def test_a_suite_that_hangs_is_ended(self):
        self.suite("hangs", "sleep 60", minutes=0.001)
        self.assertEqual(self.run_as(1000), 1)
        self.assertIn("no end within", self.said)

    def test_the_table_has_the_cpu_seconds_of_each_suite_with_its_children(self):
        self.suite("busy", f"{sys.executable} -c 'import time\nwhile time.process_time() < 0.6: pass'; true")
        self.suite("idle", "sleep 1")
        self.assertEqual(self.run_as(1000), 0)
        self.assertRegex(self.said, r"(?m)^busy +passed .* 1 +\nidle +passed .* 0 +$")
        self.assertRegex(self.said, r"(?m)^[\d.]+ minutes, [\d.]+ minutes of CPU")

    def test_as_many_suites_as_jobs_run_side_by_side(self):
        for name in "abc":
            self.suite(name, f": > {name}; until [[ -e a && -e b && -e c ]]; do sleep 0.05; done", minutes=0.2)
        self.assertEqual(self.run_as(1000, "--jobs", "3"), 0)

    def test_one_job_or_a_lock_keeps_suites_apart(self):
        for jobs, keys in (("1", {}), ("3", {"lock": "cargo"})):
            self.table = TOOLS
            for name in "ab":
                self.suite(name, "sleep 0.1; echo end >> ran", **keys)
            self.assertEqual(self.run_as(1000, "--jobs", jobs), 0)
            self.assertEqual(self.lines("ran"), ["a", "end", "b", "end"])

    def test_jobs_follow_cores_and_memory(self):
        jobs_for = runpy.run_path(str(ROOT / "scripts" / "planning.py"))["jobs_for"]
        for cores, gib, jobs in ((1, 1, 2), (2, 64, 3), (4, 16, 5), (16, 10, 3), (64, 256, 8)):
            self.assertEqual(jobs_for(cores, gib << 30), jobs)

    def test_a_list_runs_and_installs_nothing(self):
        self.apt()
        self.suite("nails", toolchains=["hammer"])
        self.assertEqual(self.run_as(0, "--list"), 0)
        self.assertRegex(self.said, r"\Anails +5 min")
        self.assertEqual(self.lines("ran") + self.lines("apt"), [])

    def test_shards_are_balanced_at_their_size_and_have_what_they_need(self):
        self.suite("base")
        self.suite("x", needs=["base"], minutes=10)
        self.suite("y", needs=["base"])
        self.suite("z", needs=["base"], full_minutes=100)
        parts = {"1/2": "base x", "2/2": "base y z", "1/2 --full": "base z", "2/2 --full": "base x y", "4/4": ""}
        for args, expected in parts.items():
            self.assertEqual(self.run_as(1000, "--shard", *args.split()), 0)
            self.assertEqual(sorted(self.lines("ran")), expected.split())
        self.assertIn("is empty", self.said)

    def test_wrong_options_are_refused(self):
        self.suite("plain")
        for args in (
            "--shard 0/2",
            "--shard 3/2",
            "--shard 2",
            "--jobs 0",
            "--status-interval 0",
            "--quick --affected main",
        ):
            self.assertEqual(self.run_as(1000, *args.split()), 2, args)


class Binary(Checkout):
    def setUp(self):
        super().setUp()
        (self.root / "bin" / "rustc").write_text("#!/bin/sh\necho host\n")
        (self.root / "bin" / "rustc").chmod(0o755)
        folder = "${CARGO_TARGET_DIR:-target}/host"
        build = f"for it in debug release; do mkdir -p {folder}/$it; echo $it > {folder}/$it/ottla; done"
        self.suite("build", build, builds_binary=True)
        self.suite("client", f'rm -rf {folder}; echo "$(< "$OTTLA_BIN")" >> got', needs=["build"])
        self.suite("rust", 'echo "${OTTLA_BIN:-none}" >> got')

    def test_only_suites_that_need_the_build_get_its_binary_which_outlasts_cargos_file(self):
        self.assertEqual(self.run_as(1000, "--jobs", "1"), 0)
        self.assertEqual(self.run_as(1000, "--jobs", "1", "--full", CARGO_TARGET_DIR="elsewhere"), 0)
        self.assertEqual(self.lines("got"), ["debug", "none", "release", "none"])
        self.assertEqual(list(self.root.glob("*/under-test/*")), [])

    def test_the_users_binary_is_taken_and_nothing_is_built(self):
        own = self.root / "own"
        self.assertEqual(self.run_as(1000, "client", OTTLA_BIN=str(own)), 1)
        self.assertIn("OTTLA_BIN names no program", self.said)
        own.write_text("own")
        own.chmod(0o755)
        self.assertEqual(self.run_as(1000, "client", OTTLA_BIN=str(own)), 0)
        self.assertEqual(self.lines("ran") + self.lines("got"), ["client", "own"])

    def test_a_build_that_leaves_no_binary_fails(self):
        self.suite("empty", builds_binary=True)
        self.assertEqual(self.run_as(1000, "empty"), 1)
        self.assertIn("it left no binary", self.said)

    def test_by_hand_a_suite_takes_the_newest_binary_and_the_benchmark_no_debug_build(self):
        debug, release = (self.root / "host" / profile / "ottla" for profile in ("debug", "release"))
        for path in (debug, release):
            path.parent.mkdir(parents=True)
            path.touch()
        os.utime(release, (0, 0))
        env = {"PYTHONPATH": str(ROOT / "compat-tests"), "CARGO_TARGET_DIR": str(self.root)}
        code = "from compat.nodes import ottla_binary; ottla_binary(); ottla_binary()"
        self.assertEqual(self.start(sys.executable, "-Bc", code, **env), 0)
        self.assertEqual(self.said.count(str(debug)), 1)
        release.unlink()
        self.assertEqual(self.start(sys.executable, "-Bm", "compat", "bench", "--no-document", **env), 1)
        self.assertIn("no release binary", self.said)


class Affected(Checkout):
    def setUp(self):
        super().setUp()
        self.suite("base")
        self.suite("usual")
        for name in "xy":
            self.suite(name, "echo $OTTLA_TEST_SIZE > size", only_full=True, paths=[name], needs=["base"])
            (self.root / name).mkdir()
            (self.root / name / "file").write_text(name)
        self.git("init", "-b", "main")
        self.git("add", "x", "y", "tests")
        self.git("commit", "-m", "first")
        self.git("switch", "-c", "work")

    def git(self, *words):
        who = ["-c", "user.name=test", "-c", "user.email=test@example.invalid"]
        self.assertEqual(self.start("git", "-C", self.root, *who, *words), 0, self.said)

    def chosen(self, *args):
        self.assertEqual(self.run_as(1000, "--affected", "main", *args), 0, self.said)
        return dict(re.findall(r"(?m)^(\S+) is affected by (.*)$", self.said))

    def test_a_new_file_runs_its_suite_with_what_that_needs_at_the_size_asked_for(self):
        (self.root / "x" / "a new one").touch()
        for args, size in (([], "gate"), (["--full"], "full")):
            self.assertEqual(self.chosen(*args), {"x": "x/a new one"})
            self.assertEqual(self.lines("ran") + self.lines("size"), ["base", "x", size])

    def test_changes_and_deletions_count_unstaged_staged_and_committed(self):
        (self.root / "x" / "file").write_text("changed")
        (self.root / "y" / "file").unlink()
        for step in ("status", "add -u", "commit -m second"):
            self.git(*step.split())
            self.assertEqual(self.chosen("--list"), {"x": "x/file", "y": "y/file"})

    def test_both_names_of_a_renamed_file_count(self):
        self.git("mv", "x/file", "y/moved")
        self.assertEqual(self.chosen(), {"x": "x/file", "y": "y/moved"})

    def test_a_changed_entry_chooses_its_suite_alone(self):
        self.table += 'lock = "cargo"\n'
        self.assertEqual(self.chosen(), {"y": "its entry in tests/suites.toml"})

    def test_what_the_base_gained_meanwhile_affects_nothing(self):
        for step in ("switch main", "rm x/file", "commit -m second", "switch work"):
            self.git(*step.split())
        self.assertEqual(self.chosen(), {})
        self.assertEqual(self.said, "The change since main touches no suite outside the gate.\n")

    def test_a_wrong_base_gets_a_sentence(self):
        self.git("commit-tree", "-m", "apart", "HEAD^{tree}")
        bases = {self.said.strip(): "no commit in common", "mian": "names no commit", "": "names no commit"}
        for base, sentence in bases.items():
            self.assertEqual(self.run_as(1000, "--affected", base), 1)
            self.assertRegex(self.said, rf"\A--affected: .*{sentence}.*\n\Z")


@functools.cache
def files(*paths):
    """Returns the files under these paths, including untracked ones, so that the tests can pass before a commit."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *paths]
    names = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
    return {ROOT / name for name in names if (ROOT / name).is_file()}


def compat_commands(suite):
    return re.findall(r"scripts/compat ([\w-]+)", suite["command"].replace("scripts/bench", "scripts/compat bench"))


def drivers(suite):
    """Returns the source files of the scripts/compat commands that the suite runs."""
    names = [command.replace("-", "_") for command in compat_commands(suite)]
    modules = [f"compat-tests/compat/{folder}{name}" for name in names for folder in ("", "suites/")]
    return {path for module in modules for path in files(module, f"{module}.py")}


class Table(unittest.TestCase):
    table = tomllib.loads((ROOT / "tests" / "suites.toml").read_text())
    suites = {suite["name"]: suite for suite in table["suite"]}

    def test_every_tool_can_be_installed_and_is_used(self):
        keys = ("toolchains", "full_toolchains", "optional_toolchains")
        used = {tool for suite in self.suites.values() for key in keys for tool in suite.get(key, [])}
        self.assertEqual(used, set(self.table["tool"]))

    def test_no_suite_is_skipped_for_the_tool_of_a_fetch_that_it_does_not_name(self):
        for name, suite in self.suites.items():
            for need in suite.get("needs", []):
                if need.startswith("fetch"):
                    self.assertLessEqual(set(self.suites[need]["toolchains"]), set(suite["toolchains"]), name)

    def test_the_gate_needs_no_suite_of_the_full_size(self):
        gate = {name for name, suite in self.suites.items() if not suite.get("only_full")}
        self.assertEqual({need for name in gate for need in self.suites[name].get("needs", [])} - gate, set())

    def test_every_suite_outside_the_gate_has_paths_with_its_driver_among_them(self):
        for name, suite in self.suites.items():
            self.assertEqual(bool(suite.get("paths")), suite.get("only_full", False), name)
            if suite.get("only_full"):
                self.assertEqual(drivers(suite) - files(*suite["paths"]), set(), name)

    def test_every_path_matches_a_file(self):
        paths = {path for suite in self.suites.values() for path in suite.get("paths", [])}
        command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "--error-unmatch", "--", *paths]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def assert_have_reasons(self, kind, names):
        explained = {name for name, reason in self.table["without_suite"][kind].items() if reason}
        self.assertEqual(names, explained, f"without_suite.{kind} in tests/suites.toml must list what no suite runs")

    def test_every_command_of_compat_is_run_or_has_a_reason(self):
        usage = subprocess.check_output([ROOT / "scripts" / "compat", "--help"], text=True)
        known = set(re.search(r"\{(.*?)\}", usage)[1].split(","))
        run = {command for suite in self.suites.values() for command in compat_commands(suite)}
        self.assertEqual(run - known, set())
        self.assert_have_reasons("commands", known - run)

    def test_every_ignored_rust_test_is_run_or_has_a_reason(self):
        pattern = re.compile(r"#\[ignore\b.*?\bfn (\w+)", re.DOTALL)
        ignored = {name for path in files("*.rs") for name in pattern.findall(path.read_text())}
        texts = [suite["command"] for suite in self.suites.values()]
        texts += [path.read_text() for suite in self.suites.values() for path in drivers(suite)]
        named = {word for text in texts if "--ignored" in text for word in re.findall(r"\w+", text)}
        self.assert_have_reasons("ignored_tests", ignored - named)
