"""A new replica bootstraps from the store: at the last tiered offset (KIP-1023), and in a mixed cluster."""

from compat.harness import KAFKA, Case, Node

from .stage import BROKER, LATEST_TIERED, MIB, TIERED, TieredCluster, metadata_topic
from .stores import AivenDirectory, Directory

NAME = "long"
SKIPS = "follower.fetch.last.tiered.offset.enable"


def last_tiered(case: Case) -> None:
    kind = AivenDirectory if case.target == KAFKA else Directory
    with kind() as store, TieredCluster(case, store, [case.target] * 3, metadata_topic(3)) as stage:
        first, second, third = stage.nodes
        stage.create(NAME, [first], {**TIERED, "local.retention.bytes": 2 * MIB, "min.insync.replicas": 1})
        stage.write(NAME, 2)
        stage.span(NAME, third)
        base = first.segments(NAME)[-1]
        stage.wait("not all is copied", lambda: stage.offset(NAME, LATEST_TIERED) == base - 1)
        # The setting applies only when a Fetch at offset 0 is rejected.
        stage.let_retention_run()
        local = first.local_start(NAME)
        stage.place(NAME, [first, second])
        has_all = 0 < local == second.local_start(NAME) < base
        case.check("a new replica fetches all that its leader has", has_all, (local, second.segments(NAME)))

        stage.configure(BROKER, "", {SKIPS: "true"})
        resources = [{"resourceType": BROKER, "resourceName": str(third.id), "configurationKeys": [SKIPS]}]

        def is_set() -> bool:
            answer = stage.ask(third, "DescribeConfigs", 4, {"resources": resources})
            return bool(answer["results"][0]["configs"][0]["value"] == "true")

        stage.wait(f"{SKIPS} is not set", is_set)
        stage.place(NAME, [third, first, second])
        case.check(
            f"with {SKIPS} it skips what is tiered", third.local_start(NAME) == base, (base, third.segments(NAME))
        )
        stage.write(NAME, 2)
        stage.read("it leads", NAME)


def mixed(case: Case) -> None:
    with (
        AivenDirectory() as store,
        TieredCluster(case, store, [KAFKA, case.target], metadata_topic(2), apart=KAFKA) as stage,
    ):
        kafka, ours = stage.brokers
        stage.create(NAME, [kafka])
        hand_over(stage, "Ottla begins from Kafka's segments", kafka, ours)
        hand_over(stage, "Kafka begins from Ottla's segments", ours, kafka)
        for leader, follower in ((kafka, ours), (ours, kafka)):
            follow(stage, leader, follower)
        stage.store_is_as_recorded("in the end")
        stage.delete(NAME)
        stage.expect("the deleted topic leaves no object", lambda: not store.objects(), store.objects)


def hand_over(stage: TieredCluster, what: str, giver: Node, taker: Node) -> None:
    stage.write(NAME, 2)
    stage.span(NAME, taker)
    base, epochs = stage.tiered(NAME), giver.epochs(NAME)
    stage.place(NAME, [taker])
    stage.case.check(what, taker.segments(NAME) == [base], (base, taker.segments(NAME)))
    stage.case.check(
        f"{what}: it has the epochs", taker.epochs(NAME)[: len(epochs)] == epochs, (epochs, taker.epochs(NAME))
    )
    stage.read(what, NAME)


def follow(stage: TieredCluster, leader: Node, follower: Node) -> None:
    stage.place(NAME, [leader, follower])
    before = follower.segments(NAME)[-1]
    stage.write(NAME, 3)
    stage.tiered(NAME)
    stage.expect(
        f"node {follower.id} deletes what node {leader.id} has tiered", lambda: follower.local_start(NAME) > before
    )
    stage.read(f"node {leader.id} leads both", NAME)
