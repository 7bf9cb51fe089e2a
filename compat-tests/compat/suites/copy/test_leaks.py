"""A copy fails if a masked value is readable elsewhere, and its advice works."""

import json
import re
import signal
from pathlib import Path

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import NewTopic

from compat.harness import same
from compat.support.reader import TIMEOUT, Client, results

from .orders import NAMES, TOPICS
from .source import write

EMAILS = [f"user{number}@mail.test" for number in range(20)]
PLAINTEXT = {"security.protocol": "PLAINTEXT"}


def source_with(stage, **topics):
    """Returns a broker that also has the topic `members`, with the field `email`."""
    topics["members"] = [{"value": json.dumps({"email": email})} for email in EMAILS]
    broker = stage.node("--ephemeral")
    client = Client(broker.bootstrap)
    results(client.admin.create_topics([NewTopic(name, 1, 1) for name in topics]))
    producer = Producer(client.settings)
    for name, records in topics.items():
        write(producer, name, records)
    return broker


def advice(copy, pattern):
    return " ".join(re.findall(pattern, copy.output)).replace("'", "")


def test_each_leak_is_named_and_both_remedies_work(stage):
    broker = source_with(
        stage,
        changes=[{"value": json.dumps({"source": {"query": f"SET email='{it.upper()}'"}})} for it in EMAILS[:3]],
        visits=[{"key": it, "value": json.dumps({"seen": {it: 1}}), "headers": [("to", it)]} for it in EMAILS],
    )

    def copy(options=""):
        line = f"--topic changes|members|visits --mask email {options}"
        return stage.copy(line, PLAINTEXT, broker.bootstrap)

    failed = copy().fails("changes, in field source.query of 3 records", "visits, in the key of 20", "in 4 places")
    same((failed.files(), failed.containing("@mail.test", "@MAIL.TEST")), ({}, []))
    masked = copy(advice(failed, r"--mask-in \S+ [^\s,]+")).succeeds()
    same(masked.containing("@mail.test", "@MAIL.TEST"), [])
    assert "readable" not in masked.output and "found" not in masked.output, masked.output
    same(copy(advice(failed, r"--allow-readable \S+")).succeeds().output.count("accepts this"), 4)
    copy("--fail-if-readable --allow-readable source.query").fails("in 3 places")
    same(copy("--allow-readable @all").succeeds().containing("@mail.test"), ["topics/visits-0.jsonl"])


def test_fields_of_all_formats_and_undecodable_records(stage):
    line = "--topic orders-.*|customers|undecodable --mask-in customers name"
    fields = [f"{topic}, in field customer.name of 3 records" for topic in TOPICS]
    copy = stage.copy(f"{line} {stage.with_registry}").fails(*fields, "undecodable, in the value of 1 record")
    same(copy.containing(*NAMES), [])
    copy = stage.copy(f"{line} --allow-missing schemas")
    copy.fails("orders-avro, in the value of 3", "orders-protobuf, in the value of 3")


def test_group_metadata_and_schemas(stage):
    broker = source_with(stage)
    broker.registry.register("members-value", {"schemaType": "JSON", "schema": json.dumps({"examples": EMAILS[:1]})})
    with Client(broker.bootstrap).consumer("mailer") as consumer:
        consumer.commit(offsets=[TopicPartition("members", 0, 1, f"last={EMAILS[0]}")], asynchronous=False)
    line = f"--topic members --mask email --group mailer --schema-registry {broker.registry.url}"
    same(stage.copy(line, PLAINTEXT, broker.bootstrap).fails("@groups", "@schemas").containing(*EMAILS), [])


def test_a_record_with_unusual_json_is_searched_too(stage):
    broker = source_with(stage)
    prefix = broker.registry.register("members-value", {"schemaType": "JSON", "schema": "{}"}).to_bytes(5)
    value = prefix + f'{{"huge": 1e999, "to": "{EMAILS[0]}"}}'.encode()
    write(Producer(Client(broker.bootstrap).settings), "members", [{"value": value}])
    line = f"--topic members --mask email --schema-registry {broker.registry.url}"
    same(stage.copy(line, PLAINTEXT, broker.bootstrap).fails("members, in the value of 1 record").files(), {})


def test_a_copy_that_is_killed_before_its_search_leaves_no_records(stage):
    notes = [{"value": json.dumps({"note": f"Write to {EMAILS[0]}", "padding": "x" * 1000})}] * 10_000
    broker = source_with(stage, notes=notes)
    copy = stage.copy("--topic members|notes --mask email --rate 1M", PLAINTEXT, broker.bootstrap)
    counters = Path(f"/proc/{copy.process.pid}/io")
    TIMEOUT.until("written records", lambda: int(re.findall(r"wchar: (\d+)", counters.read_text())[0]) > 1 << 20)
    copy.process.kill()
    same((copy.process.wait(TIMEOUT.seconds), copy.files()), (-signal.SIGKILL, {}))
