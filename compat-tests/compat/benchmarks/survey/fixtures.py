"""The topics, groups and transactional ids that rows of several areas need."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from compat import waiting

from . import inputs
from .clients import Http, Request, items
from .codec import Fields
from .stage import Stage, shared

TIMEOUT_MS = 120_000
LATEST = -1
LONG_PARTITIONS, BATCH_RECORDS, SCHEMA_FIELDS = 4, 60, 20
GROUP_KEY, TRANSACTION_KEY = 0, 1
TOPIC_RESOURCE, BROKER_RESOURCE, GROUP_RESOURCE = 2, 4, 32


@dataclass(frozen=True)
class Topic:
    name: str
    id: bytes
    partitions: range

    def each(self, index_field: str, **values: Any) -> list[Fields]:
        """Returns a struct with these values for each partition."""
        return [{index_field: index, **values} for index in self.partitions]


def creation(names: Sequence[str], partitions: int, replicas: Sequence[int] = (1,), **configs: str) -> Request:
    """Node 1 leads every partition. In the names of `configs`, an underscore stands for a dot."""
    shape = {
        "NumPartitions": -1,
        "ReplicationFactor": -1,
        "Assignments": [{"PartitionIndex": index, "BrokerIds": replicas} for index in range(partitions)],
        "Configs": [{"Name": key.replace("_", "."), "Value": value} for key, value in configs.items()],
    }
    return Request("CreateTopics", Topics=[{"Name": name, **shape} for name in names], timeoutMs=TIMEOUT_MS)


def create(stage: Stage, names: Sequence[str], partitions: int, *replicas: int, **configs: str) -> list[Topic]:
    """Creates topics, and waits until they are served."""
    response = stage.connection.call(creation(names, partitions, replicas or (1,), **configs))
    ids = {topic["Name"]: topic["TopicId"] for topic in response["Topics"]}
    topics = [Topic(name, ids[name], range(partitions)) for name in names]
    stage.connection.call(list_offsets(topics, LATEST))
    return topics


def deletion(names: Sequence[str]) -> Request:
    return Request("DeleteTopics", Topics=[{"Name": name} for name in names], TimeoutMs=TIMEOUT_MS)


def delete(stage: Stage, names: Sequence[str]) -> None:
    """Also waits until the files are gone, so that removing them disturbs no measurement."""
    stage.connection.call(deletion(names))
    waiting.until("the files of deleted topics are removed", lambda: not folders(stage, names))


def folders(stage: Stage, names: Sequence[str]) -> list[Path]:
    """Returns the directories of these topics' replicas, including those that are being removed."""
    prefixes = tuple(f"{name}-" for name in names)
    directories = (directory for node in stage.server.members for directory in node.directory.glob("data*"))
    return [path for directory in directories for path in directory.iterdir() if path.name.startswith(prefixes)]


def own_topic(stage: Stage, partitions: int, *replicas: int, **configs: str) -> Topic:
    """Creates a topic that is deleted after the row."""
    (topic,) = create(stage, [stage.name()], partitions, *replicas, **configs)
    stage.callback(delete, stage, [topic.name])
    return topic


def produce(topics: Sequence[Topic], batch: bytes, transactional_id: str | None = None) -> Request:
    data = [{"TopicId": topic.id, "PartitionData": topic.each("Index", Records=batch)} for topic in topics]
    return Request("Produce", TransactionalId=transactional_id, Acks=-1, TimeoutMs=TIMEOUT_MS, TopicData=data)


def fill(stage: Stage, topics: Sequence[Topic], records: int = 4) -> None:
    """Writes one batch into each partition."""
    stage.connection.call(produce(topics, inputs.batch(inputs.orders(stage.dice, records))))


def written_topic(stage: Stage, partitions: int, records: int = 4) -> Topic:
    (topic,) = create(stage, [stage.name()], partitions)
    fill(stage, [topic], records)
    return topic


def list_offsets(topics: Sequence[Topic], timestamp: int) -> Request:
    listed = [{"Name": it.name, "Partitions": it.each("PartitionIndex", Timestamp=timestamp)} for it in topics]
    return Request("ListOffsets", ReplicaId=-1, Topics=listed, TimeoutMs=TIMEOUT_MS)


def found_offsets(stage: Stage, topics: Sequence[Topic], timestamp: int) -> list[int]:
    return items(stage.connection.call(list_offsets(topics, timestamp)), "Topics.Partitions.Offset")


def offsets(topic: Topic) -> list[Fields]:
    return [{"TopicId": topic.id, "Partitions": topic.each("PartitionIndex", CommittedOffset=1)}]


def commit(group: str, topic: Topic) -> Request:
    return Request("OffsetCommit", GroupId=group, Topics=offsets(topic))


def find_coordinator(stage: Stage, key_type: int) -> None:
    """The first lookup creates the coordinator's topic."""
    stage.call("FindCoordinator", KeyType=key_type, CoordinatorKeys=["any"])


def create_group(stage: Stage, topic: Topic) -> str:
    """Creates a group that has offsets in the topic and no members."""
    find_coordinator(stage, GROUP_KEY)
    stage.connection.call(commit(name := stage.name(), topic))
    return name


def create_groups(stage: Stage, topic: Topic) -> list[str]:
    return [create_group(stage, topic) for _ in range(stage.size)]


def init_producer_id(transactional_id: str | None) -> Request:
    return Request("InitProducerId", TransactionalId=transactional_id, TransactionTimeoutMs=TIMEOUT_MS)


def register(stage: Stage, registry: Http) -> list[str]:
    """Creates N subjects with different schemas."""
    subjects = stage.names()
    for subject in subjects:
        schema = inputs.schema("AVRO", inputs.field_names(stage.dice, SCHEMA_FIELDS))
        registry.call(f"POST /subjects/{subject}/versions", schema)
    return subjects


@shared
def many_topics(stage: Stage) -> list[Topic]:
    """N topics with one partition and a few records."""
    topics = create(stage, stage.names(), 1)
    fill(stage, topics)
    return topics


@shared
def wide_topic(stage: Stage) -> Topic:
    """A topic with N partitions, which have a few records."""
    return written_topic(stage, stage.size)


@shared
def narrow_topic(stage: Stage) -> Topic:
    """A topic with one partition and a few records."""
    return written_topic(stage, 1)


@shared
def long_topic(stage: Stage) -> Topic:
    """A topic with N different records in a few partitions."""
    (topic,) = create(stage, [stage.name()], LONG_PARTITIONS)
    for number, first in enumerate(range(0, stage.size, BATCH_RECORDS)):
        index = number % LONG_PARTITIONS
        fill(stage, [replace(topic, partitions=range(index, index + 1))], min(BATCH_RECORDS, stage.size - first))
    return topic


@shared
def many_groups(stage: Stage) -> list[str]:
    return create_groups(stage, narrow_topic(stage))


@shared
def many_transactional_ids(stage: Stage) -> list[str]:
    find_coordinator(stage, TRANSACTION_KEY)
    names = stage.names()
    for name in names:
        stage.connection.call(init_producer_id(name))
    return names
