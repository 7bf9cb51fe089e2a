"""Requests about the cluster itself, whose cost should not depend on its topics."""

from typing import Any

from .. import fixtures
from ..clients import Request
from ..servers import SINGLE
from ..stage import Rows, Stage, Step

ROWS = Rows(SINGLE)
SOFTWARE = {"ClientSoftwareName": "survey", "ClientSoftwareVersion": "1"}
METADATA_LOG = [{"TopicName": "__cluster_metadata", "Partitions": [{"PartitionIndex": 0}]}]
SAME_LEVEL = [{"Feature": "group.version", "MaxVersionLevel": 1}]


@ROWS.add("ApiVersions: beside N topics", 50, api="ApiVersions", **SOFTWARE)
@ROWS.add("DescribeCluster: beside N topics", 50, api="DescribeCluster")
@ROWS.add("DescribeQuorum: beside N topics", 50, api="DescribeQuorum", Topics=METADATA_LOG)
@ROWS.add("ListPartitionReassignments: none, beside N topics", 50, api="ListPartitionReassignments")
def describe(stage: Stage, api: str, **values: Any) -> Step:
    fixtures.many_topics(stage)
    return stage.repeated(Request(api, **values))


@ROWS.add("UpdateFeatures: a dry run, beside N topics", 50)
def update_features(stage: Stage) -> Step:
    return describe(stage, "UpdateFeatures", FeatureUpdates=SAME_LEVEL, ValidateOnly=True)


@ROWS.add("ApiVersions: on a new connection, beside N others", 50)
def connect(stage: Stage) -> Step:
    request = Request("ApiVersions", None, (), **SOFTWARE)
    for _ in range(stage.size):
        stage.connect().call(request)

    def greet() -> bytes:
        with stage.server.connect() as connection:
            return connection.exchange(request)

    return stage.repeated_work(greet, lambda data: stage.checked(request, data))
