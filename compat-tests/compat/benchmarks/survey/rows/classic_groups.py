"""The classic group protocol, with a connection for each member."""

import struct
from collections.abc import Callable

from compat import process

from .. import fixtures
from ..clients import Request
from ..codec import Fields
from ..fixtures import GROUP_KEY, TIMEOUT_MS
from ..servers import SINGLE
from ..stage import Rows, Stage, Step

ROWS = Rows(SINGLE)
MEMBER_ID_REQUIRED = 79
# Sends one request of each member, and returns the responses.
Exchange = Callable[[list[Request]], list[Fields]]


class Group:
    """A stable group of N members, which leave after the row."""

    def __init__(self, stage: Stage) -> None:
        fixtures.find_coordinator(stage, GROUP_KEY)
        self.stage, self.name, self.generation = stage, stage.name(), 0
        self.topics = struct.pack(">hi", 0, 1) + process.string(fixtures.narrow_topic(stage).name)
        self.connections = [stage.connect() for _ in range(stage.size)]
        self.members: list[str] = []
        self.form()
        stage.callback(lambda: stage.connection.call(self.leaving()))

    def form(self) -> None:
        """The first member joins alone, because only later rebalances wait for all members that have an id."""
        self.members = []
        for count in (1, self.stage.size):
            while len(self.members) < count:
                self.members.append(self.stage.connection.call(self.joining("", MEMBER_ID_REQUIRED))["MemberId"])
            self.join(self.untimed)
            self.sync(self.untimed)

    def joining(self, member: str, *expected: int) -> Request:
        # New user data make each member's request start a rebalance, whichever arrives first.
        protocol = {"Name": "range", "Metadata": self.topics + struct.pack(">ii", 4, self.generation)}
        values: Fields = {"SessionTimeoutMs": TIMEOUT_MS, "RebalanceTimeoutMs": TIMEOUT_MS, "ProtocolType": "consumer"}
        return Request("JoinGroup", None, expected, GroupId=self.name, MemberId=member, Protocols=[protocol], **values)

    def join(self, exchange: Exchange) -> None:
        first, *_ = exchange([self.joining(member) for member in self.members])
        self.generation, self.leader = first["GenerationId"], first["Leader"]

    def sync(self, exchange: Exchange) -> None:
        assignment = self.topics + struct.pack(">iii", 1, 0, -1)
        assignments = [{"MemberId": member, "Assignment": assignment} for member in self.members]
        values = {
            "GroupId": self.name,
            "GenerationId": self.generation,
            "ProtocolType": "consumer",
            "ProtocolName": "range",
        }
        exchange(
            [
                Request("SyncGroup", None, (), MemberId=it, Assignments=assignments * (it == self.leader), **values)
                for it in self.members
            ]
        )

    def leaving(self) -> Request:
        return Request("LeaveGroup", GroupId=self.name, Members=[{"MemberId": member} for member in self.members])

    def at_once(self, requests: list[Request]) -> list[bytes]:
        for connection, request in zip(self.connections, requests, strict=False):
            connection.send(request)
        return [connection.receive() for connection in self.connections[: len(requests)]]

    def untimed(self, requests: list[Request]) -> list[Fields]:
        return [it.checked(it.decode(data)) for it, data in zip(requests, self.at_once(requests), strict=True)]

    def timed(self, requests: list[Request]) -> list[Fields]:
        with self.stage.clock.operation():
            responses = self.at_once(requests)
        return list(map(self.stage.checked, requests, responses, strict=False))


@ROWS.add("JoinGroup: N members in a rebalance", 10)
def join(stage: Stage) -> Step:
    group = Group(stage)

    def step() -> None:
        group.join(group.timed)
        group.sync(group.untimed)

    return step


@ROWS.add("SyncGroup: N members in a rebalance", 10)
def sync(stage: Stage) -> Step:
    group = Group(stage)

    def step() -> None:
        group.join(group.untimed)
        group.sync(group.timed)

    return step


@ROWS.add("Heartbeat: of one among N members", 10)
def heartbeat(stage: Stage) -> Step:
    group = Group(stage)
    member = stage.dice.choice(group.members)
    return stage.repeated(Request("Heartbeat", GroupId=group.name, GenerationId=group.generation, MemberId=member))


@ROWS.add("LeaveGroup: N members", 10)
def leave(stage: Stage) -> Step:
    group = Group(stage)

    def step() -> None:
        stage.timed(group.leaving())
        group.form()

    return step


@ROWS.add("DescribeGroups: a group of N members", 10)
def describe(stage: Stage) -> Step:
    return stage.repeated(Request("DescribeGroups", Groups=[Group(stage).name]), "Groups.Members")
