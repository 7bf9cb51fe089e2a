"""The counted operations. A case yields its rounds, for as long as the caller asks for more."""

import contextlib
import functools
import itertools
import math
import time
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from pathlib import Path

from compat.harness import OTTLA, Cluster, Node
from compat.waiting import Timeout

from . import operations
from .callgrind import DATA_THREAD, ENVIRONMENT, Counts, Meter, are_asleep, serialise, settle
from .clients import Producer, Topic

# The interval of broker heartbeats, and a multiple of the shorter intervals.
IDLE_SECONDS = 2
# A log that nobody reads caches its first 64 batches, and drops them during the next 64. Only then is its cost level.
WARM_UP_OPERATIONS = 128
# Valgrind translates the code again for each startup, which takes seconds.
STARTUPS_MAX = 3
# A write that reached fewer than three replicas would count too little, so it fails.
CLUSTER_SETTINGS = {"min.insync.replicas": "3", "broker.session.timeout.ms": "60000"}


@dataclass
class Round:
    counts: Counts
    operations: float
    sees_allocator: bool


Rounds = Generator[Round]


class CountedNodes(contextlib.ExitStack):
    """The nodes of one binary. The cases that need a single node share it."""

    def __init__(self, binary: Path, rounds: int, scale: float) -> None:
        super().__init__()
        self.binary, self.rounds, self.scale = binary, rounds, scale

    @functools.cached_property
    def single(self) -> Meter:
        node = Node(OTTLA, binary=self.binary, has_admin_listener=False)
        meter = Meter([node])
        meter.skip_startup()
        self.enter_context(node.directory_only())
        self.callback(node.kill)
        node.start()
        meter.begin()
        serialise([node])
        return meter

    @contextlib.contextmanager
    def cluster(self, controllers: list[str]) -> Iterator[tuple[Meter, Producer]]:
        """Three brokers that replicate one partition. Separate `controllers` are not counted."""
        cluster = Cluster([OTTLA] * 3, controllers, CLUSTER_SETTINGS, binary=self.binary, has_admin_listener=False)
        meter = Meter(cluster.brokers)
        meter.skip_startup()
        with cluster:
            sock = operations.connect(self, meter.nodes[0])
            producer = Producer(sock, Topic(sock, "replicated", replicas=3), 1, 100)
            producer.produce()
            meter.begin()
            yield meter, producer

    def repeat_on_single(self, prepare: operations.Prepare, times: int) -> Rounds:
        return self.repeat(self.single, prepare(self, self.single.nodes[0]), times)

    def repeat(self, meter: Meter, operation: operations.Operation, times: int) -> Rounds:
        """Each operation finds the nodes asleep. The first round warms up caches and buffers, and is dropped."""
        warm_up, times = math.ceil(WARM_UP_OPERATIONS * min(self.scale, 1)), math.ceil(times * self.scale)
        for number in itertools.count():
            for _ in range(times if number else warm_up):
                operation()
                settle(meter.nodes)
            counts = meter.take(DATA_THREAD)
            if number:
                yield Round(counts, times, meter.sees_allocator)


def small(nodes: CountedNodes) -> Rounds:
    return nodes.repeat_on_single(operations.small, 100)


def large(nodes: CountedNodes) -> Rounds:
    return nodes.repeat_on_single(operations.large, 40)


def partitions(nodes: CountedNodes) -> Rounds:
    # An index entry is written for every 25th of these batches, so each round has one for each partition.
    return nodes.repeat_on_single(operations.partitions, 25)


def commit(nodes: CountedNodes) -> Rounds:
    return nodes.repeat_on_single(operations.commit, 100)


def replicated(nodes: CountedNodes) -> Rounds:
    # A quorum's heartbeats would arrive on the threads that serve requests.
    with nodes.cluster([OTTLA]) as (meter, producer):
        serialise(meter.nodes)
        yield from nodes.repeat(meter, producer.produce, 50)


def idle(nodes: CountedNodes) -> Rounds:
    with nodes.cluster([]) as (meter, _):
        # Valgrind now translates the code again, which delays timers.
        if not Timeout(30).eventually(lambda: are_asleep(meter.nodes)):
            print("  The nodes cannot keep up with their timers under valgrind, so idle counts too little.", flush=True)
        begin, seconds = time.time(), math.ceil(nodes.scale) * IDLE_SECONDS
        for number in itertools.count():
            time.sleep(max(0, begin + seconds - time.time()))
            counts = meter.take()
            # The first rounds still run some code for the first time.
            if number > 1:
                yield Round(counts, counts.end_seconds - begin, meter.sees_allocator)
            begin = counts.end_seconds


def startup(nodes: CountedNodes) -> Rounds:
    for _ in range(min(nodes.rounds, STARTUPS_MAX)):
        with Node(OTTLA).directory_only() as node:
            meter = Meter([node], ENVIRONMENT)
            with operations.started(node, nodes.binary):
                counts = meter.take()
        yield Round(counts, 1, meter.sees_allocator)


def undisturbed(rounds: Iterator[Round], wanted: int) -> list[Round]:
    """Repeats a round in which a node returned memory to the system, which it does on a timer.

    If that happens in every round, it is a cost of the operation, and the rounds count.
    """
    clean: list[Round] = []
    disturbed: list[Round] = []
    for round in itertools.islice(rounds, 3 * wanted):
        (disturbed if round.counts.calls["madvise"] else clean).append(round)
        if len(clean) == wanted:
            break
    return clean or disturbed[:wanted]


CASES = {case.__name__: case for case in (startup, small, large, commit, partitions, idle, replicated)}
