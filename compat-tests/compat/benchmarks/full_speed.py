"""The cases in which one client goes as fast as the broker lets it."""

import contextlib
import os
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from . import floor as bench_floor
from . import memory
from .brokers import Broker, Load, Setup, Target
from .rounds import Case, Options, Turn, warm_up
from .rules import CPU, MACHINE_CPU, RATE, Round

SETUP = Setup(is_for_bulk=True)
CLUSTER = Setup(nodes=3, is_for_bulk=True)
PARTITIONS, RECORD_BYTES, SMALL_RECORD_BYTES = 6, 4000, 100
BULK = {"bytes": RECORD_BYTES, "batch.size": bench_floor.BATCH_BYTES}
# These client settings limit each request and response to a few records.
SMALL_REQUESTS = {
    "batch.size": 0,
    "linger.ms": 0,
    "max.request.size": 5 * RECORD_BYTES,
    "fetch.max.bytes": 5 * RECORD_BYTES,
}
WARMING_RECORDS = 1000
# A round has this many records per second of `--seconds`, which keeps it below the kernel's dirty page limit.
RECORDS, SHARED_RECORDS = 75_000, 50_000
# Seconds of each load before the first round. Ottla needs none, so its time only warms up the clients.
WARM_KAFKA, WARM_CLIENTS = 10.0, 3.0
# A write round also creates and deletes a topic, so fewer of them fit into the usual time limit.
WRITE_WARMING_SECONDS_MAX = 90
# A single producer spends so much time waiting that it would barely warm Kafka up.
WARMING_PRODUCERS = 16


def cases() -> list[Case]:
    def bulk(key: str, title: str, goal: float | None, setup: Setup = SETUP) -> Case:
        """Without a `goal` for the ratio to Kafka, the goal is the floor."""
        is_write, is_tls = key.startswith("write"), key.endswith("tls")
        prepared = partial(writes if is_write else reads, is_tls=is_tls)
        floor = None if is_tls or setup.nodes > 1 else write_floor if is_write else read_floor
        limit = WRITE_WARMING_SECONDS_MAX * setup.nodes if is_write else Case.warming_seconds_max
        figures = {RATE: "MB/s", CPU: "s/GB"} | ({} if is_write else {MACHINE_CPU: "s/GB"})
        goals = {CPU: goal} if goal else {}
        return Case(key, title, setup, figures, goals, prepared, floor, limit, aims_at_floor=not goal)

    def units(each: str) -> dict[str, str]:
        return {RATE: f"{each}s/s", CPU: f"µs/{each}"}

    return [
        bulk("write", "write at full speed", 0.4),
        bulk("write-tls", "write at full speed, TLS", 0.5),
        # The producer's default is acks=all.
        bulk("write-cluster", "write at full speed, 3 nodes, 3 replicas, `acks=all`", 0.4, CLUSTER),
        bulk("read", "read at full speed", None),
        bulk("read-tls", "read at full speed, TLS", 0.35),
        Case("shares", "read by a share group", SETUP, units("record"), {}, shares),
        Case("commits", "offset commits, one after another", SETUP, units("commit"), {CPU: 0.18}, commits),
        Case("transactions", "transactions, one after another", SETUP, units("transaction"), {CPU: 0.06}, transactions),
    ]


def records(options: Options) -> int:
    return max(100, int(RECORDS * options.round_seconds))


def warm_seconds(broker: Broker, options: Options) -> float:
    return (WARM_KAFKA if broker.is_kafka else WARM_CLIENTS) * options.scale


def write_floor(options: Options) -> Round:
    return bench_floor.write(records(options) * RECORD_BYTES)


def read_floor(options: Options) -> Round:
    return bench_floor.read(records(options) * RECORD_BYTES)


@contextlib.contextmanager
def writes(broker: Broker, options: Options, is_tls: bool) -> Iterator[Turn]:
    # All replicas share this machine's limit of dirty pages.
    replicas = len(broker.members)
    count = records(options) // replicas

    @contextlib.contextmanager
    def new_topic() -> Iterator[Load]:
        with broker.topic(PARTITIONS) as topic, broker.load("Bulk", bulk_target(broker, topic, is_tls)) as load:
            yield load

    def turn() -> Round:
        with new_topic() as load:
            # The producer connects, gets its id and fills its pool of buffers.
            load.ask("write", count // 20)
            with memory.touched(count * RECORD_BYTES * replicas):
                return bulk_round(load, count, "write", count)

    warm_with_small_requests(broker, options, is_tls)
    with new_topic() as load:
        load.ask("write", count)
    yield turn


@contextlib.contextmanager
def reads(broker: Broker, options: Options, is_tls: bool) -> Iterator[Turn]:
    count = records(options)
    with broker.topic(PARTITIONS) as topic, broker.load("Bulk", bulk_target(broker, topic, is_tls)) as load:

        def turn() -> Round:
            into_page_cache(broker, topic)
            taken = bulk_round(load, count, "read")
            machine = broker.machine_seconds() / (count * RECORD_BYTES / 1e9)
            return replace(taken, figures=taken.figures | {MACHINE_CPU: machine})

        warm_with_small_requests(broker, options, is_tls)
        load.ask("write", count)
        os.sync()
        load.ask("read")
        yield turn


def warm_with_small_requests(broker: Broker, options: Options, is_tls: bool) -> None:
    """Warms up with many small requests. A JVM compiles a method after thousands of calls; a round has hundreds."""
    name = "bulk with TLS" if is_tls else "bulk"
    if name in broker.warmed_for:
        return
    with broker.topic(PARTITIONS) as topic:
        target = {**bulk_target(broker, topic, is_tls), **SMALL_REQUESTS}
        with broker.load("Bulk", target) as load:

            def write_and_read() -> None:
                load.ask("write", max(10, int(WARMING_RECORDS * options.scale)))
                load.ask("follow")

            warm_up(write_and_read, warm_seconds(broker, options) * (2 if broker.is_kafka else 1))
    broker.warmed_for.add(name)


def bulk_target(broker: Broker, topic: Target, is_tls: bool) -> Target:
    return {**topic, **BULK, **(broker.tls if is_tls else {})}


def bulk_round(load: Load, count: int, *words: object) -> Round:
    cpu, seconds = load.counted(*words)
    size = count * RECORD_BYTES
    return Round({RATE: size / 1e6 / seconds, CPU: cpu / (size / 1e9)}, cipher=" and ".join(load.ask("cipher")))


def into_page_cache(broker: Broker, topic: Target) -> None:
    """Reads a topic into the page cache, which may have dropped it during the other broker's turn."""
    with open(os.devnull, "wb") as nowhere:
        for segment in broker.segments(topic):
            with segment.open("rb") as file:
                os.sendfile(nowhere.fileno(), file.fileno(), 0, segment.stat().st_size)


@contextlib.contextmanager
def shares(broker: Broker, options: Options) -> Iterator[Turn]:
    count = max(100, int(SHARED_RECORDS * options.round_seconds))
    with broker.topic(PARTITIONS, bytes=SMALL_RECORD_BYTES) as topic, broker.load("Shares", topic) as load:

        def turn() -> Round:
            load.ask("write", count)
            cpu, seconds = load.counted("take")
            return per_operation(cpu, count, seconds)

        # The first turn waits for the assignment.
        turn()
        warm_up(turn, warm_seconds(broker, options))
        yield turn


@contextlib.contextmanager
def commits(broker: Broker, options: Options) -> Iterator[Turn]:
    with broker.topic(PARTITIONS) as topic, broker.load("Commits", topic) as load:
        load.ask("run", warm_seconds(broker, options))
        yield lambda: per_operation(*load.counted("run", options.round_seconds / 2))


@contextlib.contextmanager
def transactions(broker: Broker, options: Options) -> Iterator[Turn]:
    with broker.topic(PARTITIONS, bytes=SMALL_RECORD_BYTES) as topic, broker.load("Transactions", topic) as load:
        load.ask("run", warm_seconds(broker, options), WARMING_PRODUCERS)
        load.ask("run", options.round_seconds / 2, 1)
        yield lambda: per_operation(*load.counted("run", options.round_seconds / 2, 1))


def per_operation(cpu: float, count: float, seconds: float) -> Round:
    return Round({RATE: count / seconds, CPU: cpu / count * 1e6})
