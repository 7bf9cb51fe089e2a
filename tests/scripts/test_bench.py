"""Tests the rules, pages and flags of scripts/bench, with made-up rounds."""

import argparse
import contextlib
import io
import itertools
import re
import shutil
import sys
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

if sys.platform != "linux":
    raise unittest.SkipTest("the benchmarks read /proc")

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "compat-tests"))
from compat import bench_pages, bench_start
from compat.benchmarks import brokers, disk, flags, light_stream, quiet, report, rules, table
from compat.benchmarks import results as bench_results
from compat.benchmarks import rounds as bench_rounds
from compat.benchmarks.results import FLOOR, KAFKA, OTHER_BUILD, OTTLA, Result
from compat.benchmarks.rules import CPU, P50, P99, RATE, Mark, Round, Usage, is_level, marks
from compat.waiting import Timeout

OPTIONS = bench_rounds.Options(5, 2, 1, None, False, None)


def series(figure: str, values: list[float], compiler_cores: float = 0) -> list[Round]:
    return [Round({figure: value}, usage=Usage(compiler_cores=compiler_cores)) for value in values]


class WarmUp(unittest.TestCase):
    def test_figures_are_level_when_they_stop_improving(self) -> None:
        for name, rounds, expected in [
            ("flat", series(CPU, [10] * 8), True),
            ("too few", series(CPU, [10] * 7), False),
            ("falling CPU", series(CPU, [10] * 4 + [9.4] * 4), False),
            ("falling latency", series(P50, [10] * 4 + [9.4] * 4), False),
            ("rising rate", series(RATE, [10] * 4 + [10.6] * 4), False),
            ("small gain", series(CPU, [10] * 4 + [9.6] * 4), True),
            ("one outlier", series(CPU, [10] * 7 + [1]), True),
            ("p99", series(P99, [10] * 4 + [5] * 4), True),
            ("busy compiler", series(CPU, [10] * 8, 0.2), False),
        ]:
            self.assertEqual(is_level(rounds), expected, name)

    def test_it_ends_when_level_or_at_the_time_limit(self) -> None:
        for seconds_max, expected in [(60, 11), (9, 9), (0, 0)]:
            rounds = iter(series(CPU, [50, 40, 30, 20] + [10] * 20))
            taken = bench_rounds.until_level(rounds.__next__, seconds_max, itertools.count().__next__)
            self.assertEqual(len(taken), expected)


class MachineLoad(unittest.TestCase):
    def test_it_is_at_least_the_load_of_the_broker_and_the_clients(self) -> None:
        for name, idle, expected in [("the kernel missed the load", 2.0, 0.375), ("other processes ran", 0.5, 0.75)]:
            broker = brokers.Broker(OTTLA, False, [mock.Mock()], mock.Mock(), {})
            with (
                mock.patch("os.cpu_count", return_value=2),
                mock.patch("time.monotonic", side_effect=[0, 2]),
                mock.patch("compat.nodes.cpu_seconds", side_effect=[0, 0, 0.5, 1]),
                mock.patch.object(brokers, "idle_seconds", side_effect=[0, idle]),
                broker.measured(),
            ):
                pass
            self.assertEqual(broker.usage, Usage(0.25, 0, 0.5, expected), name)


class QuietMachine(unittest.TestCase):
    def setUp(self) -> None:
        self.said = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(mock.patch("os.cpu_count", return_value=2))

    def test_the_run_begins_when_the_load_has_fallen(self) -> None:
        with mock.patch("os.getloadavg", side_effect=[(4.5,), (2.0,), (0.6,), (0.5,)]) as load:
            quiet.wait(Timeout(600, 0))
        self.assertEqual(load.call_count, 4)
        self.assertRegex(self.said.getvalue(), "is 4.50.* up to 10 minutes for 0.50 or less")

    def test_a_machine_that_stays_busy_ends_the_run(self) -> None:
        with mock.patch("os.getloadavg", return_value=(4.5,)):
            self.assertRaisesRegex(SystemExit, "still 4.50.*--no-document", quiet.wait, Timeout(0))


class Noise(unittest.TestCase):
    def test_a_difference_needs_rounds_that_hardly_mix(self) -> None:
        for name, ours, theirs, expected in [
            ("mixed", [0.27, 0.28, 0.29, 0.31, 0.37], [0.292, 0.3, 0.314, 0.315, 0.32], True),
            ("equal", [1] * 5, [1] * 5, True),
            ("small but steady", [97, 97.1, 97.2], [100, 100.1, 100.2], False),
            ("one outlier", [0.8, 0.85, 0.88, 0.9, 2.04], [1.27, 1.9, 2, 3, 11], False),
            ("too few to tell", [1, 3], [2, 4], False),
        ]:
            self.assertEqual(
                [rules.is_within_noise(*pair) for pair in ((ours, theirs), (theirs, ours))], [expected] * 2, name
            )


class Floor(unittest.TestCase):
    def rows(self, other: list[float], pace: float) -> list[list[str]]:
        costs = {OTTLA: [200, 420, 95], OTHER_BUILD: other, FLOOR: [100, 200, 50]}
        return light_stream.rows_of(500, {name: [Round({CPU: cost}, pace) for cost in costs[name]] for name in costs})

    def test_a_gain_shows_although_the_machine_drifts(self) -> None:
        ours, other, _ = self.rows([250, 525, 118.75], 1)
        self.assertEqual(ours[2:], ["200 (95.0–420)", "2.00 (1.90–2.10)", "", ""])
        self.assertEqual(other[4], "0.800 (0.800–0.800)")

    def test_noise_and_a_missed_rate_are_named(self) -> None:
        self.assertEqual(self.rows([210, 400, 95], 0.9)[1][4:], ["1.00 (0.952–1.05), about the same", "fell behind"])


class Marks(unittest.TestCase):
    def test_a_stream_must_keep_up_with_cpu_to_spare(self) -> None:
        good = Round({P50: 25, CPU: 1}, pace=1, linger_ms=20, usage=Usage(0.1, 0, 0.3, 0.2))
        for taken, expected in [
            (good, []),
            (replace(good, pace=0.86), [Mark.BEHIND]),
            (replace(good, linger_ms=0), [Mark.BEHIND]),
            (replace(good, usage=Usage(machine_busy=0.9)), [Mark.MACHINE]),
        ]:
            for figure in good.figures:
                self.assertEqual(marks(figure, [good, taken, taken], []), expected)

    def test_cpu_is_comparable_if_the_client_is_the_limit_but_not_if_waiting_is(self) -> None:
        for broker, clients, expected in [
            (0.9, 0.5, ([], [])),
            (0.16, 0.9, ([Mark.CLIENT], [])),
            (0.3, 0.1, ([Mark.WAITING], [Mark.WAITING])),
        ]:
            rounds = [Round({RATE: 1, CPU: 1}, usage=Usage(broker, 0, clients, 1))]
            self.assertEqual((marks(RATE, rounds, []), marks(CPU, rounds, [])), expected)

    def test_the_disk_must_be_busy(self) -> None:
        for busy, expected in [(0.95, []), (0.85, [Mark.NOT_DISK]), (0, [Mark.NOT_DISK])]:
            self.assertEqual(marks(RATE, [Round({RATE: 1}, disk_busy=busy)], []), expected)

    def test_a_busy_disk_is_the_limit_only_with_cpu_to_spare(self) -> None:
        for machine, expected in [(0.6, []), (0.95, [Mark.MACHINE])]:
            taken = Round({RATE: 1}, disk_busy=1, usage=Usage(machine_busy=machine))
            self.assertEqual(marks(RATE, [taken], []), expected)

    def test_an_unfinished_warm_up_is_marked(self) -> None:
        rounds = series(CPU, [1] * 8)
        self.assertEqual((marks(CPU, rounds, rounds), marks(CPU, rounds, rounds[1:])), ([], [Mark.NOT_LEVEL]))


def results(ours: float) -> dict[str, Result]:
    def rounds(case: bench_rounds.Case, value: float) -> list[Round]:
        cipher = f"cipher {value}" if case.key.endswith("tls") else ""
        return [Round(dict.fromkeys(case.units, value + more), None, cipher, usage=Usage(1)) for more in (0, 2, -1)]

    return {
        case.key: Result(case.key, case.title, case.units, {OTTLA: rounds(case, ours), KAFKA: rounds(case, 10)})
        for case in table.cases(OPTIONS)
    }


class Pages(unittest.TestCase):
    def setUp(self) -> None:
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(mock.patch.object(table, "results_folder", return_value=self.home))
        self.enterContext(mock.patch.object(bench_pages, "CHART", self.home / bench_pages.CHART.name))
        for name in ("README", "PAGE", "DETAILS"):
            copy = Path(shutil.copy(getattr(bench_pages, name), self.home))
            self.enterContext(mock.patch.object(bench_pages, name, copy))

    def publish(self, measured: dict[str, Result], options: bench_rounds.Options = OPTIONS) -> list[str]:
        runs = {OTTLA: [bench_start.Run(ms, 5, 7) for ms in (2, 4)], KAFKA: [bench_start.Run(9000, 9500, 800)]}
        bench_start.publish({(client, side): runs[side] for client in bench_start.LIBRARIES for side in runs}, 41, "")
        for result in measured.values():
            bench_results.save(self.home, result)
        table.render(options, document=True)
        return [page.read_text() for page in (bench_pages.README, bench_pages.PAGE, bench_pages.DETAILS)]

    def test_each_run_replaces_its_figures_and_nothing_else(self) -> None:
        generated = re.compile(bench_pages.block(r"\w+"))
        prose = generated.sub("", bench_pages.PAGE.read_text())
        first = self.publish(results(2))
        readme, page, details = self.publish(results(3))
        for text in ("in 3 ms.** Kafka takes 9.0 s", "in 7 MiB", "Needs 30 % of", "Writes 3 MB/s", "of 41 MB"):
            self.assertIn(text, readme)
        self.assertIn("| until ready, ms | 3.00 (2.00–4.00) | 9000 | 0.00033 |", page)
        self.assertEqual(page.count("| 3.00 (2.00–5.00) | 10.0 (9.00–12.0) | 0.30 |\n"), 15)
        self.assertIn("Ottla negotiated cipher 3.\nKafka negotiated cipher 10.", details)
        self.assertEqual(generated.sub("", page), prose)
        self.assertEqual(self.publish(results(2)), first)

    def test_a_marked_row_is_in_the_table_but_not_in_the_chart_or_readme(self) -> None:
        measured = results(3) | {"1": results(4)["1"], "5": replace(results(2)["5"], warming=series(CPU, [1]))}
        measured["write-disk"].rounds[OTTLA] = [Round({RATE: 1}, disk_busy=0.5)]
        readme, page, _ = self.publish(measured)
        self.assertIn("| (0.20) | Kafka: still warming up |", page)
        self.assertIn("| (0.10) | Ottla: not limited by the disk |", page)
        self.assertIn("Needs 30 to 40 %", readme)
        self.assertNotIn("**Writes", readme)
        widths = [float(bar.attrib["width"]) for bar in ElementTree.parse(bench_pages.CHART).findall("{*}rect[@x]")]
        shares = [round(ours / kafkas, 2) for kafkas, ours in zip(widths[::2], widths[1::2], strict=True)]
        self.assertEqual(shares, [0.4] + [0.3] * 7)

    def test_a_difference_within_noise_is_about_the_same(self) -> None:
        readme, page, _ = self.publish(results(3) | {"read": results(9.5)["read"]})
        self.assertIn("- **Needs about the same CPU time as Kafka** for reads at full speed.\n", readme)
        self.assertIn("| 9.50 (8.50–11.5) | 10.0 (9.00–12.0) | about the same |", page)
        self.assertIn(">about the same</text>", bench_pages.CHART.read_text())

    def test_each_highlight_makes_one_comparison_even_if_kafka_wins_it(self) -> None:
        # Kafka's median is 10 in every case.
        readme, _, _ = self.publish(results(3) | {"5": results(2)["5"], "read": results(15)["read"]})
        self.assertEqual(
            re.findall(r"(?m)^- \*\*Needs .*", readme),
            [
                "- **Needs 20 to 30 % of Kafka's CPU time** for up to 2,000 records a second on one node.",
                "- **Needs 30 % of Kafka's CPU time** for 2,000 records a second, replicated on three nodes.",
                "- **Needs 30 % of Kafka's CPU time** for writes at full speed.",
                "- **Needs 150 % of Kafka's CPU time** for reads at full speed.",
            ],
        )

    def test_a_highlight_names_the_highest_rate_of_its_cases(self) -> None:
        titles = {case.key: case.title for case in table.cases(OPTIONS)}
        for load, keys in report.CPU_HIGHLIGHTS.items():
            if rates := [rate for key in keys for rate in re.findall(r"(\d[\d,]*)/s", titles[key])]:
                highest = max(int(rate.replace(",", "")) for rate in rates)
                self.assertIn(f" {highest:,} records a second", load)

    def test_marks_are_mentioned_only_if_a_row_has_one(self) -> None:
        for warming, is_marked in [([], False), (series(CPU, [1]), True)]:
            _, page, details = self.publish(results(3) | {"5": replace(results(3)["5"], warming=warming)})
            self.assertEqual("| mark |" in page, is_marked)
            self.assertEqual("| mark |" in details, is_marked)
            self.assertEqual(report.MARKS_EXPLAINED in page, is_marked)

    def test_steal_time_is_mentioned_unless_it_rounds_to_zero(self) -> None:
        for stolen_percent, expected in [(0, []), (0.4, []), (0.6, ["1"]), (12, ["12"])]:
            _, page, _ = self.publish(results(3) | {"5": replace(results(3)["5"], stolen_percent=stolen_percent)})
            self.assertEqual(re.findall(r"lost up to (\S+) % of its CPU time", page), expected)

    def test_a_read_is_judged_against_the_floor(self) -> None:
        for floor, are_both_at_it, goal in [(12, True, "1.08   met"), (10, False, "1.30   MISSED")]:
            read = results(13)["read"]
            read.rounds[FLOOR] = series(CPU, [floor])
            readme, page, _ = self.publish(results(3) | {"read": read})
            self.assertNotIn("floor", readme)
            self.assertEqual(page.count("both at the kernel's floor |"), are_both_at_it)
            self.assertIn("| CPU of the machine, s/GB | 13.0 ", page)
            (line,) = table.goals(table.cases(OPTIONS), [read])
            self.assertRegex(line, f"the floor's +{goal}")

    def test_a_run_without_a_sound_row_claims_nothing_and_can_be_completed(self) -> None:
        readme, page, _ = self.publish({"1": replace(results(3)["1"], warming=series(CPU, [1]))})
        self.assertNotIn("**Needs", readme)
        self.assertNotIn("performance.svg", page)
        self.assertIn("not measured: `3`, `5`", page)
        self.assertIn("Needs 30 %", self.publish({"3": results(3)["3"]})[0])

    def test_a_scaled_or_profiled_run_writes_no_figures(self) -> None:
        before = bench_pages.DETAILS.read_text()
        for options in (replace(OPTIONS, scale=0.5), replace(OPTIONS, perf=Path("perf.data"))):
            self.assertEqual(self.publish(results(3), options)[2], before)

    def test_a_page_without_a_place_is_left_alone(self) -> None:
        bench_pages.README.write_text("Is one file of 1 MB")
        with self.assertRaisesRegex(SystemExit, "README.md has 0 places"):
            self.publish(results(2))
        self.assertEqual(bench_pages.README.read_text(), "Is one file of 1 MB")

    def test_a_small_ratio_keeps_two_digits(self) -> None:
        self.assertEqual([*map(bench_pages.ratio, (0.717 / 923, 0.05, 0.5, 31))], ["0.00078", "0.050", "0.50", "31.00"])


class BenchmarkFlags(unittest.TestCase):
    def settled(self, line: str) -> argparse.Namespace:
        parser = argparse.ArgumentParser()
        flags.add(parser)
        args = parser.parse_args(line.split())
        flags.settle(parser, args)
        return args

    def test_only_a_run_that_writes_a_page_waits_for_a_quiet_machine(self) -> None:
        waiting = ["", "--all", "--start", "--tiered"]
        others = [
            "--no-document",
            "--render",
            "--count",
            "--survey",
            "--floor",
            "--stream 1",
            "--scale 0.5",
            "--against other",
        ]
        found = [line for line in waiting + others if flags.measures_for_a_page(self.settled(line))]
        self.assertEqual(found, waiting)

    def test_the_floor_goes_with_no_other_benchmark(self) -> None:
        for other in ("--start", "--stream 1", "--perf file", "--count", "--survey", "--all"):
            with contextlib.redirect_stderr(io.StringIO()) as said, self.assertRaises(SystemExit):
                self.settled(f"--floor {other}")
            self.assertIn("not go with", said.getvalue())

    def test_each_case_can_be_chosen(self) -> None:
        self.assertEqual({case.key for case in table.cases(OPTIONS)}, set(flags.KEYS) - {"silent"})

    def test_the_write_to_disk_is_bounded_and_needs_free_space(self) -> None:
        with (
            mock.patch.object(shutil, "disk_usage", return_value=mock.Mock(free=10**9)),
            self.assertRaisesRegex(SystemExit, "needs 18.0 GB, but .* has 1.0 GB free"),
        ):
            disk.check_space(replace(OPTIONS, seconds=100))
