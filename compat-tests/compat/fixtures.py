"""Runs docs/recipes.md and the Python package's control tests under pytest, against the package's sources.

The suite `packages` runs the same with the built wheel, and is too slow for the gate.

The tests must pass without warnings.
"""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path
from xml.etree import ElementTree

from . import cache, clients, nodes, strict_probe, summary

PROJECT = cache.COMPAT / "packages" / "python"
TIMEOUT_SECONDS = 600


def write_recipes(directory: Path) -> None:
    """Concatenates the code blocks of docs/recipes.md into test_recipes.py."""
    blocks = re.findall(r"(?ms)^```([^\n]*)\n(.*?)^```", (cache.ROOT / "docs" / "recipes.md").read_text())
    assert {name for name, _ in blocks} == {"python test_recipes.py"}, "docs/recipes.md has a block that is not run"
    (directory / "test_recipes.py").write_text("\n\n".join(code for _, code in blocks))


def main() -> int:
    report = summary.Report("fixtures")
    python = clients.virtual_environment("fixtures", PROJECT / "constraints.txt")
    env = os.environ | {
        "OTTLA_BIN": str(nodes.ottla_binary()),
        "PYTHONPATH": str(cache.ROOT / "src" / "packages" / "python"),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    with tempfile.TemporaryDirectory(prefix="ottla-compat-fixtures-") as scratch:
        write_recipes(Path(scratch))
        shutil.copy(PROJECT / "test_controls.py", scratch)
        shutil.copy(PROJECT / "test_chaos.py", scratch)
        shutil.copy(PROJECT / "test_strict.py", scratch)
        shutil.copy(strict_probe.__file__, scratch)
        pytest = [str(python), "-m", "pytest", "-p", "ottla.fixtures", "-W", "error", "--junit-xml=cases.xml"]
        done = subprocess.run(pytest, cwd=scratch, env=env, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
        if report.check("pytest runs the tests", done.returncode in (0, 1), done.stdout + done.stderr):
            for case in ElementTree.parse(Path(scratch, "cases.xml")).iter("testcase"):
                # A case has children only if it failed or was skipped.
                report.check(case.attrib["name"], len(case) == 0, "".join(case.itertext()))
    return int(report.close())
