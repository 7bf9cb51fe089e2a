"""Faults, forced rebalances and fencing, on one node."""

import time

from compat.harness import same

from .programs import Consumer, Producer, record, until
from .stage import HOUR, ControlledBroker, case

PROTOCOLS = ("classic", "consumer")
# The error of a fenced producer, by library and by the request that detects the fencing.
FENCED = {"PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH", "_FENCED"}


@case()
def a_retriable_error_is_retried(stage: ControlledBroker) -> None:
    stage.create("orders")
    fault = stage.broker.fault("Produce", topic="orders", error="NOT_ENOUGH_REPLICAS", times=2)
    same(stage.broker.listed(fault), (0, True))
    same(stage.producer().write("orders", "first"), [0])
    same(stage.broker.listed(fault), (2, False))
    same(stage.admin.offset("end", "orders"), 1)
    until(
        "the log is missing a hit:",
        lambda: stage.broker.log().count(f"Fault {fault} was applied to Produce") == 2,
        stage.broker.log,
    )


@case()
def without_retries_the_error_is_seen_as_often_as_asked(stage: ControlledBroker) -> None:
    stage.create("orders")
    stage.broker.fault("Produce", error="NOT_ENOUGH_REPLICAS", times=2)
    producer = stage.producer(retries=False)
    same([producer.write("orders", value)[0] for value in "abc"], ["NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS", 0])


@case()
def a_fatal_error_is_not_retried_and_lasts_until_it_is_deleted(stage: ControlledBroker) -> None:
    stage.create("orders")
    older = stage.broker.fault("Produce", error="INVALID_RECORD")
    newer = stage.broker.fault("Produce", error="POLICY_VIOLATION")
    producer = stage.producer(idempotent=False)
    same([producer.write("orders", value)[0] for value in "ab"], ["INVALID_RECORD"] * 2)
    same([stage.broker.listed(older), stage.broker.listed(newer)], [(2, True), (0, True)])
    stage.broker.call("DELETE", f"faults/{older}")
    same(producer.write("orders", "c"), ["POLICY_VIOLATION"])
    stage.broker.call("DELETE", "faults")
    same(stage.broker.call("GET", "faults")["faults"], [])
    same(producer.write("orders", "d"), [0])


@case()
def only_the_selected_topic_partition_or_client_fails(stage: ControlledBroker) -> None:
    stage.create("orders", partitions=2)
    stage.create("other")
    places = [("orders", 0), ("orders", 1), ("other", 0)]
    records = [record(topic, "value", partition) for topic, partition in places]
    producer, bad = stage.producer(idempotent=False), "INVALID_RECORD"
    same(producer.send(*records), [0, 0, 0])
    for selectors, outcomes in (
        ({"topic": "orders"}, [bad, bad, 1]),
        ({"topic": "orders", "partition": 1}, [1, bad, 2]),
        ({"client_id": "somebody else"}, [2, 1, 3]),
        ({"client_id": "producer", "topic": "other"}, [3, 2, bad]),
    ):
        stage.broker.call("DELETE", "faults")
        stage.broker.fault("Produce", error=bad, **selectors)
        same(producer.send(*records), outcomes)
    same([stage.admin.offset("end", *place) for place in places], [4, 3, 4])


@case()
def a_fault_lasts_for_a_period_of_real_time(stage: ControlledBroker) -> None:
    stage.create("orders")
    long = stage.broker.fault("Produce", error="INVALID_RECORD", for_ms=HOUR)
    stage.broker.advance(2 * HOUR)
    producer = stage.producer(idempotent=False)
    same(producer.write("orders", "refused"), ["INVALID_RECORD"])
    stage.broker.call("DELETE", f"faults/{long}")
    begin = time.monotonic()
    short = stage.broker.fault("Produce", error="NOT_ENOUGH_REPLICAS", for_ms=500)
    same(producer.write("orders", "retried"), [0])
    assert time.monotonic() - begin >= 0.49, "it was written while the fault lasted"
    same(stage.broker.listed(short)[1], False)


@case()
def a_delayed_response_comes_late_and_its_work_is_done_at_once(stage: ControlledBroker) -> None:
    stage.create("orders")
    producer = stage.producer()
    same(producer.write("orders", "prompt"), [0])
    fault = stage.broker.fault("Produce", delay_ms=500, times=1)
    begin = time.monotonic()
    same(producer.write("orders", "late"), [1])
    assert time.monotonic() - begin >= 0.49, "the response was not delayed"
    same(stage.broker.listed(fault), (1, False))
    stage.broker.fault("Produce", delay_ms=600_000)
    sending = producer.begin("send", records=[record("orders", "unanswered")])
    same(stage.values("orders", "unanswered"), ["prompt", "late", "unanswered"])
    assert not sending.done(), sending.result()


@case()
def a_disconnect_leaves_the_work_undone(stage: ControlledBroker) -> None:
    stage.create("orders")
    producer = stage.producer(idempotent=False)
    same(producer.write("orders", "first"), [0])
    fault = stage.broker.fault("Produce", disconnect=True, times=2)
    same(producer.write("orders", "second"), [1])
    same(stage.broker.listed(fault), (2, False))
    same(stage.admin.offset("end", "orders"), 2)


@case("plain", "idempotent")
def a_lost_reply_is_a_duplicate_only_without_idempotence(stage: ControlledBroker, kind: str) -> None:
    stage.create("orders")
    producer = stage.producer(idempotent=kind == "idempotent")
    same(producer.write("orders", "first"), [0])
    fault = stage.broker.fault("Produce", lose_reply=True, times=1)
    same(producer.write("orders", "second"), [1 if kind == "idempotent" else 2])
    producer.write("orders", "last")
    same(stage.broker.listed(fault), (1, False))
    same(stage.values("orders", "last"), ["first", *["second"] * (1 if kind == "idempotent" else 2), "last"])


@case()
def a_commit_whose_reply_is_lost_is_repeated(stage: ControlledBroker) -> None:
    stage.create("orders")
    producer = open_transaction(stage, "orders")
    other = stage.broker.fault("EndTxn", transactional_id="other", error="INVALID_TXN_STATE")
    fault = stage.broker.fault("EndTxn", transactional_id="tx", lose_reply=True, times=1)
    producer.ask("commit")
    same([stage.broker.listed(other), stage.broker.listed(fault)], [(0, True), (1, False)])
    same(stage.values("orders", "pending", "read_committed"), ["pending"])


@case()
def a_consumer_reads_the_partition_whose_fetches_do_not_fail(stage: ControlledBroker) -> None:
    stage.create("orders", partitions=2)
    producer = stage.producer()
    producer.send(record("orders", "withheld", 1))
    # The fault selects the topic by name, although these fetches identify topics by id.
    fault = stage.broker.fault("Fetch", topic="orders", partition=1, error="NOT_LEADER_OR_FOLLOWER")
    consumer = stage.consumer("orders", "billing")
    consumer.poll_until(lambda: stage.broker.listed(fault)[0] >= 2)
    producer.send(record("orders", "served", 0))
    same(consumer.values_to("served"), ["served"])
    stage.broker.call("DELETE", "faults")
    same(consumer.values_to("withheld"), ["withheld"])


@case()
def a_consumer_is_told_of_a_fatal_error(stage: ControlledBroker) -> None:
    stage.create("orders")
    stage.producer().write("orders", "first")
    stage.broker.fault("Fetch", client_id="consumer", error="TOPIC_AUTHORIZATION_FAILED")
    consumer = stage.consumer("orders")
    consumer.poll_until(lambda: consumer.errors)
    same((consumer.errors[0], consumer.records), ("TOPIC_AUTHORIZATION_FAILED", []))
    same(stage.values("orders", "first"), ["first"])


@case(*PROTOCOLS)
def only_the_selected_group_cannot_commit(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders")
    stage.producer().write("orders", "first")
    groups = ("billing", "shipping")
    consumers = [stage.consumer("orders", group, protocol) for group in groups]
    stage.broker.fault("OffsetCommit", group="billing", error="GROUP_AUTHORIZATION_FAILED")
    for consumer in consumers:
        consumer.read_to("first")
    same([consumer.refusal("commit") for consumer in consumers], ["GROUP_AUTHORIZATION_FAILED", None])
    same([stage.admin.committed(group, "orders") for group in groups], [None, 1])


@case()
def an_admin_client_gets_an_error(stage: ControlledBroker) -> None:
    stage.broker.fault("CreateTopics", topic="orders", error="POLICY_VIOLATION")
    same(stage.admin.refusal("create", topic="orders", partitions=1, configs={}), "POLICY_VIOLATION")
    stage.create("other")
    same(stage.admin.topics(), ["other"])


@case(*PROTOCOLS)
def a_forced_rebalance_revokes_and_assigns_every_partition(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders", partitions=2)
    producer = stage.producer()
    producer.write("orders", "before")
    consumer = stage.consumer("orders", "billing", protocol)
    consumer.events_to("assigned 0", "assigned 1")
    consumer.read_to("before")
    consumer.ask("commit")
    for _ in range(2):
        stage.broker.post("rebalance", group="billing")
        events = consumer.events_to("assigned 0", "assigned 1")
        same([sorted(events[:2]), sorted(events[2:])], [["revoked 0", "revoked 1"], ["assigned 0", "assigned 1"]])
    producer.write("orders", "after")
    same((consumer.values_to("after"), consumer.errors), (["after"], []))


@case(*PROTOCOLS)
def a_forced_rebalance_reaches_every_member(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders", partitions=2)
    members = [stage.consumer("orders", "billing", protocol, client_id=name) for name in ("one", "two")]

    def held(member: Consumer) -> int:
        return sum(1 if event.startswith("assigned") else -1 for event in member.events)

    def each_has_one_after(counts: list[int]) -> bool:
        for member in members:
            member.poll()
        return all(held(each) == 1 and len(each.events) >= count for each, count in zip(members, counts, strict=True))

    until("the events are", lambda: each_has_one_after([1, 1]), lambda: [member.events for member in members])
    counts = [len(member.events) + 2 for member in members]
    stage.broker.post("rebalance", group="billing")
    until("the events are", lambda: each_has_one_after(counts), lambda: [member.events for member in members])
    same([member.events[-2].split()[0] for member in members], ["revoked", "revoked"])
    same(sorted(member.events[-1] for member in members), ["assigned 0", "assigned 1"])


@case()
def a_fenced_producer_cannot_commit(stage: ControlledBroker) -> None:
    stage.create("orders")
    producer = open_transaction(stage, "orders")
    stage.broker.post("fence", transactional_id="tx")
    same(stage.admin.offset("stable", "orders"), 2)
    assert (error := producer.refusal("commit")) in FENCED, error
    a_successor_commits_alone(stage, "orders")


def open_transaction(stage: ControlledBroker, topic: str) -> Producer:
    producer = stage.producer(transactional_id="tx")
    producer.ask("begin")
    assert isinstance(outcome := producer.write(topic, "pending")[0], int), outcome
    return producer


def a_successor_commits_alone(stage: ControlledBroker, topic: str) -> None:
    successor = stage.producer(transactional_id="tx")
    successor.ask("begin")
    successor.write(topic, "committed")
    successor.ask("commit")
    same(stage.values(topic, "committed", "read_committed"), ["committed"])
