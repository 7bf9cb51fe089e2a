"""Runs the tests of this folder, and counts them in the line that scripts/test reads."""

import sys
import unittest
from pathlib import Path

result = unittest.TextTestRunner().run(unittest.defaultTestLoader.discover(str(Path(__file__).parent)))
failed, skipped = len(result.failures) + len(result.errors), len(result.skipped)
print(f"runner: {max(result.testsRun - failed - skipped, 0)} passed, {failed} failed, {skipped} skipped")
sys.exit(0 if result.testsRun and result.wasSuccessful() else 1)
