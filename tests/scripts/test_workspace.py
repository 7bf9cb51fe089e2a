"""Tests that plain `cargo test` runs all Rust tests, and reuses what `cargo run` has compiled."""

import json
import subprocess
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def cargo(*arguments):
    return subprocess.check_output(["cargo", *arguments, "--locked", "--quiet"], cwd=ROOT, text=True)


def crates_with_features(*selection):
    tree = cargo("tree", "--prefix=none", "--color=never", "--format={p} [{f}]", *selection)
    return {line.removesuffix(" (*)") for line in tree.splitlines() if line}


class Workspace(unittest.TestCase):
    def test_every_member_with_tests_is_a_default_member(self):
        metadata = json.loads(cargo("metadata", "--no-deps", "--format-version=1"))
        tested = {it["id"] for it in metadata["packages"] if any(target["test"] for target in it["targets"])}
        self.assertEqual(tested, set(metadata["workspace_default_members"]))

    def test_tests_enable_no_further_feature_of_the_binarys_dependencies(self):
        of_binary = crates_with_features("--edges=no-dev")
        self.assertTrue(any(line.startswith("tokio ") for line in of_binary))
        recompiled = of_binary - crates_with_features("--workspace")
        self.assertEqual(recompiled, set(), "enable the feature under [dependencies] instead of [dev-dependencies]")
