"""Random pairs of JSON Schemas that differ by a few changes, and documents that a schema is likely to accept.

Names, numbers and strings come from short lists, so that documents often hit the edges of both schemas. The numbers are
exact as floats, because Python's validator calculates with those.
"""

import copy
import random
from collections.abc import Iterator
from typing import Any

Json = Any

DRAFTS = {
    4: "http://json-schema.org/draft-04/schema#",
    6: "http://json-schema.org/draft-06/schema#",
    7: "http://json-schema.org/draft-07/schema#",
    2019: "https://json-schema.org/draft/2019-09/schema",
    2020: "https://json-schema.org/draft/2020-12/schema",
}
NAMES = ["a", "b", "ab", "c1", "é"]
PATTERNS = ["^a", "b$", "^c[0-9]", "^a?b", "^(?!a)"]
NUMBERS = [-1, 0, 0.5, 1, 1.5, 2, 3, 4, 6]
STRINGS = ["", "abc", "bbbb", *NAMES]
CONSTANTS = [None, True, False, 0, 1, 1.5, 4, "a", "ab", "c1", [], [2], {}, {"a": 2}]
TYPES = ["object", "array", "string", "number", "integer", "boolean", "null"]
DEFINITIONS = ["d0", "d1"]

SINGLE = ["additionalProperties", "unevaluatedProperties", "propertyNames", "items", "additionalItems"]
SINGLE += ["unevaluatedItems", "contains", "not", "if", "then", "else"]
LISTS = ["allOf", "anyOf", "oneOf", "items", "prefixItems"]
MAPS = ["properties", "patternProperties", "dependencies", "dependentSchemas", "definitions"]
IN_PLACE = ["allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependencies", "dependentSchemas"]

# A keyword that is named several times is chosen more often.
OF_NUMBERS = "minimum maximum exclusiveMinimum exclusiveMaximum multipleOf"
KEYWORDS = {
    "object": "properties " * 6
    + "required additionalProperties " * 3
    + "patternProperties patternProperties minProperties maxProperties propertyNames dependencies "
    + "dependentRequired dependentSchemas unevaluatedProperties",
    "array": "items items tuple tuple additionalItems minItems maxItems uniqueItems contains contains minContains "
    + "maxContains unevaluatedItems",
    "string": "minLength maxLength pattern",
    "number": OF_NUMBERS,
    "integer": OF_NUMBERS,
}
OF_ANY_TYPE = "type type enum const default default allOf anyOf anyOf oneOf oneOf not if then else $ref $ref"


def children(schema: Json) -> Iterator[tuple[str, Json]]:
    """Returns the direct subschemas that are objects, each with its keyword."""
    for keyword, value in schema.items():
        if keyword in MAPS:
            found = list(value.values())
        elif keyword in LISTS and isinstance(value, list):
            found = value
        else:
            found = [value] if keyword in SINGLE else []
        yield from ((keyword, child) for child in found if isinstance(child, dict))


class Pairs:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.draft = 7

    def pair(self) -> Json:
        self.draft = self.random.choice([4, 6, 7, 7, 2019, 2020, 2020])
        first = self.schema(self.random.choice([1, 2, 2, 3]), may_refer=True)
        if "$ref" in str(first):
            first["definitions"] = {name: self.schema(2, may_refer=False) for name in DEFINITIONS}
        second = copy.deepcopy(first)
        for _ in range(self.random.choice([1, 1, 2, 3])):
            self.change(*self.random.choice(list(self.places(second, may_refer=True))))
        for schema in (first, second):
            schema["$schema"] = DRAFTS[self.draft]
            if "$ref" in str(schema):
                schema.setdefault("definitions", {name: {"type": "object"} for name in DEFINITIONS})
        reader, writer = self.random.sample([first, second], 2)
        return {"reader": reader, "writer": writer}

    def schema(self, depth: int, may_refer: bool) -> Json:
        """Generates a random schema. `may_refer` is false where a `$ref` could make a validator loop forever."""
        kind = self.random.choice(TYPES + ["object"] * 5 + ["array"] * 2 if depth > 0 else TYPES[2:])
        schema = {"type": kind} if self.random.random() < 0.7 else {}
        for _ in range(self.random.randint(1, 4) if depth > 0 else self.random.randint(0, 1)):
            self.add(schema, kind, depth, may_refer)
        return schema

    def add(self, schema: Json, kind: str, depth: int, may_refer: bool) -> None:
        is_general = kind not in KEYWORDS or self.random.random() < 0.3
        keyword = self.random.choice((OF_ANY_TYPE if is_general else KEYWORDS[kind]).split())
        if keyword == "tuple":
            items = [self.schema(depth - 1, True) for _ in range(self.random.randint(1, 2))]
            schema["prefixItems" if self.draft == 2020 else "items"] = items
        elif keyword.startswith("exclusive") and self.draft == 4:
            schema[keyword] = self.random.random() < 0.7
            schema.setdefault(keyword.removeprefix("exclusive").lower(), 1)
        elif (keyword != "$ref" or may_refer) and (keyword not in IN_PLACE or depth > 0):
            schema[keyword] = self.value(keyword, depth, may_refer)
            if keyword == "if":
                schema[self.random.choice(["then", "else"])] = self.schema(depth - 1, may_refer)

    def value(self, keyword: str, depth: int, may_refer: bool) -> Json:
        choice, sample = self.random.choice, self.random.sample
        few = self.random.randint(1, 3)

        def inner() -> Json:
            return self.schema(
                choice([depth - 1, depth - 1, 1 if depth > 0 else 0]), may_refer or keyword not in IN_PLACE
            )

        match keyword:
            case "type":
                return choice(TYPES) if few == 1 else sample(TYPES, few)
            case "enum":
                return sample(CONSTANTS, few + 1)
            case "const" | "default":
                return choice(CONSTANTS)
            case "$ref":
                return f"#/definitions/{choice(DEFINITIONS)}"
            case "pattern":
                return choice(PATTERNS)
            case "multipleOf":
                return choice([0.5, 1, 1.5, 2, 3, 4])
            case "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum":
                return choice(NUMBERS)
            case "uniqueItems":
                return few > 1
            case "required":
                return sample(NAMES, choice([1, 1, 2]))
            case "allOf" | "anyOf" | "oneOf":
                return [inner() for _ in range(few)]
            case "properties":
                return {name: inner() for name in sample(NAMES, few)}
            case "patternProperties":
                return {pattern: inner() for pattern in sample(PATTERNS, choice([1, 2]))}
            case "dependencies" | "dependentRequired" | "dependentSchemas":
                are_names = keyword == "dependentRequired" or (keyword == "dependencies" and few > 1)
                return {choice(NAMES): sample(NAMES, choice([1, 2])) if are_names else inner()}
            case "additionalProperties" | "additionalItems" | "unevaluatedProperties" | "unevaluatedItems":
                return choice([False, False, False, True, inner(), inner()])
            case _:
                return inner() if keyword in SINGLE else self.random.randint(0, 3)

    def places(self, schema: Json, may_refer: bool) -> Iterator[tuple[Json, bool]]:
        yield schema, may_refer
        for keyword, child in children(schema):
            yield from self.places(child, keyword != "definitions" and (may_refer or keyword not in IN_PLACE))

    def change(self, schema: Json, may_refer: bool) -> None:
        keywords = [keyword for keyword in schema if keyword != "definitions"]
        kind = schema["type"] if isinstance(schema.get("type"), str) else self.random.choice(TYPES)
        how = self.random.choice(["add", "drop", "wrap", "vary", "vary", "vary"]) if keywords else "add"
        if "properties" in schema and self.random.random() < 0.2:
            name = self.random.choice(list(schema["properties"]))
            schema["properties"][name]["default"] = 1
            schema["required"] = sorted({name, *schema.get("required", [])})
        elif how == "add":
            self.add(schema, kind, 1, may_refer)
        elif how == "wrap":
            branches = [{keyword: schema.pop(keyword) for keyword in keywords}, self.schema(1, may_refer)]
            schema[self.random.choice(["allOf", "anyOf", "oneOf"])] = self.random.sample(branches, 2)
        elif how == "drop":
            del schema[self.random.choice(keywords)]
        else:
            self.vary(schema, self.random.choice(keywords), may_refer)

    def vary(self, schema: Json, keyword: str, may_refer: bool) -> None:
        """Mutates one keyword: a list or map gains or loses an entry, and any other keyword gets a new value."""
        old = schema[keyword]
        if keyword in LISTS and isinstance(old, list):
            if len(old) > 1 and self.random.random() < 0.3:
                del old[self.random.randrange(len(old))]
            else:
                old.insert(self.random.choice([0, len(old), len(old)]), self.schema(1, may_refer))
        elif keyword in ("enum", "required"):
            old += [value for value in self.value(keyword, 0, may_refer)[:1] if value not in old]
        elif keyword in MAPS:
            old.update([self.value(keyword, 1, may_refer).popitem()])
        elif keyword.startswith("exclusive") and self.draft == 4:
            schema[keyword] = not old
        else:
            schema[keyword] = self.value(keyword, 1, may_refer)


class Documents:
    """Generates documents that roughly follow a schema. A validator decides which of them are valid."""

    def __init__(self, root: Json, seed: int) -> None:
        self.root, self.random = root, random.Random(seed)

    def document(self, schema: Json, depth: int = 3) -> Json:
        schema, choice = self.merged(schema), self.random.choice
        if "const" in schema and self.random.random() < 0.8:
            return schema["const"]
        if "enum" in schema:
            return choice(schema["enum"])
        kinds = schema.get("type", [*TYPES, "object", "object", "array"])
        match kinds if isinstance(kinds, str) else choice(kinds):
            case "object" if depth > 0:
                properties = schema.get("properties", {})
                names = [name for name in [*NAMES, "z"] if self.random.random() < (0.6 if name in properties else 0.15)]
                other = choice([schema.get("additionalProperties"), *schema.get("patternProperties", {}).values()])
                names += schema.get("required", [])
                return {name: self.document(properties.get(name, other), depth - 1) for name in names}
            case "array" if depth > 0:
                items = schema.get("items")
                first, rest = (items, schema.get("additionalItems")) if isinstance(items, list) else ([], items)
                schemas = schema.get("prefixItems", first) + [rest, choice([rest, schema.get("contains")]), rest, rest]
                return [self.document(item, depth - 1) for item in schemas[: self.random.randint(0, 4)]]
            case "string":
                return choice(STRINGS)
            case "number":
                return choice([*NUMBERS, -2, 7.25])
            case "integer":
                return self.random.randint(-2, 7)
            case "boolean":
                return choice([True, False])
            case "null":
                return None
            case _:
                return choice([[], {}])

    def merged(self, schema: Json) -> Json:
        """Merges into a schema the keywords of its parts, and of one branch of each union."""
        if not isinstance(schema, dict):
            return {}
        parts = [self.random.choice(schema[keyword]) for keyword in ("anyOf", "oneOf") if keyword in schema]
        parts += schema.get("allOf", [])
        if "$ref" in schema:
            parts.append(self.root["definitions"][schema["$ref"].rpartition("/")[2]])
        merged = dict(schema)
        for part in map(self.merged, parts):
            properties = {**merged.get("properties", {}), **part.get("properties", {})}
            required = merged.get("required", []) + part.get("required", [])
            merged = {**merged, **part, "properties": properties, "required": required}
        return merged
