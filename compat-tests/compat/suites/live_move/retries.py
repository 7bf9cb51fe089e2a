"""Producers with several requests in flight retry while leaders change between a Kafka and an Ottla broker.

A leader that learns of its election late rejects one request, and then sees the next as out of order. librdkafka then
bumps its producer epoch for all partitions, after which no broker can recognise a retry. Those duplicates also occur
with Kafka, so they are only counted. A duplicate within one epoch is a broker bug.
"""

import contextlib
import json
import os
import signal
import time
from collections import defaultdict
from collections.abc import Iterator
from functools import partial

from compat import cache, clients, nodes
from compat.harness import Case, Node
from compat.transactions import programs

from . import replicas
from .stage import MigratingCluster

TOPIC = "pipelined"
PARTITIONS, PRODUCERS = 6, 4
ELECTIONS = 100
HELD_SECONDS = 0.5


def run(case: Case) -> None:
    with MigratingCluster(case, 2, 1, moved=[1]) as stage:
        with pipelining(stage, ["1:2"] * PARTITIONS, PRODUCERS):
            for turn in range(ELECTIONS):
                prefer_others(stage, turn)
                nodes.together(partial(hold, stage.brokers[turn % 2]), partial(stage.block, "elect"))
                time.sleep(HELD_SECONDS)
        replicas.compare(stage, [TOPIC], copies=2)


def prefer_others(stage: MigratingCluster, turn: int) -> None:
    orders = [[1, 2], [2, 1]]
    moved = [{"topic": TOPIC, "partition": at, "replicas": orders[(at + turn) % 2]} for at in range(PARTITIONS)]
    plan = stage.directory / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": moved}))
    stage.tool(f"kafka-reassign-partitions --execute --reassignment-json-file {plan}")


def hold(node: Node) -> None:
    os.kill(node.pid, signal.SIGSTOP)
    try:
        time.sleep(HELD_SECONDS)
    finally:
        os.kill(node.pid, signal.SIGCONT)


@contextlib.contextmanager
def pipelining(stage: MigratingCluster, placed: list[str], producers: int) -> Iterator[None]:
    """Runs producers during the block, then checks their records. `placed` has each partition's replicas."""
    # Roll segments often, so that replicas restore their producer state from snapshots.
    stage.place(TOPIC, ",".join(placed), "--config segment.ms=10000")
    program = [clients.python("librdkafka")[0], cache.COMPAT / "live-move" / "pipeliner.py"]
    with open(stage.directory / "pipeliner.log", "a", buffering=1) as log:
        client = programs.Client("pipeliner", [*program, stage.bootstrap, TOPIC, str(len(placed)), str(producers)], log)
        try:
            yield
            stage.wait_until_in_sync()
            sent, *errors = client.ask("end")
        finally:
            client.kill()
    stage.case.check("with five requests in flight, every record is acknowledged", not errors, errors)
    judge(stage, len(placed), producers, int(sent))


def judge(stage: MigratingCluster, partitions: int, producers: int, sent: int) -> None:
    incomplete, twice, repeated = [], [], 0
    for name in (f"{TOPIC}-{number}" for number in range(partitions)):
        # For each producer, maps each record number to the epoch of its last occurrence, ordered by first occurrence.
        written: dict[bytes, dict[int, int]] = defaultdict(dict)
        for record in replicas.records(max((replicas.content(node.data / name) for node in stage.brokers), key=len)):
            epochs, number = written[record.key], int(record.value)
            if epochs.get(number) == record.producer_epoch:
                twice.append(f"{name}: {record}")
            elif number in epochs:
                repeated += 1
            epochs[number] = record.producer_epoch
        if list(map(list, written.values())) != [list(range(sent))] * producers:
            incomplete.append(f"{name}: {[first_fault(epochs, sent) for epochs in written.values()]}")
    stage.case.check("with five requests in flight, no record is lost or out of order", not incomplete, incomplete)
    stage.case.check("with five requests in flight, no record is twice in a producer's epoch", not twice, twice[:5])
    print(f"  librdkafka repeated {repeated} of {sent * partitions * producers} records in a new epoch", flush=True)


def first_fault(epochs: dict[int, int], sent: int) -> str:
    """Describes a producer's first lost or reordered record. `epochs` maps record numbers to epochs, in log order."""
    for due, (number, epoch) in enumerate(epochs.items()):
        if number != due:
            fate = f"follows in epoch {epochs[due]}" if due in epochs else "is lost"
            return f"{number} of epoch {epoch} stands in place of {due}, which {fate}"
    return f"{len(epochs)} of {sent} in order"
