"""Checks that scripts import no tests, and that suites use the shared polling and cluster helpers."""

import ast
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A pattern also finds the Python code in shell scripts. Without a changed path, no other import can reach the tests.
IMPORT_OF_TESTS = re.compile(r"\b(from|import)[ (]+compat(?![\w-])|(sys\.path|PYTHONPATH|runpy).*compat-tests")
OLDER_HELPERS = {"nodes.Cluster", "nodes.Kafka", "nodes.Ottla", "nodes.node", "process.Process"}


def syntax(path, *kinds):
    return [node for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, kinds)]


class Sharing(unittest.TestCase):
    def test_scripts_do_not_import_the_tests(self):
        files = [path for path in (ROOT / "scripts").rglob("*") if path.is_file() and path.suffix in ("", ".py", ".sh")]
        importers = [path for path in files if IMPORT_OF_TESTS.search(path.read_text())]
        # This one sets the path only to start the tests as a program.
        self.assertEqual(importers, [ROOT / "scripts" / "compat"])

    def test_the_scripts_of_a_release_read_no_file_of_the_tests(self):
        names = ["release", "image", "packages", "notices", "gather-release", "push-release"]
        for path in [*(ROOT / "scripts" / name for name in names), *(ROOT / "scripts" / "tooling").glob("*.py")]:
            self.assertNotIn("compat-tests", path.read_text(), path)

    def test_suites_use_the_shared_wait_and_cluster(self):
        exempt = (ROOT / "scripts" / "lint-exempt.txt").read_text().splitlines()
        package = ROOT / "compat-tests" / "compat"
        for path in set(package.rglob("*.py")) - {ROOT / name for name in exempt}:
            # Parsing is slow, so it is skipped unless the text has one of the names.
            text = path.read_text()
            if path != package / "waiting.py" and ("sleep" in text or "def until" in text):
                loops = [loop.lineno for loop in syntax(path, ast.While) if "time.sleep(" in ast.unparse(loop)]
                self.assertEqual(loops, [], f"{path} polls in these lines: use compat/waiting.py")
                functions = [function.name for function in syntax(path, ast.FunctionDef)]
                self.assertNotIn("until", functions, f"{path} must use `until` from compat/waiting.py")
            if path != package / "harness.py" and any(name in text for name in OLDER_HELPERS):
                used = {ast.unparse(node) for node in syntax(path, ast.Attribute)}
                older = used & OLDER_HELPERS
                self.assertEqual(older, set(), f"{path} must use Process, Node or Cluster from compat/harness.py")

    def test_suites_share_one_process_one_broker_and_one_varint(self):
        exempt = (ROOT / "scripts" / "lint-exempt.txt").read_text().splitlines()
        package = ROOT / "compat-tests" / "compat"
        texts = {path: path.read_text() for path in set(package.rglob("*.py")) - {ROOT / name for name in exempt}}
        for pattern, owner in [
            (r"class Process\b", "harness.py"),
            (r"class Broker\b", "benchmarks/brokers.py"),
            (r"& (0x7[Ff]|127)\b|(<<|>>)=? 7\b", "support/varint.py"),
        ]:
            self.assertEqual([path for path, text in texts.items() if re.search(pattern, text)], [package / owner])

    def test_the_harness_imports_no_suite(self):
        for name in ("harness.py", "waiting.py"):
            imports = [node for node in syntax(ROOT / "compat-tests" / "compat" / name, ast.ImportFrom) if node.level]
            modules = {node.module or alias.name for node in imports for alias in node.names}
            self.assertLessEqual(modules, {"cache", "jdk", "nodes", "summary", "waiting"}, name)
