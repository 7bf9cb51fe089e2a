"""Encodes and decodes any of Kafka's messages, by the schemas in its client jar. Fields have the schemas' names.

Tagged fields are neither written nor returned.
"""

import functools
import struct
from typing import Any

from compat import cache
from compat.bench_loads import varint
from compat.support.response import Response
from generator import schema

Fields = dict[str, Any]
NUMBERS = {"bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "int64": "q", "float64": "d"}
UUID_BYTES = 16


@functools.cache
def messages() -> dict[str, schema.Message]:
    jar = next(jar for jar in cache.kafka_jars() if jar.name.startswith("kafka-clients-"))
    return dict(schema.load(jar, "common/message/"))


def newest_version(api: str) -> int:
    request = messages()[f"{api}Request"]
    assert request.valid
    return int(request.valid[1] - request.unstable_latest)


class Codec:
    """One version of one message."""

    def __init__(self, name: str, version: int) -> None:
        self.message, self.version = messages()[name], version
        self.is_flexible = self.is_in(self.message.flexible)
        self.fields = {
            each.name: {it.name: it for it in each.fields if self.is_in(it.versions) and not self.is_in(it.tagged)}
            for each in self.message.structs
        }

    def is_in(self, versions: tuple[int, ...] | None) -> bool:
        return versions is not None and versions[0] <= self.version <= versions[1]

    def encode(self, values: Fields) -> bytes:
        return self.write_struct(self.message.name, values)

    def write_struct(self, name: str, values: Fields) -> bytes:
        fields = self.fields[name]
        if unknown := values.keys() - fields.keys():
            raise ValueError(f"version {self.version} of {name} has no field {', '.join(unknown)}")
        written = (self.write_field(it, values[key] if key in values else default_of(it)) for key, it in fields.items())
        return b"".join(written) + b"\0" * self.is_flexible

    def write_field(self, field: schema.Field, value: Any) -> bytes:
        if field.array:
            return self.write_length(value, "i") + b"".join(self.write_value(field, item) for item in value or [])
        if field.struct and self.is_in(field.nullable):
            return b"\xff" if value is None else b"\1" + self.write_value(field, value)
        return self.write_value(field, value)

    def write_value(self, field: schema.Field, value: Any) -> bytes:
        if field.struct:
            return self.write_struct(field.type, value)
        if field.type in NUMBERS:
            return struct.pack(f">{NUMBERS[field.type]}", value)
        if field.type == "uuid":
            return bytes(value)
        data = value.encode() if isinstance(value, str) else value
        return self.write_length(data, "h" if field.type == "string" else "i") + (data or b"")

    def write_length(self, value: Any, layout: str) -> bytes:
        length = -1 if value is None else len(value)
        return varint(length + 1) if self.is_flexible else struct.pack(f">{layout}", length)

    def decode(self, source: Response) -> Fields:
        values = self.read_struct(self.message.name, source)
        if source.at != len(source.data):
            raise ValueError(f"{len(source.data) - source.at} bytes follow {self.message.name}")
        return values

    def read_struct(self, name: str, source: Response) -> Fields:
        values = {key: self.read_field(field, source) for key, field in self.fields[name].items()}
        if self.is_flexible:
            source.tags()
        return values

    def read_field(self, field: schema.Field, source: Response) -> Any:
        if field.array:
            length = self.read_length(source, "i")
            return None if length < 0 else [self.read_value(field, source) for _ in range(length)]
        if field.struct and self.is_in(field.nullable) and source.numbers("b")[0] < 0:
            return None
        return self.read_value(field, source)

    def read_value(self, field: schema.Field, source: Response) -> Any:
        if field.struct:
            return self.read_struct(field.type, source)
        if field.type in NUMBERS:
            return source.numbers(NUMBERS[field.type])[0]
        if field.type == "uuid":
            return source.take(UUID_BYTES)
        if (length := self.read_length(source, "h" if field.type == "string" else "i")) < 0:
            return None
        return source.take(length).decode() if field.type == "string" else source.take(length)

    def read_length(self, source: Response, layout: str) -> int:
        return source.varint() - 1 if self.is_flexible else source.numbers(layout)[0]


@functools.cache
def codec(name: str, version: int) -> Codec:
    return Codec(name, version)


def default_of(field: schema.Field) -> Any:
    if field.default == "null":
        return None
    if field.array:
        return []
    if field.struct:
        return {}
    if field.type == "bool":
        return field.default == "true"
    if field.type in NUMBERS:
        return int(field.default or "0", 0)
    return bytes(UUID_BYTES) if field.type == "uuid" else field.default or ""
