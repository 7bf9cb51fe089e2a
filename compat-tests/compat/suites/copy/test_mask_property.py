"""Unique values are planted in generated records of every format, also as names. A copy that succeeds has none."""

import json
import random
import string

from confluent_kafka import Producer

from compat.harness import same

from .figures import avro_value
from .source import write
from .test_mask_all import readable
from .test_mask_topics import PLAINTEXT, OwnSource

SEEDS, RECORDS = range(3), 12
AVRO_FIELDS = {"plan": "string", "note": "string", "secret": {"type": "map", "values": "string"}}
AVRO = {"type": "record", "name": "R", "fields": [{"name": name, "type": it} for name, it in AVRO_FIELDS.items()]}
PROTOBUF = 'syntax = "proto3"; message R { string plan = 1; string note = 2; map<string, string> secret = 3; }'
SCHEMAS = {
    "avro": {"schema": json.dumps(AVRO)},
    "protobuf": {"schemaType": "PROTOBUF", "schema": PROTOBUF},
    "validated": {"schemaType": "JSON", "schema": json.dumps({"properties": {name: {} for name in AVRO_FIELDS}})},
}
WITH_FIELDS = ["json", "embedded", "connect", *SCHEMAS]
FORMATS = [*WITH_FIELDS, "text", "binary"]


class Generator:
    def __init__(self, seed):
        self.rng, self.planted, self.addresses = random.Random(seed), [], []

    def word(self):
        """Pseudonyms have none of these letters."""
        self.planted.append("".join(self.rng.choices(string.ascii_lowercase[6:], k=12)))
        return self.planted[-1]

    def address(self):
        self.addresses.append(f"{self.word()}@mail.test")
        return self.addresses[-1]

    def name(self):
        return self.rng.choice(["{}", "ann.{}", "Ann {}", "{}é"]).format(self.word())

    def tree(self, depth):
        match self.rng.randrange(5 if depth else 2):
            case 0:
                return self.address()
            case 1:
                self.planted.append(str(self.rng.randrange(10**15, 10**16)))
                return int(self.planted[-1])
            case 2:
                return [self.tree(depth - 1) for _ in range(self.rng.randrange(3))]
            case 3:
                return json.dumps({self.name(): self.tree(depth - 1)})
        return {self.name(): self.tree(depth - 1) for _ in range(self.rng.randrange(3))}

    def value(self, kind, note):
        if kind in ("text", "binary"):
            return f"{note};".encode() + (b"\xff" if kind == "binary" else b"")
        entries = {self.name(): self.address() for _ in range(1 + self.rng.randrange(3))}
        record = {"plan": "basic", "note": note, "secret": entries}
        if kind == "avro":
            pairs = [part for entry in entries.items() for part in entry]
            return b"".join(map(avro_value, ["basic", note, len(entries), *pairs, 0]))
        if kind == "protobuf":
            pairs = [field(3, field(1, name.encode()) + field(2, it.encode())) for name, it in entries.items()]
            return b"".join([b"\0", field(1, b"basic"), field(2, note.encode()), *pairs])
        if kind == "connect":
            text = {"type": "string"}
            types = {"plan": text, "note": text, "secret": {"type": "map", "keys": text, "values": text}}
            schema = {"type": "struct", "fields": [it | {"field": name} for name, it in types.items()]}
            return json.dumps({"schema": schema, "payload": record}).encode()
        encoded = json.dumps(record | {"secret": entries | {self.name(): self.tree(3)}})
        return (json.dumps(encoded) if kind == "embedded" else encoded).encode()


def field(number, content):
    return bytes([number << 3 | 2, len(content)]) + content


def test_no_planted_value_or_name_is_in_a_copy_that_succeeds(stage):
    for seed in SEEDS:
        check(stage, seed)


def check(stage, seed):
    generator, topics = Generator(seed), [*FORMATS, *(f"{kind}-leak" for kind in FORMATS)]
    source = OwnSource(stage, {topic: [] for topic in topics})
    producer, registry = Producer(source.settings), source.node.registry
    for topic in topics:
        kind = topic.removesuffix("-leak")
        prefix = registry.register(f"{topic}-value", SCHEMAS[kind]).to_bytes(5) if kind in SCHEMAS else b""
        notes = ["nothing"] * RECORDS
        if topic != kind:
            notes[generator.rng.randrange(RECORDS)] = f"sent to {generator.addresses[seed]} today"
        records = [{"value": prefix + generator.value(kind, note)} for note in notes]
        write(
            producer, topic, [it | {"key": generator.name(), "headers": [("by", generator.word())]} for it in records]
        )
    planted = [it.encode() for it in generator.planted]

    def copy(pattern, options):
        return stage.copy(f"--topic {pattern} --schema-registry {registry.url} {options}", PLAINTEXT, source.bootstrap)

    same(readable(copy(".*", "").succeeds(), planted), planted)
    everything = copy(".*", "--mask-all --keep plan --keep-names note secret").succeeds()
    same((seed, readable(everything, [b"basic", *planted])), (seed, [b"basic"]))
    masks = f"--mask-in ({'|'.join(WITH_FIELDS)}).* secret --mask @key --mask @header.by"
    same((seed, readable(copy("|".join(FORMATS), masks).succeeds(), planted)), (seed, []))
    for kind in FORMATS:
        failed = copy(f"json|{kind}-leak", masks).fails(f"--allow-readable '?{kind}-leak:")
        same((seed, failed.files(), readable(failed, planted)), (seed, {}, []))
