"""Measures the first read of old data. A node validates data from before its startup when it first serves it.

A node is filled and restarted. One consumer then reads its log twice, 1 MiB at a time, from the page cache.
"""

import contextlib
import statistics
import struct
import time
from collections import defaultdict

from compat import bench, process, summary
from compat import bench_loads as loads
from compat.harness import OTTLA, Node

TOPIC = "old"
LOG_BYTES = 1_000_000_000
SETTINGS = {"log.segment.bytes": str(128 * 2**20)}
# The records per batch and bytes per record. The two shapes model Kafka's producer at full speed and at a low rate.
BATCHES = {"batches of 16 KiB": (16, 1000), "batches of 1 KiB": (1, 1000)}
# Small batches fill a log slowly, one request at a time.
BATCHES_MIN, BATCHES_MAX = 1000, 200_000


def main(rounds: int, scale: float, against: str | None) -> int:
    """Runs the benchmark. `against` is the path of another build, which is measured in alternating rounds."""
    report = summary.Report("bench")
    builds = {"Ottla": None} | ({against: against} if against else {})
    taken: dict[tuple[str, str, str], list[tuple[float, float]]] = defaultdict(list)
    for shape, (records, record_bytes) in BATCHES.items():
        batch = loads.batch(records, record_bytes)
        count = max(BATCHES_MIN, int(scale * min(LOG_BYTES // len(batch), BATCHES_MAX)))
        with contextlib.ExitStack() as stack:
            logs = {name: filled(stack, binary, batch, count) for name, binary in builds.items()}
            for _ in range(rounds):
                for name, (node, topic_id) in logs.items():
                    node.stop()
                    node.start()
                    for read in ("first", "second"):
                        taken[shape, name, read].append(measure(node, topic_id, count * records, count * len(batch)))
    print("| log | build | read | MB/s | broker CPU, s/GB |\n|---|---|---|---|---|")
    for row, figures in taken.items():
        medians = [bench.number(statistics.median(column)) for column in zip(*figures, strict=True)]
        print(f"| {' | '.join([*row, *medians])} |")
        report.check(f"{row} was measured", len(figures) == rounds and min(map(min, figures)) > 0, figures)
    return int(report.close())


def filled(stack: contextlib.ExitStack, binary: str | None, batch: bytes, count: int) -> tuple[Node, bytes]:
    node = stack.enter_context(Node(OTTLA, SETTINGS, binary=binary, has_admin_listener=False))
    topic_id = create_topic(node)
    with loads.connected(node.bootstrap, 1) as socks:
        loads.produce(socks, TOPIC, batch, count)
    return node, topic_id


def create_topic(node: Node, name: str = TOPIC, partitions: int = 1) -> bytes:
    """Returns the topic's id. A single node already leads the topic when it responds."""
    topic = bytes([len(name) + 1]) + name.encode() + struct.pack(">ih", partitions, 1) + b"\1\1\0"
    with process.connect(node.bootstrap, loads.PATIENCE_SECONDS) as sock:
        # CreateTopics v7.
        answer = process.call(sock, 19, 7, b"\0\2" + topic + struct.pack(">i", 60_000) + b"\0\0")
    topic_id, error = struct.unpack_from(">16sh", answer, 7 + len(name))
    assert error == 0, answer
    return bytes(topic_id)


def measure(node: Node, topic_id: bytes, records: int, size: int) -> tuple[float, float]:
    """Returns the throughput in MB/s and the CPU seconds per GB."""
    with loads.connected(node.bootstrap, 1) as socks:
        cpu_before, begin = node.cpu_seconds(), time.monotonic()
        loads.consume(socks, topic_id, records)
        return size / 1e6 / (time.monotonic() - begin), (node.cpu_seconds() - cpu_before) / (size / 1e9)
