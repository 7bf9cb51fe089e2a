"""The cases with steady streams, as applications have them. `bench/Steady.java` sends, reads and times the records."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial

from compat import bench

from .brokers import Broker, Setup
from .rounds import LEAD_IN_SECONDS, Case, Options, Turn, warm_up
from .rules import CPU, P50, P99, Round

# Seconds of load before the first round, for Kafka's JIT compiler. A cluster needs longer, because three JVMs share the
# cores. A broker that has already run a stream needs less.
WARM_KAFKA, WARM_KAFKA_CLUSTER, WARM_KAFKA_AGAIN = 40.0, 75.0, 10.0
WARMING_RATE, CLUSTER_WARMING_SECONDS_MAX = 2000, 120
# Ottla needs no warm-up, so this time is for the clients.
WARM_CLIENTS, WARM_CLIENTS_AGAIN = 8.0, 2.0
GOALS = {P50: 1, P99: 1, CPU: 0.25}


@dataclass(frozen=True)
class Stream:
    key: str
    partitions: int
    rate: int
    record_bytes: int
    compression: str
    linger_ms: int
    replicas: int = 1
    # Whether one partition gets all records, one at a time, and the others are silent.
    is_silent: bool = False

    def scaled(self, scale: float) -> Stream:
        partitions = max(min(self.partitions, 12), int(self.partitions * scale))
        return replace(self, partitions=partitions, rate=max(min(self.rate, 100), int(self.rate * scale)))

    def title(self) -> str:
        partitions = f"{self.partitions:,} partition{'s' * (self.partitions > 1)}"
        if self.is_silent:
            return f"single records for a reader of {partitions}"
        size = "1 KiB" if self.record_bytes == 1024 else f"{self.record_bytes} B"
        parts = [f"{self.replicas} nodes"] * (self.replicas > 1) + [partitions, f"{self.rate:,}/s of {size}"]
        return ", ".join(parts + [self.compression] * (self.compression != "none") + [f"`linger.ms={self.linger_ms}`"])


# Each stream should cost Kafka at most about half of a 2 GHz core. With many partitions or with replicas, the cost
# follows the number of requests, which depends more on `linger.ms` than on the rate.
STREAMS = [
    Stream("1", 1, 500, 1024, "none", 0),
    Stream("2", 1, 5000, 1024, "none", 5),
    Stream("3", 12, 2000, 500, "lz4", 5),
    Stream("4", 12, 5000, 1024, "zstd", 20),
    Stream("5", 500, 1000, 300, "none", 20),
    Stream("cluster", 12, 2000, 500, "lz4", 20, replicas=3),
    Stream("silent-10", 10, 30, 300, "none", 0, is_silent=True),
    Stream("silent-2000", 2000, 30, 300, "none", 0, is_silent=True),
]


def cases(scale: float) -> list[Case]:
    def case(stream: Stream) -> Case:
        units = {CPU: "µs/record"} if stream.is_silent else {P50: "ms", P99: "ms", CPU: "s/GB"}
        goals = {} if stream.is_silent else GOALS
        made = Case(stream.key, stream.title(), Setup(stream.replicas), units, goals, partial(prepared, stream))
        return replace(made, warming_seconds_max=CLUSTER_WARMING_SECONDS_MAX) if stream.replicas > 1 else made

    return [case(stream.scaled(scale)) for stream in STREAMS]


@contextlib.contextmanager
def prepared(stream: Stream, broker: Broker, options: Options) -> Iterator[Turn]:
    topic = broker.create(stream.partitions, bytes=stream.record_bytes)
    lead_in = LEAD_IN_SECONDS * options.scale
    target, verb = {**topic, "compression.type": stream.compression}, "single" if stream.is_silent else "run"
    # A JVM compiles a method after thousands of calls, which would take minutes at the stream's own request rate.
    with broker.load("Steady", {**target, "linger.ms": 0}) as fast:
        burst = max(10, int(stream.rate * options.scale))
        warm_up(lambda: fast.ask(verb, WARMING_RATE, burst), warm_up_seconds(broker) * options.scale)
    broker.warmed_for.add("streams")
    with broker.load("Steady", {**target, "linger.ms": stream.linger_ms}) as load:

        def records(seconds: float) -> int:
            return max(10, int(stream.rate * seconds))

        def turn() -> Round:
            bench.touch_memory(records(options.round_seconds + lead_in) * stream.record_bytes * stream.replicas)
            load.ask(verb, stream.rate, records(lead_in))
            cpu, reached, p50, p99 = load.counted(verb, stream.rate, count := records(options.round_seconds))
            if stream.is_silent:
                return Round({CPU: cpu / count * 1e6}, reached / stream.rate)
            figures = {P50: p50, P99: p99, CPU: cpu / (count * stream.record_bytes / 1e9)}
            return Round(figures, reached / stream.rate, linger_ms=stream.linger_ms)

        load.ask(verb, stream.rate, records(options.round_seconds / 2))
        yield turn


def warm_up_seconds(broker: Broker) -> float:
    if "streams" in broker.warmed_for:
        return WARM_KAFKA_AGAIN if broker.is_kafka else WARM_CLIENTS_AGAIN
    if not broker.is_kafka:
        return WARM_CLIENTS
    return WARM_KAFKA_CLUSTER if len(broker.members) > 1 else WARM_KAFKA
