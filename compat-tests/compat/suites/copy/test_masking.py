"""Masked values still join, and appear nowhere in clear text."""

import json

from compat.harness import same
from compat.support.reader import Client

from .orders import NAMES, ORDERS, decoded


def record_files(copy):
    return {name: content for name, content in copy.files().items() if ".jsonl" in name and content}


def rejects(stage, line, *patterns):
    copy = stage.copy(line).fails(*patterns)
    same(record_files(copy), {})
    same(copy.containing(*NAMES), [])


def test_values_join_across_topics_and_formats(stage):
    copy = stage.copy(f"--topic orders-.*|customers --mask name {stage.with_registry}")
    broker = stage.load(copy)
    same(copy.containing(*NAMES), [])
    client = Client(broker.bootstrap)
    *customers, tombstone = client.records("customers")
    same(tombstone, stage.source.records("customers")[-1])
    masks = [json.loads(record.value)["name"] for record in customers]
    assert masks[0] == masks[2] != masks[1], masks
    same([json.loads(record.value) for record in customers], [{"name": mask, "city": "Prague"} for mask in masks])
    records = client.records("orders-.*")
    wanted = [order | {"customer": {"name": mask}} for order, mask in zip(ORDERS, masks, strict=True)]
    same(decoded(broker.registry.url, records), wanted * 3)
    for found, original in zip(records, stage.source.records("orders-.*"), strict=True):
        same(found._replace(value=original.value), original)


def test_the_search_for_clear_text_finds_it_in_base64(stage):
    encoded = stage.copy("--topic undecodable --last 1").succeeds()
    ((name, content),) = record_files(encoded).items()
    assert NAMES[0].encode() not in content, content
    same(encoded.containing(*NAMES), [name])


def test_a_path_masks_only_its_field(stage):
    line = f"--topic orders-.*|customers --mask customer.name {stage.with_registry}"
    copy = stage.copy(f"{line} --allow-readable customers:name").succeeds()
    same(copy.containing(*NAMES), ["topics/customers-0.jsonl"])


def test_keys_and_headers(stage):
    copy = stage.copy("--topic keyed --mask name --mask @key --mask @header.user")
    (record,) = Client(stage.load(copy).bootstrap).records("keyed")
    same(copy.containing(*NAMES), [])
    mask = json.loads(record.value)["name"].encode()
    same((record.key, record.headers), (mask, [("user", mask), ("trace", b"1")]))


def test_only_a_key_file_makes_masks_repeatable(stage):
    key = stage.directory() / "key"
    key.write_text("a key of more than thirty-two bytes, for this test")
    options = [f"--mask-key-file {key}"] * 2 + [""] * 2
    copies = [stage.copy(f"--topic customers --mask name {option}").succeeds() for option in options]
    first, second, third, fourth = map(record_files, copies)
    assert first == second != third != fourth
    same(copies[0].containing(key.read_text()), [])


def test_an_undecodable_record_is_an_error(stage):
    rejects(stage, "--topic customers|undecodable --mask name", "undecodable", "offset 3")


def test_a_schema_without_a_registry_is_an_error(stage):
    rejects(stage, "--topic orders-avro --mask name", "orders-avro", "--schema-registry")


def test_a_misspelled_field_is_an_error(stage):
    rejects(stage, "--topic customers --mask city --mask nmae", "nmae")


def test_a_key_or_header_that_reveals_a_masked_value_is_an_error(stage):
    rejects(stage, "--topic keyed --mask name --mask @header.user", "@key")
    rejects(stage, "--topic keyed --mask name --mask @key", "@header.user")
