"""Measures the CPU time of a scrape of /metrics, by the number of group partitions whose lag it reports.

Every group is behind in every partition. After a restart, the node has to read its logs for the age of the records.
"""

import statistics
import struct

from compat import bench, bench_loads, process, summary, waiting
from compat.harness import OTTLA, Node

from .first_read import create_topic
from .sizing import PARTITIONS, commit

GROUP_PARTITIONS = (1000, 10_000)
SCRAPES = 10
SERIES = "\nottla_consumergroup_lag_seconds{"


def main(rounds: int, scale: float) -> int:
    report = summary.Report("bench")
    print("| group partitions | records | CPU of a scrape, ms |\n|---|---|---|")
    for wanted in GROUP_PARTITIONS:
        groups = max(1, int(wanted * scale) // PARTITIONS)
        with Node(OTTLA) as node:
            fill(node)
            commit(node, groups)
            for state in ("written since startup", "from before a restart"):
                waiting.until("the lag is reported", lambda: "\nkafka_consumergroup_lag{" in node.get("/metrics")[1])
                median = statistics.median(cpu_ms(node) for _ in range(rounds))
                print(f"| {groups * PARTITIONS:,} | {state} | {bench.number(median)} |", flush=True)
                count = node.get("/metrics")[1].count(SERIES)
                report.check(f"{groups * PARTITIONS} ages of records {state}", count == groups * PARTITIONS, count)
                node.stop()
                node.start()
    return int(report.close())


def fill(node: Node) -> None:
    """Writes ten records into each partition, by Produce v7."""
    create_topic(node, "events", PARTITIONS)
    batch = bench_loads.batch(10, 100)
    partitions = b"".join(struct.pack(">ii", index, len(batch)) + batch for index in range(PARTITIONS))
    topics = struct.pack(">i", 1) + process.string("events") + struct.pack(">i", PARTITIONS) + partitions
    with bench_loads.connected(node.bootstrap, 1) as (sock,):
        process.call(sock, 0, 7, struct.pack(">hhi", -1, -1, 60_000) + topics)


def cpu_ms(node: Node) -> float:
    before = node.cpu_seconds()
    for _ in range(SCRAPES):
        node.get("/metrics")
    return float(1000 * (node.cpu_seconds() - before) / SCRAPES)
