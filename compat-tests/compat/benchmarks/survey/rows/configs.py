"""Describing and changing settings and quotas."""

import itertools

from .. import fixtures
from ..clients import Request, items
from ..codec import Fields
from ..fixtures import BROKER_RESOURCE, TOPIC_RESOURCE
from ..servers import SINGLE
from ..stage import Rows, Stage, Step, shared

ROWS = Rows(SINGLE)
ANY_NAME = 2


def resources(stage: Stage, **values: object) -> list[Fields]:
    return [{"ResourceType": TOPIC_RESOURCE, "ResourceName": it.name, **values} for it in fixtures.many_topics(stage)]


@ROWS.add("DescribeConfigs: all settings of N topics", 50, keys=None)
@ROWS.add("DescribeConfigs: one setting of N topics", 50, keys=["retention.ms"])
def describe_topics(stage: Stage, keys: list[str] | None) -> Step:
    request = Request("DescribeConfigs", Resources=resources(stage, ConfigurationKeys=keys))
    return stage.repeated(request, "Results.Configs")


@ROWS.add("DescribeConfigs: the broker, beside N topics", 50)
def describe_broker(stage: Stage) -> Step:
    fixtures.many_topics(stage)
    broker = {"ResourceType": BROKER_RESOURCE, "ResourceName": "1", "ConfigurationKeys": None}
    return stage.repeated_if(Request("DescribeConfigs", Resources=[broker]), lambda it: items(it, "Results.Configs"))


@ROWS.add("ListConfigResources: N topics", 50)
def list_resources(stage: Stage) -> Step:
    fixtures.many_topics(stage)
    return stage.repeated(Request("ListConfigResources", ResourceTypes=[TOPIC_RESOURCE]), "ConfigResources")


@ROWS.add("AlterConfigs: a setting of N topics", 50, api="AlterConfigs")
@ROWS.add("IncrementalAlterConfigs: a setting of N topics", 50, api="IncrementalAlterConfigs")
def alter(stage: Stage, api: str) -> Step:
    # A value that is already set would be no change.
    values = (str(stage.dice.randrange(10**9, 10**10)) for _ in range(2))
    requests = [
        Request(api, Resources=resources(stage, Configs=[{"Name": "retention.ms", "Value": it}])) for it in values
    ]
    turns = itertools.cycle(requests)
    return lambda: stage.timed(next(turns))


@shared
def limited_clients(stage: Stage) -> list[str]:
    names = stage.names()
    stage.connection.call(quotas(names, 10**9))
    return names


def quotas(clients: list[str], rate: int) -> Request:
    operations = [{"Key": "producer_byte_rate", "Value": rate}]
    entries = [{"Entity": [{"EntityType": "client-id", "EntityName": name}], "Ops": operations} for name in clients]
    return Request("AlterClientQuotas", Entries=entries)


@ROWS.add("AlterClientQuotas: of N clients", 20)
def alter_quotas(stage: Stage) -> Step:
    turns = itertools.cycle([quotas(limited_clients(stage), rate) for rate in (2 * 10**9, 10**9)])
    return lambda: stage.timed(next(turns))


@ROWS.add("DescribeClientQuotas: of N clients", 20)
def describe_quotas(stage: Stage) -> Step:
    limited_clients(stage)
    components = [{"EntityType": "client-id", "MatchType": ANY_NAME, "Match": None}]
    return stage.repeated(Request("DescribeClientQuotas", Components=components), "Entries")
