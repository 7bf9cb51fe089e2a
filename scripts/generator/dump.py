"""Writes src/kafka-tools/src/dump_log/generated: the schemas of records as tables, which kafka-dump-log walks to print JSON."""

from collections.abc import Iterable

from .records import CONSUMER, CONTROL
from .schema import Field, Message, Struct, camel, snake

HEAD = """//! The fields of the records in Kafka's own logs.
//!
//! Written by `scripts/generate` from the message schemas of Apache Kafka {version}; do not edit.

use super::schema::{{Field, Kind::*, Schema}};

"""
# Fields that the tool prints in a way of its own.
SPECIAL = {
    ("GroupMetadataValue", "protocolType"): "ProtocolType",
    ("MemberMetadata", "subscription"): "OfConsumer(&CONSUMER_PROTOCOL_SUBSCRIPTION)",
    ("MemberMetadata", "assignment"): "OfConsumer(&CONSUMER_PROTOCOL_ASSIGNMENT)",
    ("TransactionLogValue", "transactionStatus"): "TransactionState",
}


def field(owner: Struct, it: Field) -> str:
    # The walker knows no field that changes its place or its encoding with the version.
    assert it.versions and it.tagged in (None, it.versions) and not it.flexible_off, it.name
    name = it.name[0].lower() + it.name[1:]
    kind = SPECIAL.get((owner.name, name), camel(it.type))
    if it.struct:
        kind = f"{'NullableStruct' if it.nullable and not it.array else 'Struct'}({fields(it.struct)})"
    text = f'Field::new("{name}", {it.versions[0]}, {it.versions[1]}, {kind})'
    return text + (".array()" if it.array else "") + (f".tagged({it.tag})" if it.tagged else "")


def fields(struct: Struct) -> str:
    return f"&[{', '.join(field(struct, it) for it in struct.fields if it.versions)}]"


def schema(message: Message) -> str:
    assert message.valid and message.root, message.name
    flexible = f"Some({message.flexible[0]})" if message.flexible else "None"
    return f"Schema::new({message.valid[1]}, {flexible}, {fields(message.root)})"


def table(name: str, row: str, rows: Iterable[str]) -> str:
    return f"pub static {name}: &[{row}] = &[{', '.join(rows)}];\n"


def coordinator(name: str, messages: dict[str, Message]) -> str:
    """Type, key and value of each record."""
    values = {it.api_key: it for it in messages.values() if it.kind == "coordinator-value"}
    keys = [it for it in messages.values() if it.kind == "coordinator-key"]
    return table(name, "(i16, Schema, Schema)", (f"({it.api_key}, {schema(it)}, {schema(values[it.api_key])})" for it in keys))


def files(jars: dict[str, dict[str, Message]], version: str) -> dict[str, str]:
    single = [jars["kafka-clients"][name] for name in CONSUMER + CONTROL if name != "EndTxnMarker"]
    parts = [f"pub static {snake(it.name).upper()}: Schema = {schema(it)};\n" for it in single]
    metadata = (f'({it.api_key}, "{snake(it.name).upper()}", {schema(it)})' for it in jars["kafka-metadata"].values())
    parts.append(table("METADATA", "(i16, &str, Schema)", metadata))
    parts += [coordinator(name.upper(), jars[f"kafka-{name}-coordinator"]) for name in ("group", "transaction", "share")]
    return {"mod.rs": HEAD.format(version=version) + "\n".join(parts)}
