"""Kafka's own assignors assign random groups (compat-tests/assignors/*.java); Rust tests have ours assign the same."""

import os
import subprocess
import tempfile
from pathlib import Path

from . import cache, jdk, summary

# Java class: (Rust test, kinds of cases that have to come up).
ORACLES = {
    "AssignorOracle": ("node::assignors::our_assignors_assign_as_kafkas", (
        "uniform, homogeneous", "uniform, heterogeneous", "range, homogeneous", "range, heterogeneous", "over 100 members", "static members",
        "names and a pattern", "a missing topic", "earlier targets", "earlier targets of a deleted topic",
        "simple, homogeneous", "simple, heterogeneous", "partitions that are not initialized", "more members than partitions")),
    "TaskOracle": ("node::assignors::our_task_assignor_assigns_as_kafkas", ("standbys", "threads", "over 100 threads", "reported state", "earlier tasks")),
}
# In about one share group of 100,000 a bucket of one of Java's hash sets becomes a tree. Its order is not imitated, and another member gets a partition.
SHARE_CASES_MAX = 10_000


def generate(oracle: str, file: Path, cases: int, seed: int) -> dict[str, int]:
    """Writes the cases; how many there are of each kind."""
    classes = cache.java_classes("assignor-oracle", sorted((cache.COMPAT / "assignors").glob("*.java")))
    counts = cache.command([*jdk.with_kafka(classes), oracle, file, cases, seed, min(cases, SHARE_CASES_MAX)])
    return {kind: int(count) for kind, count in (line.split("\t") for line in counts.splitlines())}


def compare(report: summary.Report, oracle: str, cases: int, seed: int) -> None:
    test, kinds = ORACLES[oracle]
    with tempfile.TemporaryDirectory(prefix="ottla-assignor-oracle-") as scratch:
        file = Path(scratch, "cases.tsv")
        counts = generate(oracle, file, cases, seed)
        print(f"  seed {seed}: " + "; ".join(f"{count} {kind}" for kind, count in counts.items()), flush=True)
        rare = [kind for kind in kinds if counts.get(kind, 0) <= min(cases, SHARE_CASES_MAX) / 200]
        report.check(f"{oracle}: every kind of group is frequent", not rare, f"rare: {rare}")
        done = subprocess.run(["cargo", "test", "--locked", "--workspace", "--quiet", "--test", "ottla-tests", "--", "--ignored", "--exact", test],
                              cwd=cache.ROOT, env={**os.environ, "OTTLA_ASSIGNOR_CASES": str(file)}, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    # A name that matches no test passes, too.
    report.check(f"{oracle}: {cases} groups are assigned as by Kafka", done.returncode == 0 and "test result: ok. 1 passed;" in done.stdout,
                 done.stdout[-4000:])


def main(cases: int, seed: int) -> int:
    report = summary.Report("assignor-oracle")
    for oracle in ORACLES:
        compare(report, oracle, cases, seed)
    return report.close()
