"""Describing, creating, growing and deleting topics."""

from .. import fixtures
from ..clients import Request
from ..fixtures import TIMEOUT_MS
from ..servers import SINGLE
from ..stage import Rows, Stage, Step

ROWS = Rows(SINGLE)


@ROWS.add("Metadata: of N topics", 50, api="Metadata")
@ROWS.add("DescribeTopicPartitions: of N topics", 50, api="DescribeTopicPartitions")
def describe(stage: Stage, api: str) -> Step:
    listed = [{"Name": topic.name} for topic in fixtures.many_topics(stage)]
    return stage.repeated(Request(api, Topics=listed), "Topics.Partitions")


@ROWS.add("Metadata: of a topic with N partitions", 50)
def describe_wide(stage: Stage) -> Step:
    return stage.repeated(Request("Metadata", Topics=[{"Name": fixtures.wide_topic(stage).name}]), "Topics.Partitions")


@ROWS.add("Metadata: of one among N topics", 50)
def describe_one(stage: Stage) -> Step:
    return stage.repeated(Request("Metadata", Topics=[{"Name": stage.dice.choice(fixtures.many_topics(stage)).name}]))


@ROWS.add("CreateTopics: N topics, until their logs exist", 5)
def create(stage: Stage) -> Step:
    def step() -> None:
        names = stage.names()
        stage.timed(fixtures.creation(names, 1), is_done=lambda: len(fixtures.folders(stage, names)) == stage.size)
        fixtures.delete(stage, names)

    return step


@ROWS.add("CreatePartitions: N more, until their logs exist", 5)
def add_partitions(stage: Stage) -> Step:
    def step() -> None:
        names, count = [stage.name()], stage.size + 1
        fixtures.create(stage, names, 1)
        listed = [{"Name": names[0], "Count": count, "Assignments": None}]
        request = Request("CreatePartitions", Topics=listed, TimeoutMs=TIMEOUT_MS)
        stage.timed(request, is_done=lambda: len(fixtures.folders(stage, names)) == count)
        fixtures.delete(stage, names)

    return step


@ROWS.add("DeleteTopics: N topics, until their files are gone", 5)
def delete(stage: Stage) -> Step:
    def step() -> None:
        names = stage.names()
        fixtures.fill(stage, fixtures.create(stage, names, 1))
        stage.timed(fixtures.deletion(names), is_done=lambda: not fixtures.folders(stage, names))

    return step
