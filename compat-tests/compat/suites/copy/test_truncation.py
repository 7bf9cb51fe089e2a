"""A copy with a truncated file does not load, but an edited or earlier one does."""

import re

from compat.support.reader import TIMEOUT, Client

from .stage import Copy, CopyProcesses


def rejection(stage: CopyProcesses, copy: Copy) -> str:
    broker = stage.plain("--schema-registry=0", "--seed", str(copy.seed)).launch()
    broker.timeout = TIMEOUT
    assert broker.ended() != 0, broker.log()
    return broker.log()


def test_a_truncated_seed_is_rejected(stage):
    copy = stage.copy("--topic events|trimmed").succeeds()
    text = copy.seed.read_bytes()
    for size in (0, 1, 20, text.index(b"topics:"), text.rindex(b"  - name"), text.rindex(b"    record_count"), -2):
        copy.seed.write_bytes(text[:size])
        assert "it is truncated" in rejection(stage, copy), size


def test_truncated_schemas_and_records_are_rejected(stage):
    copy = stage.copy(f"--topic orders-.* {stage.with_registry}").succeeds()
    for extension in ("avsc", "json", "proto", "jsonl"):
        file = max(copy.directory.glob(f"*/*.{extension}"))
        text = file.read_bytes()
        for size in {0, text.rstrip().find(b"\n") + 1, len(text.rstrip()) - 1}:
            file.write_bytes(text[:size])
            log = rejection(stage, copy)
            assert re.search("it is truncated" if extension == "proto" else "rejected|not JSON|record_count", log), log
        file.write_bytes(text)


def test_converted_extended_and_earlier_copies_load(stage):
    copy = stage.copy(f"--topic orders-protobuf {stage.with_registry}").succeeds()
    text = copy.seed.read_text()
    copy.seed.write_text(text + "  - name: added\n")
    for name, content in copy.files().items():
        (copy.directory / name).write_bytes(b"\xef\xbb\xbf" + content.replace(b"\n", b"\r\n"))
    stage.compare(Client(stage.load(copy).bootstrap), "orders-protobuf")
    earlier = "# Written by `ottla copy`. Start a broker with it: ottla --ephemeral --seed seed.yaml\n"
    copy.seed.write_text(earlier + re.sub(r"(?m)^ *#.*\n", "", text))
    stage.compare(Client(stage.load(copy).bootstrap), "orders-protobuf")


def test_a_schema_can_be_formatted_or_removed(stage):
    copy = stage.copy(f"--topic orders-protobuf {stage.with_registry}").succeeds()
    for file in copy.directory.glob("*/*.proto"):
        file.write_text(re.sub(r"(?m)^ +", "", file.read_text()).replace(" = ", "="))
    copy.seed.write_text(copy.seed.read_text() + "# Visible ASCII characters in schemas/removed.proto: 100\n")
    stage.compare(Client(stage.load(copy).bootstrap), "orders-protobuf")
