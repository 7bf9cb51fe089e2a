"""Tests how scripts/public-api treats hidden items. public_api_cases.py has the cases that need Rust."""

import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))
from tooling.rust_api import Changes, Item, compare, reveal

VISIBLE = Item("fn()", is_hidden=False, is_deprecated=False)
HIDDEN = Item("fn()", is_hidden=True, is_deprecated=False)
WRAPPER = Item("fn()", is_hidden=True, is_deprecated=True)
CHANGED = Item("fn(i64)", is_hidden=True, is_deprecated=True)
NOTHING = Changes(removed=[], changed=[], added=[])


class HiddenItems(unittest.TestCase):
    def test_hiding_is_not_removal(self) -> None:
        for item in (HIDDEN, WRAPPER):
            self.assertEqual(compare({"f": VISIBLE}, {"f": item}), NOTHING)

    def test_a_released_item_keeps_its_path_and_signature_when_it_is_hidden(self) -> None:
        for released in (VISIBLE, WRAPPER):
            self.assertEqual(compare({"f": released}, {"f": CHANGED}).changed, ["f"])
            self.assertEqual(compare({"f": released}, {}).removed, ["f"])

    def test_an_item_that_was_added_as_hidden_may_change_or_disappear(self) -> None:
        self.assertEqual(compare({"f": HIDDEN, "g": HIDDEN}, {"f": CHANGED, "h": HIDDEN}), NOTHING)

    def test_revealing_keeps_the_other_attributes(self) -> None:
        crate = {"root": 1, "index": {"1": {"name": "f", "attrs": ["non_exhaustive", {"other": "#[doc(hidden)]"}]}}}
        self.assertEqual(reveal(crate), {"root": 1, "index": {"1": {"name": "f", "attrs": ["non_exhaustive"]}}})
