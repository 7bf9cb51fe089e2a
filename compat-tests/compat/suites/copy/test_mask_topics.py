"""Masks for single topics, numeric keys, and what the command reports. Each case has its own Ottla as the source."""

import json
import re

from confluent_kafka import Producer
from confluent_kafka.admin import NewTopic

from compat.harness import same
from compat.support.reader import TIMEOUT, Client, results

from .source import write

EMAIL = "ann@corp.test"
PLAINTEXT = {"security.protocol": "PLAINTEXT"}
USER = {"value": json.dumps({"email": EMAIL})}
SHOP = {
    "users": [USER | {"key": EMAIL}],
    "orders": [USER | {"key": "o-1"}, {"key": "o-2"}],
    "counts": [{"key": "o-1", "value": (7).to_bytes(8)}],
}


class OwnSource(Client):
    def __init__(self, stage, topics):
        self.stage, self.node = stage, stage.node("--ephemeral")
        super().__init__(self.node.bootstrap)
        results(self.admin.create_topics([NewTopic(name, 1, 1) for name in topics]))
        producer = Producer(self.settings)
        for name, records in topics.items():
            write(producer, name, records)

    def copy(self, line, pasted=""):
        key = self.stage.directory() / "key"
        key.write_text("a fixed key, so that chance decides nothing")
        return self.stage.copy(f"--topic .* --mask-key-file {key} {line}", PLAINTEXT, self.bootstrap, pasted=pasted)

    def proposal(self, line):
        """Returns the option that a copy prints when it fails because of undeclared names."""
        failed = self.copy(line).fails("may be fields or data")
        same(failed.files(), {})
        (option,) = re.findall(r"(?m)^  (--keep-names.*)$", failed.output)
        return option


def says(copy, *texts):
    assert all(text in copy.succeeds().output for text in texts), f"expected {texts} in: {copy.output}"


def test_a_mask_applies_only_to_its_topics(stage):
    source = OwnSource(stage, SHOP)
    copy = source.copy("--mask-in (?!counts$).* email --mask-in users @key")
    says(copy, "email in 2 of 3 records of topics orders, users", "nothing in topic counts", "use --mask-all")
    details = ["counts (1 record): no mask applies", "orders (2 records): email in 1"]
    same(copy.files()["masking.txt"].decode().splitlines(), [*details, "users (1 record): @key in 1, email in 1"])
    assert "matched nothing" not in copy.output, copy.output
    same(copy.containing(EMAIL), [])
    count, order, _, user = Client(stage.load(copy).bootstrap).records("counts|orders|users")
    same([count], source.records("counts"))
    same((order.key, json.loads(order.value)), (b"o-1", {"email": user.key.decode()}))


def test_errors_name_the_option_to_use(stage):
    source = OwnSource(stage, SHOP)
    source.copy("--mask email --mask @key").fails("counts-0", "--mask-in TOPICS FIELD")
    source.copy("--mask-in users email").fails("Add --mask-in users @key")
    source.copy("--mask-in order email").fails("--mask-in order email matches none of the copied topics")
    source.copy("--mask-in orders emial").fails("--mask-in orders emial matched nothing", "Check the spelling")
    same(source.copy("--mask-in ( email").process.wait(TIMEOUT.seconds), 2)


def test_a_mask_matches_in_any_letter_case(stage):
    other = {"value": json.dumps({"Email": EMAIL}), "headers": [("TO", EMAIL)]}
    copy = OwnSource(stage, {"users": [USER, other]}).copy("--mask email --mask @header.to")
    says(copy, "email in 2 of 2 records")
    same(copy.containing(EMAIL), [])


def test_a_topic_without_a_match_is_reported(stage):
    source = OwnSource(stage, {"users": [USER], "legacy": [{"value": '{"mail": "bob@corp.test"}'}], "empty": []})
    says(source.copy("--mask email"), "  nothing in topic legacy\n")
    last = source.copy("--mask email --mask mail").succeeds().output.splitlines()[-2]
    assert last.startswith("The mask email matched nothing in topic legacy."), last
    source.copy("--mask-in users email --mask-in legacy email").fails("--mask-in legacy email matched nothing")


def test_many_topics_are_summarised(stage):
    copy = OwnSource(stage, {f"t{n:02}": [USER if n < 20 else {"value": "{}"}] for n in range(30)}).copy("--mask email")
    says(copy, "email in 20 of 20 records of topics t00", "nothing in topics t20, t21, t22 and 7 more", "masking.txt")
    assert "t19" not in copy.output, copy.output
    wanted = [f"t{n:02} (1 record): email in {int(n < 20)}" for n in range(30)]
    same(copy.files()["masking.txt"].decode().splitlines(), wanted)


def test_numeric_keys_pass(stage):
    keys = [number.to_bytes(8, signed=True) for number in (-1, 5, 20_000_000, 1_772_366_400_000, 2**56)]
    source = OwnSource(stage, {"orders": [USER | {"key": key} for key in keys]})
    for registry in ("", f"--schema-registry {source.node.registry.url}"):
        copy = source.copy(f"--mask email {registry}")
        same([record.key for record in Client(stage.load(copy).bootstrap).records("orders")], keys)
        same(["taken for numbers" in copy.output, "seems to have schema ids" in copy.output], [True, False])
        says(stage.copy(f"--topic orders {registry}", PLAINTEXT, source.bootstrap), "as large numbers do")


def test_a_longer_key_with_an_unknown_schema_is_an_error(stage):
    source = OwnSource(stage, {"orders": [USER | {"key": (7).to_bytes(5) + b"\x08some"}]})
    copy = source.copy(f"--mask email --schema-registry {source.node.registry.url}").fails("--mask-in orders @key")
    assert "--schema-registry" not in copy.output, copy.output
