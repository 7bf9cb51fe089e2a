"""Kafka Connect's JsonConverter writes the source's records, and must read the masked ones without loss."""

import base64
import json
import re
import struct
import subprocess
from collections.abc import Callable
from datetime import datetime, time
from decimal import Decimal
from typing import Any
from uuid import UUID

from compat import clients, first_use
from compat.harness import same
from compat.support.reader import TIMEOUT, Client

from .test_mask_topics import EMAIL, OwnSource, says

CONNECT, TIME, DATA = "org.apache.kafka.connect.data.", "io.debezium.time.", "io.debezium.data."


def of(kind, name=None, **parameters):
    return {"type": kind, "name": name, "parameters": parameters}


def fields(name, /, **kinds):
    return of("struct", name) | {"fields": [kind | {"field": field} for field, kind in kinds.items()]}


def mapping(keys, values):
    return {"type": "map", "keys": of(keys), "values": of(values)}


def encoded(data):
    return base64.b64encode(data).decode()


def point(x, y):
    return {"x": x, "y": y, "wkb": encoded(struct.pack("<BIdd", 1, 1, x, y)), "srid": 4326}


def decimal(unscaled, scale):
    def has_same_form(masked):
        sign, digits, exponent = Decimal(masked).as_tuple()
        return (sign, len(digits), exponent) == (unscaled < 0, len(str(abs(unscaled))), -scale)

    schema = of("bytes", CONNECT + "Decimal", scale=str(scale))
    return schema, encoded(unscaled.to_bytes(16, signed=True)), has_same_form


def seconds(end, per_second):
    return lambda it: 0 <= it < end * per_second and it % per_second == 0


# A schema, a value, and what its replacement must satisfy.
COLUMNS: dict[str, tuple[Any, Any, Callable[[Any], object]]] = {
    "name": (of("string"), EMAIL, lambda it: it.endswith("@example.com")),
    "iso3166": (of("int8"), 127, lambda it: 100 <= it < 2**7),
    "short": (of("int16"), -(2**15), lambda it: -(2**15) <= it <= -10_000),
    "int": (of("int32"), 2**31 - 1, lambda it: 10**9 <= it < 2**31),
    "long": (of("int64"), 2**63 - 1, lambda it: 10**18 <= it < 2**63),
    "float": (of("float"), 12.5, lambda it: 10 <= it < 100),
    "flag": (of("boolean"), True, lambda it: it is False),
    "binary": (of("bytes"), encoded(b"\xff\0\1\2\3"), lambda it: len(base64.b64decode(it)) == 5),
    "balance": decimal(12340, 2),
    "widest": decimal(1 - 10**38, 10),
    "tiny": decimal(120, 12),
    "rounded": decimal(123, -2),
    "born": (of("int32", CONNECT + "Date"), -7000, lambda it: 0 <= it <= 24_855),
    "time": (of("int32", CONNECT + "Time"), 86_399_999, seconds(86_400, 1000)),
    "seen": (of("int64", CONNECT + "Timestamp"), 1_772_366_400_123, seconds(2**31, 1000)),
    "microtime": (of("int64", TIME + "MicroTime"), 86_399_999_999, seconds(86_400, 10**6)),
    "nanos": (of("int64", TIME + "NanoTimestamp"), 2**63 - 1, seconds(2**31, 10**9)),
    "zoned": (of("string", TIME + "ZonedTimestamp"), "2026-03-01T12:00:00.123456Z", datetime.fromisoformat),
    "zonedtime": (of("string", TIME + "ZonedTime"), "12:00:00Z", time.fromisoformat),
    "year": (of("int32", TIME + "Year"), 1984, lambda it: 1901 <= it <= 2155),
    "interval": (of("string", TIME + "Interval"), "P1Y-2DT6.78S", re.compile(r"P\dY-\dDT\d\.\d\dS").fullmatch),
    "enum": (of("string", DATA + "Enum", allowed="a\\,b,c"), "c", lambda it: it == "a,b"),
    "bits": (of("bytes", DATA + "Bits", length="9"), encoded(b"\xff\1"), lambda it: base64.b64decode(it)[1] < 2),
    "uuid": (of("string", DATA + "Uuid"), "123e4567-e89b-12d3-a456-426614174000", UUID),
    "json": (of("string", DATA + "Json"), json.dumps({"to": EMAIL}), lambda it: list(json.loads(it)) == ["to"]),
    "scalar": (of("string", DATA + "Json"), "true", lambda it: it == "false"),
    "xml": (of("string", DATA + "Xml"), "<a>Ann</a>", re.compile(r"<masked>\w+</masked>").fullmatch),
    "list": ({"type": "array", "items": of("int8")}, [101, 102], lambda it: len(set(it)) == 2),
    "map": (mapping("string", "int8"), {"Ann": 120}, lambda it: len(it) == 1 and "Ann" not in it),
    "pairs": (mapping("int8", "int16"), [[120, 32_000]], lambda it: it[0][0] != 120 and it[0][1] != 32_000),
    "variable": (
        fields(DATA + "VariableScaleDecimal", scale=of("int32"), value=of("bytes")),
        {"scale": 2, "value": encoded((12345).to_bytes(2))},
        lambda it: it["scale"] == 2 and 10**4 <= int.from_bytes(base64.b64decode(it["value"]), signed=True) < 10**5,
    ),
    "point": (
        fields(DATA + "geometry.Point", x=of("double"), y=of("double"), wkb=of("bytes"), srid=of("int32")),
        point(14.42, 50.08),
        lambda it: it == point(0, 0),
    ),
    "sparse": (
        fields(DATA + "SparseDoubleVector", dimensions=of("int16"), vector=mapping("int16", "double")),
        {"dimensions": 3, "vector": [[2, 1.5]]},
        lambda it: (it["dimensions"], it["vector"][0][0]) == (3, 2),
    ),
}


def converted(records):
    """Returns each record as JsonConverter writes it after reading it: with decimals in base64, and as numbers."""
    command = first_use.java(clients.CLIENTS / "java" / "ConnectJson.java")
    lines = subprocess.check_output(command, input=b"\n".join(records), timeout=TIMEOUT.seconds).splitlines()
    return list(zip(lines[::2], lines[1::2], strict=True))


def payload(record):
    return json.loads(record, parse_float=Decimal)["payload"]


def test_schemas_stay_intact_and_values_within_their_types(stage):
    row = fields("shop.Value", **{name: column[0] for name, column in COLUMNS.items()})
    after = {name: column[1] for name, column in COLUMNS.items()}
    value = {"schema": fields("shop.Envelope", after=row, op=of("string")), "payload": {"after": after, "op": "c"}}
    key = {"schema": fields("shop.Key", id=of("int32")), "payload": {"id": after["int"]}}
    keys, values = converted([json.dumps(each).encode() for each in (key, value)])
    source = OwnSource(stage, {"customers": [{"key": keys[0], "value": each} for each in values]})
    masks = "--mask name --mask after --mask to --mask @key"
    copy = source.copy(masks, source.proposal(masks))
    says(copy, "to fit int8, int16 or Year")
    same(copy.containing(EMAIL), [])

    binary, numeric = Client(stage.load(copy).bootstrap).records("customers")
    masked = [binary.key, binary.value, numeric.value]
    schemas = [each.partition(b'"payload"')[0] for each in (keys[0], *values)]
    assert all(each and each.startswith(schema) for each, schema in zip(masked, schemas, strict=True)), masked
    of_key, of_binary, of_numeric = converted(masked)
    # The converter silently truncates a number that exceeds its type, so it would write another one.
    same([of_key[0], of_binary[0], of_numeric[0]], [binary.key, binary.value, binary.value])
    before, found = payload(values[1])["after"], payload(of_binary[1])["after"]
    same({name: it for name, it in found.items() if it == before[name] or not COLUMNS[name][2](it)}, {})
    same((payload(binary.key), payload(binary.value)["op"]), ({"id": found["int"]}, "c"))


def test_names_that_are_data_are_masked_in_the_schema_too(stage):
    def document(address):
        """Is what a connector writes that infers each record's schema from a JSON document."""
        roles = fields(f"roles_{address}", **{address: of("string")})
        return json.dumps({"schema": fields("Document", roles=roles), "payload": {"roles": {address: "editor"}}})

    addresses = [f"user{n}@corp.test" for n in range(10)]
    values = [value for value, _ in converted([document(it).encode() for it in addresses])]
    source = OwnSource(stage, {"documents": [{"value": it} for it in values]})
    same(source.proposal("--mask-all"), "--keep-names Document roles")
    for line in ("--mask-all --keep-names Document roles", "--mask roles"):
        copy = source.copy(line).succeeds()
        same(copy.containing("@corp.test"), [])
        masked = [it.value for it in Client(stage.load(copy).bootstrap).records("documents")]
        # The converter would drop a member that the schema does not have.
        same([value for value, _ in converted(masked)], masked)
