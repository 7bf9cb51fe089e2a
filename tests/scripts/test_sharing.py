"""The scripts of a release do not import the tests."""

import ast
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RELEASE_SCRIPTS = ["release", "image", "packages", "notices", "gather-release", "push-release"]


def syntax(path, *kinds):
    return [node for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, kinds)]


class Sharing(unittest.TestCase):
    def test_the_scripts_of_a_release_do_not_import_the_tests(self):
        scripts = [ROOT / "scripts" / name for name in RELEASE_SCRIPTS]
        for path in [*scripts, *(ROOT / "scripts" / "tooling").glob("*.py")]:
            modules = [alias.name for node in syntax(path, ast.Import) for alias in node.names]
            modules += [node.module or "" for node in syntax(path, ast.ImportFrom)]
            self.assertNotIn("compat", [module.partition(".")[0] for module in modules], path)
            self.assertNotIn("compat-tests", path.read_text(), path)
