"""Writing, reading, finding and deleting records on one node."""

import time
from collections.abc import Sequence

from .. import fixtures, inputs
from ..clients import Request, items
from ..fixtures import LATEST, TIMEOUT_MS, Topic
from ..servers import CLUSTER, SINGLE
from ..stage import Rows, Stage, Step, require

ROWS = Rows(SINGLE)
HIGHEST_TIMESTAMP, YEAR_2100_MS = -3, 4_102_444_800_000
FETCH_BYTES = 1 << 20


@ROWS.add("Produce: a batch of N records", 10)
@ROWS.add("Produce: N records with gzip", 10, attributes=inputs.GZIP)
@ROWS.add("Produce: N records that are stored with lz4", 10, codec="lz4")
@ROWS.add("Produce: N records that are stored with zstd", 10, codec="zstd")
def produce_batch(stage: Stage, attributes: int = 0, codec: str = "producer") -> Step:
    topic = fixtures.own_topic(stage, 1, compression_type=codec)
    return stage.repeated(fixtures.produce([topic], inputs.batch(inputs.orders(stage.dice, stage.size), attributes)))


@ROWS.add("Produce: a record for each of N partitions", 20)
@ROWS.add("Produce: a record for each of N partitions with three replicas", 5, CLUSTER)
def produce_widely(stage: Stage) -> Step:
    request = fixtures.produce([fully_replicated(stage)], inputs.batch(inputs.orders(stage.dice, 1)))
    return stage.repeated(request, "Responses.PartitionResponses")


def fully_replicated(stage: Stage) -> Topic:
    return fixtures.own_topic(stage, stage.size, *(node.id for node in stage.server.members))


def fetch(topics: Sequence[Topic]) -> Request:
    listed = [{"TopicId": it.id, "Partitions": it.each("Partition", PartitionMaxBytes=FETCH_BYTES)} for it in topics]
    return Request("Fetch", MaxBytes=50 * FETCH_BYTES, Topics=listed)


@ROWS.add("Fetch: N batches of one partition", 50)
def fetch_batches(stage: Stage) -> Step:
    topic, batch = fixtures.own_topic(stage, 1), inputs.batch(inputs.orders(stage.dice, 4))
    for _ in range(stage.size):
        stage.connection.call(fixtures.produce([topic], batch))
    size = min(stage.size * len(batch), FETCH_BYTES - len(batch))
    return stage.repeated_if(fetch([topic]), lambda it: len(items(it, "Responses.Partitions.Records")[0]) >= size)


@ROWS.add("Fetch: a batch of each of N topics, without a session", 50)
def fetch_widely(stage: Stage) -> Step:
    request = fetch(fixtures.many_topics(stage))
    return stage.repeated_if(
        request, lambda it: sum(map(bool, items(it, "Responses.Partitions.Records"))) == stage.size
    )


@ROWS.add("ListOffsets: the latest of N topics", 50, timestamp=LATEST, offset=4)
@ROWS.add("ListOffsets: by time in N topics", 50, timestamp=1000, offset=0)
@ROWS.add("ListOffsets: by a time after the last record in N topics", 50, timestamp=YEAR_2100_MS, offset=-1)
@ROWS.add("ListOffsets: the highest timestamp of N topics", 50, timestamp=HIGHEST_TIMESTAMP, offset=0)
def list_offsets(stage: Stage, timestamp: int, offset: int) -> Step:
    request = fixtures.list_offsets(fixtures.many_topics(stage), timestamp)
    return stage.repeated_if(request, lambda it: items(it, "Topics.Partitions.Offset") == [offset] * stage.size)


@ROWS.add("ListOffsets: by time among N batches", 200)
def search_by_time(stage: Stage) -> Step:
    topic = fixtures.own_topic(stage, 1)
    earlier = fixtures.produce([topic], inputs.batch(inputs.orders(stage.dice, 4)))
    for _ in range(stage.size):
        stage.connection.call(earlier)
    later_ms = int(time.time() * 1000) + 1000
    stage.connection.call(fixtures.produce([topic], inputs.batch([b"later"], timestamp_ms=later_ms)))
    request = fixtures.list_offsets([topic], later_ms)
    return stage.repeated_if(request, lambda it: items(it, "Topics.Partitions.Offset") == [4 * stage.size])


@ROWS.add("DeleteRecords: in N partitions", 20)
@ROWS.add("DeleteRecords: in N partitions with three replicas", 5, CLUSTER)
def delete_records(stage: Stage) -> Step:
    """Deletes one of two new records, so that the active segment stays, as it does in a topic that is in use."""
    topic = fully_replicated(stage)
    write = fixtures.produce([topic], inputs.batch(inputs.orders(stage.dice, 2)))

    def step() -> None:
        offset = items(stage.connection.call(write), "Responses.PartitionResponses.BaseOffset")[0] + 1
        listed = [{"Name": topic.name, "Partitions": topic.each("PartitionIndex", Offset=offset)}]
        response = stage.timed(Request("DeleteRecords", Topics=listed, TimeoutMs=TIMEOUT_MS))
        require(items(response, "Topics.Partitions.LowWatermark") == [offset] * stage.size, response)

    return step


@ROWS.add("OffsetForLeaderEpoch: of N topics", 50)
def offset_for_leader_epoch(stage: Stage) -> Step:
    listed = [{"Topic": it.name, "Partitions": it.each("Partition")} for it in fixtures.many_topics(stage)]
    return stage.repeated(Request("OffsetForLeaderEpoch", ReplicaId=-1, Topics=listed), "Topics.Partitions")


@ROWS.add("DescribeProducers: N producers of a partition", 50)
def describe_producers(stage: Stage) -> Step:
    topic = fixtures.own_topic(stage, 1)
    for _ in range(stage.size):
        producer = inputs.ProducerId(stage.connection.call(fixtures.init_producer_id(None))["ProducerId"], 0)
        stage.connection.call(fixtures.produce([topic], inputs.batch([b"first"], producer=producer)))
    request = Request("DescribeProducers", Topics=[{"Name": topic.name, "PartitionIndexes": [0]}])
    return stage.repeated(request, "Topics.Partitions.ActiveProducers")


@ROWS.add("DescribeLogDirs: of N topics", 50)
def describe_log_dirs(stage: Stage) -> Step:
    listed = [{"Topic": topic.name, "Partitions": [0]} for topic in fixtures.many_topics(stage)]
    return stage.repeated(Request("DescribeLogDirs", Topics=listed), "Results.Topics.Partitions")
