"""Names, records and schemas, drawn from a seed."""

import gzip
import json
import random
import struct
import time
from collections.abc import Sequence
from typing import Any, NamedTuple

from compat import process
from compat.bench_loads import varint

GZIP, TRANSACTIONAL = 1, 0x10
ORDER_SCHEMA = {
    "type": "record",
    "name": "Order",
    "fields": [
        {"name": name, "type": "long" if name in ("id", "cents") else "string"}
        for name in ("id", "cents", "status", "customer", "email", "note")
    ],
}


class ProducerId(NamedTuple):
    id: int = -1
    epoch: int = -1


NO_PRODUCER = ProducerId()


def word(dice: random.Random, letters: int = 7) -> str:
    return "".join(dice.choices("etaoinshrdlucmfw", k=letters))


def name(dice: random.Random) -> str:
    return f"{word(dice, dice.randint(4, 10))}-{word(dice, 12)}"


def order(dice: random.Random) -> dict[str, Any]:
    """Has 250 bytes as JSON."""
    return {
        "id": dice.randrange(10**8, 10**9),
        "cents": dice.randrange(10**4, 10**5),
        "status": dice.choice(["PAID", "OPEN", "SENT"]),
        "customer": f"{word(dice)} {word(dice)}",
        "email": f"{word(dice, 12)}@example.com",
        "note": " ".join(word(dice, 8) for _ in range(14)),
    }


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def orders(dice: random.Random, count: int) -> list[bytes]:
    return [compact(order(dice)).encode() for _ in range(count)]


def batch(
    values: Sequence[bytes], attributes: int = 0, producer: ProducerId = NO_PRODUCER, timestamp_ms: int = 0
) -> bytes:
    """Returns a batch without keys, by default with the current time. A producer's batch is the first of its epoch."""
    each = [
        b"\0\0" + varint(2 * at) + b"\1" + varint(2 * len(value)) + value + b"\0" for at, value in enumerate(values)
    ]
    records = b"".join(varint(2 * len(record)) + record for record in each)
    now_ms, sequence = timestamp_ms or int(time.time() * 1000), -1 if producer == NO_PRODUCER else 0
    body = struct.pack(">hiqqqhii", attributes, len(values) - 1, now_ms, now_ms, *producer, sequence, len(values))
    body += gzip.compress(records) if attributes & GZIP else records
    return struct.pack(">qiibI", 0, 9 + len(body), -1, 2, process.crc32c(body)) + body


def schema(kind: str, fields: Sequence[str]) -> dict[str, str]:
    """Returns a request body for the registry. The schema stays backward compatible when a field is appended."""
    if kind == "AVRO":
        listed = [{"name": field, "type": ["null", "string"], "default": None} for field in fields]
        text = compact({"type": "record", "name": "Event", "fields": listed})
    elif kind == "JSON":
        properties = {field: {"type": "string"} for field in fields}
        text = compact({"type": "object", "additionalProperties": False, "properties": properties})
    else:
        lines = "".join(f"  string {field} = {number};\n" for number, field in enumerate(fields, 1))
        text = f'syntax = "proto3";\nmessage Event {{\n{lines}}}\n'
    return {"schemaType": kind, "schema": text}


def field_names(dice: random.Random, count: int) -> list[str]:
    return [f"{word(dice)}{number}" for number in range(count)]
