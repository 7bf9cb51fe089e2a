"""Committed offsets, and requests about many groups."""

from .. import fixtures
from ..clients import Request, items
from ..servers import SINGLE
from ..stage import Rows, Stage, Step

ROWS = Rows(SINGLE)


@ROWS.add("FindCoordinator: of N groups", 50)
def find_coordinators(stage: Stage) -> Step:
    return stage.repeated(Request("FindCoordinator", CoordinatorKeys=stage.names()), "Coordinators")


@ROWS.add("ListGroups: N groups", 200)
def list_groups(stage: Stage) -> Step:
    fixtures.many_groups(stage)
    return stage.repeated(Request("ListGroups"), "Groups")


@ROWS.add("DescribeGroups: N groups without members", 200)
def describe_groups(stage: Stage) -> Step:
    return stage.repeated(Request("DescribeGroups", Groups=fixtures.many_groups(stage)), "Groups")


@ROWS.add("OffsetCommit: N partitions", 50)
def commit(stage: Stage) -> Step:
    topic = fixtures.wide_topic(stage)
    return stage.repeated(fixtures.commit(fixtures.create_group(stage, topic), topic), "Topics.Partitions")


@ROWS.add("OffsetFetch: N partitions of a group", 50)
def fetch_of_one(stage: Stage) -> Step:
    return fetch(stage, [fixtures.create_group(stage, fixtures.wide_topic(stage))])


@ROWS.add("OffsetFetch: of N groups", 200)
def fetch_of_many(stage: Stage) -> Step:
    return fetch(stage, fixtures.many_groups(stage))


def fetch(stage: Stage, groups: list[str]) -> Step:
    request = Request("OffsetFetch", Groups=[{"GroupId": name, "Topics": None} for name in groups])
    return stage.repeated_if(
        request, lambda it: items(it, "Groups.Topics.Partitions.CommittedOffset") == [1] * stage.size
    )


@ROWS.add("OffsetDelete: N partitions", 50)
def delete_offsets(stage: Stage) -> Step:
    topic = fixtures.wide_topic(stage)
    # The other offset keeps the group from being removed.
    group = fixtures.create_group(stage, fixtures.narrow_topic(stage))
    request = Request(
        "OffsetDelete", GroupId=group, Topics=[{"Name": topic.name, "Partitions": topic.each("PartitionIndex")}]
    )
    refill = fixtures.commit(group, topic)
    return stage.repeated_after(refill, request)


@ROWS.add("DeleteGroups: N groups", 10)
def delete_groups(stage: Stage) -> Step:
    topic = fixtures.narrow_topic(stage)
    return lambda: stage.timed(Request("DeleteGroups", GroupsNames=fixtures.create_groups(stage, topic)))
