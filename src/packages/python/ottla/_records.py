"""Records as `records` returns them, and the fields in which `records` and `produce` send Python's values."""

import base64
import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, is_dataclass
from datetime import date, datetime, time
from decimal import Decimal
from enum import Enum
from functools import cached_property
from typing import Any, NamedTuple

Headers = Mapping[str, str | bytes | None] | Iterable[tuple[str, str | bytes | None]]


class Produced(NamedTuple):
    """Where `produce` has written its record."""

    partition: int
    offset: int


@dataclass(frozen=True, repr=False)
class Record:
    """A committed record. A missing key and a tombstone are None in every form. `timestamp` is in milliseconds."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    # All headers, in their order.
    raw_headers: list[tuple[str, bytes | None]]
    _key: Mapping[str, Any] | None
    _value: Mapping[str, Any] | None

    @cached_property
    def key(self) -> Any:
        """The key, decoded like `value`."""
        return self._decode("key", self._key)

    @cached_property
    def value(self) -> Any:
        """The value as its schema decodes it, or else a JSON object or array, or else text, or else bytes.

        A number with more digits than a float can hold is a Decimal. Raises ValueError if the bytes do not match the
        schema that they name, or name none although the subject TOPIC-value exists.
        """
        return self._decode("value", self._value)

    @property
    def key_bytes(self) -> bytes | None:
        return _bytes(self._key)

    @property
    def value_bytes(self) -> bytes | None:
        return _bytes(self._value)

    @property
    def key_text(self) -> str | None:
        return _text(self.key_bytes)

    @property
    def value_text(self) -> str | None:
        return _text(self.value_bytes)

    @property
    def key_schema_id(self) -> int | None:
        return self._key.get("schema_id") if self._key else None

    @property
    def value_schema_id(self) -> int | None:
        """The id of the registered schema that the value was written with, if there is one."""
        return self._value.get("schema_id") if self._value else None

    @property
    def headers(self) -> dict[str, str | None]:
        """The headers as text. If a name is repeated, this has its last value."""
        return {name: _text(value) for name, value in self.raw_headers}

    def __repr__(self) -> str:
        try:
            key, value = self.key, self.value
        except ValueError, RecursionError:
            key, value = self.key_bytes, self.value_bytes
        headers = f", headers={self.headers!r}" if self.raw_headers else ""
        return f"Record({self.topic}-{self.partition}@{self.offset}, key={key!r}, value={value!r}{headers})"

    def _decode(self, name: str, field: Mapping[str, Any] | None) -> Any:
        if field is None:
            return None
        if error := field.get("decode_error"):
            raise ValueError(f"the {name} of {self.topic}-{self.partition}@{self.offset} cannot be decoded: {error}")
        if "json" in field:
            return json.loads(field["json"], parse_float=_exact_number)
        content = base64.b64decode(field["base64"])
        try:
            return content.decode()
        except UnicodeDecodeError:
            return content


def record_of(topic: str, shown: Mapping[str, Any]) -> Record:
    headers = [(header["name"], _bytes(header["value"])) for header in shown["headers"]]
    return Record(topic, shown["partition"], shown["offset"], shown["timestamp"], headers, shown["key"], shown["value"])


def value_fields(name: str, value: object) -> dict[str, str]:
    """Returns the fields of a request for a key or a value."""
    value = _unwrapped(value)
    if value is None:
        return {}
    if isinstance(value, bytes | bytearray | memoryview):
        return {name: base64.b64encode(value).decode(), f"{name}_format": "base64"}
    if isinstance(value, str) or _is_uuid(value):
        return {name: value if isinstance(value, str) else str(value), f"{name}_format": "string"}
    return {name: _json(value, name), f"{name}_format": "json"}


def header_pairs(headers: Headers | None) -> list[tuple[str, object]] | None:
    if headers is None:
        return None
    pairs = headers.items() if isinstance(headers, Mapping) else headers
    return [(name, {"base64": base64.b64encode(it).decode()} if isinstance(it, bytes) else it) for name, it in pairs]


def epoch_milliseconds(timestamp: datetime | int | None) -> int | None:
    if not isinstance(timestamp, datetime):
        return timestamp
    # The milliseconds do not pass through a float, which could round them down.
    return int(timestamp.replace(microsecond=0).timestamp()) * 1000 + timestamp.microsecond // 1000


def _json(value: object, field: str) -> str:
    """Like json.dumps, which cannot write a Decimal as a number."""
    value = _unwrapped(value)
    if is_dataclass(value) and not isinstance(value, type):
        value = asdict(value)
    if isinstance(value, Mapping):
        members = ((str(_unwrapped(name)), it) for name, it in value.items())
        return "{" + ",".join(f"{_json(name, field)}:{_json(it, name)}" for name, it in members) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join(_json(it, field) for it in value) + "]"
    if isinstance(value, Decimal):
        return f"{value:f}"
    if isinstance(value, date | time):
        value = value.isoformat()
    elif _is_uuid(value):
        value = str(value)
    elif not isinstance(value, str | int | float | None):
        raise TypeError(
            f"the field {field} has the type {type(value).__name__}, which cannot be written as JSON: expected a "
            "string, number, date, time, UUID, enum, list, mapping or dataclass. Only a whole key or value can be bytes"
        )
    return json.dumps(value, ensure_ascii=False, allow_nan=False)


def _unwrapped(value: object) -> object:
    return value.value if isinstance(value, Enum) else value


def _is_uuid(value: object) -> bool:
    # The import is deferred so that it does not slow the startup of the `ottla` command.
    from uuid import UUID

    return isinstance(value, UUID)


def _exact_number(digits: str) -> float | Decimal:
    """Prefers a float, because Decimal("19.99") does not equal the 19.99 that a test would write."""
    number = float(digits)
    return number if Decimal(repr(number)) == Decimal(digits) else Decimal(digits)


def _bytes(field: Mapping[str, Any] | None) -> bytes | None:
    return None if field is None else base64.b64decode(field["base64"])


def _text(content: bytes | None) -> str | None:
    return None if content is None else content.decode(errors="replace")
