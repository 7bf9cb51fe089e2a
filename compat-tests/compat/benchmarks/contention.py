"""The cases in which clients compete for one node: thousands of producers, and a stream beside a replay from disk."""

import contextlib
import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from . import floor, full_speed, memory
from .brokers import Broker
from .full_speed import BULK, PARTITIONS, RECORD_BYTES, SETUP, SMALL_RECORD_BYTES, warm_seconds
from .rounds import LEAD_IN_SECONDS, Case, Options, Turn, warm_up
from .rules import CPU, MACHINE_CPU, P50, P99, RATE, Round

CROWD_GOALS, REPLAY_GOALS = {P99: 1, CPU: 1 / 3}, {P99: 1.0}
CLIENTS, CLIENTS_PARTITIONS, RECORDS_PER_CLIENT_SECOND = 2000, 12, 1
LIVE_RATE, LIVE = 500, {"bytes": 1024, "linger.ms": 0}
# Small segments put most of the replayed data into closed segments, where old data normally is.
OLD_SEGMENT_BYTES = 32 * 2**20


def cases(scale: float) -> list[Case]:
    clients = max(CLIENTS_PARTITIONS, int(CLIENTS * scale))
    crowd_title = f"{clients:,} clients, together {clients * RECORDS_PER_CLIENT_SECOND:,}/s of {SMALL_RECORD_BYTES} B"
    crowd_units = {P50: "ms", P99: "ms", CPU: "µs/record"}
    replay_title = f"{LIVE_RATE:,}/s of 1 KiB beside a replay from disk"
    replay_units = {P50: "ms", P99: "ms", RATE: "MB/s replayed", CPU: "s/GB replayed", MACHINE_CPU: "s/GB replayed"}
    return [
        Case("clients", crowd_title, SETUP, crowd_units, CROWD_GOALS, partial(crowd, clients=clients)),
        Case("replay", replay_title, SETUP, replay_units, REPLAY_GOALS, replay, replay_floor, aims_at_floor=True),
    ]


@contextlib.contextmanager
def crowd(broker: Broker, options: Options, clients: int) -> Iterator[Turn]:
    rate = clients * RECORDS_PER_CLIENT_SECOND

    def records(seconds: float) -> int:
        return max(10, int(rate * seconds))

    with (
        broker.topic(CLIENTS_PARTITIONS, clients=clients, bytes=SMALL_RECORD_BYTES) as topic,
        broker.load("Crowd", topic) as load,
    ):

        def turn() -> Round:
            load.ask("run", rate, records(LEAD_IN_SECONDS * options.scale))
            cpu, reached, p50, p99 = load.counted("run", rate, count := records(options.round_seconds))
            return Round({P50: p50, P99: p99, CPU: cpu / count * 1e6}, reached / rate)

        load.ask("run", rate, max(clients, records(warm_seconds(broker, options))))
        yield turn


@contextlib.contextmanager
def replay(broker: Broker, options: Options) -> Iterator[Turn]:
    count = full_speed.records(options)
    size = count * RECORD_BYTES
    with (
        broker.topic(PARTITIONS, segment_bytes=OLD_SEGMENT_BYTES) as old_topic,
        broker.topic(PARTITIONS) as live_topic,
        broker.load("Bulk", {**old_topic, **BULK}) as old,
        broker.load("Steady", {**live_topic, **LIVE}) as live,
    ):

        def turn() -> Round:
            memory.evict(broker.segments(old_topic))
            before = bytes_from_disk(broker)
            live.ask("run", LIVE_RATE, max(10, int(LIVE_RATE * LEAD_IN_SECONDS * options.scale)))
            with memory.touched(size):
                cpu, reached, p50, p99, seconds = live.counted("beside", LIVE_RATE, old.name)
            if (read := bytes_from_disk(broker) - before) < 0.95 * size:
                raise SystemExit(f"{broker.name} read {read:,} of {size:,} bytes from disk. Is TMPDIR on a disk?")
            figures = {P50: p50, P99: p99, RATE: size / 1e6 / seconds, CPU: cpu / (size / 1e9)}
            return Round(figures | {MACHINE_CPU: broker.machine_seconds() / (size / 1e9)}, reached / LIVE_RATE)

        old.ask("write", count)
        os.sync()
        warm_up(lambda: live.ask("beside", LIVE_RATE, old.name), warm_seconds(broker, options))
        yield turn


def replay_floor(options: Options) -> Round:
    return floor.replay(full_speed.records(options) * RECORD_BYTES)


def bytes_from_disk(broker: Broker) -> int:
    return int(Path(f"/proc/{broker.members[0].pid}/io").read_text().partition("\nread_bytes:")[2].split()[0])
