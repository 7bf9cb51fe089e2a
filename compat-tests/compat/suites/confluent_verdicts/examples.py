"""Reads the recorded examples from a checkout of Confluent's repository."""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from compat import cache

from . import TAG

REPOSITORY = "https://github.com/confluentinc/schema-registry"
Entry = dict[str, Any]


@dataclass(frozen=True)
class Version:
    # A request body without its references.
    body: Entry
    # The texts of the imported files, by their names.
    imports: dict[str, str]


@dataclass(frozen=True)
class Example:
    name: str
    old: Version
    new: Version
    policy: str
    is_compatible: bool


def checkout(given: Path | None) -> Path:
    clone = ["git", "clone", "--depth", "1", "--branch", TAG, REPOSITORY]
    source = given or cache.ensure("confluent-source", [TAG], lambda folder: cache.command([*clone, folder], tries=3))
    if not (source / "json-schema-provider").is_dir():
        raise SystemExit(f"{source} has no json-schema-provider. --confluent-source must be a checkout of {REPOSITORY}")
    return source


def entries(file: Path) -> list[tuple[str, Entry]]:
    # Confluent's parser allows a comma before a closing bracket.
    found = json.loads(re.sub(r",(\s*\n\s*[}\]])", r"\1", file.read_text()))
    return [(f"{file.name}[{index}]: {entry['description']}", entry) for index, entry in enumerate(found)]


def json_schema(source: Path, policy: str) -> list[Example]:
    def version(schema: object) -> Version:
        return Version({"schemaType": "JSON", "schema": json.dumps(schema)}, {})

    def example(name: str, entry: Entry) -> Example:
        is_compatible = bool(entry.get(f"compatible_{policy.lower()}", entry["compatible"]))
        return Example(name, version(entry["original_schema"]), version(entry["update_schema"]), policy, is_compatible)

    files = sorted((source / "json-schema-provider/src/test/resources").glob("diff-*.json"))
    return [example(name, entry) for file in files for name, entry in entries(file)]


def protobuf(source: Path) -> list[Example]:
    resources = source / "protobuf-provider/src/test/resources"

    def version(entry: Entry, side: str) -> Version:
        text = entry[f"{side}_schema"]
        body = {"schemaType": "PROTOBUF", "schema": (resources / text).read_text() if text.endswith(".proto") else text}
        # An import without a text is built in.
        imports = {it["name"]: it["dependency"] for it in entry.get(f"{side}_dependencies", []) if "dependency" in it}
        return Version(body | {"metadata": entry.get(f"{side}_metadata")}, imports)

    return [
        Example(name, version(entry, "original"), version(entry, "update"), "STRICT", entry["compatible"])
        for file in sorted(resources.glob("diff-*.json"))
        for name, entry in entries(file)
    ]
