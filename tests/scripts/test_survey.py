"""Tests that `scripts/bench --survey` covers every API, what it accepts as a response, and how it ranks its rows."""

import sys
import unittest
from pathlib import Path

if sys.platform != "linux":
    raise unittest.SkipTest("the benchmarks read /proc")

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "compat-tests"))
from compat import replies
from compat.benchmarks.results import KAFKA, OTTLA
from compat.benchmarks.rules import CPU, Round
from compat.benchmarks.survey import clients, report, servers
from compat.benchmarks.survey.clock import WALL
from compat.benchmarks.survey.report import ABOVE_GOAL, GROWS, WAITS, Measurement
from compat.benchmarks.survey.rows import ROWS, WITHOUT_ROW
from compat.benchmarks.survey.stage import Row


class Coverage(unittest.TestCase):
    def test_every_advertised_api_has_either_a_row_or_a_reason(self) -> None:
        """A Rust test keeps the table of docs/reference/apis.md equal to what a node advertises."""
        advertised = {*replies.advertised("B"), *replies.advertised("C")}
        timed = {api for row in ROWS if not row.setup.is_ottla_only for api in row.subjects}
        explained = {api for api, reason in WITHOUT_ROW.items() if reason}
        self.assertEqual(timed | explained, advertised, "see compat-tests/compat/benchmarks/survey/rows")
        self.assertEqual(timed & explained, set())

    def test_each_row_has_its_own_name_which_explains_its_size(self) -> None:
        self.assertEqual(len({row.name for row in ROWS}), len(ROWS))
        for row in ROWS:
            self.assertRegex(row.name, r"^[^:]+: .*\bN\b")


class Responses(unittest.TestCase):
    def test_error_codes_are_found_at_any_depth_and_under_any_name(self) -> None:
        partitions = [{"ErrorCode": 0, "AcknowledgeErrorCode": 121}, {"ErrorCode": 3, "Leader": {"ErrorCode": 6}}]
        response = {"ErrorCode": 0, "Offset": 9, "Topics": [{"Partitions": partitions, "Nodes": [7], "Cursor": None}]}
        self.assertEqual(set(clients.error_codes(response)), {0, 121, 3, 6})

    def test_items_are_collected_across_lists(self) -> None:
        response = {"Topics": [{"Parts": [{"At": 1}, {"At": 0}]}, {"Parts": None}, {"Parts": [{"At": 3}]}]}
        self.assertEqual(clients.items(response, "Topics.Parts.At"), [1, 0, 3])


def row(name: str) -> Row:
    return Row(name, 5, servers.SINGLE, lambda _: list)


def sizes(ours: tuple[float, float], kafkas: tuple[float, ...] = (), wall: float = 0) -> list[Measurement]:
    sides = {OTTLA: ours} | ({KAFKA: kafkas} if kafkas else {})
    return [
        Measurement(size, {side: [Round({CPU: cpu[at], WALL: wall or cpu[at]})] for side, cpu in sides.items()})
        for at, size in enumerate((5, 50))
    ]


class Tables(unittest.TestCase):
    def test_marks(self) -> None:
        for name, measured, expected in [
            ("A: N topics", sizes((1, 14), (4, 40)), []),
            ("A: N topics", sizes((1, 16), (4, 40)), [GROWS]),
            ("A: one among N topics", sizes((1, 1.4)), []),
            ("A: beside N topics", sizes((1, 2)), [GROWS]),
            ("A: N topics", sizes((1, 10), (4, 19)), [ABOVE_GOAL]),
            ("A: N topics", sizes((0.001, 0.01), wall=0.5), [WAITS]),
            ("A: N topics", sizes((0.0001, 0.001), wall=0.01), []),
        ]:
            self.assertEqual(report.marks(row(name), measured), expected, (name, measured))

    def test_the_worst_ratio_at_either_size_comes_first_and_then_the_fastest_growth(self) -> None:
        measured = {
            row("own: N, linear"): sizes((1, 10)),
            row("own: N, quadratic"): sizes((1, 100)),
            row("Good: N"): sizes((1, 10), (10, 100)),
            row("Small: N"): sizes((1, 10), (1, 100)),
            row("Large: N"): sizes((1, 10), (10, 5)),
        }
        lines = [line.split(" | ") for line in report.tables(measured).splitlines() if ": N" in line]
        names = ["Large: N", "Small: N", "Good: N", "own: N, quadratic", "own: N, linear"]
        self.assertEqual([line[0].removeprefix("| ") for line in lines], names)
        self.assertEqual(lines[0][1:3], ["5 → 50", "0.10 → 2.00"])
