"""Tests that the soak suite's samples and tables would show a leak, and that it would notice a repair."""

import os
import re
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "compat-tests"))

from compat import capabilities
from compat.suites.soak import alarms, samples, tables
from compat.suites.soak.samples import Phase, Quantity


class Soak(unittest.TestCase):
    @unittest.skipIf(capabilities.why_no_proc(), capabilities.why_no_proc())
    def test_a_deleted_file_counts_once_until_it_is_closed(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory).resolve() / "segment"

            def deleted_sizes() -> list[int]:
                return [size for name, size in samples.deleted_files(os.getpid()) if name.startswith(str(path))]

            with open(path, "wb", buffering=0) as file, open(path, "rb"):
                file.write(os.urandom(65536))
                os.fsync(file)
                size = path.stat().st_blocks * 512
                self.assertEqual((samples.used_bytes(directory), deleted_sizes()), (size, []))
                path.unlink()
                self.assertEqual((samples.used_bytes(directory), deleted_sizes()), (0, [size]))
            self.assertEqual(deleted_sizes(), [])

    def test_a_series_that_is_raised_or_missing_is_an_alarm(self) -> None:
        page = "".join(f"# TYPE {name} counter\n{name} 0.0\n" for name in alarms.SERIES)
        self.assertEqual(alarms.in_metrics(page), [])
        raised = page.replace("repairs_total 0.0", "repairs_total 2")
        self.assertEqual(alarms.in_metrics(raised), ["ottla_repairs_total is 2"])
        self.assertEqual(alarms.in_metrics(page.replace("repairs", "fixes")), ["ottla_repairs_total is missing"])

    def test_the_broker_has_the_messages_that_count_as_alarms(self) -> None:
        crates = Path(__file__).resolve().parents[2] / "src"
        paths = [*crates.glob("storage/**/*.rs"), *crates.glob("replication/**/*.rs")]
        source = "".join(path.read_text() for path in paths)
        code = re.sub(r"//.*|\\\n *", "", source)
        self.assertEqual([message for message in alarms.MESSAGES if message not in code], [])

    def test_growth_ignores_the_warm_up_and_short_peaks(self) -> None:
        for levels, growth in [([1, 5, 9, 9, 9, 9], 0), ([1, 2, 3, 4, 5, 6], 2)]:
            parts = [Phase(tables.PART) for _ in levels]
            for number, (part, level) in enumerate(zip(parts, levels, strict=True)):
                part.values[1, Quantity.MEMORY].update({level: 10, 100 + number: 1})
            self.assertEqual(tables.growth(parts, 1, Quantity.MEMORY), growth)
            self.assertEqual(tables.peak(parts, 1, Quantity.MEMORY), 105)
