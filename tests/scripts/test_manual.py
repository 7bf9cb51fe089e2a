"""Tests the tools that check the manual's links and terminal sessions, and that write its benchmark figures."""

import argparse
import contextlib
import io
import shutil
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "compat-tests"))
from compat import bench_flags, bench_pages, manual, tutorial  # noqa: E402


class Links(unittest.TestCase):
    def test_missing_files_and_headings_are_found_outside_code(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (home / "b.md").write_text("# `ottla run`: Kafka's\n## Data\n## Data\n```sh\n# comment\n```\n")
        good = ["b.md", "b.md#ottla-run-kafkas", "b.md#data-1", "#own", "https://example.org/a.md"]
        bad = ["c.md", "b.md#data-2", "b.md#comment", "#data"]
        links = " ".join(f"[`text`]({link})" for link in good + bad)
        (home / "a.md").write_text(f"# Own\n{links} `[a](code.md)`\n```\n[a](block.md)\n```\n")
        self.assertEqual(manual.broken_links(home / "a.md"), bad)

    def test_explicit_anchors_are_link_targets_outside_code(self):
        page = Path(self.enterContext(tempfile.TemporaryDirectory())) / "a.md"
        code = '`<a id="inline"></a>`\n```\n<a id="block"></a>\n```\n'
        page.write_text(f'<a id="old"></a>\n# New\n{code}[a](#old) [b](#new) [c](#inline) [d](#block)\n')
        self.assertEqual(manual.broken_links(page), ["#inline", "#block"])

    def test_a_page_that_no_index_lists_is_found(self):
        docs = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (docs / "dev").mkdir()
        (docs / "README.md").write_text("[a](a.md) [dev](dev/README.md)")
        (docs / "dev" / "README.md").write_text("[c](c.md#top)")
        for name in ("a.md", "b.md", "dev/c.md", "dev/d.md"):
            (docs / name).write_text("[b](b.md)")
        self.assertEqual(manual.unlisted_pages(docs), ["b.md", "dev/d.md"])


class Sessions(unittest.TestCase):
    def test_only_what_the_page_leaves_out_may_differ(self):
        [step] = tutorial.steps("```console\n$ a \\\n  b\n…\nid …  lag 1\n```\n")
        self.assertEqual(step.command, "a \\\n  b")
        self.assertTrue(step.shows("head\n\nid x\tlag 1\n[2026-01-01 00:00:00,000] WARN away\n"))
        for output in ("", "id x lag 10\n", "id x lag 1\nmore\n", "id x lag 1\n[2026-01-01 00:00:00,000] ERROR lost\n"):
            self.assertFalse(step.shows(output), output)


@unittest.skipUnless(sys.platform == "linux", "the benchmarks read /proc")
class Figures(unittest.TestCase):
    def setUp(self):
        home = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        for name in ("README", "PAGE", "CHART"):
            copy = Path(shutil.copy(getattr(bench_pages, name), home))
            self.enterContext(mock.patch.object(bench_pages, name, copy))

    def publish(self, factor):
        from compat import bench_rounds, bench_start, bench_table

        runs = {"Ottla": [bench_start.Run(factor, 5, 7)], "Kafka": [bench_start.Run(9000, 9500, 800)]}
        table = {(client, broker): runs[broker] for client in ("Java", "librdkafka") for broker in runs}
        bench_start.publish(table, 41, f"machine {factor}.")

        def rounds(case, value, pace):
            cipher = f"cipher {value}" if case.key.endswith("tls") else ""
            return [bench_rounds.Round(dict.fromkeys(case.units, value), pace, cipher)]

        results = [
            bench_rounds.Result(case, {"Ottla": rounds(case, factor, 1), "Kafka": rounds(case, 10, 0.5)})
            for case in bench_table.cases(1)
        ]
        results[0].rounds["floor"] = [bench_rounds.Round({"CPU": 1})]
        bench_table.publish(results, " ".join([f"host {factor}.", *bench_table.notes(results)]))
        return bench_pages.README.read_text(), bench_pages.PAGE.read_text(), bench_pages.CHART.read_text()

    def test_each_run_replaces_its_figures_and_nothing_else(self):
        def prose(page):
            return [line for line in page.splitlines() if not line.startswith(("|", "![", "- `scripts/bench"))]

        before = prose(bench_pages.PAGE.read_text())
        first = self.publish(2)
        readme, page, _ = self.publish(3)
        for text in ("in 3 ms.** Kafka takes 9.0 s", "in 7 MiB", "takes 800 MiB", "30 to 30 %", "of 41 MB"):
            self.assertIn(text, readme)
        self.assertIn("Writes 3 MB/s and reads 3 MB/s", readme)
        for text in ("| start | until ready, ms | 3.00 | 9000 |", "machine 3.", "host 3.", "50% of its rate"):
            self.assertIn(text, page)
        self.assertIn("Ottla negotiated cipher 3. Kafka negotiated cipher 10.", page)
        self.assertEqual(page.count("| CPU, s/GB | 3.00 | 10.0 | 0.30 | 1.00 |"), 1)
        self.assertEqual(page.count("| CPU, s/GB | 3.00 | 10.0 | 0.30 |  |"), 10)
        self.assertEqual({line.count("|") for line in page.splitlines() if line.startswith("|")}, {7})
        self.assertEqual(prose(page), before)
        self.assertEqual(self.publish(2), first)

    def test_the_chart_has_a_bar_of_the_right_length_for_each_case(self):
        _, page, chart = self.publish(3)
        widths = [float(bar.get("width")) for bar in ElementTree.fromstring(chart).findall("{*}rect[@x]")]
        shares = [round(ours / kafkas, 2) for kafkas, ours in zip(widths[::2], widths[1::2], strict=True)]
        self.assertEqual(shares, [0.3] * page.count("| CPU, "))
        self.assertRegex(page, r"!\[Bar chart .* from 30 % to 30 %.*\]\(performance.svg\)")

    def test_each_case_can_be_chosen(self):
        from compat import bench_table

        self.assertEqual({case.key for case in bench_table.cases(1)}, set(bench_flags.KEYS) - {"silent"})

    def test_a_page_that_lacks_a_place_is_left_alone(self):
        bench_pages.README.write_text("Is one file of 1 MB")
        with self.assertRaisesRegex(SystemExit, "README.md has 0 places"):
            self.publish(2)
        self.assertEqual(bench_pages.README.read_text(), "Is one file of 1 MB")


class BenchmarkFlags(unittest.TestCase):
    def settled(self, line):
        parser = argparse.ArgumentParser()
        bench_flags.add(parser)
        args = parser.parse_args(line.split())
        with contextlib.redirect_stdout(io.StringIO()) as said:
            bench_flags.settle(parser, args)
        return args, said.getvalue()

    def test_a_shorthand_says_what_it_measures(self):
        for line, key in {
            "--costs --pairs 1": "write",
            "--security": "read-tls",
            "--transactions --against other": "transactions",
            "--groups": "commits",
            "--shares": "shares",
            "--cluster --only gaps": "cluster",
        }.items():
            args, said = self.settled(line)
            self.assertIn(key, args.stream)
            self.assertIn(f"--stream {key}", said)

    def test_resources_is_the_start_unless_builds_are_compared(self):
        args, _ = self.settled("--resources --pairs 1 --scale 0.02")
        self.assertEqual((args.start, args.runs, args.kafka_runs, args.no_document), (True, 2, 1, True))
        args, _ = self.settled("--resources --against other")
        self.assertEqual((args.start, args.stream), (False, bench_flags.FULL_SPEED))
