"""Kept logs that are corrupt, stale or in the way, and clients that keep running."""

import os
from functools import partial

from confluent_kafka import Consumer, Producer, TopicPartition

from compat import capabilities
from compat.harness import same
from compat.runner import CannotRun
from compat.support.reader import TIMEOUT, results

from .stage import PARTITIONS

SMALL_SEGMENTS = {"internal.segment.bytes": "4000"}


def write(stage, topic, numbers, size=500):
    """Writes each number to each partition, as a batch of its own."""
    producer = Producer(stage.client().settings | {"enable.idempotence": True, "batch.num.messages": 1})
    for number in numbers:
        for partition in range(PARTITIONS):
            producer.produce(topic, f"{number:{size}}", partition=partition)
    same(producer.flush(TIMEOUT.seconds), 0)


def has(stage, topic, numbers):
    stage.wait_until_in_sync(topic)
    found = [(it.partition, it.offset, int(it.value)) for it in stage.client().records(topic)]
    same(found, [(partition, number, number) for partition in range(PARTITIONS) for number in numbers])


def segments(log):
    return sorted(log.glob("*.log"))


def flip_a_byte(log):
    path = segments(log)[2]
    content = bytearray(path.read_bytes())
    content[200] ^= 1
    path.write_bytes(content)


def cut_the_end(log):
    os.truncate(segments(log)[-1], 100)


def remove_a_segment(index, log):
    segments(log)[index].unlink()


def overwrite_the_small_files(log):
    for name in (".ottla-closed", "leader-epoch-checkpoint", "partition.metadata"):
        (log / name).write_text("nonsense")


def test_a_corrupt_log_of_each_leader_loses_and_revives_nothing(stage):
    damages = {
        "flipped": flip_a_byte,
        "cut": cut_the_end,
        "first": partial(remove_a_segment, 0),
        "middle": partial(remove_a_segment, 2),
        "last": partial(remove_a_segment, -1),
        "small": overwrite_the_small_files,
    }
    stage.start(3)
    for topic in damages:
        stage.create(topic, SMALL_SEGMENTS)
        write(stage, topic, range(40))
        client = stage.client()
        results(client.admin.delete_records([TopicPartition(topic, index, 3) for index in range(PARTITIONS)]))
        stage.delete(topic)
    for partition, node in enumerate(stage.cluster.nodes):
        stage.cluster.wait("the kept logs", lambda: len(stage.kept_logs()) == len(damages) * 3 * PARTITIONS)
        node.stop()
        for topic, damage in damages.items():
            damage(*node.data.glob(f"{topic}-{partition}.kept*"))
    stage.cluster.start(*stage.cluster.nodes)
    for topic in damages:
        stage.undelete(f"--topic {topic}")
        has(stage, topic, range(3, 40))


def test_the_only_log_returns_with_a_gap_only_on_request(stage):
    stage.start(1)
    node = stage.cluster.node(1)
    stage.create("orders", SMALL_SEGMENTS)
    write(stage, "orders", range(20))
    stage.delete("orders")
    node.stop()
    for log in node.data.glob("orders-*.kept*"):
        gap = range(*(int(it.stem) for it in segments(log)[1:3]))
        remove_a_segment(1, log)
    stage.cluster.start(node)
    for _ in range(2):
        stage.undelete("--topic orders", 3, f"partition 0 has no log .* {len(gap)} of its offsets")
    stage.undelete("--topic orders --partial", 0, "given up", "ottla accept-loss")
    assert node.lines("WARN Undeleting topic orders in part")
    stage.wait_until_in_sync("orders")
    for partition in range(PARTITIONS):
        stage.ottla(f"accept-loss --topic orders --partition {partition} --yes").ends_with(0)
    has(stage, "orders", [number for number in range(20) if number not in gap])


def test_a_broker_whose_records_were_given_up_follows_the_restored_topic(stage):
    stage.start(3)
    stale, best, _ = stage.cluster.nodes
    stage.create("orders", {"min.insync.replicas": "1"}, [stale.id, best.id])
    write(stage, "orders", range(10))
    stale.stop()
    write(stage, "orders", range(100, 120))
    stage.delete("orders")
    stage.cluster.start(stale)
    best.stop()
    stage.undelete("--topic orders", 3, f"broker {best.id} may have one")
    stage.undelete("--topic orders --partial", 0, "given up")
    write(stage, "orders", range(10, 15))
    stage.cluster.start(best)
    stage.wait_until_in_sync("orders")
    stale.stop()
    stage.cluster.start(stale)
    has(stage, "orders", range(15))


def test_the_oldest_topic_yields_to_a_producer(stage):
    """Each topic takes 30 % of the disk."""
    if why := capabilities.why_no_mounts():
        raise CannotRun(why)
    stage.start(1, {"deleted.topic.free.disk.percent": "15"}, disks={1: "100m"})
    for topic in ("older", "newer", "live"):
        stage.create(topic)
        write(stage, topic, range(100), 100_000)
        if topic != "live":
            stage.delete(topic)
    stage.cluster.wait("a warning", lambda: stage.cluster.node(1).lines("WARN .*deleted topic older"))
    stage.undelete("--topic older", 3, "broker 1 no longer has one")
    stage.undelete("--topic newer")
    for topic in ("newer", "live"):
        has(stage, topic, range(100))


def test_a_running_consumer_continues_where_it_was(stage):
    stage.start(1)
    for protocol in ("classic", "consumer"):
        stage.create(protocol)
        settings = {"group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        consumer = Consumer(stage.client().settings | settings | {"topic.metadata.refresh.interval.ms": 500})
        stage.case.stack.callback(consumer.close)
        consumer.subscribe([protocol])
        write(stage, protocol, range(10))
        same(consumed(consumer, 10), range(10))
        consumer.commit(asynchronous=False)
        stage.delete(protocol)
        TIMEOUT.until("the revocation", partial(is_unassigned, consumer))
        stage.undelete(f"--topic {protocol}")
        write(stage, protocol, range(10, 20))
        same(consumed(consumer, 10), range(10, 20))


def is_unassigned(consumer):
    consumer.poll(0.05)
    return not consumer.assignment()


def consumed(consumer, count):
    """Reads `count` records of each partition, and returns the range of their numbers."""
    numbers = []

    def has_all():
        numbers.extend(int(it.value()) for it in consumer.consume(100, 0.05) if not it.error())
        return len(numbers) >= count * PARTITIONS

    TIMEOUT.until("the records", has_all, lambda: numbers)
    return range(min(numbers), max(numbers) + 1)
