"""What the command does when a topic cannot simply return."""

import re
import threading

from confluent_kafka import Producer

from compat.harness import same
from compat.support.reader import TIMEOUT, results


def write(stage, topic, value, **settings):
    """Writes to partition 0. A transaction is left open."""
    producer = Producer(stage.client().settings | settings)
    if "transactional.id" in settings:
        producer.init_transactions(TIMEOUT.seconds)
        producer.begin_transaction()
    producer.produce(topic, value, partition=0)
    same(producer.flush(TIMEOUT.seconds), 0)
    return producer


def values(stage, topic):
    stage.wait_until_in_sync(topic)
    return [it.value for it in stage.client().records(topic)]


def test_deletions_of_one_name_are_listed_chosen_and_purged(stage):
    stage.start(1)
    for value in ("first", "second", "third"):
        stage.create("orders")
        write(stage, "orders", value)
        stage.delete("orders")
    ids = re.findall(r"(?m)^orders +(\S+) +3 +[1-9].* User:ANONYMOUS$", stage.undelete("--list"))
    same(len(ids), 3)
    assert "orders" not in stage.undelete("--list --topic other")
    stage.undelete("--topic orders", 0, "also keeps 2 other deletions of orders")
    stage.undelete(f"--topic orders --id {ids[0]}", 1, "already exists, because it was undeleted")
    stage.undelete(f"--topic orders --id {ids[0]} --as old --config retention.ms=-1")
    same([values(stage, name) for name in ("old", "orders")], [[b"first"], [b"third"]])
    same(stage.client().config("old")["retention.ms"], "-1")
    stage.undelete("--topic orders --purge", 0, re.escape(ids[1]))
    stage.undelete(f"--topic orders --id {ids[1]} --as purged", 1, "purged")
    same([path for path in stage.cluster.node(1).data.glob("orders-*/*.log") if b"second" in path.read_bytes()], [])


def test_an_open_transaction_is_waited_for_and_only_then_given_up(stage):
    stage.start(1)
    producers = {}
    for topic in ("ended", "abandoned"):
        stage.create(topic)
        producers[topic] = write(stage, topic, topic, **{"transactional.id": topic, "transaction.timeout.ms": 900_000})
        stage.delete(topic)
    command = stage.ottla("undelete --topic ended --partial")
    command.wait_for("Waiting")
    producers["ended"].commit_transaction(TIMEOUT.seconds)
    command.ends_with(0)
    same(values(stage, "ended"), [b"ended"])

    stage.undelete("--topic abandoned --wait 0", 3, "partition 0 has a transaction", "--partial")
    assert "abandoned" not in stage.topics()
    stage.undelete("--topic abandoned --wait 0 --partial", 0, "given up")
    stage.wait_until_in_sync("abandoned")
    write(stage, "abandoned", "later")
    same(values(stage, "abandoned"), [b"later"])


def test_a_stopped_broker_is_named_and_catches_up_with_a_purge(stage):
    stage.start(3)
    controller = stage.controller()
    node = next(it for it in stage.cluster.nodes if it is not controller)
    for topic in ("needed", "purged"):
        stage.create(topic, {"min.insync.replicas": "1"}, [node.id])
        write(stage, topic, topic)
        stage.delete(topic)
    node.stop()
    stage.undelete("--list", 0, "No running broker has a log of 3 partitions of needed")
    stage.undelete("--topic needed", 3, f"broker {node.id} may have one")
    stage.undelete("--topic purged --purge", 0, f"Broker {node.id} has not confirmed")
    stage.cluster.start(node)
    stage.undelete("--topic needed")
    same(values(stage, "needed"), [b"needed"])
    stage.cluster.wait("the purged logs are gone", lambda: not stage.kept_logs(), stage.kept_logs)


def test_a_topic_replaces_the_one_that_its_running_producer_has_created(stage):
    stage.start(1, {"auto.create.topics.enable": "true"})
    stage.create("orders")
    producer, acknowledged, stop = write(stage, "orders", "before"), [], threading.Event()

    def on_delivery(error, record):
        if not error:
            acknowledged.append(record.value())

    def produce():
        number = 0
        while not stop.wait(0.02):
            number += 1
            producer.produce("orders", str(number), partition=0, on_delivery=on_delivery)
            producer.poll(0)

    def continues():
        count = len(acknowledged)
        stage.cluster.wait("records are acknowledged", lambda: len(acknowledged) > count + 5, lambda: len(acknowledged))

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        continues()
        client = stage.client()
        results(client.admin.delete_topics(["orders"]))
        stage.cluster.wait("the producer creates the topic", lambda: "orders" in stage.topics(), stage.topics)
        continues()
        stage.undelete("--topic orders", 1, "--replace")
        with client.consumer("readers") as consumer:
            consumer.subscribe(["orders"])
            stage.cluster.wait("an assignment", lambda: (consumer.poll(0.1), consumer.assignment())[1])
            stage.undelete("--topic orders --replace", 3, "read by 1 group", "Stop the consumers")
        output = stage.undelete("--topic orders --replace", 0, "restored with 3 partitions")
        [id_] = re.findall(r"--id (\S+) --as NAME", output)
        continues()
    finally:
        stop.set()
        thread.join()
    same(producer.flush(TIMEOUT.seconds), 0)
    stage.undelete(f"--topic orders --id {id_} --as meanwhile")
    same({b"before", *acknowledged} - {*values(stage, "orders"), *values(stage, "meanwhile")}, set())
