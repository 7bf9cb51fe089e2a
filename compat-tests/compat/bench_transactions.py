"""Figures of transactions, of Ottla and of Apache Kafka 4.4.0 in one run, in alternating pairs.

One JVM (compat-tests/bench/Transactions.java) is the client of both. Its loads end after a time, so a slow broker hardly lengthens the run.
"""

import contextlib
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from . import bench, cache, frameworks, nodes, summary
from .bench import Figure

PRODUCERS, PARTITIONS = 100, 10
LOAD_SECONDS = 3
# Many producers at once give a JVM the most transactions to compile by.
WARM_SECONDS = 40
BULK_RECORDS = 500_000
# Two starts differ by more than two brokers do.
STREAMS_STARTS = 15
INTRODUCTION = f"""
Written by `scripts/bench --transactions`: one node each, Kafka 4.4.0 with the heap and flags of its start script, `transaction.version` 2,
`group.initial.rebalance.delay.ms=0`. One JVM with Kafka's clients and their defaults loads both in turns, on the same machine. To warm up, each broker
serves {PRODUCERS} producers for {WARM_SECONDS} s, and one round that is not counted.

- A transaction of one record is begin, send of 100 B, flush, commit. Latencies have a pause of 5 ms between two of them.
- Rates are without a pause. A transaction that begins before the markers of the last one are written waits in Kafka for
  `add.partitions.to.txn.retry.backoff.ms`, which has its default of 20. The {PRODUCERS} producers share {PARTITIONS} partitions, and compete with the broker for the CPU.
- CPU is the broker process's alone, with one producer that commits every 100 ms.
- The Streams application counts by key in RocksDB. Each start has a new `application.id`, and the JVM runs already. A pair has the median of
  {STREAMS_STARTS} starts. About 600 ms of each are six pauses of the application's own (`poll.ms`, `retry.backoff.ms`), which no broker shortens.
"""


def figures() -> dict[str, Figure]:
    return {
        "p50": Figure("transaction of one record, begin → commit answered, p50", "ms"),
        "p99": Figure("transaction of one record, begin → commit answered, p99", "ms"),
        "rate of one": Figure("transactions per second, 1 producer", "/s"),
        "rate of many": Figure(f"transactions per second, {PRODUCERS} producers", "/s"),
        "CPU": Figure("broker CPU per GB produced in transactions, records of 1 KiB", "s/GB"),
        "seen": Figure("commit called → seen by a `read_committed` consumer, p50", "ms"),
        "streams": Figure("Streams with `exactly_once_v2`, start → first committed output", "ms"),
    }


class Client:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process, self.topics = process, 0

    def ask(self, node: nodes.Node, *words: object) -> list[float]:
        assert self.process.stdout
        print(node.bootstrap, f"load-{self.topics}", *words, file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        if not answer:
            raise RuntimeError(f"the client has failed at {words} on {node.name}\n{node.tail()}")
        return json.loads(answer)

    def new_topic(self, node: nodes.Node, partitions: int = 1) -> None:
        """For what is asked from now on."""
        self.topics += 1
        self.ask(node, "create", partitions)

    def load(self, node: nodes.Node, *words: object, partitions: int = 1) -> list[float]:
        self.new_topic(node, partitions)
        return self.ask(node, *words)


@contextlib.contextmanager
def java_client(name: str = "Transactions") -> Iterator[Client]:
    source, jars = cache.COMPAT / "bench" / f"{name}.java", f"{frameworks.jars()}/*"

    def compile_to(folder: Path) -> None:
        cache.command(["javac", "-encoding", "UTF-8", "-proc:none", "-cp", jars, "-d", folder, source])

    classes = cache.ensure(f"bench-{name.lower()}", [jars, source], compile_to)
    # Streams keeps its state there, and RocksDB its library.
    with tempfile.TemporaryDirectory(prefix="ottla-bench-") as scratch:
        command = ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", f"-Djava.io.tmpdir={scratch}",
                   "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", f"{classes}:{jars}", name]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield Client(process)
            finally:
                process.kill()


def one_round(client: Client, node: nodes.Node, scale: float, took: Callable[[str, float], None]) -> None:
    millis = int(LOAD_SECONDS * 1000 * scale)
    latencies = sorted(client.load(node, "latency", millis * 3 // 2))
    took("p50", statistics.median(latencies))
    took("p99", latencies[len(latencies) * 99 // 100])
    took("seen", statistics.median(client.load(node, "seen", millis // 2)))
    took("streams", statistics.median(client.load(node, "streams")[0] for _ in range(max(1, int(STREAMS_STARTS * scale)))))
    client.new_topic(node)
    before = node.cpu_seconds()
    [size] = client.ask(node, "bulk", millis * 2, max(1, int(BULK_RECORDS * scale)))
    took("CPU", (node.cpu_seconds() - before) / (size / 1e9))
    # Not the last step: the files go while this broker is measured, not the other one.
    client.ask(node, "delete")
    took("rate of one", client.load(node, "rate", millis, 1)[0])
    took("rate of many", client.load(node, "rate", millis, PRODUCERS, partitions=PARTITIONS)[0])


def measure(pair: tuple[nodes.Node, nodes.Node], pairs: int, scale: float, begin: float) -> dict[str, Figure]:
    table = figures()
    with java_client() as client:
        for node in pair:
            print(f"{node.name} warms up", flush=True)
            client.load(node, "rate", int(WARM_SECONDS * 1000 * scale), PRODUCERS, partitions=PARTITIONS)
            one_round(client, node, scale, lambda *_: None)
        for number in range(pairs):
            print(f"pair {number + 1} of {pairs}", flush=True)
            for node in pair if number % 2 == 0 else pair[::-1]:
                one_round(client, node, scale, bench.into(table, node.name, begin))
    return table


def main(pairs: int, scale: float, document: bool, against: str | None) -> int:
    """`against` is another build to compare with instead of Kafka."""
    report, load, begin = summary.Report("bench"), os.getloadavg()[0], time.monotonic()
    bench.touch_memory(int(4 * BULK_RECORDS * bench.KIB * scale))
    with bench.build(against) if against else bench.kafka() as reference, bench.ottla() as tried:
        # Ottla is first, so that the client is fast when it warms Kafka up.
        table = measure((tried, reference), pairs, scale, begin)
    lines = bench.tables(table)
    section = "\n".join([INTRODUCTION, bench.circumstances(pairs, scale, (time.monotonic() - begin) / 60, load), "", *lines, ""])
    print(bench.compared(table, against) if against else section)
    if document and not against:
        bench.write_section(bench.TRANSACTIONS_HEADING, section)
    bench.check(report, table, pairs)
    return report.close()
