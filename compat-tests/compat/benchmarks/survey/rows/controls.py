"""The test controls, on one node and on three."""

from .. import fixtures, inputs
from ..clients import items
from ..fixtures import Topic
from ..servers import CLUSTER_WITH_CONTROLS, WITH_CONTROLS
from ..stage import Rows, Stage, Step, require

ROWS = Rows(WITH_CONTROLS)
TOPICS, EARLIEST = 10, -2


def timed(stage: Stage, path: str, **body: object) -> None:
    with stage.clock.operation():
        stage.admin.exchange(f"POST /control/{path}", body)


def written_topics(stage: Stage) -> list[Topic]:
    """Creates N topics with a replica on every node, and writes to them."""
    topics = fixtures.create(stage, stage.names(), 1, *sorted(items(stage.call("DescribeCluster"), "Brokers.BrokerId")))
    fixtures.fill(stage, topics)
    return topics


@ROWS.add("controls: reset N topics", TOPICS)
@ROWS.add("controls: reset N topics on three nodes", 3, CLUSTER_WITH_CONTROLS)
def reset(stage: Stage) -> Step:
    def step() -> None:
        written_topics(stage)
        timed(stage, "reset")
        require(not (left := stage.call("Metadata", Topics=None)["Topics"]), left)

    return step


@ROWS.add("controls: reset, keeping N topics", TOPICS)
@ROWS.add("controls: reset, keeping N topics on three nodes", 3, CLUSTER_WITH_CONTROLS)
def reset_keeping_topics(stage: Stage) -> Step:
    topics = written_topics(stage)

    def step() -> None:
        fixtures.fill(stage, topics)
        timed(stage, "reset", keep_topics=True)
        require(
            (starts := fixtures.found_offsets(stage, topics, EARLIEST))
            == fixtures.found_offsets(stage, topics, fixtures.LATEST),
            starts,
        )

    return step


@ROWS.add("controls: take a snapshot of N topics", TOPICS)
def take_snapshot(stage: Stage) -> Step:
    written_topics(stage)

    def step() -> None:
        timed(stage, "snapshots", name="taken")
        stage.admin.exchange("DELETE /control/snapshots/taken")

    return step


@ROWS.add("controls: restore a snapshot of N topics", TOPICS)
def restore_snapshot(stage: Stage) -> Step:
    topics = written_topics(stage)
    stage.admin.exchange("POST /control/snapshots", {"name": "taken"})
    ends = fixtures.found_offsets(stage, topics, fixtures.LATEST)

    def step() -> None:
        fixtures.fill(stage, topics)
        timed(stage, "reset", snapshot="taken")
        require((found := fixtures.found_offsets(stage, topics, fixtures.LATEST)) == ends, found)

    return step


@ROWS.add("controls: advance the clock of N topics", TOPICS, line="POST /control/clock", body={"advance_ms": 1})
@ROWS.add("controls: mark the start of a test in N topics", TOPICS, line="POST /control/start", body={})
@ROWS.add("controls: the report on N topics", TOPICS, line="GET /control/report", body=None)
def over_all_topics(stage: Stage, line: str, body: object) -> Step:
    written_topics(stage)
    return stage.repeated_http(stage.admin, line, body, bool)


@ROWS.add("controls: write a record, beside N topics", TOPICS)
def produce(stage: Stage) -> Step:
    body = {"topic": written_topics(stage)[0].name, "value": inputs.compact(inputs.order(stage.dice))}
    return stage.repeated_http(stage.admin, "POST /control/produce", body, lambda it: it["offset"] > 0)


@ROWS.add("controls: read N records", 100)
def read(stage: Stage) -> Step:
    body = {"topic": fixtures.long_topic(stage).name, "count": stage.size}
    return stage.repeated_http(stage.admin, "POST /control/records", body, lambda it: len(it["records"]) == stage.size)


@ROWS.add("controls: wait for a group that has caught up in N partitions", TOPICS)
def wait(stage: Stage) -> Step:
    group = fixtures.create_group(stage, fixtures.written_topic(stage, stage.size, records=1))
    return stage.repeated_http(stage.admin, "POST /control/wait", {"group": group, "caught_up": True}, bool)
