"""Three nodes with 10,000 partitions of three replicas: what they use when idle, and how long a failover takes.

Each round takes the next node, and stops and restarts it in each of the ways that `STOPS` lists.
"""

import contextlib
import os
import signal
import statistics
import struct
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

from compat import bench, bench_loads, bench_pages, nodes
from compat.harness import Cluster, Node
from compat.waiting import Timeout

from . import brokers
from .rounds import Options
from .wire import NO_TAGS, NULL, array, call, create_topics, string

PARTITIONS, PARTITIONS_PER_TOPIC, TOPICS_PER_REQUEST = 10_000, 20, 25
IDLE_SECONDS = 10
# A write that waits this long for a follower is sent again, with fresh metadata.
WRITE_TIMEOUT_MS = 5000
TIMEOUT = Timeout(seconds=900, pause_seconds_max=0.2)
# After handing over leadership, a stopping node spends seconds closing its logs, and competes for CPU with the other
# nodes and the client. Pausing it for that time approximates nodes on separate machines.
PAUSED = "a clean stop (paused after the handover)"
STOPS = {"kill -9": signal.SIGKILL, "a clean stop": signal.SIGTERM, PAUSED: signal.SIGTERM}
# A topic's name and a partition's index.
Key = tuple[str, int]
Figures = Iterator[tuple[str, float]]


class Partition(NamedTuple):
    leader: int
    replicas: tuple[int, ...]
    isr: tuple[int, ...]


def main(options: Options) -> int:
    topics = [f"topic-{n}" for n in range(max(1, int(PARTITIONS * options.scale) // PARTITIONS_PER_TOPIC))]
    load, begin = os.getloadavg()[0], time.monotonic()
    bench.allow_all_files()
    taken: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for side, binary in options.sides():
        for figure, value in measure(binary, topics, options):
            print(f"  {time.monotonic() - begin:4.0f} s  {side:<12} {figure}: {bench.number(value)}", flush=True)
            taken[figure][side].append(value)
    sides = [side for side, _ in options.sides()]
    header = [f"{len(topics) * PARTITIONS_PER_TOPIC:,} partitions: median (highest)", *sides]
    rows = [header, ["---"] * len(header)]
    for figure, by_side in taken.items():
        cells = (f"{bench.number(statistics.median(each))} ({bench.number(max(each))})" for each in by_side.values())
        rows.append([figure, *cells])
    print(bench_pages.lines(rows))
    print(bench.circumstances(options.rounds, options.scale, (time.monotonic() - begin) / 60, load, "rounds"))
    return 0


def measure(binary: Path | None, topics: list[str], options: Options) -> Figures:
    settings = nodes.CLUSTER_SETTINGS | {"auto.leader.rebalance.enable": "false"}
    kind, arguments = brokers.node_options(binary, settings)
    keys = {(topic, index) for topic in topics for index in range(PARTITIONS_PER_TOPIC)}
    with Cluster([kind] * 3, [], **arguments) as cluster:
        members = cluster.nodes
        for at in range(0, len(topics), TOPICS_PER_REQUEST):
            errors = create_topics(members[0].bootstrap, topics[at : at + TOPICS_PER_REQUEST], PARTITIONS_PER_TOPIC)
            assert errors == {0}, f"CreateTopics failed with the errors {errors}"
        settle(members, keys)
        yield from idle(members, max(1, IDLE_SECONDS * options.scale))
        for turn in range(options.rounds):
            for stop in (stop for stop in STOPS if binary or stop != PAUSED):
                yield from fail_over(members, members[turn % len(members)], stop, keys)
                settle(members, keys)


def idle(members: list[Node], seconds: float) -> Figures:
    """Yields each figure once for each node."""
    before = [member.cpu_seconds() for member in members]
    time.sleep(seconds)
    used = [member.cpu_seconds() - cpu for member, cpu in zip(members, before, strict=True)]
    for member, cpu in zip(members, used, strict=True):
        yield "idle CPU of a node, % of a core", 100 * cpu / seconds
        yield "resident memory of a node, MiB", member.resident_bytes() / 2**20
        yield "file descriptors of a node", len(list(Path(f"/proc/{member.pid}/fd").iterdir()))


def fail_over(members: list[Node], victim: Node, stop: str, keys: set[Key]) -> Figures:
    others = [member for member in members if member is not victim]
    begin = time.monotonic()
    write_to_all(members, keys)
    yield "all partitions accept a write without a failure, s", time.monotonic() - begin

    begin = time.monotonic()
    with paused_once_closed(victim) if stop == PAUSED else contextlib.nullcontext():
        os.kill(victim.pid, STOPS[stop])
        write_to_all(others, keys)
        seconds = time.monotonic() - begin
    yield f"from {stop} until all partitions accept writes, s", seconds

    assert victim.process
    victim.process.wait(TIMEOUT.seconds)
    begin = time.monotonic()
    victim.start(TIMEOUT.seconds)
    TIMEOUT.until("the node is in every ISR", lambda: all(victim.id in it.isr for it in metadata(others[0]).values()))
    yield f"from the restart after {stop} until it is in every ISR, s", time.monotonic() - begin


@contextlib.contextmanager
def paused_once_closed(node: Node) -> Iterator[None]:
    """Pauses a stopping node from when it has closed its metadata log until the end of the block."""
    start, is_over = node.log.stat().st_size, threading.Event()

    def watch() -> None:
        while not is_over.wait(0.01):
            with node.log.open("rb") as log:
                log.seek(start)
                if b"The metadata log ends at" in log.read():
                    os.kill(node.pid, signal.SIGSTOP)
                    return

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        is_over.set()
        watcher.join()
        os.kill(node.pid, signal.SIGCONT)


def settle(members: list[Node], keys: set[Key]) -> None:
    """Waits until all replicas are in sync and the preferred ones lead, so that each node leads a third."""

    def is_settled() -> bool:
        # ElectLeaders v2: preferred elections for all partitions.
        call(str(members[0].bootstrap), 43, 2, struct.pack(">b", 0) + NULL + struct.pack(">i", 60_000))
        return all(
            view.keys() == keys and all(len(it.isr) == 3 and it.leader == it.replicas[0] for it in view.values())
            for view in map(metadata, members)
        )

    TIMEOUT.until("all replicas are in sync, and the preferred ones lead", is_settled)
    write_to_all(members, keys)
    os.sync()


def write_to_all(members: list[Node], keys: set[Key]) -> None:
    """Returns when each partition has acknowledged a record while its ISR had only these nodes."""
    waiting, ids = set(keys), {member.id for member in members}

    def attempt() -> bool:
        by_leader: dict[int, list[Key]] = defaultdict(list)
        for key, partition in metadata(members[0]).items():
            if key in waiting and ids.issuperset(partition.isr):
                by_leader[partition.leader].append(key)
        writes = (partial(write, member, by_leader[member.id]) for member in members if member.id in by_leader)
        with contextlib.suppress(OSError):
            waiting.difference_update(*nodes.together(*writes))
        return not waiting

    TIMEOUT.until("all partitions accept writes", attempt, lambda: f"({len(waiting)} do not)")


def metadata(node: Node) -> dict[Key, Partition]:
    """Metadata v9 of all topics."""
    response = call(node.bootstrap, 3, 9, NULL + bytes(3))
    found: dict[Key, Partition] = {}

    def partition() -> tuple[int, Partition]:
        _error, index, leader, _epoch = response.numbers("hiii")
        replicas, isr, _offline = response.ids(), response.ids(), response.ids()
        return index, Partition(leader, replicas, isr)

    def topic() -> None:
        _error, name, _is_internal = response.numbers("h"), response.string(), response.numbers("b")
        found.update(((name, index), state) for index, state in response.structs(partition))
        response.numbers("i")

    response.numbers("i")
    response.structs(lambda: (response.numbers("i"), response.string(), response.numbers("i"), response.string()))
    _cluster, _controller = response.string(), response.numbers("i")
    response.structs(topic)
    return found


def write(node: Node, keys: list[Key]) -> list[Key]:
    """Sends one record to each partition by Produce v9 with acks=all, and returns those that acknowledge it."""
    batch = bench_loads.batch(1, 100)
    by_topic: dict[str, list[bytes]] = defaultdict(list)
    for name, index in keys:
        by_topic[name].append(struct.pack(">i", index) + bench_loads.varint(len(batch) + 1) + batch + NO_TAGS)
    topics = array(string(name) + array(partitions) + NO_TAGS for name, partitions in by_topic.items())
    response = call(node.bootstrap, 0, 9, NULL + struct.pack(">hi", -1, WRITE_TIMEOUT_MS) + topics)

    def partition() -> tuple[int, int]:
        index, error = response.numbers("ih24x")
        response.structs(lambda: (response.numbers("i"), response.string()))
        response.string()
        return index, error

    results = response.structs(lambda: (response.string(), response.structs(partition)))
    return [(name, index) for name, partitions in results for index, error in partitions if not error]
