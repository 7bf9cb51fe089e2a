"""Looks for a document that the writer accepts and the reader rejects. It needs Python's `jsonschema`.

Each line of the input has a `reader` and a `writer`. Each line of the output has how many documents were `valid` for
the writer, and for each cause of rejection one such document.
"""

import copy
import json
import sys

from jsonschema.validators import validator_for

from .pairs import Documents, Json, children

DOCUMENTS = 30
# Confluent's rules that allow a reader to reject a writer's document.
DEFAULT = "a required property has a default"
OVERLAP = "two branches of a oneOf match"
BOTH = "both of these"
UNEXPLAINED = "unexplained"
EXCEPTIONS = {DEFAULT: [DEFAULT], OVERLAP: [OVERLAP], BOTH: [DEFAULT, OVERLAP]}


def judge(reader: Json, writer: Json, seed: int) -> Json:
    documents = Documents(writer, seed)
    different = {json.dumps(documents.document(writer)): None for _ in range(DOCUMENTS)}
    valid = list(filter(validator(writer).is_valid, map(json.loads, different)))
    strict = validator(reader)
    refused = [document for document in valid if not strict.is_valid(document)]
    excusing = {cause: validator(relaxed(reader, rules)) for cause, rules in EXCEPTIONS.items()} if refused else {}
    causes = {
        next((cause for cause, other in excusing.items() if other.is_valid(document)), UNEXPLAINED): document
        for document in refused
    }
    return {"valid": len(valid), "refused": causes}


def validator(schema: Json) -> Json:
    return validator_for(schema)(schema)


def relaxed(root: Json, rules: list[str]) -> Json:
    """Relaxes the reader by these rules, except where a more permissive subschema could reject more documents."""

    def exact(schema: Json) -> Json:
        return json.loads(json.dumps(schema).replace("#/definitions/", "#/exact/"))

    def has_default(schema: Json) -> bool:
        parts = schema.get("allOf", [])
        if "$ref" in schema:
            parts = [*parts, root["definitions"][schema["$ref"].rpartition("/")[2]]]
        return "default" in schema or any(map(has_default, parts))

    def relax(schema: Json) -> None:
        if DEFAULT in rules and "required" in schema:
            properties = schema.get("properties", {})
            schema["required"] = [name for name in schema["required"] if not has_default(properties.get(name, {}))]
        for keyword, child in list(children(schema)):
            if keyword in ("not", "if") or (keyword == "contains" and "maxContains" in schema and counts_contained):
                schema[keyword] = exact(child)
            else:
                relax(child)
        if OVERLAP in rules and "oneOf" in schema:
            schema.setdefault("allOf", []).append({"anyOf": schema.pop("oneOf")})

    counts_contained = "draft-0" not in root["$schema"]
    result = copy.deepcopy(root)
    relax(result)
    return {**result, "exact": exact(root.get("definitions", {}))}


if __name__ == "__main__":
    for number, line in enumerate(sys.stdin):
        print(json.dumps(judge(**json.loads(line), seed=number)))
