"""Measures a restore beside Kafka's kafka-producer-perf-test, into Ottla and into Apache Kafka.

Records are 1,000 random letters, uncompressed, in three partitions with one replica, and both writers use `acks=all`.
Kafka's tool gets batches of 256 KiB, which is faster than its default. The two alternate, and the medians are printed.
The restore's time includes its startup and its first pass over the files.
"""

import itertools
import time
from functools import partial
from statistics import median

from compat.harness import Process, same, temporary_process
from compat.runner import Case, Test
from compat.suites.copy.figures import (
    RECORD_BYTES,
    ROUNDS,
    SIZES,
    children_cpu_seconds,
    copy,
    kafka,
    kafka_tool,
    timed,
)
from compat.support.reader import Client, results

NUMBERS = itertools.count()


def tests() -> list[Test]:
    steps = {
        f"{name} into {to}": partial(measure, size, to) for name, size in SIZES.items() for to in ("Ottla", "Kafka")
    }
    return [Test(name, each, is_alone=True, deadline_seconds=3600) for name, each in steps.items()]


def measure(size: int, target: str, case: Case) -> None:
    print(case.name, flush=True)
    if target == "Kafka":
        bootstrap = case.run.shared(kafka).bootstrap
    else:
        bootstrap = case.enter(temporary_process("--port=0", "--override=file.delete.delay.ms=0")).bootstrap
    client, home, count = Client(bootstrap), case.directory(), size // RECORD_BYTES
    address, producing, restoring = f"--bootstrap-server {bootstrap}", [], []
    # The first round warms up a broker's JVM, and makes the copy.
    for number in range(ROUNDS + 1):
        produced, restored = (f"records-{next(NUMBERS)}" for _ in range(2))
        source = f"{address} --topic {produced}"
        Process(home, [], {}).ottla("kafka-topics", "--create", "--partitions=3", *source.split())
        load, begin = f"--num-records {count} --record-size {RECORD_BYTES} --throughput -1", time.monotonic()
        kafka_tool(f"ProducerPerformance {source} {load} --command-property batch.size=262144")
        producing.append(time.monotonic() - begin)
        if number == 0:
            copy(source, home / "copy")
        results(client.admin.delete_topics([produced]))
        before = children_cpu_seconds()
        seconds, peak = timed(f"restore {home / 'copy'} {address} --as {restored}", home / "restore.log")
        restoring.append((seconds, children_cpu_seconds() - before, peak))
        same(sum(end for _, end in client.watermarks(restored).values()), count)
        results(client.admin.delete_topics([restored]))

    times, cpu_times, peaks = zip(*restoring[1:], strict=True)
    own, other, megabytes = median(times), median(producing[1:]), size / 1e6
    print(
        f"  ottla restore: {own:.2f} s, {megabytes / own:.0f} MB/s, "
        f"{megabytes / median(cpu_times):.0f} MB per CPU second, peak memory {max(peaks):.0f} MiB\n"
        f"  kafka-producer-perf-test: {other:.2f} s, {megabytes / other:.0f} MB/s; "
        f"the restore has {other / own:.2f} times this rate",
        flush=True,
    )
