"""Kafka's own authorizer decides random cases (compat-tests/rights/AclOracle.java); a Rust test has ours decide the same."""

import os
import subprocess
import tempfile
from pathlib import Path

from . import cache, jdk, summary

TEST = "node::security::oracle::our_authorizer_decides_as_kafkas"


def generate(file: Path, cases: int, seed: int) -> dict[tuple[str, str], int]:
    """Writes the cases; how often each kind of question had each answer."""
    classes = cache.java_classes("acl-oracle", [cache.COMPAT / "rights" / "AclOracle.java"])
    counts = cache.command([*jdk.with_kafka(classes), "AclOracle", file, cases, seed])
    return {(kind, answer): int(count) for kind, answer, count in (line.split("\t") for line in counts.splitlines())}


def main(cases: int, seed: int) -> int:
    report = summary.Report("acl-oracle")
    with tempfile.TemporaryDirectory(prefix="ottla-acl-oracle-") as scratch:
        file = Path(scratch, "cases.tsv")
        counts = generate(file, cases, seed)
        for kind in ("ask", "some"):
            allowed, denied = (counts.get((kind, answer), 0) for answer in ("ALLOWED", "DENIED"))
            print(f"  seed {seed}, {kind}: {allowed} allowed, {denied} denied", flush=True)
            report.check(f"both answers to `{kind}` are frequent", min(allowed, denied) > (allowed + denied) / 10, "one is rare")
        done = subprocess.run(["cargo", "test", "--locked", "--workspace", "--quiet", "--test", "ottla-tests", "--", "--ignored", "--exact", TEST],
                              cwd=cache.ROOT, env={**os.environ, "OTTLA_ACL_CASES": str(file)}, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    # A name that matches no test passes, too.
    report.check(f"{cases} cases are decided as by Kafka", done.returncode == 0 and "test result: ok. 1 passed;" in done.stdout, done.stdout[-4000:])
    return report.close()
