"""Seeds, copy, restore, doctor, and starting and stopping. The CPU time is that of the command and the node."""

import os
import shutil
import threading
from dataclasses import replace
from pathlib import Path

from compat.harness import TIMEOUT_SECONDS, same

from .. import fixtures, inputs
from ..codec import Fields
from ..servers import PERSISTENT, TEMPORARY
from ..stage import Rows, Stage, Step, require

ROWS = Rows(TEMPORARY)
RECORDS, PARTITIONS = 10_000, 50


def timed(stage: Stage, *words: str | Path) -> None:
    """Runs a command, which must succeed."""
    with stage.clock.operation():
        stage.server.process.ottla(*words)


def seeding(stage: Stage, seed: Fields, *options: str) -> Step:
    """The time includes the start and the stop of a node. `record_count` makes it verify each topic."""
    (file := stage.server.process.home / "seed.json").write_text(inputs.compact(seed))
    return lambda: timed(stage, "run", *options, "--seed", file, "--", "true")


@ROWS.add("seed: N records of 250 B", RECORDS, is_avro=False)
@ROWS.add("seed: N records of 250 B, encoded as Avro", RECORDS, is_avro=True)
def seed_records(stage: Stage, is_avro: bool) -> Step:
    lines = (b'{"value":%s}\n' % order for order in inputs.orders(stage.dice, stage.size))
    (stage.server.process.home / "records.jsonl").write_bytes(b"".join(lines))
    topics = [{"name": "orders", "partitions": 4, "records_file": "records.jsonl", "record_count": stage.size}]
    if not is_avro:
        return seeding(stage, {"topics": topics})
    schemas = [{"subject": "orders-value", "schema": inputs.ORDER_SCHEMA}]
    return seeding(stage, {"schemas": schemas, "topics": topics}, "--schema-registry", "0")


@ROWS.add("seed: N topics with a record", 10)
def seed_topics(stage: Stage) -> Step:
    records = {"records": [{"value": inputs.order(stage.dice)}], "record_count": 1}
    return seeding(stage, {"topics": [{"name": name, **records} for name in stage.names()]})


def copying(stage: Stage) -> tuple[Path, list[str | Path]]:
    """Returns the directory of a copy of N records, and the command that writes it."""
    target, topic = stage.server.process.home / "copy", fixtures.long_topic(stage).name
    return target, ["copy", "--bootstrap-server", stage.server.address, "--topic", topic, "--to", target]


ORDER_NAMES = ["id", "cents", "status", "customer", "email", "note"]


@ROWS.add("copy: N records of 250 B", RECORDS, masking=[])
@ROWS.add("copy: N records of 250 B, with --mask", RECORDS, masking=["--mask", "email"])
@ROWS.add("copy: N records of 250 B, with --mask-all", RECORDS, masking=["--mask-all", "--keep-names", *ORDER_NAMES])
def copy(stage: Stage, masking: list[str]) -> Step:
    target, command = copying(stage)
    if masking:
        (key := target.with_name("key")).write_text(stage.dice.randbytes(32).hex())
        command += [*masking, "--mask-key-file", key]

    def step() -> None:
        timed(stage, *command)
        files = (path for path in (target / "topics").rglob("*") if path.is_file())
        require((lines := sum(path.read_bytes().count(b"\n") for path in files)) == stage.size, lines)
        shutil.rmtree(target)

    return step


@ROWS.add("restore: N records of 250 B", RECORDS)
def restore(stage: Stage) -> Step:
    source, command = copying(stage)
    stage.server.process.ottla(*command)
    topic = fixtures.long_topic(stage)

    def step() -> None:
        restored = replace(topic, name=stage.name())
        options = ["--bootstrap-server", stage.server.address, "--topic", topic.name, "--as", restored.name]
        timed(stage, "restore", source, *options)
        ends = fixtures.found_offsets(stage, [restored], fixtures.LATEST)
        require(sum(ends) == stage.size, ends)
        stage.connection.call(fixtures.deletion([restored.name]))

    return step


@ROWS.add("doctor: N topics and groups, observed for a second", PARTITIONS)
def doctor(stage: Stage) -> Step:
    fixtures.many_topics(stage)
    fixtures.many_groups(stage)
    return lambda: timed(stage, "doctor", "--bootstrap-server", stage.server.address, "--interval", "1")


def stop(stage: Stage) -> None:
    """Unlike `Process.stop`, this notices the end at once."""
    running = stage.server.process.running
    assert running
    deadline = threading.Timer(TIMEOUT_SECONDS, running.kill)
    deadline.start()
    running.terminate()
    os.waitid(os.P_PID, running.pid, os.WEXITED | os.WNOWAIT)
    deadline.cancel()
    same(stage.server.process.ended(), 0)


def start(stage: Stage) -> None:
    stage.server.process.start()
    stage.connection = stage.connect()


@ROWS.add("start: until N written partitions are served", PARTITIONS, PERSISTENT)
def start_again(stage: Stage) -> Step:
    request = fixtures.list_offsets([fixtures.written_topic(stage, stage.size)], fixtures.LATEST)

    def step() -> None:
        stop(stage)
        with stage.clock.operation():
            start(stage)
            stage.connection.call(request)

    return step


@ROWS.add("stop: N written partitions", PARTITIONS, PERSISTENT)
def stop_persistent(stage: Stage) -> Step:
    topic = fixtures.written_topic(stage, stage.size)

    def step() -> None:
        fixtures.fill(stage, [topic])
        with stage.clock.operation():
            stop(stage)
        start(stage)

    return step


@ROWS.add("stop: a temporary node with N written partitions", PARTITIONS)
def stop_temporary(stage: Stage) -> Step:
    def step() -> None:
        fixtures.written_topic(stage, stage.size)
        with stage.clock.operation():
            stop(stage)
        start(stage)

    return step
