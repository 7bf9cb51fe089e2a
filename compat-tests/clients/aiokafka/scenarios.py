"""The scenarios of compat-tests/scenarios.toml with aiokafka.

Usage: scenarios.py BOOTSTRAP NAME…; prints `NAME ok` or `NAME fail REASON` for each.
"""

import asyncio
import contextlib
import itertools
import logging
import os
import sys
import time
import traceback

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, OffsetAndMetadata, TopicPartition
from aiokafka import errors as E
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor

logging.disable(logging.CRITICAL)
BOOTSTRAP = sys.argv[1]
SCENARIOS = {}
COUNTER = itertools.count()
ADMIN = None


def scenario(function):
    SCENARIOS[function.__name__.replace("_", "-")] = function
    return function


@contextlib.asynccontextmanager
async def running(client):
    await client.start()
    try:
        yield client
    finally:
        await client.stop()


def producer(**settings):
    return running(AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, **settings))


def consumer(*topics, **settings):
    given = {"auto_offset_reset": "earliest", "enable_auto_commit": False, **settings}
    return running(AIOKafkaConsumer(*topics, bootstrap_servers=BOOTSTRAP, **given))


def name():
    return f"aiokafka-{os.getpid()}-{time.time_ns()}-{next(COUNTER)}"


def check(good, what):
    if not good:
        raise AssertionError(what)


def same(expected, got):
    check(expected == got, f"expected {expected!r}, got {got!r}")


async def fails(kind, call):
    try:
        await call
    except kind:
        return
    except E.KafkaError as e:
        raise AssertionError(f"expected {kind.__name__}, got {e!r}")
    raise AssertionError("no error")


def raise_for(code, *words):
    if code:
        raise E.for_code(code)(*words)


async def create(t, partitions=1, replicas=1, configs=None, **options):
    answer = await ADMIN.create_topics([NewTopic(t, partitions, replicas, topic_configs=configs or {})], **options)
    for of, code, *_ in answer.topic_errors:
        raise_for(code, of)


async def delete(t):
    for of, code, *_ in (await ADMIN.delete_topics([t])).topic_error_codes:
        raise_for(code, of)


async def topic(partitions=1, **config):
    made = name()
    await create(made, partitions, configs={k.replace("_", "."): v for k, v in config.items()})
    return made


async def send(to, records, **settings):
    """Produces (key, value) pairs or dicts, in order; returns their metadata, raises the first error."""
    async with producer(**settings) as p:
        sent = []
        for record in records:
            arguments = record if isinstance(record, dict) else {"key": record[0], "value": record[1]}
            sent.append(await p.send(to, partition=0, **arguments))
        return [await future for future in sent]


async def read(c, count, seconds=15):
    records, deadline = [], time.monotonic() + seconds
    while len(records) < count and time.monotonic() < deadline:
        for batch in (await c.getmany(timeout_ms=200)).values():
            records += batch
    check(len(records) >= count, f"read {len(records)} of {count} records")
    return records


async def read_all(from_topic, count, **settings):
    async with consumer(**settings) as c:
        tp = TopicPartition(from_topic, 0)
        c.assign([tp])
        await c.seek_to_beginning(tp)
        records = await read(c, count)
        same(count, len(records))
        return records


async def until(what, condition, seconds=25):
    deadline = time.monotonic() + seconds
    while True:
        good = condition()
        if asyncio.iscoroutine(good):
            good = await good
        if good:
            return
        check(time.monotonic() < deadline, f"waited in vain: {what}")
        await asyncio.sleep(0.005)


def codec(which):
    async def run():
        t = await topic()
        records = [(f"k{i}".encode(), b"abc " * 100 + str(i).encode()) for i in range(100)]
        await send(t, records, compression_type=which, linger_ms=20)
        got = await read_all(t, 100)
        same(records, [(r.key, r.value) for r in got])
        same(list(range(100)), [r.offset for r in got])
    return run


for which in (None, "gzip", "snappy", "lz4", "zstd"):
    SCENARIOS[f"codec-{which or 'none'}"] = codec(which)


@scenario
async def headers():
    t = await topic()
    sent = [("a", b"1"), ("b", None), ("a", b"2"), ("c", b""), ("a", b"1")]
    await send(t, [{"value": b"v", "headers": sent}])
    same(sent, list((await read_all(t, 1))[0].headers))


@scenario
async def nulls():
    t = await topic()
    records = [(None, b"v"), (b"k", None), (b"", b"v"), (b"k", b""), (b"", b"")]
    await send(t, records)
    same(records, [(r.key, r.value) for r in await read_all(t, len(records))])


@scenario
async def large_record():
    t = await topic()
    big, medium = os.urandom(900_000), os.urandom(50_000)
    await send(t, [(None, big)] + [(None, medium)] * 200)
    got = await read_all(t, 201)
    check(got[0].value == big and all(r.value == medium for r in got[1:]), "a record changed")


@scenario
async def acks():
    t = await topic()
    for level in (0, 1, "all"):
        await send(t, [(None, str(level).encode())] * 10, acks=level)
    same(30, len(await read_all(t, 30)))


@scenario
async def idempotent_order():
    t = await topic()
    records = [(None, str(i).encode()) for i in range(2000)]
    got = await send(t, records, enable_idempotence=True, max_batch_size=500)
    same(list(range(2000)), [m.offset for m in got])
    same([v for _, v in records], [r.value for r in await read_all(t, 2000)])


@scenario
async def timestamps():
    kept, stamped = await topic(), await topic(message_timestamp_type="LogAppendTime")
    same(1_500_000_000_000, (await send(kept, [{"value": b"x", "timestamp_ms": 1_500_000_000_000}]))[0].timestamp)
    got = (await read_all(kept, 1))[0]
    same((1_500_000_000_000, 0), (got.timestamp, got.timestamp_type))
    before = int(time.time() * 1000)
    answered = (await send(stamped, [{"value": b"x", "timestamp_ms": 1_500_000_000_000}]))[0].timestamp
    check(abs(answered - before) < 10_000, f"LogAppendTime answered {answered}")
    got = (await read_all(stamped, 1))[0]
    same((answered, 1), (got.timestamp, got.timestamp_type))


@scenario
async def seek_offset():
    t = await topic()
    tp = TopicPartition(t, 0)
    await send(t, [(None, str(i).encode()) for i in range(20)])
    async with consumer() as c:
        c.assign([tp])
        c.seek(tp, 12)
        same(12, (await read(c, 8))[0].offset)
        await c.seek_to_beginning(tp)
        same(0, (await read(c, 20))[0].offset)
        await c.seek_to_end(tp)
        same(20, await c.position(tp))
        same(({tp: 0}, {tp: 20}), (await c.beginning_offsets([tp]), await c.end_offsets([tp])))


@scenario
async def seek_timestamp():
    t = await topic()
    tp = TopicPartition(t, 0)
    await send(t, [{"value": str(i).encode(), "timestamp_ms": 1_000_000 + i * 1000} for i in range(10)])
    async with consumer() as c:
        same(0, (await c.offsets_for_times({tp: 0}))[tp].offset)
        within = (await c.offsets_for_times({tp: 1_003_500}))[tp]
        same((4, 1_004_000), (within.offset, within.timestamp))
        same(None, (await c.offsets_for_times({tp: 2_000_000}))[tp])
        c.assign([tp])
        c.seek(tp, within.offset)
        same(b"4", (await read(c, 6))[0].value)


@scenario
async def offset_out_of_range():
    t = await topic()
    tp = TopicPartition(t, 0)
    await send(t, [(None, b"x")] * 3)
    async with consumer(auto_offset_reset="none") as c:
        c.assign([tp])
        c.seek(tp, 50)
        await fails(E.OffsetOutOfRangeError, read(c, 1))
    async with consumer() as c:
        c.assign([tp])
        c.seek(tp, 50)
        same(0, (await read(c, 3))[0].offset)


@scenario
async def empty_fetch():
    t = await topic()
    async with consumer(fetch_max_wait_ms=50) as c:
        c.assign([TopicPartition(t, 0)])
        for _ in range(10):
            same({}, await c.getmany(timeout_ms=60))
        await send(t, [(None, b"x")])
        await read(c, 1)


@scenario
async def group_resume():
    t, group = await topic(), name()
    tp = TopicPartition(t, 0)
    await send(t, [(None, str(i).encode()) for i in range(10)])
    async with consumer(t, group_id=group, max_poll_records=4) as c:
        same(4, len(await read(c, 4)))
        await c.commit({tp: OffsetAndMetadata(4, "half way")})
    same("half way", (await ADMIN.list_consumer_group_offsets(group))[tp].metadata)
    async with consumer(t, group_id=group) as c:
        same(4, (await read(c, 6))[0].offset)
        same(4, await c.committed(tp))
        await c.commit()
        same(10, await c.committed(tp))


class Member(ConsumerRebalanceListener):
    """A consumer that polls in a task of its own until it is closed."""

    def __init__(self, t, **settings):
        self.topic, self.settings = t, {"heartbeat_interval_ms": 300, "metadata_max_age_ms": 1000, **settings}
        self.assigned, self.assignments, self.error, self.task = set(), 0, None, None

    async def on_partitions_assigned(self, assigned):
        self.assigned = {p.partition for p in assigned}
        self.assignments += 1

    async def on_partitions_revoked(self, revoked):
        self.assigned = set()

    async def run(self):
        try:
            async with consumer(**self.settings) as c:
                c.subscribe([self.topic], listener=self)
                while True:
                    await c.getmany(timeout_ms=100)
        except Exception as e:
            self.error = e

    async def __aenter__(self):
        self.task = asyncio.create_task(self.run())
        return self

    async def __aexit__(self, *_):
        self.task.cancel()
        await asyncio.wait([self.task])


@scenario
async def group_eager():
    t, group = await topic(4), name()
    settings = {"group_id": group, "partition_assignment_strategy": [RangePartitionAssignor]}
    async with Member(t, **settings) as first:
        await until("all partitions", lambda: len(first.assigned) == 4)
        async with Member(t, **settings) as second:
            await until("two and two", lambda: len(first.assigned) == 2 and len(second.assigned) == 2)
            same(set(), first.assigned & second.assigned)
        await until("all partitions again", lambda: len(first.assigned) == 4)


@scenario
async def group_killed_member():
    t, group = await topic(2), name()
    async with Member(t, group_id=group, group_instance_id="gone", session_timeout_ms=6000) as lost:
        await until("all partitions", lambda: len(lost.assigned) == 2)
    begin = time.monotonic()  # a static member does not leave
    async with Member(t, group_id=group, session_timeout_ms=6000) as following:
        await until("the partitions of the lost member", lambda: len(following.assigned) == 2)
    check(time.monotonic() - begin > 3, "removed before its session had ended")


@scenario
async def static_member():
    t, group = await topic(4), name()
    a = {"group_id": group, "group_instance_id": "a", "session_timeout_ms": 20000}
    b = {**a, "group_instance_id": "b"}
    async with Member(t, **a) as first:
        await until("all partitions", lambda: len(first.assigned) == 4)
        async with Member(t, **b) as second:
            await until("two and two", lambda: len(first.assigned) == 2 and len(second.assigned) == 2)
            had, before = set(second.assigned), first.assignments
        async with Member(t, **b) as back:
            await until("the same partitions", lambda: back.assigned == had)
        same(before, first.assignments)


@scenario
async def pattern_subscription():
    prefix = name()
    await create(f"{prefix}-one")
    await send(f"{prefix}-one", [(None, b"1")])
    async with consumer(group_id=name(), metadata_max_age_ms=300) as c:
        c.subscribe(pattern=f"^{prefix}-.*")
        same(f"{prefix}-one", (await read(c, 1))[0].topic)
        await create(f"{prefix}-two")
        await send(f"{prefix}-two", [(None, b"2")])

        async def seen():
            return any(r.topic == f"{prefix}-two" for r in await read(c, 1))
        await until("a record of the later topic", seen)


@scenario
async def read_committed():
    t = await topic()
    await send(t, [(None, b"x")] * 5)
    same(5, len(await read_all(t, 5, isolation_level="read_committed")))


@scenario
async def auto_create_producer():
    t = name()
    same(0, (await send(t, [(None, b"x")]))[0].offset)
    check(t in await ADMIN.list_topics(), "it was not made")


@scenario
async def auto_create_consumer():
    t = name()
    async with consumer(t, group_id=name()):
        async def made():
            return t in await ADMIN.list_topics()
        await until("it is made", made)


@scenario
async def created_topic_serves():
    for _ in range(20):
        await send(await topic(), [(None, b"x")], request_timeout_ms=20000, retry_backoff_ms=20000)


@scenario
async def delete_and_recreate():
    t = await topic()
    async with producer(metadata_max_age_ms=300) as p:
        for _ in range(3):
            await p.send_and_wait(t, b"old")
        await delete(t)
        # The producer, which refreshes its metadata, may be the first to make it again.
        with contextlib.suppress(E.TopicAlreadyExistsError):
            await create(t)
        same(0, (await p.send_and_wait(t, b"new")).offset)
    same([b"new"], [r.value for r in await read_all(t, 1)])


@scenario
async def admin_topics():
    t = name()
    await create(t, 3, 1)
    seen = (await ADMIN.describe_topics([t]))[0]
    same(3, len(seen["partitions"]))
    same((1, 1), (len(seen["partitions"][0]["replicas"]), len(seen["partitions"][0]["isr"])))
    await create(name(), 3, 1, validate_only=True)
    await delete(t)
    check(t not in await ADMIN.list_topics(), "still listed")


@scenario
async def admin_partitions():
    t = await topic(2)
    await ADMIN.create_partitions({t: NewPartitions(4)})
    same(4, len((await ADMIN.describe_topics([t]))[0]["partitions"]))
    await fails(E.InvalidPartitionsError, ADMIN.create_partitions({t: NewPartitions(4)}))
    await fails(E.InvalidPartitionsError, ADMIN.create_partitions({t: NewPartitions(1)}))


async def describe(t, kind=ConfigResourceType.TOPIC):
    answer = (await ADMIN.describe_configs([ConfigResource(kind, t)]))[0].resources[0]
    raise_for(answer[0], answer[1])
    return {entry[0]: entry[1] for entry in answer[4]}


async def alter(t, **configs):
    """This client replaces all of a topic's configuration."""
    wanted = {k.replace("_", "."): v for k, v in configs.items()}
    answer = (await ADMIN.alter_configs([ConfigResource(ConfigResourceType.TOPIC, t, wanted)]))[0].resources[0]
    raise_for(answer[0], answer[1])


@scenario
async def admin_configs():
    t = await topic(retention_ms="3600000")
    config = await describe(t)
    check(len(config) > 25, f"only {len(config)} keys")
    same(("3600000", "1073741824"), (config["retention.ms"], config["segment.bytes"]))
    await alter(t, max_message_bytes="12345", cleanup_policy="delete,compact")
    config = await describe(t)
    same(["12345", "delete,compact", "604800000"], [config[k] for k in ("max.message.bytes", "cleanup.policy", "retention.ms")])
    broker = await describe("1", ConfigResourceType.BROKER)
    check(len(broker) > 150 and broker["node.id"] == "1", f"a broker has {len(broker)} keys")


@scenario
async def admin_groups():
    t, group = await topic(), name()

    async def seen():
        return (await ADMIN.describe_consumer_groups([group]))[0].to_object()["groups"][0]

    async with Member(t, group_id=group, client_id="someone", partition_assignment_strategy=[RangePartitionAssignor]) as member:
        await until("all partitions", lambda: len(member.assigned) == 1)
        got = await seen()
        same(("Stable", "range", ["someone"]), (got["state"], got["protocol"], [m["client_id"] for m in got["members"]]))
        check(group in [g[0] for g in await ADMIN.list_consumer_groups()], "not listed")

    async def empty():
        return (await seen())["state"] == "Empty"
    await until("an empty group", empty)


@scenario
async def admin_group_offsets():
    t, group = await topic(2), name()
    a, b = TopicPartition(t, 0), TopicPartition(t, 1)
    await send(t, [(None, b"x")] * 5)
    async with consumer(group_id=group) as c:
        c.assign([a, b])
        await c.commit({a: OffsetAndMetadata(3, "m"), b: OffsetAndMetadata(0, "")})
    for asked in (None, [a, b]):
        got = await ADMIN.list_consumer_group_offsets(group, partitions=asked)
        same((3, "m", 0), (got[a].offset, got[a].metadata, got[b].offset))
    async with consumer(t, group_id=group) as c:
        same(3, (await read(c, 2))[0].offset)


@scenario
async def admin_delete_records():
    t = await topic()
    tp = TopicPartition(t, 0)
    await send(t, [(None, b"x")] * 10)
    same(4, (await ADMIN.delete_records({tp: RecordsToDelete(before_offset=4)}))[tp])
    same(4, (await read_all(t, 6))[0].offset)
    await fails(E.OffsetOutOfRangeError, ADMIN.delete_records({tp: RecordsToDelete(before_offset=99)}))
    same(10, (await ADMIN.delete_records({tp: RecordsToDelete(before_offset=-1)}))[tp])
    compacted = await topic(cleanup_policy="compact")
    await fails(E.PolicyViolationError, ADMIN.delete_records({TopicPartition(compacted, 0): RecordsToDelete(before_offset=0)}))


@scenario
async def admin_cluster():
    cluster = await ADMIN.describe_cluster()
    same((1, 1, 22), (len(cluster["brokers"]), cluster["controller_id"], len(cluster["cluster_id"])))


@scenario
async def error_topic_exists():
    await fails(E.TopicAlreadyExistsError, create(await topic()))


@scenario
async def error_topic_name():
    for bad in ("a b", "a/b", "..", "x" * 250):
        await fails(E.InvalidTopicError, create(bad))


@scenario
async def error_topic_missing():
    await fails(E.UnknownTopicOrPartitionError, delete(name()))


@scenario
async def error_partitions():
    await fails(E.InvalidPartitionsError, create(name(), 0))


@scenario
async def error_replication_factor():
    await fails(E.InvalidReplicationFactorError, create(name(), 1, 3))
    await fails(E.InvalidReplicationFactorError, create(name(), 1, 0))


@scenario
async def error_config_create():
    for bad in ({"no.such.key": "1"}, {"retention.ms": "soon"}, {"cleanup.policy": "shred"}):
        await fails(E.InvalidConfigurationError, create(name(), configs=bad))


@scenario
async def error_config_alter():
    t = await topic()
    await fails(E.InvalidConfigurationError, alter(t, no_such_key="1"))
    await fails(E.InvalidConfigurationError, alter(t, segment_bytes="1"))
    await fails(E.UnknownTopicOrPartitionError, alter(name(), retention_ms="1"))


@scenario
async def error_message_too_large():
    t = await topic(max_message_bytes="2000")
    await send(t, [(None, b"small")])
    await fails(E.MessageSizeTooLargeError, send(t, [(None, b"x" * 5000)]))
    await send(t, [(None, b"small")])
    same(2, len(await read_all(t, 2)))


@scenario
async def error_compacted_keyless():
    t = await topic(cleanup_policy="compact")
    for which in (None, "gzip", "lz4"):
        await fails(E.KafkaError, send(t, [(None, b"x" * 200)], compression_type=which))
        await send(t, [(b"k", b"x")])
    same(3, len(await read_all(t, 3)))


@scenario
async def error_timestamp():
    t = await topic()
    future = int(time.time() * 1000) + 2 * 3600_000
    await fails(E.InvalidTimestampError, send(t, [{"value": b"x", "timestamp_ms": future}]))
    await send(t, [(None, b"x")])


@scenario
async def error_session_timeout():
    t = await topic()

    async def join():
        async with consumer(t, group_id=name(), session_timeout_ms=1000, heartbeat_interval_ms=300) as c:
            await read(c, 1)
    await fails(E.InvalidSessionTimeoutError, join())


@scenario
async def error_inconsistent_protocol():
    t, group = await topic(), name()
    async with Member(t, group_id=group, partition_assignment_strategy=[RangePartitionAssignor]) as member:
        await until("all partitions", lambda: len(member.assigned) == 1)
        async with Member(t, group_id=group, partition_assignment_strategy=[RoundRobinPartitionAssignor]) as other:
            await until("refused", lambda: isinstance(other.error, E.InconsistentGroupProtocolError))


async def begin(p: AIOKafkaProducer, to: str, value: bytes) -> None:
    """Begins a transaction with one record, which is in the log afterwards."""
    await p.begin_transaction()
    await p.send_and_wait(to, value, partition=0)


async def sees(t: str, isolation: str, *expected: str) -> None:
    records = await read_all(t, len(expected), isolation_level=isolation)
    same(expected, tuple(f"{r.offset} {r.value.decode()}" for r in records))


@scenario
async def transaction_isolation() -> None:
    t = await topic()
    async with producer(transactional_id=name()) as p:
        await begin(p, t, b"a")
        await p.commit_transaction()
        await begin(p, t, b"b")
        await p.abort_transaction()
        await begin(p, t, b"c")
        await sees(t, "read_uncommitted", "0 a", "2 b", "4 c")
        await sees(t, "read_committed", "0 a")
        await p.commit_transaction()
    await sees(t, "read_committed", "0 a", "4 c")


@scenario
async def transaction_fenced() -> None:
    t, shared_id = await topic(), name()
    async with producer(transactional_id=shared_id) as first:
        await begin(first, t, b"a")
        async with producer(transactional_id=shared_id) as second:
            await begin(second, t, b"b")
            await fails(E.ProducerFenced, first.commit_transaction())
            await second.commit_transaction()
    await sees(t, "read_committed", "2 b")


@scenario
async def transaction_offsets() -> None:
    source, t, group = TopicPartition(await topic(), 0), await topic(), name()
    await send(source.topic, [(None, b"a"), (None, b"b")])
    async with producer(transactional_id=name()) as p, consumer(source.topic, group_id=group) as c:
        for record, end in zip(await read(c, 2), (p.commit_transaction, p.abort_transaction)):
            await begin(p, t, record.value)
            await p.send_offsets_to_transaction({source: record.offset + 1}, group)
            await end()
        await begin(p, t, b"c")
        await p.commit_transaction()
        same(1, await c.committed(source))


async def main():
    global ADMIN
    ADMIN = AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP)
    await ADMIN.start()
    helpers = ("check", "same", "fails", "read", "until", "send", "read_all")
    for wanted in sys.argv[2:]:
        if wanted not in SCENARIOS:
            print(f"{wanted} fail not implemented", flush=True)
            continue
        try:
            await asyncio.wait_for(SCENARIOS[wanted](), 60)
            answer = "ok"
        except BaseException as e:
            here = [f for f in traceback.extract_tb(e.__traceback__) if f.filename == __file__]
            line = next((f.lineno for f in reversed(here) if f.name not in helpers), 0)
            answer = f"fail line {line}: {e!r}".replace("\n", " ")
        print(f"{wanted} {answer}", flush=True)
    os._exit(0)


asyncio.run(main())
