"""Benchmarks tiered storage with a directory as the store, alternating between Ottla and Apache Kafka 4.4.0.

Kafka runs twice, with each of the two plugins that there are for a directory. The one that reads faster is compared.
"""

import contextlib
import statistics
from collections.abc import Callable
from functools import partial
from pathlib import Path

from compat import bench, cache, harness, nodes
from compat.bench import Figure
from compat.harness import Node
from compat.suites.tiered import stores
from compat.suites.tiered.stage import metadata_topic
from compat.waiting import Timeout

from .tiered_client import Client, java_client

MIB = 2**20
OLD_RECORDS, OLD_PARTITIONS, OLD_SEGMENT_BYTES = 1_000_000, 4, 32 * MIB
RATE, STREAM_SECONDS, STREAM_SEGMENT_BYTES = 10_000, 4, 8 * MIB
WARM_ROUNDS = 2
OTTLA, AIVEN, LOCAL = "ottla", "Aiven's plugin", "LocalTieredStorage"
SETTINGS = {
    **metadata_topic(1),
    "remote.log.manager.task.interval.ms": "200",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "500",
    "log.segment.delete.delay.ms": "1000",
}
AIVEN_CACHE = {
    "rsm.config.chunk.size": str(4 * MIB),
    "rsm.config.fetch.chunk.cache.class": f"{stores.AIVEN}.fetch.cache.MemoryChunkCache",
    "rsm.config.fetch.chunk.cache.size": str(256 * MIB),
    "rsm.config.fetch.chunk.cache.prefetch.max.size": str(16 * MIB),
}
PAGE = cache.ROOT / "docs" / "dev" / "benchmarks-tiered.md"
INTRODUCTION = f"""\
# Benchmarks of tiered storage

`scripts/bench --tiered` writes this page. Each broker is one node whose store is a directory, and the store's files are
in the page cache. Kafka 4.4.0 has the heap and flags of its start script. One JVM with Kafka's clients loads the
brokers in turns, on the same machine. The first {WARM_ROUNDS} rounds are not counted.
The CPU time is that of the broker's process alone.

- Old data: a consumer with default settings reads the records that are only in the store. The topic has
  {OLD_RECORDS:,} records of 1 KiB in {OLD_PARTITIONS} partitions, with segments of
  {OLD_SEGMENT_BYTES // MIB} MiB.
- Uploading: a producer with `linger.ms=0` sends {RATE:,} records of 1 KiB a second for {STREAM_SECONDS} s, to one
  partition with segments of {STREAM_SEGMENT_BYTES // MIB} MiB. Brokers look for segments to copy every 200 ms.
- Kafka runs with two plugins: Aiven's 1.0.0 (chunks of 4 MiB, a cache of 256 MiB in memory, 16 MiB read ahead), and
  the LocalTieredStorage of its own tests. The tables compare Ottla with the plugin that read faster.
"""
Table = dict[str, Figure]


def main(pairs: int, scale: float, document: bool) -> int:
    return bench.page_of_figures(PAGE if document else None, INTRODUCTION, measure, pairs, scale)


def figures() -> Table:
    return {
        "rate": Figure("reading old data", "MB/s"),
        "CPU": Figure("broker CPU per GB of old data", "s/GB"),
        "p50": Figure("send → acknowledgement while uploading, p50", "ms"),
        "p99": Figure("send → acknowledgement while uploading, p99", "ms"),
    }


def measure(pairs: int, scale: float, begin: float) -> Table:
    tables = {name: figures() for name in (OTTLA, AIVEN, LOCAL)}
    bench.touch_memory(int(bench.TOUCHED_BYTES * scale))
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(java_client())
        brokers = {name: broker(stack, name) for name in tables}
        for name, node in brokers.items():
            print(f"{name} warms up", flush=True)
            client.ask(node, "create", "old", OLD_PARTITIONS, max(MIB, int(OLD_SEGMENT_BYTES * scale)))
            client.ask(node, "create", "new", 1, max(MIB, int(STREAM_SEGMENT_BYTES * scale)))
            client.ask(node, "fill", "old", max(10_000, int(OLD_RECORDS * scale)))
            await_uploads(node, "old")
            for _ in range(int(WARM_ROUNDS * scale)):
                one_round(client, node, scale, lambda *_: None)
        for number in range(pairs):
            for name in list(brokers)[:: -1 if number % 2 else 1]:
                print(f"round {number + 1} of {pairs}, {name}", flush=True)
                one_round(client, brokers[name], scale, bench.into(tables[name], brokers[name].name, begin))

    slower, faster = sorted((AIVEN, LOCAL), key=partial(read_rate, tables))
    for key, figure in tables[OTTLA].items():
        figure.kafka = tables[faster][key].kafka
        other = bench.number(statistics.median(tables[slower][key].kafka))
        figure.name += f" (Kafka with {faster}; with {slower} {other} {figure.unit})"
    return tables[OTTLA]


def read_rate(tables: dict[str, Table], name: str) -> float:
    return float(statistics.median(tables[name]["rate"].kafka))


def broker(stack: contextlib.ExitStack, name: str) -> Node:
    store = stack.enter_context(stores.AivenDirectory() if name == AIVEN else stores.Directory())
    if name == OTTLA:
        node = Node(harness.OTTLA, {**SETTINGS, **store.settings()}, has_admin_listener=False)
    else:
        plugin = {**store.settings(), **AIVEN_CACHE} if name == AIVEN else local_tiered_storage(store.root)
        settings = {**SETTINGS, **bench.KAFKA_SOCKET_BUFFERS, **plugin}
        node = Node(harness.KAFKA, settings, flags=nodes.START_SCRIPT_FLAGS)
    stack.enter_context(node)
    return node


def local_tiered_storage(root: Path) -> stores.Settings:
    (jar,) = (jar for jar in cache.kafka_jars() if jar.name.startswith("kafka-storage-api-"))
    artifact = f"org.apache.kafka:kafka-storage:{jar.stem.rpartition('-')[2]}:jar:test-fixtures"

    def fetch(folder: Path) -> None:
        cache.command(
            ["mvn", "-q", "-B", "dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={folder}"], tries=3
        )

    return {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": f"org.apache.kafka.server.log.remote.storage.{LOCAL}",
        "remote.log.storage.manager.class.path": f"{cache.ensure('kafka-storage-fixtures', [artifact], fetch)}/*",
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "rsm.config.dir": str(root),
    }


def one_round(client: Client, node: Node, scale: float, took: Callable[[str, float], None]) -> None:
    before = node.cpu_seconds()
    size, seconds = client.ask(node, "drain", "old")
    took("CPU", (node.cpu_seconds() - before) / (size / 1e9))
    took("rate", size / 1e6 / seconds)
    p50, p99, uploaded = client.ask(node, "stream", "new", RATE, max(2000, int(RATE * STREAM_SECONDS * scale)))
    if scale >= 1 and not uploaded:
        raise RuntimeError(f"{node.name} has uploaded nothing during the stream:\n{node.tail()}")
    took("p50", p50)
    took("p99", p99)
    await_uploads(node, "new")


def await_uploads(node: Node, topic: str) -> None:
    """Waits until only the active segment of each partition is still local."""

    def is_tiered() -> bool:
        return all(len(list(folder.glob("*.log"))) <= 1 for folder in node.data.glob(f"{topic}-*"))

    Timeout(180, 0.1).until(f"{node.name} does not tier {topic}:\n", is_tiered, node.tail)
