"""The three forms of the soak suite: their topics, settings and steps."""

import functools
import itertools
import time
from collections.abc import Callable
from dataclasses import dataclass

from compat.harness import Settings

from .samples import MIB
from .stage import SoakCluster
from .tables import PART

# More than a record needs in a log besides its value, even in a batch of its own.
RECORD_OVERHEAD_BYTES = 100
ENDLESS_SECONDS = 10**9
ROUND_SECONDS = 20
# A part of a long run has a clean and a killed restart, so that all parts have the same load.
PART_SECONDS = 300
SETTINGS = {
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "2000",
    "log.segment.delete.delay.ms": "100",
    "log.cleaner.backoff.ms": "1000",
    "transaction.state.log.num.partitions": "3",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
}
EARLY_EXPIRY = {
    "producer.id.expiration.ms": "300000",
    "producer.id.expiration.check.interval.ms": "10000",
    "transactional.id.expiration.ms": "300000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "10000",
    "offsets.retention.minutes": "2",
    "offsets.retention.check.interval.ms": "10000",
    # The internal topics are compacted only after their segments roll.
    "log.roll.ms": "120000",
    "log.cleaner.delete.retention.ms": "300000",
    "metadata.log.max.snapshot.interval.ms": "60000",
    "metadata.log.segment.ms": "60000",
    "metadata.max.retention.ms": "120000",
}


@dataclass(frozen=True)
class Topic:
    name: str
    partitions: int
    producers: int
    consumers: int
    # In each interval, a producer sends this many records with values of `size` bytes to its next partition.
    records: int
    size: int
    interval_ms: int
    # A producer stays within this many records of a partition's consumer, and retention keeps at least as many.
    window: int
    segment_bytes: int
    # The distinct keys in each partition of a compacted topic, or 0 for a topic with retention.
    keys: int = 0
    # Whether the command `pause-readers` applies to its consumers.
    lags: bool = False

    def settings(self) -> Settings:
        retention = {"retention.bytes": str(self.window * (self.size + RECORD_OVERHEAD_BYTES))}
        compaction = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.2"}
        return {"internal.segment.bytes": str(self.segment_bytes), **(compaction if self.keys else retention)}


busy = functools.partial(Topic, size=1000, interval_ms=100, lags=True)
quiet = functools.partial(Topic, records=1, size=50, window=100, segment_bytes=16384)
compacted = functools.partial(Topic, size=30, interval_ms=100, window=500_000)


@dataclass(frozen=True)
class Form:
    name: str
    topics: list[Topic]
    settings: Settings
    steps: Callable[[SoakCluster], None]
    files_interval_seconds: float
    # How long the nodes are sampled after all topics are deleted.
    empty_seconds: float
    memory_limit_bytes: int | None = None


def short() -> Form:
    """The amount of work is fixed, so a slow machine only takes longer."""

    def steps(stage: SoakCluster) -> None:
        faults: dict[str, Callable[[], None]] = {
            "burst": lambda: stage.call("burst", count=6),
            "clean restart": lambda: stage.restart(2, "stop"),
            "killed restart": lambda: stage.restart(3, "kill"),
        }
        for name, fault in faults.items():
            stage.begin(name)
            stage.call("churn", count=2, partitions=3)
            stage.call("pause-readers")
            stage.call("write", count=4)
            fault()
            stage.call("resume-readers")
            stage.call("check-churn")
            stage.call("drain")
        stage.wait_until_compacted("table")

    topics = [
        busy("busy", partitions=3, producers=1, consumers=1, records=50, window=700, segment_bytes=MIB // 4),
        quiet("quiet", partitions=12, producers=2, consumers=1, interval_ms=250),
        compacted("table", partitions=3, producers=1, consumers=1, records=50, keys=500, segment_bytes=16384),
    ]
    return Form("short", topics, SETTINGS, steps, files_interval_seconds=1, empty_seconds=1)


def long(minutes: float) -> Form:
    """Node 1 is never restarted, because a restart hides leaks."""
    parts = max(1, round(minutes * 60 / PART_SECONDS))
    half_seconds = minutes * 60 / parts / 2

    def steps(stage: SoakCluster) -> None:
        stage.call("write", count=ENDLESS_SECONDS)
        ends = itertools.count(time.monotonic() + half_seconds, half_seconds)
        for part in range(parts):
            stage.begin(f"{PART}{part + 1}")
            churn_rounds(stage, next(ends), functools.partial(stage.restart, 2 + part % 2, "stop", 10))
            churn_rounds(stage, next(ends), functools.partial(stage.restart, 3 - part % 2, "kill", 10))

    topics = [
        busy("busy", partitions=6, producers=1, consumers=2, records=200, window=20_000, segment_bytes=4 * MIB),
        quiet("quiet", partitions=100, producers=4, consumers=2, interval_ms=400, window=30),
        compacted("table", partitions=3, producers=1, consumers=1, records=200, keys=50_000, segment_bytes=MIB),
    ]
    settings = SETTINGS | EARLY_EXPIRY | {"leader.imbalance.check.interval.seconds": "75"}
    return Form("long", topics, settings, steps, files_interval_seconds=3, empty_seconds=min(60, minutes * 2))


def churn_rounds(stage: SoakCluster, end: float, restart: Callable[[], None]) -> None:
    """Runs rounds until the time `end`. Readers lag through a restart in the first, and a burst in the second."""
    faults: list[Callable[[], None]] = [restart, lambda: stage.call("burst", count=50)]
    while faults or time.monotonic() < end:
        next_round = min(end, time.monotonic() + ROUND_SECONDS)
        stage.call("churn", count=15, partitions=12)
        if faults:
            stage.call("pause-readers")
            faults.pop(0)()
            stage.call("resume-readers")
        stage.call("check-churn")
        stage.hold(next_round - time.monotonic())


def sizing() -> Form:
    """1,000 partitions, 500 clients including the admin client, and 20 MB/s. Bursts and churn come on top."""

    def steps(stage: SoakCluster) -> None:
        stage.call("write", count=ENDLESS_SECONDS)
        stage.begin("steady")
        stage.hold(25)
        # The first segment of the table rolls in this phase, and compaction recurs in the later ones.
        stage.begin("compaction")
        stage.hold(20)
        stage.wait_until_compacted("table")
        stage.begin("lagging readers")
        stage.call("pause-readers")
        stage.hold(18)
        stage.call("resume-readers")
        stage.hold(12)
        stage.begin("bursts")
        for producers in (150, 350):
            stage.call("burst", count=producers)
            stage.hold(5)
        stage.begin("rolling restart")
        stage.call("churn", count=10, partitions=3)
        for node in stage.nodes:
            stage.restart(node.id, "stop", 5)
            stage.hold(5)
        stage.begin("after the restarts")
        stage.call("check-churn")
        stage.hold(25)

    topics = [
        busy("busy", partitions=48, producers=48, consumers=48, records=40, window=8000, segment_bytes=4 * MIB),
        *(quiet(f"quiet-{number}", partitions=12, producers=4, consumers=1, interval_ms=3000) for number in range(79)),
        compacted("table", partitions=1, producers=1, consumers=1, records=2000, keys=100_000, segment_bytes=32 * MIB),
        compacted("small-table", partitions=3, producers=3, consumers=3, records=100, keys=10_000, segment_bytes=MIB),
    ]
    limit = 128 * MIB
    settings = SETTINGS | {"memory.limit.bytes": str(limit)}
    return Form(
        "sizing", topics, settings, steps, files_interval_seconds=10, empty_seconds=10, memory_limit_bytes=limit
    )
