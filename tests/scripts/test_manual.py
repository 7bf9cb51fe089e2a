"""Tests the tools that check the manual's links and terminal sessions."""

import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "compat-tests"))
from compat.suites.manual.links import broken_links, unlisted_pages  # noqa: E402
from compat.suites.tutorial.sessions import steps  # noqa: E402


class Links(unittest.TestCase):
    def test_missing_files_and_headings_are_found_outside_code(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (home / "b.md").write_text("# `ottla run`: Kafka's\n## Data\n## Data\n```sh\n# comment\n```\n")
        good = ["b.md", "b.md#ottla-run-kafkas", "b.md#data-1", "#own", "https://example.org/a.md"]
        bad = ["c.md", "b.md#data-2", "b.md#comment", "#data"]
        links = " ".join(f"[`text`]({link})" for link in good + bad)
        (home / "a.md").write_text(f"# Own\n{links} `[a](code.md)`\n```\n[a](block.md)\n```\n")
        self.assertEqual(broken_links(home / "a.md"), bad)

    def test_explicit_anchors_are_link_targets_outside_code(self):
        page = Path(self.enterContext(tempfile.TemporaryDirectory())) / "a.md"
        code = '`<a id="inline"></a>`\n```\n<a id="block"></a>\n```\n'
        page.write_text(f'<a id="old"></a>\n# New\n{code}[a](#old) [b](#new) [c](#inline) [d](#block)\n')
        self.assertEqual(broken_links(page), ["#inline", "#block"])

    def test_a_page_that_no_index_lists_is_found(self):
        docs = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (docs / "dev").mkdir()
        (docs / "README.md").write_text("[a](a.md) [dev](dev/README.md)")
        (docs / "dev" / "README.md").write_text("[c](c.md#top)")
        for name in ("a.md", "b.md", "dev/c.md", "dev/d.md"):
            (docs / name).write_text("[b](b.md)")
        self.assertEqual(unlisted_pages(docs), ["b.md", "dev/d.md"])


class Sessions(unittest.TestCase):
    def test_only_what_the_page_leaves_out_may_differ(self):
        [step] = steps("```console\n$ a \\\n  b\n…\nid …  lag 1\n```\n")
        self.assertEqual(step.command, "a \\\n  b")
        self.assertTrue(step.shows("head\n\nid x\tlag 1\n[2026-01-01 00:00:00,000] WARN away\n"))
        for output in ("", "id x lag 10\n", "id x lag 1\nmore\n", "id x lag 1\n[2026-01-01 00:00:00,000] ERROR lost\n"):
            self.assertFalse(step.shows(output), output)
