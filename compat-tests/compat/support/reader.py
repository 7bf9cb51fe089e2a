"""Reads a cluster with confluent-kafka and kcat, so that no comparison depends on Ottla's own client."""

import contextlib
import re
import shutil
import subprocess
from typing import Any, NamedTuple

from confluent_kafka import (
    OFFSET_BEGINNING,
    OFFSET_STORED,
    Consumer,
    ConsumerGroupTopicPartitions,
    IsolationLevel,
    KafkaError,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec

from compat import clients
from compat.runner import CannotRun
from compat.waiting import Timeout

TIMEOUT = Timeout(30)
Partition = tuple[str, int]


class Record(NamedTuple):
    topic: str
    partition: int
    offset: int
    timestamp: tuple[int, int]
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]] | None


def results(futures: dict[Any, Any]) -> dict[Any, Any]:
    return {key: future.result(TIMEOUT.seconds) for key, future in futures.items()}


class Client:
    """Reads uncommitted records by default, because a copy must not contain any."""

    def __init__(self, bootstrap: str, isolation: str = "read_uncommitted") -> None:
        self.bootstrap, self.isolation = bootstrap, isolation
        self.settings = {"bootstrap.servers": bootstrap, "log_level": 0}
        self.admin = AdminClient(self.settings)

    def partitions(self, pattern: str) -> list[Partition]:
        topics = self.admin.list_topics(timeout=TIMEOUT.seconds).topics
        matching = [name for name in topics if re.fullmatch(pattern, name)]
        assert matching, f"{pattern} matches none of {list(topics)}"
        return sorted((name, index) for name in matching for index in topics[name].partitions)

    def watermarks(self, pattern: str) -> dict[Partition, tuple[int, int]]:
        partitions = [TopicPartition(*partition) for partition in self.partitions(pattern)]
        level = IsolationLevel[self.isolation.upper()]
        starts, ends = (
            results(self.admin.list_offsets(dict.fromkeys(partitions, spec), isolation_level=level))
            for spec in (OffsetSpec.earliest(), OffsetSpec.latest())
        )
        return {(each.topic, each.partition): (starts[each].offset, ends[each].offset) for each in partitions}

    def config(self, topic: str) -> dict[str, str]:
        (entries,) = results(self.admin.describe_configs([ConfigResource("topic", topic)])).values()
        return {name: entry.value for name, entry in entries.items()}

    def groups(self) -> list[str]:
        return sorted(group.group_id for group in self.admin.list_consumer_groups().result(TIMEOUT.seconds).valid)

    def committed(self, group: str) -> dict[Partition, tuple[int, str | None]]:
        found = results(self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))[group]
        return {(each.topic, each.partition): (each.offset, each.metadata) for each in found.topic_partitions}

    def consumer(self, group: str) -> contextlib.closing[Any]:
        settings = {
            "group.id": group,
            "enable.auto.commit": False,
            "auto.offset.reset": "error",
            "enable.partition.eof": True,
            "isolation.level": self.isolation,
            "check.crcs": True,
            "fetch.wait.max.ms": 10,
        }
        return contextlib.closing(Consumer(self.settings | settings))

    def records(self, pattern: str, group: str | None = None, offset: int = OFFSET_BEGINNING) -> list[Record]:
        """Reads to the end of each partition, from the group's position or else from `offset`. Commits nothing."""
        unfinished, records = set(self.partitions(pattern)), []
        with self.consumer(group or "unused") as consumer:
            consumer.assign([TopicPartition(*each, OFFSET_STORED if group else offset) for each in unfinished])

            def is_finished() -> bool:
                for message in consumer.consume(1000, 0.02):
                    if error := message.error():
                        assert error.code() == KafkaError._PARTITION_EOF, error
                        unfinished.discard((message.topic(), message.partition()))
                    else:
                        records.append(Record(*(getattr(message, field)() for field in Record._fields)))
                return not unfinished

            TIMEOUT.until("the end of the partitions", is_finished, lambda: unfinished)
        return sorted(records, key=lambda record: (record.topic, record.partition))

    def kcat(self, topic: str) -> list[bytes]:
        """Returns the sorted lines of `kcat -J`, without the broker id."""
        if not shutil.which("kcat"):
            raise CannotRun(clients.NO_KCAT)
        options = f"-C -J -e -q -o beginning -X fetch.wait.max.ms=10 -X isolation.level={self.isolation}"
        command = ["kcat", "-b", self.bootstrap, "-t", topic, *options.split()]
        output = subprocess.check_output(command, timeout=TIMEOUT.seconds)
        return sorted(re.sub(rb'"broker":-?\d+,', b"", line, count=1) for line in output.splitlines())
