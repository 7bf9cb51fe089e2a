"""The web UI's queries, and /metrics."""

from collections.abc import Callable
from typing import Any

from compat import waiting

from .. import fixtures
from ..servers import WITH_HTTP
from ..stage import Rows, Stage, Step, require

ROWS = Rows(WITH_HTTP)
ITEMS, RECORDS = 50, 2000
# The most rows of a list, and the most records of an export's query.
PAGE = {"limit": 500}
EXPORT = {"whole": True, "limit": 5000}


def lagging_group(stage: Stage) -> str:
    """Has offsets in N partitions."""
    return fixtures.create_group(stage, fixtures.wide_topic(stage))


def query(stage: Stage, name: str, body: object, lists: str) -> Step:
    """The response must have N rows in the field `lists`, or a full page of them."""
    count = min(stage.size, PAGE["limit"])
    return stage.repeated_http(stage.admin, f"POST /api/{name}", body, lambda it: len(it[lists]) >= count)


@ROWS.add("web UI: list N topics", ITEMS, name="topics", create=fixtures.many_topics)
@ROWS.add("web UI: list N groups", ITEMS, name="groups", create=fixtures.many_groups)
@ROWS.add("web UI: list N transactions", ITEMS, name="transactions", create=fixtures.many_transactional_ids)
def list_all(stage: Stage, name: str, create: Callable[[Stage], object]) -> Step:
    create(stage)
    return query(stage, name, PAGE, name)


@ROWS.add("web UI: list N subjects", ITEMS)
def list_subjects(stage: Stage) -> Step:
    fixtures.register(stage, stage.http(stage.server.registry_url))
    return query(stage, "subjects", PAGE, "subjects")


@ROWS.add("web UI: a topic with N partitions", ITEMS)
def topic(stage: Stage) -> Step:
    return query(stage, "topic", {"topic": fixtures.wide_topic(stage).name}, "partitions")


@ROWS.add("web UI: a group with N partitions", ITEMS)
def group(stage: Stage) -> Step:
    return query(stage, "group", {"group": lagging_group(stage)}, "offsets")


@ROWS.add("web UI: the N groups of a topic", ITEMS)
def consumers(stage: Stage) -> Step:
    fixtures.many_groups(stage)
    return query(stage, "consumers", {"topic": fixtures.narrow_topic(stage).name}, "groups")


@ROWS.add("web UI: the health of N topics", ITEMS, name="health", field="has_controller")
@ROWS.add("web UI: the disks with N topics", ITEMS, name="disks", field="brokers")
def overview(stage: Stage, name: str, field: str) -> Step:
    fixtures.many_topics(stage)
    return stage.repeated_http(stage.admin, f"POST /api/{name}", {}, lambda it: it[field])


@ROWS.add("web UI: the latest records among N", RECORDS)
def latest(stage: Stage) -> Step:
    body = {"topic": fixtures.long_topic(stage).name, "from": "latest"}
    return stage.repeated_http(stage.admin, "POST /api/records", body, lambda it: it["records"])


@ROWS.add("web UI: search N records", RECORDS, search="nowhere!")
@ROWS.add("web UI: filter N records", RECORDS, filter="value.cents = -1")
@ROWS.add("web UI: export N records", RECORDS, **EXPORT)
def scan(stage: Stage, **options: Any) -> Step:
    """Follows the cursor to the end of the topic. The wall time includes parsing the responses."""
    body = {"topic": fixtures.long_topic(stage).name, **options}

    def step() -> None:
        with stage.clock.operation():
            pages = [stage.admin.call("POST /api/records", {**body, "from": "earliest"})]
            while pages[-1]["newer"] and not pages[-1].get("failure"):
                pages.append(stage.admin.call("POST /api/records", {**body, "from": {"cursor": pages[-1]["cursor"]}}))
        counts = sum(pages[-1]["cursor"].values()), sum(len(page["records"]) for page in pages)
        require(counts == (stage.size, stage.size if "whole" in options else 0), counts)

    return step


@ROWS.add("/metrics: N topics", ITEMS, create=fixtures.many_topics, series=b"\nkafka_log_log_size{")
@ROWS.add("/metrics: the lag in N partitions", ITEMS, create=lagging_group, series=b"\nkafka_consumergroup_lag{")
def metrics(stage: Stage, create: Callable[[Stage], object], series: bytes) -> Step:
    def scrape() -> bytes:
        return stage.admin.exchange("GET /metrics")

    create(stage)
    waiting.until(f"/metrics has {series!r}", lambda: scrape().count(series) >= stage.size)
    return stage.repeated_work(scrape, lambda text: text.count(series) >= stage.size)
