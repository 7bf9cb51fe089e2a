"""Kept and restored topics do not harm Apache Kafka on the same directory, or the last release in the same cluster."""

from confluent_kafka import Producer, TopicPartition

from compat import upgrade
from compat.harness import KAFKA, same
from compat.runner import CannotRun
from compat.support.reader import TIMEOUT

from .load import TOPIC, Load


def test_kafka_starts_on_a_directory_with_kept_and_restored_topics(stage):
    stage.start(1)
    node, load = stage.cluster.node(1), stage.case.enter(Load(stage))
    load.continues()
    load.delete_topic()
    stage.undelete(f"--topic {TOPIC}")
    load.continues()
    load.verify()
    stage.create("kept")
    client = stage.client()
    producer = Producer(client.settings)
    producer.produce("kept", "deleted", partition=0)
    same(producer.flush(TIMEOUT.seconds), 0)
    with client.consumer("reader") as consumer:
        consumer.commit(offsets=[TopicPartition("kept", 0, 1)], asynchronous=False)
    stage.delete("kept")
    stage.undelete("--list", 0, "(?m)^kept ")
    same(node.stop()[0], 0)
    assert stage.kept_logs()

    node.name = KAFKA
    node.settings |= {"log.segment.delete.delay.ms": "100", "log.initial.task.delay.ms": "0"}
    stage.cluster.start(node)
    load.verify()
    assert "kept" not in stage.topics()
    stage.create("kept")
    client = stage.client()
    same(client.records("kept"), [])
    same(client.committed("reader"), {})


def test_a_cluster_rolls_from_the_last_release(stage):
    if not upgrade.is_known(upgrade.BASELINE):
        raise CannotRun(f"this clone does not have the commit {upgrade.BASELINE}: run `git fetch --unshallow`")
    stage.start(3, binary=upgrade.released_binary(upgrade.BASELINE, optimised=False))
    cluster, load = stage.cluster, stage.case.enter(Load(stage))
    load.continues()

    def restart(node, binary):
        same(node.stop()[0], 0)
        stage.controller()
        node.binary = binary
        cluster.start(node)
        stage.wait_until_in_sync(TOPIC)
        load.continues()

    def delete_and_undelete():
        load.delete_topic()
        stage.undelete(f"--topic {TOPIC}")
        stage.wait_until_in_sync(TOPIC)
        load.continues()

    delete_and_undelete()
    for node in cluster.nodes:
        restart(node, None)
        delete_and_undelete()
    load.verify()
