"""Heartbeats and descriptions of consumer, share and streams groups."""

from .. import fixtures
from ..clients import Request
from ..members import CONSUMER, LEAVING, SHARE, STREAMS, Member, Protocol, stable_group
from ..servers import SINGLE
from ..stage import Rows, Stage, Step, shared

ROWS = Rows(SINGLE)
MEMBERS, PARTITIONS_PER_MEMBER = 10, 2


@shared
def subscribed_topic(stage: Stage) -> fixtures.Topic:
    return fixtures.create(stage, [stage.name()], PARTITIONS_PER_MEMBER * stage.size)[0]


def group(stage: Stage, protocol: Protocol) -> Member:
    """Forms a group of N members, which leave after the row, and returns one of them."""
    members = stable_group(stage, protocol, stage.name(), subscribed_topic(stage), stage.size)
    for member in members:
        stage.callback(member.leave)
    return stage.dice.choice(members)


def heartbeat(stage: Stage, protocol: Protocol) -> Step:
    member = group(stage, protocol)
    return stage.repeated_if(member.heartbeat(member.epoch), lambda it: it["MemberEpoch"] == member.epoch)


def join_and_leave(stage: Stage, protocol: Protocol) -> Step:
    """The coordinator computes an assignment for all members when one joins."""
    other = group(stage, protocol)
    member = Member(stage, protocol, other.group, other.topic)
    requests = member.joining(), member.heartbeat(LEAVING)
    return lambda: stage.timed(*requests)


def describe(stage: Stage, protocol: Protocol) -> Step:
    request = Request(f"{protocol.name}Describe", GroupIds=[group(stage, protocol).group])
    return stage.repeated(request, "Groups.Members")


for each in (CONSUMER, SHARE, STREAMS):
    ROWS.add(f"{each.name}Heartbeat: of one among N members", MEMBERS, protocol=each)(heartbeat)
    ROWS.add(f"{each.name}Heartbeat: a member joins and leaves a group of N", MEMBERS, protocol=each)(join_and_leave)
    ROWS.add(f"{each.name}Describe: a group of N members", MEMBERS, protocol=each)(describe)
