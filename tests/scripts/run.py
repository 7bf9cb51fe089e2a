"""Runs the tests of this folder, and counts them in the line that scripts/test reads.

Under `scripts/test --quick`, the slow tests in a stub checkout are skipped if they have passed with the same scripts.
"""

import hashlib
import os
import sys
import unittest
from pathlib import Path

from test_runner import ROOT, Checkout, files

sources = sorted(files("scripts", "tests/scripts", "compat-tests/compat"))
state = hashlib.sha256(b"\0".join(bytes(path) + path.read_bytes() for path in sources)).hexdigest()
passed = Path(os.environ.get("OTTLA_CACHE") or ROOT / ".cache", "runner.passed")
if os.environ.get("OTTLA_TEST_SIZE") == "quick" and passed.exists() and passed.read_text() == state:
    unittest.skip("the scripts have not changed since this test passed")(Checkout)

result = unittest.TextTestRunner().run(unittest.defaultTestLoader.discover(str(Path(__file__).parent)))
failed, skipped = len(result.failures) + len(result.errors), len(result.skipped)
print(f"runner: {max(result.testsRun - failed - skipped, 0)} passed, {failed} failed, {skipped} skipped")
if passed.parent.is_dir():
    passed.write_text(state if result.wasSuccessful() else "")
sys.exit(0 if result.testsRun and result.wasSuccessful() else 1)
