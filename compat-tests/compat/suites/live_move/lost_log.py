"""A partition's directory is removed from a stopped leader under Kafka's controller. No acknowledged record is lost.

Kafka's own broker leads again with its empty log if it was the last to stop: that fails with the target `kafka`.
"""

import shutil

from compat.harness import KAFKA, OTTLA, Case

from . import replicas
from .stage import MigratingCluster

TOPIC, LOST = "kept", "lost"


def run(case: Case) -> None:
    with MigratingCluster(case, 2, 1, moved=[1]) as stage:
        ours, kafka = stage.brokers
        written: list[str] = []
        stage.place(TOPIC, "1:2")

        def write(phase: str) -> None:
            stage.wait_until_in_sync()
            stage.wait_for_leader(TOPIC, ours.id, in_sync=2)
            written.append(phase)
            stage.write(TOPIC, [phase])
            found = stage.read(TOPIC)
            case.check(f"{phase}: the leader has all records", found == written, found)

        def lose() -> None:
            shutil.rmtree(ours.data / f"{TOPIC}-0")
            stage.start_as([ours], OTTLA)

        write("at first")
        stage.stop([ours])
        lose()
        write("after a stop")
        ours.kill()
        lose()
        write("after a kill")
        stage.stop([kafka])
        stage.stop([ours])
        lose()
        stage.start_as([kafka], KAFKA)
        write("after it was the last to stop")
        stage.stop([kafka])
        stage.stop([ours])
        for segment in (ours.data / f"{TOPIC}-0").glob("*.log"):
            segment.unlink()
        stage.start_as([ours], OTTLA)
        stage.start_as([kafka], KAFKA)
        write("after only its segments were removed")
        give_up(stage)
        replicas.compare(stage, [TOPIC], copies=2)


def give_up(stage: MigratingCluster) -> None:
    """Both replicas lose their logs. The partition has no leader until the topic allows an unclean election."""
    stage.place(LOST, "1:2")
    stage.write(LOST, ["old"])
    for node in reversed(stage.brokers):
        stage.stop([node])
        shutil.rmtree(node.data / f"{LOST}-0")
    ours, kafka = stage.brokers
    stage.start_as([ours], OTTLA)
    stage.shows(f"kafka-topics --describe --topic {LOST}", "Leader: none")
    stage.tool(f"kafka-configs --alter --topic {LOST} --add-config unclean.leader.election.enable=true")
    stage.wait_for_leader(LOST, ours.id, in_sync=1)
    stage.start_as([kafka], KAFKA)
    stage.wait_until_in_sync()
    stage.write(LOST, ["new"])
    found = stage.read(LOST)
    stage.case.check("a partition whose logs are all lost begins anew when that is allowed", found == ["new"], found)
