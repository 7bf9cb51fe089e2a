"""Measures an undelete beside the creation of an empty topic, on three nodes with three partitions and three replicas.

Records have 1,000 bytes. The first undelete follows the writes and the deletion at once, so it may wait for them to
reach the disk. The others are of logs that are already there, and their median is printed. Times include the command's
startup. A node's growth is its peak resident memory during the undelete, less what it had before.
"""

from functools import partial
from pathlib import Path
from statistics import median

from confluent_kafka import Producer

from compat.harness import same
from compat.runner import Case, Test
from compat.suites.copy.figures import RECORD_BYTES, ROUNDS, SIZES, TIMEOUT, peak_mib, timed

from .stage import PARTITIONS, Stage

# What a producer may have in its queue.
CHUNK_RECORDS = 50_000
# Written to /proc/PID/clear_refs, this resets the peak resident memory.
RESET_PEAK = "5"


def tests() -> list[Test]:
    return [Test(name, partial(measure, size), is_alone=True, deadline_seconds=3600) for name, size in SIZES.items()]


def measure(size: int, case: Case) -> None:
    print(case.name, flush=True)
    stage, log, count = Stage(case), case.directory() / "log", size // RECORD_BYTES
    stage.start(3)
    stage.create("records")
    producer, value = Producer(stage.client().settings | {"enable.idempotence": True}), b"x" * RECORD_BYTES
    for first in range(0, count, CHUNK_RECORDS):
        for number in range(first, min(count, first + CHUNK_RECORDS)):
            producer.produce("records", value, partition=number % PARTITIONS)
        same(producer.flush(TIMEOUT.seconds), 0)

    address, pids = f"--bootstrap-server {stage.cluster.bootstrap}", [node.pid for node in stage.cluster.nodes]
    times, peaks, growths, creations = [], [], [], []
    for number in range(ROUNDS + 1):
        stage.delete("records")
        for pid in pids:
            Path(f"/proc/{pid}/clear_refs").write_text(RESET_PEAK)
        before = {pid: peak_mib(pid) for pid in pids}
        seconds, peak = timed(f"undelete {address} --topic records", log)
        stage.wait_until_in_sync("records")
        times.append(seconds)
        peaks.append(peak)
        growths.append(max(peak_mib(pid) - before[pid] for pid in pids))
        same(sum(end for _, end in stage.client().watermarks("records").values()), count)
        creation = f"kafka-topics {address} --create --topic empty-{number} --partitions {PARTITIONS}"
        creations.append(timed(creation, log)[0])
    print(
        f"  ottla undelete: {times[0] * 1000:.0f} ms just after the writes, {median(times[1:]) * 1000:.0f} ms later; "
        f"peak memory {max(peaks):.0f} MiB, and a node grows by {max(growths):.1f} MiB\n"
        f"  kafka-topics --create: {median(creations) * 1000:.0f} ms",
        flush=True,
    )
