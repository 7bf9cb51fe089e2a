"""The topic `_schemas`, read and written by a stock client."""

import json
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from compat.harness import same

from .stage import TIMEOUT_SECONDS, Body, RegistryProcess, compact

TOPIC = "_schemas"
Record = tuple[str, Any]


def key(keytype: str, subject: str | None, version: int | None = None) -> str:
    """Builds a `_schemas` record key. Its exact bytes matter, because compaction compares them."""
    middle = {"subject": subject, "version": version, "magic": 1} if version else {"subject": subject, "magic": 0}
    return compact({"keytype": keytype, **middle})


def schema_record(subject: str, version: int, schema_id: int, body: Body, **more: object) -> Record:
    value = {"subject": subject, "version": version, "id": schema_id, **body, "deleted": False, **more}
    return key("SCHEMA", subject, version), value


def create(node: RegistryProcess) -> None:
    node.tool(f"kafka-topics --create --topic {TOPIC} --partitions 1 --config cleanup.policy=compact")


def write(node: RegistryProcess, *records: Record) -> None:
    """Writes records to `_schemas`. Values other than bytes and None are encoded as JSON."""
    producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 1})
    errors: list[object] = []
    for name, value in records:
        sent = value if value is None or isinstance(value, bytes) else compact(value)
        producer.produce(TOPIC, sent, name, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush(TIMEOUT_SECONDS)
    same(errors, [None] * len(records))


def read(node: RegistryProcess) -> list[Record]:
    """Reads all of `_schemas`, except NOOP records, which a registry may write at any time."""
    settings = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "log_level": 0}
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "fetch.wait.max.ms": 1, **settings})
    found: list[Record] = []
    try:
        consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
        while True:
            record = consumer.poll(TIMEOUT_SECONDS)
            assert record is not None, "the end of the topic was not reached"
            if error := record.error():
                same(error.code(), KafkaError._PARTITION_EOF)
                return [(name, value) for name, value in found if json.loads(name)["keytype"] != "NOOP"]
            found.append(((record.key() or b"").decode(), json.loads(record.value() or "null")))
    finally:
        consumer.close()
