"""Members of consumer, share and streams groups, whose protocols differ mostly in the names of their fields."""

from collections.abc import Callable
from dataclasses import dataclass

from compat import waiting

from . import fixtures
from .clients import Request
from .codec import Fields
from .fixtures import GROUP_KEY, TIMEOUT_MS, Topic
from .stage import Stage

JOINING, LEAVING = 0, -1


@dataclass(frozen=True)
class Protocol:
    # The beginning of the names of its APIs.
    name: str
    # Returns the fields of a member's first heartbeat, for a topic and the member's id.
    subscription: Callable[[str, str], Fields]
    # Returns the fields that acknowledge an assignment, for the partitions or active tasks in it.
    acknowledgement: Callable[[list[Fields]], Fields]


def topology(topic: str, member: str) -> Fields:
    subtopologies = [{"SubtopologyId": "0", "SourceTopics": [topic]}]
    return {"RebalanceTimeoutMs": TIMEOUT_MS, "ProcessId": member, "Topology": {"Subtopologies": subtopologies}}


CONSUMER = Protocol(
    "ConsumerGroup",
    lambda topic, _: {"RebalanceTimeoutMs": TIMEOUT_MS, "SubscribedTopicNames": [topic]},
    lambda owned: {"TopicPartitions": owned},
)
SHARE = Protocol("ShareGroup", lambda topic, _: {"SubscribedTopicNames": [topic]}, lambda _: {})
STREAMS = Protocol(
    "StreamsGroup", topology, lambda owned: {"ActiveTasks": owned, "StandbyTasks": [], "WarmupTasks": []}
)


class Member:
    def __init__(self, stage: Stage, protocol: Protocol, group: str, topic: Topic) -> None:
        self.stage, self.protocol, self.group, self.topic = stage, protocol, group, topic
        self.id, self.epoch = stage.name(), JOINING
        self.owned: list[Fields] = []

    def heartbeat(self, epoch: int, **values: object) -> Request:
        api = f"{self.protocol.name}Heartbeat"
        return Request(api, None, (), GroupId=self.group, MemberId=self.id, MemberEpoch=epoch, **values)

    def joining(self) -> Request:
        subscription = self.protocol.subscription(self.topic.name, self.id)
        return self.heartbeat(JOINING, **subscription, **self.protocol.acknowledgement([]))

    def beat(self) -> bool:
        """Returns whether the member has partitions, and nothing has changed for it."""
        before = (self.epoch, self.owned)
        acknowledging = self.heartbeat(self.epoch, **self.protocol.acknowledgement(self.owned))
        response = self.stage.connection.call(self.joining() if self.epoch == JOINING else acknowledging)
        self.epoch = response["MemberEpoch"]
        assigned = (response.get("Assignment") or {}).get("TopicPartitions", response.get("ActiveTasks"))
        self.owned = self.owned if assigned is None else assigned
        return bool(self.owned) and before == (self.epoch, self.owned)

    def leave(self) -> None:
        self.stage.connection.call(self.heartbeat(LEAVING))


def stable_group(stage: Stage, protocol: Protocol, name: str, topic: Topic, count: int) -> list[Member]:
    """Returns members that all have partitions. The caller makes them leave."""
    fixtures.find_coordinator(stage, GROUP_KEY)
    members = [Member(stage, protocol, name, topic) for _ in range(count)]

    def is_stable() -> bool:
        return all([member.beat() for member in members]) and len({member.epoch for member in members}) == 1

    waiting.until(f"a {protocol.name} of {count} is stable", is_stable)
    return members
