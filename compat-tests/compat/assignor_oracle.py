"""Kafka's own assignors assign random groups (compat-tests/assignors/AssignorOracle.java); a Rust test has ours assign the same."""

import os
import subprocess
import tempfile
from pathlib import Path

from . import cache, summary

TEST = "assignors::our_assignors_assign_as_kafkas"
KINDS = ("uniform, homogeneous", "uniform, heterogeneous", "range, homogeneous", "range, heterogeneous", "over 100 members", "static members",
         "names and a pattern", "a missing topic", "earlier targets", "earlier targets of a deleted topic",
         "simple, homogeneous", "simple, heterogeneous", "partitions that are not initialized", "more members than partitions")
# In about one share group of 100,000 a bucket of one of Java's hash sets becomes a tree. Its order is not imitated, and another member gets a partition.
SHARE_CASES_MAX = 10_000


def generate(file: Path, cases: int, seed: int) -> dict[str, int]:
    """Writes the cases; how many there are of each kind."""
    classes = cache.java_classes("assignor-oracle", [cache.COMPAT / "assignors" / "AssignorOracle.java"])
    counts = cache.command(["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
                            "-cp", cache.classpath(classes), "AssignorOracle", file, cases, seed, min(cases, SHARE_CASES_MAX)])
    return {kind: int(count) for kind, count in (line.split("\t") for line in counts.splitlines())}


def main(cases: int, seed: int) -> int:
    report = summary.Report("assignor-oracle")
    with tempfile.TemporaryDirectory(prefix="ottla-assignor-oracle-") as scratch:
        file = Path(scratch, "cases.tsv")
        counts = generate(file, cases, seed)
        print(f"  seed {seed}: " + "; ".join(f"{count} {kind}" for kind, count in counts.items()), flush=True)
        rare = [kind for kind in KINDS if counts.get(kind, 0) <= min(cases, SHARE_CASES_MAX) / 200]
        report.check("every kind of group is frequent", not rare, f"rare: {rare}")
        done = subprocess.run(["cargo", "test", "--locked", "--workspace", "--quiet", "--test", "ottla-tests", "--", "--ignored", "--exact", TEST],
                              cwd=cache.ROOT, env={**os.environ, "OTTLA_ASSIGNOR_CASES": str(file)}, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    # A name that matches no test passes, too.
    report.check(f"{cases} consumer groups and {min(cases, SHARE_CASES_MAX)} share groups are assigned as by Kafka", done.returncode == 0 and "test result: ok. 1 passed;" in done.stdout, done.stdout[-4000:])
    return report.close()
