"""Three nodes and MinIO under transactions, while nodes and the store are killed, paused and wiped.

With the target `kafka`, the checks of a follower's producer state fail, and the read_committed checks may fail too.
`TieredCluster.span` explains why.
"""

import shutil
import time
from typing import Any

from compat.harness import IS_GATE, KAFKA, OTTLA, Node
from compat.runner import CannotRun, Case

from . import minio
from .minio import Minio
from .stage import LATEST, LATEST_TIERED, MIB, REQUEST_TIMED_OUT, TIERED, TieredCluster, metadata_topic
from .stores import AivenDirectory, Directory

TOPIC = "long"
# The nodes mostly wait, so the gate runs their periodic tasks less often to save CPU time.
INTERVALS = {"log.retention.check.interval.ms": "250", "remote.log.manager.task.interval.ms": "250"} if IS_GATE else {}


def run(case: Case) -> None:
    if case.target == OTTLA and not minio.program():
        raise CannotRun(minio.MISSING)
    store = case.enter(AivenDirectory()) if case.target == KAFKA else case.enter(Minio(case.directory()))
    stage = TieredCluster(case, store, [case.target] * 3, metadata_topic(3) | INTERVALS)
    if isinstance(store, Minio):
        # One node is configured with the settings of Aiven's plugin, and two with the URL and environment
        # variables.
        first, *others = stage.nodes
        for key in store.settings():
            del first.settings[key]
        first.settings.update(store.aiven_settings())
        for node in others:
            node.variables = store.variables()
    case.enter(stage)
    stage.create(TOPIC, stage.nodes)
    stage.write(TOPIC, 4)
    stage.tiered(TOPIC)
    stage.expect("followers delete what is tiered", lambda: all(n.local_start(TOPIC) > 0 for n in stage.nodes))
    stage.read("at first", TOPIC)
    kill_nodes(stage)
    kill_store(stage, store)
    hold_store(stage, store)
    rejoin(stage, "a wiped follower", is_wiped=True)
    rejoin(stage, "a follower that was away for long", is_wiped=False)
    upload_in_parts(stage)
    delete_without_leader(stage)
    stage.tiered(TOPIC)
    stage.store_is_as_recorded("in the end")


def kill_nodes(stage: TieredCluster) -> None:
    with stage.writing(TOPIC):
        for node in (stage.leader(TOPIC), follower(stage)):
            with stage.reading(f"while node {node.id} is killed", TOPIC):
                node.kill()
            stage.wait_for_progress()
            stage.start(node)
            stage.in_sync(TOPIC, stage.nodes)


def follower(stage: TieredCluster) -> Node:
    leader = stage.leader(TOPIC)
    return next(node for node in stage.nodes if node is not leader)


def kill_store(stage: TieredCluster, store: Minio | Directory) -> None:
    """Kills the store, and then the partition's leader during a failed upload."""
    when, unread = "the store is killed", write_unread(stage)
    base = stage.tiered(TOPIC)
    with store.killed():
        stage.write(TOPIC, 3)
        leader = stage.leader(TOPIC)
        if leader.name == OTTLA:
            check_remote_reads_fail(stage, when, *unread)
            for errors in ("remotecopyerrors_total", "remotefetcherrors_total"):
                expect_metric_at_least(stage, when, errors)
            expect_metric_at_least(stage, when, "remotecopylagsegments", 2)
            expect_metric_at_least(stage, when, "remotecopylagbytes", MIB)
            stage.expect(f"{when}: the log says so", lambda: stage.leader(TOPIC).store_warnings())
        keeps_segments(stage, when, base)
        leader.kill()
        stage.write(TOPIC, 1)
        stage.start(leader)
        stage.in_sync(TOPIC, stage.nodes)
        keeps_segments(stage, f"{when}, and the leader", base)
        if leader.name == OTTLA:
            stage.load("open", TOPIC, 0)
            expect_metric_at_least(stage, f"{when}, and the leader", "remotefetcherrors_total")
    stage.tiered(TOPIC)
    if leader.name == OTTLA:
        stage.judge("consumers that began without the store")
        stage.expect("the lag is 0 again", lambda: stage.leader(TOPIC).topic_metric("remotecopylagbytes", TOPIC) == 0)


def hold_store(stage: TieredCluster, store: Minio | Directory) -> None:
    when, unread = "the store is held", write_unread(stage)
    base = stage.tiered(TOPIC)
    with store.held():
        stage.write(TOPIC, 3)
        if stage.case.target == OTTLA:
            check_remote_reads_fail(stage, when, *unread)
        stage.case.check(f"{when}: local records are served", stage.fetch(TOPIC, base)[1])
        keeps_segments(stage, when, base)
    stage.tiered(TOPIC)


def write_unread(stage: TieredCluster) -> tuple[int, int]:
    """Writes records that are never read, and so are not cached. Returns their start offset and time."""
    offset, timestamp = stage.offset(TOPIC, LATEST), int(time.time() * 1000)
    stage.write(TOPIC, 2)
    return offset, timestamp


def check_remote_reads_fail(stage: TieredCluster, when: str, offset: int, timestamp: int) -> None:
    answer = stage.fetch(TOPIC, offset)
    stage.case.check(f"{when}: a Fetch is answered empty, without an error", answer == (0, []), str(answer)[:300])
    found = stage.listed(stage.leader(TOPIC), TOPIC, timestamp, timeout_ms=300)
    stage.case.check(f"{when}: a search by time times out", found["errorCode"] == REQUEST_TIMED_OUT, found)


def expect_metric_at_least(stage: TieredCluster, when: str, metric: str, least: int = 1) -> None:
    def value() -> float:
        return stage.leader(TOPIC).topic_metric(metric, TOPIC)

    stage.expect(f"{when}: {metric} reaches {least}", lambda: value() >= least, value)


def keeps_segments(stage: TieredCluster, when: str, base: int) -> None:
    stage.let_retention_run()
    local = {node.id: node.segments(TOPIC) for node in stage.nodes}
    are_kept = all(len(bases) > 2 and bases[0] <= base for bases in local.values())
    stage.case.check(f"{when}: no replica deletes what is not in the store", are_kept, f"from {base}: {local}")
    highest = stage.offset(TOPIC, LATEST_TIERED)
    stage.case.check(f"{when}: nothing more counts as tiered", highest < base, f"{highest}, from {base}")


def rejoin(stage: TieredCluster, who: str, is_wiped: bool) -> None:
    node = follower(stage)
    node.stop()
    if is_wiped:
        shutil.rmtree(node.data / f"{TOPIC}-0")
    # Write with a short-lived producer, whose state the follower can get only from the store.
    stage.load("renew")
    stage.write(TOPIC, 0.1)
    stage.load("renew")
    stage.span(TOPIC, node)
    base = stage.tiered(TOPIC)
    epochs, producers = stage.leader(TOPIC).epochs(TOPIC), active_producers(stage)
    stage.start(node)
    stage.expect(
        f"{who} begins where the store ends", lambda: node.local_start(TOPIC) == base, lambda: node.segments(TOPIC)
    )
    stage.place(TOPIC, [node, *(other for other in stage.nodes if other is not node)])
    # The last leader epoch is not compared: if it has no records, only its leader knows of it.
    stage.case.check(
        f"{who} has the epochs",
        node.epochs(TOPIC)[: len(epochs) - 1] == epochs[:-1] != [],
        (epochs, node.epochs(TOPIC)),
    )
    known = active_producers(stage)
    stage.case.check(f"{who} has the producers", known == producers and len(known) > 3, (producers, known))
    if node.name == OTTLA:
        stage.case.check(
            f"{who} counts the state rebuild in its metrics",
            node.topic_metric("buildremotelogauxstaterequests_total", TOPIC) > 0,
        )
    stage.write(TOPIC, 1)
    stage.read(f"{who} leads", TOPIC)


def active_producers(stage: TieredCluster) -> list[tuple[int, int, int]]:
    def answered() -> Any:
        body = {"topics": [{"name": TOPIC, "partitionIndexes": [0]}]}
        answer = stage.ask(stage.leader(TOPIC), "DescribeProducers", 0, body)
        return answer["topics"][0]["partitions"][0]["activeProducers"]

    found = stage.wait("no producers are described", answered)
    return sorted((each["producerId"], each["producerEpoch"], each["lastSequence"]) for each in found)


def upload_in_parts(stage: TieredCluster) -> None:
    stage.create("large", stage.nodes[1:], {**TIERED, "segment.bytes": 10 * MIB})
    stage.write("large", 11)
    stage.tiered("large")
    stage.read("a large segment", "large")
    if isinstance(stage.store, Minio):
        stage.case.check("it is uploaded in parts", stage.store.uploaded_in_parts(), stage.objects("large"))


def delete_without_leader(stage: TieredCluster) -> None:
    node = follower(stage)
    stage.create("deleted", [node], {**TIERED, "min.insync.replicas": 1})
    stage.write("deleted", 2)
    stage.tiered("deleted")
    stage.case.check("the topic to be deleted has objects", stage.objects("deleted"))
    # Kafka never deletes these objects if the leader is down.
    if node.name == OTTLA:
        node.kill()
    stage.delete("deleted")
    stage.expect(
        "a topic that is deleted while its leader is down leaves no object", lambda: not stage.objects("deleted")
    )
    if node.name == OTTLA:
        stage.start(node)
