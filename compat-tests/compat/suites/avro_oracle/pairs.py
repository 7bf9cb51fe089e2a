"""Generates seeded pairs of Avro schemas: a random one, and a copy with a few changes, some of them invalid."""

import json
import random
from collections.abc import Iterator
from typing import Any

Json = Any
PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]
# The list is short so that names often collide.
NAMES = [*"ABCDEFGHIJKLMNOPQRSTUVW", "Größe", "_x1", "record"]
NAMESPACES = ["a", "a", "a.b", "c", "my-shop", ""]
FIELDS = [*"abcdefg", "type"]
SYMBOLS = [*"VWXYZ"]
LOGICAL = {
    "int": ["date", "time-millis", "timestamp-millis"],
    "long": ["time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos", "local-timestamp-micros"],
    "bytes": ["decimal"],
    "fixed": ["decimal", "uuid", "duration"],
    "string": ["uuid", "unknown"],
}
# A value between < and > is written to the JSON text without quotes, which preserves the spelling of a number.
VALUES: list[Json] = [
    *(None, True, 0, -1, 2**40, 0.1, "", "x", "NaN", "1.50", '"\\/\b\x1f\x7f é😀', [], {}, {"b": [1, None], "a": 2.5}),
    *(
        "<-0>",
        "<-0.0>",
        "<1e7>",
        "<9999999.0>",
        "<0.0010>",
        "<1E-4>",
        "<1e999>",
        "<4.9e-324>",
        "<1.7976931348623157e308>",
    ),
]
FAULTS: list[Json] = [
    None,
    1,
    -1,
    1.5,
    "",
    "9a",
    "a-b",
    "a.",
    "int",
    "Gone",
    [],
    [1],
    [[]],
    {},
    ["V", "V"],
    "<01>",
    "<1.>",
]
KEYS = ["type", "name", "fields", "symbols", "items", "values", "size", "aliases", "default", "order", "doc"]


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.used: list[str] = []

    def pair(self) -> dict[str, Json]:
        self.used = []
        references = [self.named("", 1) for _ in range(self.random.choice([0, 0, 0, 1, 2]))]
        old = [*references, self.named("", 3, "record") if self.chance(0.8) else self.any("", 3)]
        new = json.loads(json.dumps(old))
        for _ in range(self.random.choice([1, 1, 2, 3])):
            self.change(new)
        reader, writer = self.random.sample([old, new], 2)
        return {"reader": self.given(reader), "writer": self.given(writer)}

    def given(self, schemas: list[Json]) -> dict[str, Json]:
        *references, text = (json.dumps(s).replace('"<', "").replace('>"', "") for s in schemas)
        if self.chance(0.02):
            text = self.random.choice([f"/* a */ // b\n{text}\n", f"{text} x", text[:-1], text.replace(",", ",/**/")])
        return {"text": text, "references": references}

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def any(self, namespace: str, depth: int) -> Json:
        roll = self.random.random()
        if roll < 0.14 and self.used:
            name = self.random.choice(self.used)
            if "." in name or not namespace or self.chance(0.1):
                name = name.removeprefix(f"{namespace}.") if self.chance(0.5) else name
                return {"type": name} if self.chance(0.05) else name
        if roll < 0.45 or depth <= 0:
            name = self.random.choice(PRIMITIVES)
            return self.decorated({"type": name}) if self.chance(0.3) else name
        if roll < 0.57:
            kind, key = self.random.choice([("array", "items"), ("map", "values")])
            return self.decorated({"type": kind, key: self.any(namespace, depth - 1)})
        return self.union(namespace, depth) if roll < 0.77 else self.named(namespace, depth)

    def union(self, namespace: str, depth: int) -> Json:
        branches: dict[str, Json] = {"null": "null"} if self.chance(0.5) else {}
        for _ in range(self.random.choice([0, 1, 1, 1, 2, 2, 3])):
            branch = self.any(namespace, depth - 1)
            for one in branch if isinstance(branch, list) else [branch]:
                branches.setdefault(one if isinstance(one, str) else one.get("name", one["type"]), one)
        if self.chance(0.02):
            wide = f"wide{self.random.randrange(1000)}"
            branches |= {
                f"{wide}.{name}": {"type": "fixed", "name": f"{wide}.{name}", "size": 1} for name in NAMES[:18]
            }
        return list(branches.values())

    def named(self, namespace: str, depth: int, kind: str = "") -> Json:
        kind = kind or self.random.choice(["record"] * 6 + ["enum", "enum", "fixed", "fixed", "error"])
        simple = self.random.choice(NAMES)
        schema: Json = {"type": kind, "name": simple}
        if self.chance(0.3 if namespace else 0.7):
            namespace = self.random.choice(NAMESPACES)
            schema |= {"namespace": namespace} if self.chance(0.6) else {"name": f"{namespace}.{simple}"}
        full = f"{namespace}.{simple}".removeprefix(".")
        if full in self.used and self.chance(0.9):
            return self.named(namespace, depth, kind)
        self.used.append(full)
        if kind == "enum":
            schema["symbols"] = self.random.sample(SYMBOLS, self.random.randint(1, 4))
            if self.chance(0.3):
                schema["default"] = schema["symbols"][0]
        elif kind == "fixed":
            schema["size"] = self.random.choice([0, 1, 4, 12, 16])
        else:
            names = self.random.sample(FIELDS, self.random.randint(0, 4))
            schema["fields"] = [self.field(name, namespace, depth - 1) for name in names]
        if self.chance(0.15):
            prefixes = ["", "", "a.", "c.", "."]
            schema["aliases"] = [self.random.choice(prefixes) + name for name in self.random.choices(NAMES, k=2)]
        return self.decorated(schema)

    def field(self, name: str, namespace: str, depth: int) -> Json:
        field = {"name": name, "type": self.any(namespace, depth)}
        if self.chance(0.3):
            is_number = field["type"] in ("float", "double") and self.chance(0.9)
            field["default"] = self.random.choice([1, 2.5, "NaN", "-Infinity", " 1e3f"] if is_number else VALUES)
        if self.chance(0.05):
            field["order"] = self.random.choice(["ascending", "descending", "IGNORE"])
        if self.chance(0.05):
            field["aliases"] = self.random.choices([*FIELDS, *"stuvwxyz"], k=self.random.randint(0, 2))
        if self.chance(0.03):
            field["big"] = -(10**30)
        return self.decorated(field)

    def decorated(self, schema: Json) -> Json:
        if self.chance(0.1):
            schema[self.random.choice(["doc", "z", "java-class"])] = self.random.choice(VALUES)
        if isinstance(schema["type"], str) and schema["type"] in LOGICAL and self.chance(0.6):
            schema["logicalType"] = self.random.choice(LOGICAL[schema["type"]])
            if schema["logicalType"] == "decimal":
                schema |= {"scale": self.random.randint(0, 3), "precision": self.random.choice([0, 2, 3, 9, 10])}
        return dict(self.random.sample(list(schema.items()), len(schema))) if self.chance(0.2) else schema

    def change(self, schemas: list[Json]) -> None:
        places = list(places_of_types(schemas, range(len(schemas))))
        holder, key = self.random.choice(places)
        schema, roll = holder[key], self.random.random()
        if roll < 0.06:
            other, at = self.random.choice(places)
            holder[key] = json.loads(json.dumps(other[at]))
        elif roll < 0.12:
            holder[key] = self.any("", 1)
        elif roll < 0.2 and not isinstance(schema, list) and (holder is schemas or isinstance(holder, dict)):
            holder[key] = [schema, self.random.choice(PRIMITIVES)]
        elif isinstance(schema, list):
            self.change_list(schema, self.any("", 1))
        elif isinstance(schema, dict):
            self.change_object(schema)
        else:
            holder[key] = self.random.choice(PRIMITIVES)

    def change_list(self, items: list[Json], new: Json) -> None:
        roll = self.random.random()
        if roll < 0.4 and items:
            items.pop(self.random.randrange(len(items)))
        elif roll < 0.6:
            self.random.shuffle(items)
        else:
            items.insert(self.random.randint(0, len(items)), new)

    def change_object(self, schema: Json) -> None:
        roll = self.random.random()
        fields = schema.get("fields") if isinstance(schema.get("fields"), list) else None
        some = self.random.choice(fields) if fields and self.chance(0.6) else schema
        some = some if isinstance(some, dict) else schema
        if roll < 0.08:
            some[self.random.choice(KEYS)] = self.random.choice(FAULTS)
        elif roll < 0.12:
            some.pop(self.random.choice(KEYS), None)
        elif roll < 0.4 and "name" in some:
            if self.chance(0.6):
                some["aliases"] = [some["name"]]
            some["name"] = self.random.choice(NAMES if some is schema else [*"stuvwxyz"])
        elif roll < 0.46:
            schema["namespace"] = self.random.choice(NAMESPACES)
        elif fields is not None:
            self.change_list(fields, self.field(self.random.choice([*"astuvwxyz"]), "", 1))
        elif isinstance(schema.get("symbols"), list):
            self.change_list(schema["symbols"], self.random.choice([*"STUV"]))
        elif "size" in schema:
            schema["size"] = self.random.choice([1, 4, 16])
        elif schema.get("type") in PRIMITIVES:
            schema["type"] = self.random.choice(PRIMITIVES)


def places_of_types(holder: Json, keys: Json) -> Iterator[tuple[Json, Json]]:
    for key in keys:
        yield holder, key
        schema = holder[key]
        if isinstance(schema, list):
            yield from places_of_types(schema, range(len(schema)))
        elif isinstance(schema, dict):
            yield from places_of_types(schema, [inner for inner in ("items", "values") if inner in schema])
            for field in schema["fields"] if isinstance(schema.get("fields"), list) else []:
                if isinstance(field, dict) and "type" in field:
                    yield from places_of_types(field, ["type"])
