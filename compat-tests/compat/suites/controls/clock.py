"""Tests the clock on one node. Each case first advances it too little, and checks that nothing has happened."""

import time

from compat.harness import same

from .faults import FENCED, PROTOCOLS, a_successor_commits_alone, open_transaction
from .programs import record
from .stage import DAY, HOUR, MINUTE, SHARE_LOCK, TIMEOUT, ControlledBroker, case


@case()
def retention_deletes_what_is_due_and_later_records_get_their_own_time(stage: ControlledBroker) -> None:
    stage.create("short", retention_ms=2 * HOUR)
    stage.create("long")
    producer = stage.producer()
    producer.write("long", "kept")
    for turn in range(3):
        same(producer.write("short", f"record {turn}"), [turn])
        stage.broker.advance(HOUR)
        same(stage.values("short", f"record {turn}"), [f"record {turn}"])
        stage.broker.advance(HOUR + MINUTE)
        same(stage.admin.offset("start", "short"), turn + 1)
    same(stage.values("long", "kept"), ["kept"])
    same(stage.broker.advance(7 * DAY)["ahead_ms"], 7 * DAY + 6 * HOUR + 3 * MINUTE)
    same(stage.admin.offset("start", "long"), 1)
    # By now the producer's id has expired too.
    same(producer.write("long", "new"), [1])
    stage.broker.advance(6 * DAY)
    same(stage.values("long", "new"), ["new"])


@case()
def timestamps_of_both_times_are_accepted(stage: ControlledBroker) -> None:
    stage.create("strict", message_timestamp_before_max_ms=HOUR, message_timestamp_after_max_ms=HOUR)
    stage.create("stamped", message_timestamp_type="LogAppendTime")
    real, moved = int(time.time() * 1000), stage.broker.advance(DAY)["now_ms"]
    assert real + DAY - MINUTE <= moved < real + DAY + HOUR, (real, moved)
    producer = stage.producer(idempotent=False)
    times = (real, moved, real - DAY, moved + DAY)
    outcomes = [producer.send(record("strict", str(each), timestamp=each))[0] for each in times]
    same(outcomes, [0, 1, "INVALID_TIMESTAMP", "INVALID_TIMESTAMP"])
    same([each.timestamp for each in stage.read("strict", str(moved))], [real, moved])
    producer.write("stamped", "value")
    assert moved <= stage.read("stamped", "value")[0].timestamp <= stage.broker.call("GET", "clock")["now_ms"]


@case()
def compaction_keeps_the_last_values_and_then_drops_tombstones(stage: ControlledBroker) -> None:
    stage.create(
        "prices", cleanup_policy="compact", segment_ms=HOUR, min_compaction_lag_ms=3 * HOUR, min_cleanable_dirty_ratio=0
    )
    producer = stage.producer()
    written = [("a", "old"), ("b", "old"), ("a", "new"), ("b", None), ("c", "last")]
    producer.send(*(record("prices", value, key=key) for key, value in written))

    def kept(last: str) -> list[int]:
        return [each.offset for each in stage.read("prices", last)]

    stage.broker.advance(2 * HOUR)
    same(kept("last"), [0, 1, 2, 3, 4])
    stage.broker.advance(2 * HOUR)
    same(kept("last"), [2, 3, 4])
    # As in Kafka, a tombstone is removed only by a later compaction, which runs only after new records arrive.
    stage.broker.advance(2 * DAY)
    same(kept("last"), [2, 3, 4])
    # The compaction lag also applies to new records whose timestamps come from the real clock.
    producer.send(*(record("prices", value, key="a") for value in ("newer", "newest")))
    stage.broker.advance(2 * HOUR)
    same(kept("newest"), [2, 3, 4, 5, 6])
    stage.broker.advance(2 * HOUR)
    same(kept("newest"), [4, 6])


def state(stage: ControlledBroker, group: str) -> list[str]:
    """A group's state, and its number of members."""
    return stage.broker.tool(f"kafka-consumer-groups --describe --state --group {group}").split()[-2:]


@case(*PROTOCOLS)
def the_session_of_a_silent_member_ends(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders")
    stage.producer().write("orders", "first")
    consumer = stage.consumer("orders", "billing", protocol)
    consumer.read_to("first")
    # Commit an offset, because a group with neither members nor offsets would be deleted.
    consumer.ask("commit")
    stage.broker.fault("*", client_id="consumer", disconnect=True)
    stage.broker.advance(TIMEOUT // 2)
    same(state(stage, "billing")[1], "1")
    stage.broker.advance(TIMEOUT + MINUTE)
    same(state(stage, "billing"), ["Empty", "0"])


@case(*PROTOCOLS)
def a_running_consumer_loses_its_session_and_joins_again(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders")
    producer = stage.producer()
    producer.write("orders", "before")
    consumer = stage.consumer("orders", "billing", protocol)
    consumer.events_to("assigned 0")
    consumer.read_to("before")
    consumer.ask("commit")
    stage.broker.advance(TIMEOUT + MINUTE)
    same(consumer.events_to("assigned 0"), ["lost 0", "assigned 0"])
    producer.write("orders", "after")
    same(consumer.values_to("after"), ["after"])


@case(*PROTOCOLS, "share")
def a_running_consumer_joins_again_although_its_group_has_expired(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders")
    producer = stage.producer()
    producer.write("orders", "before")
    consumer = stage.member("orders", "billing", protocol)
    consumer.read_to("before")
    if protocol == "share":
        # A pending fetch would receive an unacknowledged record after its lock expires and before retention deletes it.
        consumer.ask("commit")
    consumer.events.clear()
    # No heartbeat arrives between the expiry of the session and the expiry of the group.
    stage.broker.fault("*", client_id="consumer", disconnect=True)
    stage.broker.advance(8 * DAY)
    stage.broker.call("DELETE", "faults")
    if protocol != "share":
        # After the disconnects, Java's client may rejoin before it learns that its session expired. It then reports
        # `revoked`.
        assert consumer.events_to("assigned 0") in (["lost 0", "assigned 0"], ["revoked 0", "assigned 0"])
    producer.write("orders", "after")
    same(consumer.values_to("after"), ["after"])


@case()
def the_offsets_of_an_empty_group_expire(stage: ControlledBroker) -> None:
    stage.create("orders", retention_ms=-1)
    stage.producer().write("orders", "first")
    # The second iteration checks a commit made after the clock was advanced.
    for _ in range(2):
        stage.commit_to("orders", "billing", "first")
        stage.broker.advance(6 * DAY)
        same(stage.admin.committed("billing", "orders"), 1)
        stage.broker.advance(2 * DAY)
        same(stage.admin.committed("billing", "orders"), None)


@case(*PROTOCOLS)
def one_advance_ends_a_session_and_a_week_later_the_offsets(stage: ControlledBroker, protocol: str) -> None:
    stage.create("orders", retention_ms=-1)
    stage.producer().write("orders", "first")
    consumer = stage.consumer("orders", "billing", protocol)
    consumer.read_to("first")
    consumer.ask("commit")
    same(stage.admin.committed("billing", "orders"), 1)
    stage.broker.advance(8 * DAY)
    same(stage.admin.committed("billing", "orders"), None)
    same(consumer.values_to("first"), ["first"])


@case()
def a_transaction_times_out(stage: ControlledBroker) -> None:
    stage.create("orders")
    # A transaction that begins after the clock was advanced gets its full timeout.
    stage.broker.advance(DAY)
    producer = open_transaction(stage, "orders")
    stage.broker.advance(TIMEOUT // 2)
    same(stage.admin.offset("stable", "orders"), 0)
    stage.broker.advance(TIMEOUT // 2 + MINUTE)
    same(stage.admin.offset("stable", "orders"), 2)
    assert (error := producer.refusal("commit")) in {*FENCED, "INVALID_TXN_STATE"}, error
    a_successor_commits_alone(stage, "orders")


@case()
def a_record_whose_share_lock_ends_is_delivered_again(stage: ControlledBroker) -> None:
    stage.create("jobs")
    producer, consumer = stage.producer(), stage.share_consumer("jobs", "workers")

    def deliveries(value: str) -> list[tuple[str | None, int]]:
        return [(each.value, each.deliveries) for each in consumer.read_to(value)]

    producer.write("jobs", "in time")
    same(deliveries("in time"), [("in time", 1)])
    stage.broker.advance(SHARE_LOCK // 4)
    consumer.ask("commit")
    producer.write("jobs", "too late")
    same(deliveries("too late"), [("too late", 1)])
    stage.broker.advance(SHARE_LOCK + MINUTE)
    same(deliveries("too late"), [("too late", 2)])
