"""Writes and reads orders with Confluent's serializers. compat/suites/schema_registry/languages.py has the protocol."""

import json
import sys
import traceback
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

LANGUAGES = {"AVRO": ("avsc", "shop.Customer"), "JSON": ("json", "customer.json")}
TIMEOUT_SECONDS = 120


def main(work):
    sys.path.insert(0, work["schemas"])
    client = SchemaRegistryClient({"url": work["registry"]})
    settings = {"bootstrap.servers": work["bootstrap"]}
    results = {}
    if work["action"] == "read":
        records = first_records(settings, [job["topic"] for job in work["jobs"]])
    else:
        producer = Producer(settings)
    for job in work["jobs"]:
        topic = job["topic"]
        client.clear_caches()
        try:
            if work["action"] == "read":
                results[topic] = decode(client, job, records[topic])
                continue
            context = SerializationContext(topic, MessageField.VALUE, [])
            value = encode(client, job, Path(work["schemas"]), context)
            results[topic] = None
            if work["action"] == "write":
                producer.list_topics(topic, TIMEOUT_SECONDS)
                producer.produce(topic, value, headers=context.headers, partition=0)
        except Exception:
            results[topic] = traceback.format_exc(-3)
    assert work["action"] == "read" or producer.flush(TIMEOUT_SECONDS) == 0
    print(json.dumps(results))


def first_records(settings, topics):
    consumer = Consumer({**settings, "group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
    records = consumer.consume(len(topics), TIMEOUT_SECONDS)
    consumer.close()
    return {record.topic(): record for record in records}


def message_class(job):
    import order_pb2

    return {"shop.Order": order_pb2.Order, "shop.Shelf.Gift": order_pb2.Shelf.Gift}[job["message"]]


def encode(client, job, schemas, context):
    kind, how = job["type"], job["how"]
    conf = {"auto.register.schemas": how == "register", "use.latest.version": how in ("latest", "header")}
    if how == "header":
        conf["schema.id.serializer"] = header_schema_id_serializer
    if kind == "PROTOBUF":
        return ProtobufSerializer(message_class(job), client, conf)(message_class(job)(**job["order"]), context)
    suffix, name = LANGUAGES[kind]
    subject = f"customer.{suffix}"
    if how == "register":
        client.register_schema(subject, Schema((schemas / subject).read_text(), kind))
    schema = Schema((schemas / f"order.{suffix}").read_text(), kind, [SchemaReference(name, subject, 1)])
    serializer = (
        AvroSerializer(client, schema, conf=conf) if kind == "AVRO" else JSONSerializer(schema, client, conf=conf)
    )
    return serializer(job["order"], context)


def decode(client, job, record):
    context = SerializationContext(job["topic"], MessageField.VALUE, record.headers())
    if job["type"] == "AVRO":
        return AvroDeserializer(client)(record.value(), context)
    if job["type"] == "JSON":
        return JSONDeserializer(None, schema_registry_client=client)(record.value(), context)
    order = ProtobufDeserializer(message_class(job), schema_registry_client=client)(record.value(), context)
    return {"item": order.item, "count": order.count, "customer": {"name": order.customer.name}}


if __name__ == "__main__":
    main(json.load(sys.stdin))
