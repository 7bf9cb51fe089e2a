"""The cluster that the cases copy: Apache Kafka with SASL and ACLs, its records, and a schema registry."""

import contextlib
import json
import random
from collections.abc import Iterable, Iterator
from typing import Any

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AclBinding, NewTopic

from compat import nodes
from compat.harness import KAFKA, Node, Settings, same, temporary_process
from compat.runner import Run
from compat.secured.stage import AUTHORIZER, jaas
from compat.suites.schema_registry.stage import Body, Registry
from compat.support.reader import TIMEOUT, Client, results

from . import orders

PASSWORD = "correct-horse-battery"
READ, CONFIGS, GROUPS = ("topic", "read"), ("topic", "describe_configs"), ("group", "describe")
PERMISSIONS = {
    "admin": [],
    "reader": [READ, CONFIGS, GROUPS],
    "noread": [("topic", "describe"), CONFIGS, GROUPS],
    "noconfigs": [READ, GROUPS],
    "nogroups": [READ, CONFIGS],
    "nobody": [],
}
SETTINGS = {
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SECURE:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.secure.plain.sasl.jaas.config": jaas("PLAIN", **{f"user_{user}": PASSWORD for user in PERMISSIONS}),
    "super.users": "User:ANONYMOUS;User:admin",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "log.cleaner.backoff.ms": "100",
    "log.cleaner.dedupe.buffer.size": str(4 << 20),
    # These are not topic settings, so the copy itself must allow for old, future and large records.
    "log.retention.ms": "-1",
    "log.message.timestamp.after.max.ms": str(2**63 - 1),
    "message.max.bytes": str(4 << 20),
}
CODECS = ["gzip", "snappy", "lz4", "zstd"]
# 2020-01-01T00:00:00Z and 2200-01-01T00:00:00Z.
PAST_MS, FUTURE_MS = 1_577_836_800_000, 7_258_118_400_000
DROPPED = {"min.insync.replicas": "2", "leader.replication.throttled.replicas": "0:1"}
# The topics without schemas whose copies are compared with the source, with their settings.
COMPARED: dict[str, Settings] = {
    "events": {},
    "unusual": {},
    "timestamps": {},
    "appended": {"message.timestamp.type": "LogAppendTime"},
    "transactions": {},
    "compacted": {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"},
    "trimmed": {},
    "configured": {"retention.ms": "60000", "retention.bytes": "1000", "segment.bytes": "123456789", **DROPPED},
    **{codec: {"compression.type": codec} for codec in CODECS},
}
OTHER_TOPICS = [*orders.TOPICS, "evolved", "customers", "keyed", "undecodable", "bulk", "large"]
# The topic `transactions` has one that stays open.
NO_WAIT = "--allow-missing open-transactions"
PARTITIONS = {"events": 2, "transactions": 3, "trimmed": 3}
# Most of these change if they pass through a YAML or JSON parser as anything but text.
TEXTS = [
    *("", " ", "null", "~", "010", "1.50", '"quoted"', '{"b": 1.0,  "a":1e3, "a":2}', "a: b # c", "\\u0041\\"),
    *("line\r\nbreak\t\n", "\0\x1b\x7f", "\x85\x9f\xa0\u2028\u2029", "\ufeffmark", "\ufffd\ufffe\uffff"),
    *("e\u0301 \xe9 \u202e日本", "\U0001f469\u200d\U0001f4bb\U0010ffff"),
]
# The last one starts like a record with a schema id, which the registry does not have.
PAYLOADS = [None, *(text.encode() for text in TEXTS), bytes(range(255, -1, -1)), b"\xed\xa0\x80", b"\0\0\0\0\x63abc"]


class Source(Client):
    """The suite uses the PLAINTEXT listener as a super user. Copies use the SASL listener at `secure`."""

    def __init__(self, bootstrap: str, secure: str, registry: Registry) -> None:
        super().__init__(bootstrap, "read_committed")
        self.secure, self.registry = secure, registry

    def state(self) -> object:
        """Returns what a copy must not change. A commit or a group join would advance `__consumer_offsets`."""
        return Client(self.bootstrap).watermarks(".*"), self.groups(), self.registry.get("/schemas?deleted=true")


@contextlib.contextmanager
def running_source(run: Run) -> Iterator[Source]:
    secure = f"127.0.0.1:{nodes.free_ports(1)[0]}"
    kafka = Node(KAFKA, SETTINGS | AUTHORIZER)
    kafka.settings["listeners"] = f"PLAINTEXT://{kafka.bootstrap},SECURE://{secure},CONTROLLER://{kafka.controller}"
    options = ["--ephemeral", "--port=0", "--schema-registry=0", "--schema-registry-file=registry"]
    with kafka, temporary_process(*options) as ottla:
        source = Source(kafka.bootstrap, secure, Registry(ottla.file("registry")))
        create_acls_and_topics(source)
        producer = Producer(source.settings | {"enable.idempotence": True, "message.max.bytes": 4 << 20})
        write_plain_records(source, producer)
        write_orders(source, producer)
        write_transactions(source, producer)
        write_compacted(source, producer)
        commit_offsets(source)
        before = source.state()
        yield source
        after = source.state()
        run.report.check("the source is unchanged", after == before, f"{after} instead of {before}")
        # The data is discarded, so a clean shutdown would only cost time.
        kafka.kill()


def create_acls_and_topics(source: Source) -> None:
    bindings = [
        AclBinding(resource, "*", "literal", f"User:{user}", "*", operation, "allow")
        for user, permissions in PERMISSIONS.items()
        for resource, operation in permissions
    ]
    # The broker applies metadata in order, so it has the ACLs by the time it serves the topics.
    results(source.admin.create_acls(bindings))
    names = [*COMPARED, *OTHER_TOPICS]
    topics = [NewTopic(name, PARTITIONS.get(name, 1), 1, config=COMPARED.get(name, {})) for name in names]
    results(source.admin.create_topics(topics))
    TIMEOUT.until("the topics", lambda: set(names) <= set(source.admin.list_topics(timeout=TIMEOUT.seconds).topics))


def write(producer: Any, topic: str, records: Iterable[Body], partition: int = 0) -> None:
    errors = []
    # Otherwise librdkafka may wait a second before it looks up a new topic.
    producer.list_topics(topic, TIMEOUT.seconds)
    for record in records:
        producer.produce(topic, partition=partition, on_delivery=lambda error, _: errors.append(error), **record)
    assert producer.flush(TIMEOUT.seconds) == 0 and not any(errors), (topic, errors)


def numbered(text: str, count: int) -> list[Body]:
    """Returns records with timestamps one second apart."""
    return [{"key": f"k{n}", "value": f"{text} {n}", "timestamp": PAST_MS + 1000 * n} for n in range(count)]


def write_plain_records(source: Source, producer: Any) -> None:
    write(producer, "events", numbered("event", 20))
    write(producer, "events", numbered("event", 3), 1)
    write(producer, "unusual", ({"key": each, "value": each, "headers": [("h", each)]} for each in PAYLOADS))
    headers = [("b", b"1"), ("a", None), ("b", b"2"), ("b", b"1"), ("", b""), ("ключ: #", b"\xff")]
    write(producer, "unusual", [{"key": "tombstone", "headers": headers}, {"value": "no key"}])
    write(producer, "timestamps", ({"value": "t", "timestamp": ms} for ms in (PAST_MS, FUTURE_MS, 1, -1, PAST_MS - 1)))
    for _ in range(3):
        write(producer, "appended", numbered("appended", 2))
    for codec in CODECS:
        # The broker compresses the first batch, and librdkafka the second. Their Snappy framing differs.
        for each in (producer, Producer(source.settings | {"compression.type": codec})):
            write(each, codec, numbered(codec * 50, 20))
    # Partition 0 starts inside a batch, partition 1 loses all its records, and partition 2 never has any.
    for partition in (0, 1):
        write(producer, "trimmed", numbered("trimmed", 10), partition)
    results(source.admin.delete_records([TopicPartition("trimmed", 0, 4), TopicPartition("trimmed", 1, 10)]))
    same(list(source.watermarks("trimmed").values()), [(4, 10), (10, 10), (0, 0)])
    write(producer, "large", [{"value": random.Random(1).randbytes(1_500_000)}, {"value": "small"}])
    for _ in range(100):
        write(producer, "bulk", numbered("x" * 10_000, 10))


def write_orders(source: Source, producer: Any) -> None:
    orders.register(source.registry)
    for topic in orders.TOPICS:
        write(producer, topic, orders.encoded(source.registry.url, topic))
    bodies = {orders.DELETED_ID: b"\x06", orders.CURRENT_ID: b"\x08lamp"}
    write(producer, "evolved", [*({"value": id.to_bytes(5) + body} for id, body in bodies.items()), {"value": "text"}])
    customers = [{"value": json.dumps({"name": name, "city": "Prague"})} for name in orders.NAMES]
    write(producer, "customers", [*customers, {"key": "tombstone"}])
    name = orders.NAMES[0]
    write(producer, "keyed", [{**customers[0], "key": name, "headers": [("user", name), ("trace", "1")]}])
    write(producer, "undecodable", [*customers, {"value": b"\xff" + name.encode()}])


def write_transactions(source: Source, plain: Any) -> None:
    """Partition 0 ends with an aborted transaction, 1 has an open one, and 2 has only aborted records."""
    producer = Producer(source.settings | {"transactional.id": "payments", "transaction.timeout.ms": 900_000})
    producer.init_transactions(TIMEOUT.seconds)
    for outcome in ("aborted", "committed", "aborted", "committed", "aborted"):
        producer.begin_transaction()
        for partition in range(3 if outcome == "aborted" else 2):
            write(producer, "transactions", numbered(outcome, 2), partition)
        write(plain, "transactions", numbered("interleaved", 1), 1)
        (producer.abort_transaction if outcome == "aborted" else producer.commit_transaction)(TIMEOUT.seconds)
    producer.begin_transaction()
    write(producer, "transactions", numbered("open", 2), 1)
    write(plain, "transactions", numbered("after the last stable offset", 1), 1)
    TIMEOUT.until("the markers", lambda: list(source.watermarks("transactions").values()) == [(0, 15), (0, 20), (0, 9)])
    same(len(source.records("transactions")), 13)


def write_compacted(source: Source, producer: Any) -> None:
    write(producer, "compacted", ({"key": key, "value": key, "timestamp": PAST_MS} for key in "abacdadea"))
    write(producer, "compacted", [{"key": "c", "timestamp": PAST_MS}])
    # The later timestamp rolls the segment, so that the cleaner can compact it.
    write(producer, "compacted", [{"key": "f", "value": "f", "timestamp": PAST_MS + 60_000}])

    def offsets() -> list[int]:
        return [record.offset for record in source.records("compacted")]

    TIMEOUT.until("compaction", lambda: offsets() == [1, 6, 7, 8, 9, 10], offsets)


def commit_offsets(source: Source) -> None:
    # The position in `compacted` is in a gap.
    billing = [("events", 0, 7, 'note: "é"'), ("events", 1, 3), ("compacted", 0, 3)]
    for group, offsets in (("billing", billing), ("audit", [("transactions", 1, 23)])):
        with source.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition(*each) for each in offsets], asynchronous=False)
        same(len(source.committed(group)), len(offsets))
