"""Runs the ignored tests of the storage crate, with Kafka on the other side."""

import os
import subprocess

from compat import cache, oracles, tools, workspace
from compat.harness import KAFKA
from compat.runner import Case

RECORDS = 100


def run_test(case: Case, name: str, says: str = "", **variables: str) -> None:
    command = ["cargo", "test", *workspace.WHOLE, "--lib", "--", "--ignored", "--nocapture", f"tests::interop::{name}"]
    env = {**os.environ, **variables}
    done = subprocess.run(command, cwd=cache.ROOT, env=env, capture_output=True, text=True, check=False)
    has_passed = done.returncode == 0 and " 1 passed" in done.stdout
    case.check(name, has_passed and says in done.stdout, done.stdout + done.stderr)


def test_kafka_reads_ours(case: Case) -> None:
    jvm, scratch = case.run.shared(tools.ToolJvm), case.directory()
    run_test(case, "makes_a_directory_for_the_dump_tool", OTTLA_LOG_OUT=str(scratch))
    segments = sorted(scratch.glob("*/*.log"))
    case.check("the log has several segments", len(segments) > 1, f"{len(segments)}")
    for segment in segments:
        ran = jvm.run("kafka-dump-log", ["--deep-iteration", "--files", str(segment)])
        complaints = oracles.complaints(ran)
        case.check(f"Kafka reads {segment.name}", ran.exit == 0 and not complaints, f"{complaints} {ran.err}")


def test_ours_opens_kafkas(case: Case) -> None:
    jvm, kafka = case.run.shared(tools.ToolJvm), case.node(kind=KAFKA)
    topic = ["--bootstrap-server", kafka.bootstrap, "--topic", "theirs"]
    ran = jvm.run("kafka-console-producer", topic, "record\n" * RECORDS)
    case.check("Kafka takes the records", ran.exit == 0, ran.err)
    kafka.stop()
    folder = str(kafka.data / "theirs-0")
    run_test(case, "opens_a_directory_of_kafkas", f"offsets 0..{RECORDS},", OTTLA_LOG_IN=folder)
