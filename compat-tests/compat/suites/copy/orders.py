"""Orders in the three schema formats, encoded and decoded with Confluent's serializers."""

import functools
import importlib
import sys
from collections.abc import Iterator
from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from compat.suites.schema_registry import languages
from compat.suites.schema_registry.stage import Body, Registry, avro, reference
from compat.support.reader import Record

NAMES = ["Annabel Example", "Bartholomew Sample", "Annabel Example"]
ORDERS = [{"item": "lamp", "count": count, "customer": {"name": name}} for count, name in enumerate(NAMES, 1)]
TOPICS = ["orders-avro", "orders-json", "orders-protobuf"]
DELETED_ID, CURRENT_ID = 7, 900


@functools.cache
def order_class() -> Any:
    sys.path.append(str(languages.schemas()))
    return importlib.import_module("order_pb2").Order


def register(registry: Registry) -> None:
    """Imports schemas whose ids and versions have gaps. A referenced schema has a higher id than its referrer."""
    registry.call("PUT /mode", {"mode": "IMPORT"})
    for number, (kind, (suffix, name)) in enumerate(languages.TYPES.items()):
        customer, order = (
            {"schemaType": kind, "schema": (languages.schemas() / f"{stem}.{suffix}").read_text()}
            for stem in ("customer", "order")
        )
        registry.register(f"customer.{suffix}", customer | {"id": 100_000 + 10 * number, "version": 2})
        references = [reference(name, f"customer.{suffix}", 2)]
        identity = {"id": 42 + 100 * number, "version": 3}
        registry.register(f"orders-{kind.lower()}-value", {**order, **identity, "references": references})
    registry.register("evolved-value", avro(count="int") | {"id": DELETED_ID, "version": 1})
    registry.register("evolved-value", avro(item="string") | {"id": CURRENT_ID, "version": 4})
    registry.register("unrelated-value", avro(other="long") | {"id": 901, "version": 1})
    registry.call("PUT /mode", {"mode": "READWRITE"})
    registry.call("DELETE /subjects/evolved-value/versions/1")


def encoded(url: str, topic: str) -> Iterator[Body]:
    """Yields the value and headers of each order. The last one names its schema in a header."""
    client = SchemaRegistryClient({"url": url})
    schema = client.get_latest_version(f"{topic}-value").schema
    for order in ORDERS:
        client.clear_caches()
        conf = {"auto.register.schemas": False, "use.latest.version": True}
        if order is ORDERS[-1]:
            conf["schema.id.serializer"] = header_schema_id_serializer
        context = SerializationContext(topic, MessageField.VALUE, [])
        if topic == "orders-protobuf":
            value = ProtobufSerializer(order_class(), client, conf)(order_class()(**order), context)
        elif topic == "orders-json":
            value = JSONSerializer(schema, client, conf=conf)(order, context)
        else:
            value = AvroSerializer(client, schema, conf=conf)(order, context)
        assert bool(context.headers) == (order is ORDERS[-1]), context.headers
        yield {"value": value, "headers": context.headers}


def decoded(url: str, records: list[Record]) -> list[Any]:
    client = SchemaRegistryClient({"url": url})

    def decode(record: Record) -> Any:
        # Otherwise a lookup by id would also cache the schema under its GUID.
        client.clear_caches()
        context = SerializationContext(record.topic, MessageField.VALUE, record.headers)
        if record.topic == "orders-protobuf":
            order = ProtobufDeserializer(order_class(), schema_registry_client=client)(record.value, context)
            return {"item": order.item, "count": order.count, "customer": {"name": order.customer.name}}
        if record.topic == "orders-json":
            return JSONDeserializer(None, schema_registry_client=client)(record.value, context)
        return AvroDeserializer(client)(record.value, context)

    return [decode(record) for record in records]
