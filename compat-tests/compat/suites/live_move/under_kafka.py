"""Migrates one of two brokers under a Kafka controller to Ottla and back.

Requests are built with Kafka's message classes, so that each can be sent to a specific broker.
"""

from pathlib import Path

from compat import mixed, replies
from compat.harness import KAFKA, OTTLA, Case, Node

from . import replicas
from .stage import MigratingCluster

SETTINGS = {
    **{key: str(value) for key, value in mixed.SETTINGS.items()},
    "transaction.state.log.num.partitions": "3",
    "auto.create.topics.enable": "true",
    # This is the default. Kafka's controller lets a broker register again only after this time, even after a clean
    # shutdown.
    "broker.session.timeout.ms": "9000",
    "broker.heartbeat.interval.ms": "500",
}
GRANTED = "The request from broker 1 to shut down has been granted"
TOPICS = {"led": "1:2", "followed": "2:1"}
ACL = (
    "resourceType:2,resourceName:'made',resourcePatternType:3,principal:'User:a',host:'*',operation:3,permissionType:3"
)
ANY_ACL = "resourceTypeFilter:1,resourceNameFilter:null,patternTypeFilter:1,principalFilter:null,hostFilter:null"
MADE = "Metadata@12 {topics:[{name:'made'}],allowAutoTopicCreation:false}"
# Each entry has a description, a request and the path of its error code, and then a request that shows the change, with
# the path and the expected value.
CHANGES = [
    (
        "a topic",
        ("CreateTopics@7 {topics:[{name:'made',numPartitions:1,replicationFactor:2}],timeoutMs:60000}", "/topics/0"),
        (MADE, "/topics/0/errorCode", 0),
    ),
    (
        "a partition",
        ("CreatePartitions@3 {topics:[{name:'made',count:2,assignments:null}],timeoutMs:60000}", "/results/0"),
        (MADE, "/topics/0/partitions/partitionIndex=1/errorCode", 0),
    ),
    (
        "a configuration",
        (
            "IncrementalAlterConfigs@1 {resources:[{resourceType:2,resourceName:'made',"
            "configs:[{name:'retention.ms',value:'123456789'}]}]}",
            "/responses/0",
        ),
        (
            "DescribeConfigs@4 {resources:[{resourceType:2,resourceName:'made',configurationKeys:['retention.ms']}]}",
            "/results/0/configs/0/value",
            "123456789",
        ),
    ),
    (
        "an ACL",
        (f"CreateAcls@3 {{creations:[{{{ACL}}}]}}", "/results/0"),
        (f"DescribeAcls@3 {{{ANY_ACL},operation:1,permissionType:1}}", "/resources/0/acls/0/principal", "User:a"),
    ),
    (
        "a quota",
        (
            "AlterClientQuotas@1 {entries:[{entity:[{entityType:'user',entityName:'a'}],"
            "ops:[{key:'producer_byte_rate',value:1000}]}]}",
            "/entries/0",
        ),
        ("DescribeClientQuotas@1 {components:[]}", "/entries/0/values/0/key", "producer_byte_rate"),
    ),
    (
        "a deletion",
        ("DeleteTopics@6 {topics:[{name:'made'}],timeoutMs:60000}", "/responses/0"),
        (MADE, "/topics/0/errorCode", 3),
    ),
]


def run(case: Case) -> None:
    with mixed.client() as asking, MigratingCluster(case, 2, 1, SETTINGS) as stage:
        ours, kafka, controller = stage.nodes
        written: list[str] = []
        for topic, placed in TOPICS.items():
            stage.place(topic, placed)
        exchange(stage, written, "before")

        stage.check(ours)
        stage.check(controller)
        stage.stop([ours])
        check_writes_nothing(stage, ours)
        stage.start_as([ours], OTTLA)
        stage.wait_until_in_sync()
        exchange(stage, written, "moved")
        forward(stage, asking)
        mixed.work(asking, [(ours, kafka), (kafka, ours)], case.report, case.name)

        granted = controller.logged().count(GRANTED)
        stage.stop([ours])
        stage.wait("the controller grants no orderly stop", lambda: controller.logged().count(GRANTED) > granted)
        stage.wait_for_leader("led", kafka.id, in_sync=1)
        case.check("a broker that stops hands its partitions over", stage.read("led") == written)
        stage.start_as([ours], KAFKA)
        stage.wait_until_in_sync()
        exchange(stage, written, "back")
        replicas.compare(stage, TOPICS, copies=2)


def exchange(stage: MigratingCluster, written: list[str], phase: str) -> None:
    """Writes to both topics and reads them back. With min.insync.replicas=2, this also proves replication."""
    values = [f"{phase}-{number}" for number in range(5)]
    written += values
    for topic, placed in TOPICS.items():
        stage.wait_for_leader(topic, int(placed[0]), in_sync=2)
        stage.write(topic, values)
        found = stage.read(topic)
        stage.case.check(f"{phase}: `{topic}` has all records", found == written, found)


def check_writes_nothing(stage: MigratingCluster, node: Node) -> None:
    def files() -> dict[Path, tuple[int, int]]:
        return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in node.directory.rglob("*")}

    before = files()
    stage.check(node)
    after = files()
    stage.case.check("`ottla check` writes nothing", after == before, set(after.items()) ^ set(before.items()))


def forward(stage: MigratingCluster, asking: mixed.Client) -> None:
    ours = stage.brokers[0]
    for what, (change, result), shown in CHANGES:
        reply = asking.runner.ask(ours, change)
        stage.case.check(f"{what} is forwarded", replies.at(reply, f"{result}/errorCode") == 0, reply)
        for node in stage.brokers:
            asking.expect(node, *shown)
    first_use = "Metadata@12 {topics:[{name:'automatic'}],allowAutoTopicCreation:true}"
    asking.expect(ours, first_use, "/topics/0/partitions/0/errorCode", 0)
    stage.write("automatic", ["first"])
    stage.case.check("a topic is created at its first use", stage.read("automatic") == ["first"])
