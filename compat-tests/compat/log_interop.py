"""Checks that Kafka and the storage crate read each other's logs (src/storage/src/log/tests/interop.rs)."""

import os
import subprocess
import tempfile
from pathlib import Path

from . import cache, oracles, summary, tools, workspace
from .harness import KAFKA, Node

RECORDS = 100


def run_test(report: summary.Report, name: str, says: str = "", **variables: str) -> None:
    command = ["cargo", "test", *workspace.WHOLE, "--lib", "--", "--ignored", "--nocapture", f"tests::interop::{name}"]
    env = {**os.environ, **variables}
    done = subprocess.run(command, cwd=cache.ROOT, env=env, capture_output=True, text=True, check=False)
    has_passed = done.returncode == 0 and " 1 passed" in done.stdout
    report.check(name, has_passed and says in done.stdout, done.stdout + done.stderr)


def kafka_reads_ours(report: summary.Report, jvm: tools.ToolJvm) -> None:
    with tempfile.TemporaryDirectory(prefix="ottla-log-interop-") as scratch:
        run_test(report, "makes_a_directory_for_the_dump_tool", OTTLA_LOG_OUT=scratch)
        segments = sorted(Path(scratch).glob("*/*.log"))
        report.check("the log has several segments", len(segments) > 1, f"{len(segments)}")
        for segment in segments:
            ran = jvm.run("kafka-dump-log", ["--deep-iteration", "--files", str(segment)])
            complaints = oracles.complaints(ran)
            report.check(f"Kafka reads {segment.name}", ran.exit == 0 and not complaints, f"{complaints} {ran.err}")


def ours_opens_kafkas(report: summary.Report, jvm: tools.ToolJvm) -> None:
    with Node(KAFKA) as kafka:
        topic = ["--bootstrap-server", kafka.bootstrap, "--topic", "theirs"]
        ran = jvm.run("kafka-console-producer", topic, "record\n" * RECORDS)
        report.check("Kafka takes the records", ran.exit == 0, ran.err)
        kafka.stop()
        folder = str(kafka.data / "theirs-0")
        run_test(report, "opens_a_directory_of_kafkas", f"offsets 0..{RECORDS},", OTTLA_LOG_IN=folder)


def main() -> int:
    report = summary.Report("log-interop")
    with tools.ToolJvm() as jvm:
        kafka_reads_ours(report, jvm)
        ours_opens_kafkas(report, jvm)
    return report.close()
