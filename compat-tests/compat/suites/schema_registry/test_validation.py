"""Tests broker-side schema validation with Confluent's Python client."""

from confluent_kafka import KafkaError, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from compat.harness import same
from compat.waiting import until

from .stage import TIMEOUT_SECONDS, Registry, RegistryNodes, avro

BROKERS = 3


def test_brokers_without_a_registry_port_validate(stage: RegistryNodes) -> None:
    nodes = stage.process("cluster", "--dir", "cluster").start()
    front = stage.process("schema-registry", "--bootstrap-server", nodes.bootstrap, "--listen", "0").start()
    client = SchemaRegistryClient({"url": front.file("ready")})
    # A development node accepts the setting once it sees a registry, which creates its topic with the first schema.
    Registry(front.file("ready")).register("other", avro("Other", item="string"))
    validation = "--config confluent.value.schema.validation=true"
    nodes.tool(f"kafka-topics --create --topic orders --replica-assignment 1,2,3 {validation}")
    producer = Producer({"bootstrap.servers": nodes.bootstrap, "enable.idempotence": True})
    until("the topic", lambda: producer.list_topics("orders", TIMEOUT_SECONDS).topics["orders"].partitions)

    def errors(value: bytes | None, context: SerializationContext | None = None) -> list[int | None]:
        """Sends one record to each broker."""
        codes: list[int | None] = []
        for partition in range(BROKERS):
            producer.produce(
                "orders",
                value,
                partition=partition,
                headers=context.headers if context else None,
                on_delivery=lambda error, _: codes.append(error.code() if error else None),
            )
        same(producer.flush(TIMEOUT_SECONDS), 0)
        return codes

    def serialized(topic: str, name: str, conf: dict[str, object]) -> tuple[bytes | None, SerializationContext]:
        context = SerializationContext(topic, MessageField.VALUE, [])
        return AvroSerializer(client, avro(name, item="string")["schema"], conf=conf)({"item": "tea"}, context), context

    refused = [KafkaError.INVALID_RECORD] * BROKERS
    same(errors(b"plain text"), refused)
    for conf in ({}, {"schema.id.serializer": header_schema_id_serializer}):
        same(errors(*serialized("orders", "Order", conf)), [None] * BROKERS)
        same(errors(*serialized("others", "Other", conf)), refused)
    same(errors(None), [None] * BROKERS)
    same(nodes.tool("kafka-get-offsets --topic orders").split(), [f"orders:{index}:3" for index in range(BROKERS)])
