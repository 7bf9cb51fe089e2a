"""Confluent's client for Python: its serializers through a topic, and the other calls that it has."""

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from compat.harness import same

from . import languages
from .stage import avro


def test_serializers_write_and_read_each_type(stage):
    languages.exchange(stage.node("--ephemeral"), ["confluent-python"], stage.case.report)


def test_a_serializer_goes_on_after_a_reset(stage):
    node = stage.controlled()

    def client():
        return SchemaRegistryClient({"url": node.registry.url})

    client().register_schema("customers", Schema(avro("Customer", name="string")["schema"], "AVRO"))
    order = Schema(avro(customer="Customer")["schema"], "AVRO", [SchemaReference("Customer", "customers", 1)])
    serializer, value = AvroSerializer(client(), order), {"customer": {"name": "Zoë"}}
    context = SerializationContext("orders", MessageField.VALUE)
    node.control("snapshots", name="seeded")
    serializer(value, context)
    for number, body in enumerate([{"snapshot": "seeded"}, {"keep_topics": True}, {}]):
        node.control("reset", **body)
        node.registry.register("refunds-value", avro(f"Refund{number}", account="string"))
        same(AvroDeserializer(client())(serializer(value, context), context), value)


def test_the_other_calls(stage):
    client = SchemaRegistryClient({"url": stage.registry().url})
    customer = Schema(avro("Customer", name="string")["schema"], "AVRO")
    order = Schema(avro(customer="Customer")["schema"], "AVRO", [SchemaReference("Customer", "shop/customers", 1)])
    client.register_schema("shop/customers", customer)
    guid = client.register_schema_full_response("orders", order, normalize_schemas=True).guid
    client.clear_caches()
    same(client.get_schema_by_guid(guid).references, order.references)
    same(client.get_schema(1).schema_str, customer.schema_str)
    same(client.lookup_schema("orders", order, normalize_schemas=True).schema_id, 2)
    same(client.get_latest_version("shop/customers").version, 1)
    same(client.get_subjects(subject_prefix="shop/"), ["shop/customers"])
    same(client.get_subjects_by_schema_id(2), ["orders"])
    same([(use.subject, use.version) for use in client.get_schema_versions(2)], [("orders", 1)])
    same(client.get_referenced_by("shop/customers", 1), [2])
    same(client.get_contexts(), ["."])
    same(client.test_compatibility("orders", customer), False)
    same(client.test_compatibility_all_versions("orders", order), True)
    client.set_compatibility("orders", "FULL")
    same(client.get_compatibility("orders"), "FULL")
    same(client.get_config("orders").compatibility_level, "FULL")
    client.delete_config("orders")
    same(client.update_mode("orders", "READONLY"), "READONLY")
    same((client.get_mode("orders"), client.get_global_mode()), ("READONLY", "READWRITE"))
    try:
        client.delete_subject("orders")
    except SchemaRegistryError as error:
        same((error.http_status_code, error.error_code), (422, 42205))
    else:
        raise AssertionError("a read-only subject was deleted")
    client.delete_mode("orders")
    same(client.delete_version("orders", 1), 1)
    same(client.get_versions("orders", deleted=True), [1])
    same(client.delete_version("orders", 1, permanent=True), 1)
    same(client.delete_subject("shop/customers"), [1])
