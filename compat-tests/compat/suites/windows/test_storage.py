"""Recovery, and everything that renames or deletes files, while clients write and read."""

import json
from pathlib import Path

from compat import nodes

from . import downloads
from .client import KEYS, Load
from .stage import TIMEOUT, ServingProgram, WineSandbox
from .wine import GUESTS

SETTINGS = {
    "auto.create.topics.enable": "false",
    "log.segment.bytes": 1 << 20,
    "log.initial.task.delay.ms": 100,
    "log.retention.check.interval.ms": 200,
    "log.segment.delete.delay.ms": 100,
    "log.cleaner.backoff.ms": 200,
    "log.flush.offset.checkpoint.interval.ms": 300,
    "replica.high.watermark.checkpoint.interval.ms": 300,
}
FIRST_SEGMENT = f"{0:020}"


def wait_until_removed(folder: Path, pattern: str) -> None:
    TIMEOUT.until(f"{pattern} is removed", lambda: not any(folder.glob(pattern)), lambda: list(folder.glob(pattern)))


def stop_without_errors(broker: ServingProgram) -> None:
    broker.stop()
    assert "] ERROR" not in broker.output()


def delete_and_create(stage: WineSandbox, broker: ServingProgram) -> None:
    client = broker.client()
    client.create("doomed")
    with Load(client, "doomed", idempotent=False) as load:
        for _ in range(3):
            load.wait_for_progress()
            deleted = load.acknowledged[-1]
            client.delete("doomed")
            client.create("doomed")
        load.wait_for_progress()
        wait_until_removed(stage.data, "*-delete")
    values = client.read("doomed")
    assert deleted not in values and load.acknowledged[-1] in values


def expire(stage: WineSandbox, broker: ServingProgram) -> None:
    client = broker.client()
    client.create("expiring", {"retention.bytes": 1 << 20})
    with Load(client, "expiring") as load:
        load.wait_for_progress()
        wait_until_removed(stage.data / "expiring-0", f"{FIRST_SEGMENT}.*")
        load.wait_for_progress()
    start, end = client.watermarks("expiring")["expiring", 0]
    assert 0 < start < len(load.acknowledged) <= end


def compact(stage: WineSandbox, broker: ServingProgram) -> None:
    client = broker.client()
    client.create("compacted", {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 0.01})
    with Load(client, "compacted") as load:
        load.wait_for_progress()
        # The second pass replaces the files that the first has written.
        TIMEOUT.until("two segments are compacted", lambda: client.records("compacted")[0].offset > 600)
        load.wait_for_progress()
    newest = {record.key: record.offset for record in client.records("compacted")}
    assert len(newest) == KEYS and min(newest.values()) >= len(load.acknowledged) - KEYS, newest
    for suffix in ("cleaned", "swap", "deleted"):
        wait_until_removed(stage.data / "compacted-0", f"0*.{suffix}")


def test_acknowledged_records_survive_kills(stage: WineSandbox) -> None:
    (port,) = nodes.free_ports(1)
    broker = stage.broker("--topic=orders", settings=SETTINGS, port=port)
    with Load(broker.client(), "orders") as load:
        for torn_write in (b"", b"\1" * 30, b""):
            load.wait_for_progress()
            broker.kill()
            assert not stage.stopped_cleanly()
            with open(max(stage.data.glob("orders-0/*.log")), "ab") as segment:
                segment.write(torn_write)
            broker = stage.broker(settings=SETTINGS, port=port)
        load.wait_for_progress()
    load.verify()
    broker.stop()


def test_deletion_under_load(stage: WineSandbox) -> None:
    broker = stage.broker(settings=SETTINGS)
    delete_and_create(stage, broker)
    stop_without_errors(broker)


def test_retention_under_load(stage: WineSandbox) -> None:
    broker = stage.broker(settings=SETTINGS)
    expire(stage, broker)
    stop_without_errors(broker)


def test_compaction_under_load(stage: WineSandbox) -> None:
    broker = stage.broker(settings=SETTINGS)
    compact(stage, broker)
    stop_without_errors(broker)


def test_move_between_log_directories_under_load(stage: WineSandbox) -> None:
    folders = [stage.data, stage.home / "second disk"]
    broker = stage.broker("--topic=orders", settings=SETTINGS | {"log.dirs": ",".join(map(stage.wine.path, folders))})
    with Load(broker.client(), "orders") as load:
        for _ in range(2):
            load.wait_for_progress()
            target, source = sorted(folders, key=lambda folder: (folder / "orders-0").exists())
            move = {"topic": "orders", "partition": 0, "replicas": [1], "log_dirs": [stage.wine.path(target)]}
            stage.write("move.json", json.dumps({"version": 1, "partitions": [move]}))
            stage.tool(broker, "kafka-reassign-partitions --execute --reassignment-json-file move.json")
            TIMEOUT.until("the partition has moved", (target / "orders-0").exists)
            wait_until_removed(source, "orders-0*")
        load.wait_for_progress()
    load.verify()
    stop_without_errors(broker)


def test_virus_scanner_takes_no_directory_offline(stage: WineSandbox) -> None:
    broker = stage.broker(settings=SETTINGS)
    scanner = stage.start(downloads.python(), GUESTS / "scanner.py", stage.data)
    scanner.wait_for(rf"holding.*{FIRST_SEGMENT}\.log.*meta\.properties")
    for step in (delete_and_create, expire, compact):
        step(stage, broker)
    values = broker.client().read("doomed")
    stop_without_errors(broker)
    assert stage.stopped_cleanly()
    broker = stage.broker(settings=SETTINGS)
    assert broker.client().read("doomed") == values
    stop_without_errors(broker)
    assert scanner.process.poll() is None
