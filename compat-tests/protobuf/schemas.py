"""Generates random Protobuf schemas and typical changes to them. protoc occasionally rejects the result."""

import copy
from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random

FAMILIES = [
    ["int32", "int64", "uint32", "uint64", "bool", "Colour"],
    ["sint32", "sint64"],
    ["string", "bytes"],
    ["fixed32", "sfixed32"],
    ["fixed64", "sfixed64"],
    ["float"],
    ["double"],
]
SCALARS = [kind for family in FAMILIES for kind in family]
KEYS = ["int32", "int64", "uint64", "bool", "sint64", "string", "fixed32", "sfixed32"]
KNOWN = ["Timestamp", "Duration", "Struct", "Value", "FieldMask", "Any", "Int64Value", "BytesValue", "Empty"]
IMPORTS = ["any", "descriptor", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers"]
DEFAULTS = {
    "int32": ["-0x10", "017"],
    "uint64": ["18446744073709551615"],
    "bool": ["true"],
    "float": ["3.14159265358979", "-inf", "1e20"],
    "double": ["nan", "-0.0", "1e-300", "12"],
    "string": [r'"größe\n" "\"\\"', "''"],
    "bytes": [r'"\0\xff\'é"'],
    "Colour": ["RED"],
}
OPTIONS = [
    "deprecated = true",
    "(base.rank) = -7",
    r"(base.note).text = 'a\tb'",
    "(base.note) = { text: 'é' weights: [1.5, -2, 1e-7] next { level: HIGH } next: < marks { key: 'k' value: 3 } > }",
]
BASE = """syntax = "proto2"; package base; import "google/protobuf/descriptor.proto";
message Note {
  optional string text = 1; repeated double weights = 2; repeated Note next = 3; optional Level level = 4;
  map<string, sfixed32> marks = 5; enum Level { LOW = 0; HIGH = 1; }
}
extend google.protobuf.FieldOptions { optional sint64 rank = 50001; optional Note note = 50002; }
"""


@dataclass
class Field:
    name: str
    number: int
    kind: str
    # A Protobuf label such as `repeated`, or the pseudo-label `map` or `group`.
    label: str
    key: str
    oneof: str | None
    # The random seed for the field's options and spelling, so that they stay the same when the schema changes.
    style: int


@dataclass
class Message:
    name: str
    items: list[Field | Message] = field(default_factory=list)

    def fields(self) -> list[Field]:
        return [item for item in self.items if isinstance(item, Field)]

    def descendants(self, scope: str = "") -> Iterator[tuple[str, Message]]:
        for item in self.items:
            if isinstance(item, Message):
                yield scope + item.name, item
                yield from item.descendants(f"{scope}{item.name}.")


class Schema:
    """`main.proto`, and `base.proto`, which it imports."""

    def __init__(self, random: Random) -> None:
        self.is_proto3 = random.random() < 0.6
        self.package = random.choice(["", "shop", "shop.v1"])
        self.constants = ["NONE = 0", "RED = 1", "BLUE = -3 [deprecated = true]"]
        self.shared = "int32"
        self.root = Message("")
        self.names = 0
        for _ in range(random.randint(1, 4)):
            self.add_message(random)
        for _, message in list(self.root.descendants()):
            for _ in range(random.randint(1, 8)):
                self.add_field(random, message)

    def name(self, stem: str) -> str:
        self.names += 1
        return f"{stem}{self.names}"

    def add_message(self, random: Random) -> None:
        outer = random.choice([self.root, *(message for _, message in self.root.descendants())])
        outer.items.insert(random.randint(0, len(outer.items)), Message(self.name("M")))

    def kind(self, random: Random) -> str:
        own = [name for name, _ in self.root.descendants()]
        known = [f"google.protobuf.{name}" for name in KNOWN]
        return random.choice(random.choice([SCALARS, SCALARS, SCALARS, own, [*known, *["base.Shared"] * 6]]))

    def label(self, random: Random) -> str:
        return random.choice(
            ["", "", "optional", "repeated", "map", *([] if self.is_proto3 else ["required", "group"])]
        )

    def add_field(self, random: Random, message: Message) -> None:
        number = random.choice(sorted({*range(1, 18), 300, 536870911} - {other.number for other in message.fields()}))
        name, oneof = self.name(random.choice(["f", "long_name_", "_f"])), random.choice([None, None, None, "a", "b"])
        added = Field(
            name, number, self.kind(random), self.label(random), random.choice(KEYS), oneof, random.getrandbits(30)
        )
        message.items.insert(random.randint(0, len(message.items)), added)

    def changed(self, random: Random) -> Schema:
        other = copy.deepcopy(self)
        for _ in range(random.randint(1, 3)):
            other.change(random)
        return other

    def change(self, random: Random) -> None:
        message = random.choice([message for _, message in self.root.descendants()])
        if not message.fields():
            return self.add_field(random, message)
        chosen = random.choice(message.fields())
        match random.randrange(18):
            case 0:
                self.add_field(random, message)
            case 1:
                message.items.remove(chosen)
            case 2:
                chosen.name = self.name("renamed_")
            case 3:
                chosen.number = random.choice([*range(1, 18), 25, 19000])
            case 4 | 5:
                chosen.kind = random.choice(next((family for family in FAMILIES if chosen.kind in family), SCALARS))
            case 6:
                chosen.kind, chosen.key = self.kind(random), random.choice([chosen.key, *KEYS[:4]])
            case 7 | 8:
                chosen.label = self.label(random)
            case 9:
                chosen.oneof = random.choice([None, "a", "b", "c"])
            case 10:
                for moved in message.fields()[-2:]:
                    moved.oneof = "c"
            case 11:
                self.add_message(random)
            case 12:
                random.shuffle(random.choice([self.root, message]).items)
            case 13:
                self.constants[2:] = random.choice([[], ["GREEN = 2", "BLUE = 7"]])
            case 14:
                self.shared = random.choice(["int64", "uint32", "sint32", "string"])
            case 15 | 16:
                self.add_field(random, message)
                added = next(one for one in message.fields() if one.name.endswith(str(self.names)))
                added.kind, added.oneof = random.choice(SCALARS), None
                added.label = "optional" if self.is_proto3 else "required"
            case _:
                message.name, self.package = random.choice([(self.name("M"), self.package), (message.name, "other")])

    def files(self) -> dict[str, str]:
        lines = [f'syntax = "proto{3 if self.is_proto3 else 2}";', f"package {self.package};" if self.package else ""]
        lines += ['import public "base.proto";', *(f'import "google/protobuf/{name}.proto";' for name in IMPORTS)]
        lines += ['option java_package = "a.b"; option optimize_for = CODE_SIZE;', self.body(self.root)]
        lines.append(f"enum Colour {{ {'; '.join(self.constants)}; reserved 100 to max, -9; reserved 'PINK'; }}")
        first = next(self.root.descendants())[0]
        lines.append(f"service S {{ rpc A(stream {first}) returns (base.Shared) {{ option deprecated = true; }} }}")
        if not self.is_proto3:
            lines.append(f"extend {first} {{ repeated sint32 extra = 100 [packed = true]; }}")
        base = BASE + f"message Shared {{ optional {self.shared} value = 1; }}"
        return {"base.proto": base, "main.proto": "\n".join(lines)}

    def body(self, message: Message) -> str:
        lines, oneofs = [], set()
        for item in message.items:
            if isinstance(item, Message):
                ranges = "reserved 20 to 29, 40; reserved 'old';" + (
                    "" if self.is_proto3 else " extensions 100 to 199;"
                )
                lines.append(f"message {item.name} {{ // comment\n{self.body(item)}\n{ranges} }}")
            elif item.oneof is None:
                lines.append(self.declaration(item))
            elif item.oneof not in oneofs:
                oneofs.add(item.oneof)
                members = [self.declaration(member) for member in message.fields() if member.oneof == item.oneof]
                lines.append(f"oneof {item.oneof} {{ {' '.join(members)} }}")
        return "\n".join(lines)

    def declaration(self, declared: Field) -> str:
        style, kind, label = Random(declared.style), declared.kind, declared.label
        options = [style.choice([*OPTIONS, f"json_name = 'json {declared.name}'"])] if style.random() < 0.3 else []
        if label == "group":
            group = f"group G{declared.name} = {declared.number} {{ optional {kind} inner = 1; }}"
            return group if declared.oneof else f"optional {group}"
        # Only scalars may be required. A required message could recurse forever, and a required enum counts as missing
        # if the reader does not know its value.
        if label == "required" and (kind not in SCALARS or kind == "Colour"):
            label = "optional"
        if kind.startswith("M") and style.random() < 0.5:
            kind = style.choice(["", "."]) + f"{self.package}.{kind}".lstrip(".")
        if declared.oneof:
            label = ""
        elif label == "map":
            label, kind = "", f"map<{declared.key}, {kind}>"
        elif not self.is_proto3:
            label = label or "optional"
        if not self.is_proto3 and label != "repeated" and kind in DEFAULTS and style.random() < 0.5:
            options.append(f"default = {style.choice(DEFAULTS[kind])}")
        return (
            f"{label} {kind} {declared.name} = {declared.number}{' [' + ', '.join(options) + ']' if options else ''};"
        )
