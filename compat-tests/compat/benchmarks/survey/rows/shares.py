"""Records and offsets of share groups, and the share coordinator's state."""

import itertools
from collections.abc import Callable
from typing import Any

from compat import waiting

from .. import fixtures, inputs
from ..clients import Request, items
from ..codec import Fields
from ..fixtures import GROUP_RESOURCE, Topic
from ..members import SHARE, stable_group
from ..servers import SINGLE
from ..stage import Rows, Stage, Step, require, shared

ROWS = Rows(SINGLE)
ACCEPT, ACKNOWLEDGED, CLOSING = 1, 2, -1
PARTITIONS = 20
Send = Callable[[Request], Fields]


class Queue:
    """The only member of a share group, with a session for a topic with one partition."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.topic, self.epochs = stage, fixtures.own_topic(stage, 1), itertools.count()
        self.write = fixtures.produce([self.topic], inputs.batch(inputs.orders(stage.dice, stage.size)))
        group = {"ResourceType": GROUP_RESOURCE, "ResourceName": (name := stage.name())}
        setting = {"Name": "share.auto.offset.reset", "Value": "earliest"}
        stage.call("IncrementalAlterConfigs", Resources=[{**group, "Configs": [setting]}])
        describe = Request("DescribeConfigs", Resources=[{**group, "ConfigurationKeys": [setting["Name"]]}])
        stage.call_until(describe, lambda it: items(it, "Results.Configs.Value") == ["earliest"])
        (self.member,) = stable_group(stage, SHARE, name, self.topic, 1)
        stage.callback(self.member.leave)
        # Until the partition's state has been read, a fetch can return without records.
        stage.connection.call(self.write)
        self.acknowledge(self.untimed, waiting.until("the first records", lambda: self.fetch(self.untimed)))
        stage.callback(lambda: self.untimed(self.request("ShareAcknowledge", CLOSING)))

    def untimed(self, request: Request) -> Fields:
        """A session does not allow repeating a request."""
        return request.checked(request.decode(self.stage.connection.exchange(request)))

    def request(self, api: str, epoch: int, **values: Any) -> Request:
        return Request(api, GroupId=self.member.group, MemberId=self.member.id, ShareSessionEpoch=epoch, **values)

    def partition(self, **values: object) -> list[Fields]:
        return [{"TopicId": self.topic.id, "Partitions": self.topic.each("PartitionIndex", **values)}]

    def fetch(self, send: Send) -> list[Fields]:
        limits = {"MaxWaitMs": 500, "MinBytes": 1, "MaxRecords": self.stage.size, "BatchSize": self.stage.size}
        response = send(self.request("ShareFetch", next(self.epochs), Topics=self.partition(), **limits))
        return items(response, "Responses.Partitions.AcquiredRecords")

    def acknowledge(self, send: Send, acquired: list[Fields]) -> None:
        require(sum(it["LastOffset"] - it["FirstOffset"] + 1 for it in acquired) == self.stage.size, acquired)
        batch = {"FirstOffset": acquired[0]["FirstOffset"], "LastOffset": acquired[-1]["LastOffset"]}
        topics = self.partition(AcknowledgementBatches=[{**batch, "AcknowledgeTypes": [ACCEPT]}])
        send(self.request("ShareAcknowledge", next(self.epochs), Topics=topics))

    def cycle(self, fetching: Send, acknowledging: Send) -> None:
        self.stage.connection.call(self.write)
        self.acknowledge(acknowledging, self.fetch(fetching))


@ROWS.add("ShareFetch: N records", 50)
def fetch(stage: Stage) -> Step:
    queue = Queue(stage)
    return lambda: queue.cycle(stage.timed, queue.untimed)


@ROWS.add("ShareAcknowledge: N records", 50)
def acknowledge(stage: Stage) -> Step:
    queue = Queue(stage)
    return lambda: queue.cycle(queue.untimed, stage.timed)


@shared
def shared_topic(stage: Stage) -> Topic:
    """A topic with N partitions. A share group has read it, so the share coordinator's topic exists."""
    topic = fixtures.wide_topic(stage)
    empty_group(stage, topic)
    return topic


def empty_group(stage: Stage, topic: Topic) -> str:
    (member,) = stable_group(stage, SHARE, stage.name(), topic, 1)
    member.leave()
    return member.group


def alteration(group: str, topic: Topic) -> Request:
    listed = [{"TopicName": topic.name, "Partitions": topic.each("PartitionIndex", StartOffset=1)}]
    return Request("AlterShareGroupOffsets", GroupId=group, Topics=listed)


@ROWS.add("AlterShareGroupOffsets: N partitions", PARTITIONS)
def alter_offsets(stage: Stage) -> Step:
    topic = fixtures.wide_topic(stage)
    return stage.repeated(alteration(empty_group(stage, topic), topic), "Responses.Partitions")


@ROWS.add("DescribeShareGroupOffsets: N partitions", PARTITIONS)
def describe_offsets(stage: Stage) -> Step:
    topic = fixtures.wide_topic(stage)
    stage.connection.call(alteration(group := empty_group(stage, topic), topic))
    request = Request("DescribeShareGroupOffsets", Groups=[{"GroupId": group, "Topics": None}])
    return stage.repeated_if(request, lambda it: items(it, "Groups.Topics.Partitions.StartOffset") == [1] * stage.size)


@ROWS.add("DeleteShareGroupOffsets: N partitions", PARTITIONS)
def delete_offsets(stage: Stage) -> Step:
    topic = fixtures.wide_topic(stage)
    refill = alteration(group := empty_group(stage, topic), topic)
    request = Request("DeleteShareGroupOffsets", GroupId=group, Topics=[{"TopicName": topic.name}])
    return stage.repeated_after(refill, request)


def state_request(api: str, group: str, topic: Topic, **values: object) -> Request:
    return Request(api, GroupId=group, Topics=[{"TopicId": topic.id, "Partitions": topic.each("Partition", **values)}])


BATCHES = [{"FirstOffset": 1, "LastOffset": 2, "DeliveryState": ACKNOWLEDGED, "DeliveryCount": 1}]


@ROWS.add("InitializeShareGroupState: N partitions", PARTITIONS, api="InitializeShareGroupState")
@ROWS.add("WriteShareGroupState: N partitions", PARTITIONS, api="WriteShareGroupState", StateBatches=BATCHES)
@ROWS.add("ReadShareGroupState: N partitions", PARTITIONS, api="ReadShareGroupState")
@ROWS.add("ReadShareGroupStateSummary: N partitions", PARTITIONS, api="ReadShareGroupStateSummary")
def use_state(stage: Stage, api: str, **values: object) -> Step:
    topic, group = shared_topic(stage), stage.name()
    stage.connection.call(state_request("InitializeShareGroupState", group, topic))
    return stage.repeated(state_request(api, group, topic, **values), "Results.Partitions")


@ROWS.add("DeleteShareGroupState: N partitions", PARTITIONS)
def delete_state(stage: Stage) -> Step:
    topic, group = shared_topic(stage), stage.name()
    refill, request = (state_request(f"{verb}ShareGroupState", group, topic) for verb in ("Initialize", "Delete"))
    return stage.repeated_after(refill, request)
