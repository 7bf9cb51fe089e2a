"""Evictions and waits for a group, on one node and through each node of a cluster."""

from compat.harness import same

from .programs import Consumer
from .stage import ControlledBroker, case

PROTOCOLS = ("classic", "consumer", "share")


def poll_until_reached(stage: ControlledBroker, consumer: Consumer, node: int, **goal: object) -> None:
    body = {"group": "billing", "timeout_ms": 50, **goal}
    consumer.poll_until(lambda: stage.broker.http("POST", "wait", body, node)[0] == 200)


def check_redelivery(stage: ControlledBroker, protocol: str, nodes: list[int]) -> None:
    stage.create("orders")
    producer, consumer = stage.producer(), stage.member("orders", "billing", protocol)
    for node in nodes:
        poll_until_reached(stage, consumer, node, members=1)
        producer.write("orders", f"committed {node}")
        consumer.read_to(f"committed {node}")
        consumer.ask("commit")
        same(stage.broker.post("wait", node, group="billing", caught_up=True)["members"], 1)

        value = f"uncommitted {node}"
        producer.write("orders", value)
        same(consumer.values_to(value), [value])
        once = {"group": "billing", "caught_up": True, "timeout_ms": 0}
        status, answer = stage.broker.http("POST", "wait", once, node)
        assert status == 504 and "orders-0" in answer["error"], answer
        same(len(stage.broker.post("evict", node, group="billing", member="consumer")["evicted"]), 1)
        same(set(consumer.values_to(value)), {value})


@case(*PROTOCOLS)
def an_eviction_redelivers_uncommitted_records(stage: ControlledBroker, protocol: str) -> None:
    check_redelivery(stage, protocol, [1])


@case("classic", nodes=3)
def every_node_evicts_and_waits(stage: ControlledBroker, protocol: str) -> None:
    check_redelivery(stage, protocol, [1, 2, 3])


@case(nodes=3)
def an_eviction_releases_records_on_another_node(stage: ControlledBroker) -> None:
    stage.create("jobs")
    stage.broker.post("leader", topic="jobs", partition=0, to=1)
    consumer = stage.share_consumer("jobs", "billing")
    poll_until_reached(stage, consumer, 3, members=1)
    stage.broker.post("coordinator", group="billing", to=2)
    poll_until_reached(stage, consumer, 3, members=1)
    stage.producer().write("jobs", "job")
    [first] = consumer.read_to("job")
    stage.broker.post("evict", 3, group="billing")
    assert consumer.read_to("job")[0].deliveries > first.deliveries
