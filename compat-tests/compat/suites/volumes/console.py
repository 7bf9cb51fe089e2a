"""Kafka's console producer and consumer pass a file of numbered records through a cluster that loses a volume."""

import contextlib
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from compat import jdk, tools
from compat.harness import TIMEOUT_SECONDS
from compat.runner import Case
from compat.support.client_process import ClientProcess
from compat.waiting import Timeout

from .faults import Unmounted
from .losses import has_gone_offline, partitions_in, recover
from .stage import TIMEOUT, Stage, partitions_of, staged

TOPIC = "numbers"
RECORDS = 30_000
# Larger than the producer's batches, and small enough for each partition to roll during each third of the file.
SEGMENT_BYTES = 32_768
PRODUCER = {
    "acks": "all",
    # By default the tool drops a record after three retries, which a leader election can outlast.
    "retries": str(2**31 - 1),
    "request.timeout.ms": "30000",
    "partitioner.class": "org.apache.kafka.clients.producer.RoundRobinPartitioner",
}
JVM_TIMEOUT = Timeout(TIMEOUT_SECONDS, 0.2)


def console_tools(case: Case) -> None:
    lines = [b"record %09d %s" % (number, b"." * 40) for number in range(RECORDS)]
    stage = case.enter(staged(case, 3))
    fault = Unmounted(stage)
    for node in stage.cluster.nodes:
        node.settings["log.dirs"] = f"{node.data},{node.directory / 'volume'}"
    stage.start()
    stage.create(TOPIC, SEGMENT_BYTES)
    stage.wait_until_in_sync()
    TIMEOUT.until("the volume has partitions", lambda: partitions_in(fault.path, TOPIC))

    consumed = pass_through(case, stage, fault, lines)
    missing, unknown = set(lines) - set(consumed), set(consumed) - set(lines)
    why = f"{len(missing)} are missing, and {len(unknown)} were never produced"
    case.check("the consumer prints every record, and no other", not missing and not unknown, why)
    is_reported = TIMEOUT.eventually(lambda: has_gone_offline(stage, fault.path))
    case.check("the directory goes offline", is_reported, stage.warnings())

    stage.node.stop()
    misplaced = fault.restore()
    case.check("nothing is written in the wrong place", not misplaced, f"{len(misplaced)}: {misplaced[:6]}")
    problem = recover(stage)
    case.check("everything is served after the restart", not problem, f"{problem}{stage.warnings()}")
    stored = Counter(value for values in stage.read(partitions_of([TOPIC])).values() for value in values)
    wrong = [(line, stored[line]) for line in lines if stored[line] != 1]
    case.check("the topic has every record exactly once", not wrong, f"{len(wrong)}: {wrong[:3]}")


def pass_through(case: Case, stage: Stage, fault: Unmounted, lines: list[bytes]) -> list[bytes]:
    """Loses the volume while the producer is reading the file, and returns what the consumer prints."""
    printed, produced = stage.home / "consumer.out", stage.home / "producer.out"
    options = [f"--command-property={key}={value}" for key, value in PRODUCER.items()]
    third = len(lines) // 3

    def has_printed(count: int) -> bool:
        text = printed.read_bytes()
        return len(set(text[: text.rfind(b"\n") + 1].splitlines())) >= count

    with (
        running(stage, "kafka-console-consumer", ["--from-beginning"], printed),
        running(stage, "kafka-console-producer", options, produced) as producer,
    ):

        def feed(part: list[bytes]) -> None:
            assert producer.stdin
            producer.stdin.write(b"".join(line + b"\n" for line in part))
            producer.stdin.flush()

        feed(lines[:third])
        JVM_TIMEOUT.until("the consumer prints the first records", lambda: has_printed(third))
        feed(lines[third : 2 * third])
        fault.lose()
        feed(lines[2 * third :])
        producer.communicate(timeout=JVM_TIMEOUT.seconds)
        # The tool only logs a record that was not acknowledged, and still exits with 0.
        errors = produced.with_suffix(".err").read_text()
        case.check("the producer reports no error", producer.returncode == 0 and "ERROR" not in errors, errors[:1000])
        JVM_TIMEOUT.eventually(lambda: has_printed(len(lines)))
    return printed.read_bytes().splitlines()


@contextlib.contextmanager
def running(stage: Stage, tool: str, options: list[str], output: Path) -> Iterator[subprocess.Popen[bytes]]:
    command = [*jdk.with_kafka(log_level="error"), tools.CLASSES[tool], *options]
    command += ["--bootstrap-server", stage.cluster.bootstrap, "--topic", TOPIC]
    with (
        output.open("wb") as out,
        ClientProcess(command, output.with_suffix(".err"), stdin=subprocess.PIPE, stdout=out) as client,
    ):
        yield client.process


CASES = {"console-tools": console_tools}
