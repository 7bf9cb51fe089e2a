"""Injects a series of faults under load, into four mixed Kafka and Ottla brokers and three controllers.

The seed is printed. OTTLA_SEED repeats the random choices, but not the timing.
"""

import json
import os
import random
import time

from compat.harness import KAFKA, OTTLA, Node
from compat.runner import Case
from compat.transactions.history import COPIES, LEDGER

from . import load, replicas, retries
from .stage import MigratingCluster


class Faults:
    def __init__(self, stage: MigratingCluster, running: load.Load, draw: random.Random) -> None:
        self.stage, self.load, self.draw = stage, running, draw
        self.deleted = 0

    def kill_ottla(self) -> None:
        self.kill(self.broker(self.stage.case.target))

    def kill_kafka(self) -> None:
        self.kill(self.broker(KAFKA))

    def kill_controller(self) -> None:
        self.kill(self.draw.choice(self.stage.controllers))
        self.stage.wait_for_quorum()

    def reassign(self) -> None:
        topic = self.draw.choice([load.PLAIN, load.COMPACTED, retries.TOPIC, LEDGER, COPIES])
        chosen = [node.id for node in self.draw.sample(self.stage.brokers, 3)]
        plan = self.stage.directory / "plan.json"
        moved = {"topic": topic, "partition": self.draw.randrange(3), "replicas": chosen}
        plan.write_text(json.dumps({"version": 1, "partitions": [moved]}))
        self.stage.tool(f"kafka-reassign-partitions --execute --reassignment-json-file {plan}")
        self.stage.shows(f"kafka-reassign-partitions --verify --reassignment-json-file {plan}", "is completed")

    def delete_behind_a_broker(self) -> None:
        """Deletes and recreates a topic while one of its replicas is down."""
        stage, self.deleted = self.stage, self.deleted + 1
        topic = f"deleted-{self.deleted}"
        away, *others = self.draw.sample(stage.brokers, 3)
        placed = ":".join(str(node.id) for node in (*others, away))
        stage.place(topic, placed)
        stage.write(topic, ["old", "old"])
        away.kill()
        stage.tool(f"kafka-topics --delete --topic {topic}")
        stage.place(topic, placed)
        stage.write(topic, ["new"])
        stage.start_as([away], away.name)
        stage.wait_until_in_sync()
        logs = [node.data / f"{topic}-0" for node in (away, *others)]
        stage.wait(f"the replicas of {topic} differ", lambda: len(set(map(replicas.content, logs))) == 1)
        found = stage.read(topic)
        stage.case.check(f"{topic} has nothing of the topic that had its name", found == ["new"], found)
        stage.tool(f"kafka-topics --delete --topic {topic}")
        stage.wait(f"a directory of {topic} stays", lambda: not any(log.exists() for log in logs))

    def swap_brokers(self) -> None:
        ours, kafka = self.broker(self.stage.case.target), self.broker(KAFKA)
        self.stage.move_broker(ours, KAFKA)
        self.stage.move_broker(kafka, OTTLA)

    def move_controllers(self) -> None:
        self.stage.move_controllers(OTTLA if self.stage.controllers[0].name == KAFKA else KAFKA)

    def broker(self, kind: str) -> Node:
        return self.draw.choice([node for node in self.stage.brokers if node.name == kind])

    def kill(self, node: Node) -> None:
        node.kill()
        # Half of the time, wait for failover. Otherwise the node restarts before its session expires.
        if self.draw.random() < 0.5:
            self.load.wait_for_progress()
        self.stage.start_as([node], node.name)


FAULTS = [
    Faults.kill_ottla,
    Faults.kill_kafka,
    Faults.kill_controller,
    Faults.reassign,
    Faults.reassign,
    Faults.delete_behind_a_broker,
    Faults.swap_brokers,
    Faults.move_controllers,
]


def run(case: Case) -> None:
    seed = int(os.environ.get("OTTLA_SEED", "1"))
    print(f"  seed {seed}", flush=True)
    draw = random.Random(seed)
    with MigratingCluster(case, 4, 3, moved=[1, 3]) as stage, load.running(stage, with_bank=True) as running:
        faults, end = Faults(stage, running, draw), time.monotonic() + case.options.seconds
        with retries.pipelining(stage, ["1:2:4", "2:3:4", "4:1:3"], producers=1):
            # Each round injects all of FAULTS in random order, and finishes even if the time runs out.
            while time.monotonic() < end:
                for fault in draw.sample(FAULTS, len(FAULTS)):
                    fault(faults)
                    stage.wait_until_in_sync()
                    running.wait_for_progress()
                    name = fault.__name__.replace("_", " ")
                    print(f"  {name}: the longest gap was {running.gap_ms()} ms", flush=True)
        running.judge(retries.TOPIC)
