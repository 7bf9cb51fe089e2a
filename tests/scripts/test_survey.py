"""Tests that `scripts/bench --survey` covers every API, what it accepts as a response, and how it ranks its rows."""

import struct
import sys
import unittest
from pathlib import Path
from unittest import mock

if sys.platform != "linux":
    raise unittest.SkipTest("the benchmarks read /proc")

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "compat-tests"))
from compat import replies
from compat.benchmarks import floor
from compat.benchmarks.results import FLOOR, KAFKA, OTTLA
from compat.benchmarks.rules import CPU, Round
from compat.benchmarks.survey import baseline, clients, report, servers
from compat.benchmarks.survey.clients import REQUEST_BYTES, REQUESTS, RESPONSE_BYTES, Traffic
from compat.benchmarks.survey.clock import WALL, Clock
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


class Floor(unittest.TestCase):
    def test_responses_have_the_requested_size_and_only_timed_exchanges_count(self) -> None:
        server = servers.Server()
        with floor.server("respond") as (address, _), server.connect(address) as connection:

            def exchange(request_bytes: int, response_bytes: int) -> None:
                connection.send_frame(struct.pack(">II", request_bytes, response_bytes) + bytes(request_bytes - 4))
                self.assertEqual(len(connection.receive()), response_bytes)

            def step() -> None:
                exchange(4, 4)
                with clock.operation(lambda: exchange(50, 60) or True):
                    # Both exceed the buffers of floor.c.
                    exchange(3_000_000, 7)
                    exchange(9, 5_000_000)

            clock = Clock(server, round_seconds=0)
            for _ in range(2):
                clock.round(step)
                self.assertEqual(clock.traffic, {REQUESTS: 2, REQUEST_BYTES: 3_000_009, RESPONSE_BYTES: 5_000_007})

    def test_the_floor_of_an_operation_includes_each_of_its_requests(self) -> None:
        traffic = Traffic({REQUESTS: 6, REQUEST_BYTES: 600, RESPONSE_BYTES: 1200})
        with mock.patch.object(baseline.Baseline, "exchange_seconds") as seconds:
            seconds.return_value = 5
            self.assertEqual(baseline.Baseline(mock.Mock(), 0).floor(traffic, operations=2).figures, {CPU: 15})
        seconds.assert_called_once_with(100, 200)


def row(name: str) -> Row:
    return Row(name, 5, servers.SINGLE, lambda _: list)


def sizes(
    ours: tuple[float, float],
    kafkas: tuple[float, ...] = (),
    wall: float = 0,
    floors: tuple[float, float] = (0.5, 0.5),
    references: tuple[float, float] = (0.1, 0.1),
) -> list[Measurement]:
    def measurement(at: int, size: int) -> Measurement:
        rounds = {OTTLA: [Round({CPU: ours[at], WALL: wall or ours[at]})]}
        if kafkas:
            rounds |= {KAFKA: [Round({CPU: kafkas[at], WALL: kafkas[at]})], FLOOR: [Round({CPU: floors[at]})]}
        return Measurement(size, rounds, [Round({CPU: references[at]})])

    return [measurement(0, 5), measurement(1, 50)]


class Tables(unittest.TestCase):
    def test_marks(self) -> None:
        for name, measured, expected in [
            ("A: N topics", sizes((1, 14), (4, 40)), []),
            ("A: N topics", sizes((1, 16), (4, 40)), [GROWS]),
            ("A: one among N topics", sizes((1, 1.4)), []),
            ("A: beside N topics", sizes((1, 2)), [GROWS]),
            ("A: beside N topics", sizes((1, 2), references=(0.1, 0.15)), []),
            ("A: beside N topics", sizes((1, 3), references=(0.1, 0.15)), [GROWS]),
            ("A: beside N topics", sizes((1, 1.4), references=(0.15, 0.1)), []),
            ("A: N topics", sizes((1, 10), (4, 19)), [ABOVE_GOAL]),
            ("A: N topics", sizes((1, 10), (4, 19), floors=(0.5, 8)), []),
            ("A: N topics", sizes((1, 10), (4, 19), floors=(1, 7.9)), [ABOVE_GOAL]),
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
        self.assertEqual(lines[0][1:4], ["5 → 50", "0.10 → 2.00", "2.00 → 20.00"])
        self.assertEqual(len(lines[0]), len(report.header((OTTLA, KAFKA, FLOOR))))
