"""Lists the public paths of a workspace from rustdoc's JSON, and compares two such lists.

This covers what cargo-semver-checks does not: re-exports from other crates, the types in signatures, and additions.
Types are compared by name, without their modules, so that a type can move if its old path is re-exported.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]
HIDDEN = "#[doc(hidden)]"


@dataclass(frozen=True)
class Item:
    signature: object
    is_hidden: bool
    is_deprecated: bool


# A key is a path with its kind, such as "a::start (function)", because a module may have the same path.
Api = dict[str, Item]


@dataclass(frozen=True)
class Changes:
    removed: list[str]
    changed: list[str]
    added: list[str]


def compare(old: Api, new: Api) -> Changes:
    """Ignores hidden items, except for deprecated ones and those that were not hidden in `old`.

    A deprecated item is not an addition, because it restores an earlier release's API.
    """
    promised = {path for path, item in old.items() if not item.is_hidden or item.is_deprecated}
    offered = {path for path, item in new.items() if not item.is_hidden}
    return Changes(
        removed=sorted(promised - new.keys()),
        changed=sorted(path for path in promised & new.keys() if old[path].signature != new[path].signature),
        added=sorted(path for path in offered - promised if not new[path].is_deprecated),
    )


def reveal(crate: Json) -> Json:
    """Returns a crate's JSON as if nothing were hidden."""
    index = {
        key: item | {"attrs": [attribute for attribute in item["attrs"] if HIDDEN not in str(attribute)]}
        for key, item in crate["index"].items()
    }
    return crate | {"index": index}


def load(files: Mapping[str, Path]) -> Api:
    """Reads the JSON file of each crate, which must include the private and hidden items."""
    workspace = Workspace({crate: json.loads(file.read_bytes()) for crate, file in files.items()})
    api: Api = {}

    def visit(path: str, node: Node, parent: Item, ancestors: frozenset[int]) -> None:
        is_deprecated = parent.is_deprecated or bool(node.item["deprecation"])
        item = Item(node.signature(), parent.is_hidden or node.is_hidden, is_deprecated)
        api[f"{path} ({node.kind})"] = item
        if id(node.item) not in ancestors:
            for name, member in workspace.members(node):
                visit(f"{path}::{name}", member, item, ancestors | {id(node.item)})

    for name, crate in workspace.crates.items():
        visit(name, Node(crate, crate["index"][str(crate["root"])]), Item(None, False, False), frozenset())
    return api


@dataclass(frozen=True)
class Node:
    """An item of rustdoc's index, with the crate in which its ids are valid."""

    crate: Json
    item: Json
    # Whether the item was reached through a hidden `use` or `impl`.
    is_route_hidden: bool = False

    @property
    def kind(self) -> str:
        return str(next(iter(self.item["inner"])))

    @property
    def inner(self) -> Any:
        return self.item["inner"][self.kind]

    @property
    def is_hidden(self) -> bool:
        return self.is_route_hidden or HIDDEN in str(self.item["attrs"])

    def lookup(self, ids: list[int]) -> list["Node"]:
        return [Node(self.crate, self.crate["index"][str(it)], self.is_hidden) for it in ids]

    def public(self, ids: list[int]) -> list["Node"]:
        return [node for node in self.lookup(ids) if node.item["visibility"] == "public"]

    def field_ids(self) -> list[int]:
        shape = self.inner["kind"]
        if isinstance(shape, str):
            return []
        (fields,) = shape.values()
        return list(fields["fields"] if isinstance(fields, dict) else fields)

    def signature(self) -> object:
        match self.kind:
            case "function":
                inputs = [of_parameter for _name, of_parameter in self.inner["sig"]["inputs"]]
                header = [self.inner["header"]["is_async"], self.inner["generics"]]
                return self.without_ids([header, inputs, self.inner["sig"]["output"]])
            case "struct_field":
                return self.without_ids(self.inner)
            case "constant" | "static" | "type_alias" | "assoc_const":
                return self.without_ids(self.inner["type"])
        return None

    def without_ids(self, value: object) -> object:
        if isinstance(value, list):
            return [self.without_ids(it) for it in value]
        if not isinstance(value, dict):
            return value
        if "id" in value:
            known = self.crate["paths"].get(str(value["id"]))
            return [known["path"][-1] if known else value["path"], self.without_ids(value["args"])]
        return {key: self.without_ids(it) for key, it in value.items()}


class Workspace:
    """Resolves names across crates. A crate's JSON has only the path and kind of an item from another crate."""

    def __init__(self, crates: dict[str, Json]) -> None:
        self.crates = crates
        self.definitions = {
            (entry["kind"], *entry["path"]): (crate, crate["index"][key])
            for crate in crates.values()
            for key, entry in crate["paths"].items()
            if entry["crate_id"] == 0 and key in crate["index"]
        }

    def members(self, node: Node) -> list[tuple[str, Node]]:
        """Returns what can be named below an item. Trait implementations are left to cargo-semver-checks."""
        match node.kind:
            case "module":
                # A name of the module itself shadows one from a glob import, so it comes later.
                items = sorted(node.public(node.inner["items"]), key=lambda it: not is_glob(it))
                named = {(name, it.kind): it for item in items for name, it in self.names(item)}
                return [(name, it) for (name, _kind), it in named.items()]
            case "struct":
                members = node.public(node.field_ids()) + methods(node)
            case "enum":
                members = node.lookup(node.inner["variants"]) + methods(node)
            case "variant":
                members = node.lookup(node.field_ids())
            case "trait":
                members = node.lookup(node.inner["items"])
            case _:
                members = []
        return [(member.item["name"], member) for member in members]

    def names(self, node: Node) -> Iterator[tuple[str, Node]]:
        """Yields the names that an item adds to its module. A third-party item is represented by its `use`."""
        if node.kind != "use":
            yield node.item["name"], node
        elif (target := self.resolve(node)) and is_glob(node):
            yield from self.members(target)
        else:
            yield node.inner["name"], target or node

    def resolve(self, use: Node) -> Node | None:
        key = str(use.inner["id"])
        if key in use.crate["index"]:
            return Node(use.crate, use.crate["index"][key], use.is_hidden)
        entry = use.crate["paths"].get(key)
        if not entry or entry["path"][0] not in self.crates:
            return None
        crate, item = self.definitions[entry["kind"], *entry["path"]]
        return Node(crate, item, use.is_hidden)


def is_glob(node: Node) -> bool:
    return node.kind == "use" and bool(node.inner["is_glob"])


def methods(node: Node) -> list[Node]:
    blocks = [block for block in node.lookup(node.inner["impls"]) if not block.inner["trait"]]
    return [method for block in blocks for method in block.public(block.inner["items"])]
