"""A broker's disk fills up and is freed again. Its partitions stay available on other brokers.

Kafka's broker exits when its only disk is full, so this case fails with the target `kafka`.
"""

import contextlib
import socket
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

from compat import capabilities
from compat.harness import Node
from compat.runner import CannotRun, Case

from . import load, replicas
from .stage import MigratingCluster

TOPIC, SINGLE = "kept", "single"
# This value is too large for the pages already allocated to a log file, so writing it needs free disk space.
LARGE = "x" * 20_000
# Leader changes for this many partitions overflow the metadata log's last page, so they need free disk space.
PARTITIONS = 200


def run(case: Case) -> None:
    if why := capabilities.why_no_mounts():
        raise CannotRun(why)
    under_kafka(case)
    under_ottla(case)


def under_kafka(case: Case) -> None:
    with MigratingCluster(case, 2, 1, moved=[1], disks={1: "48m"}) as stage:
        ours, kafka = stage.brokers
        stage.place(TOPIC, "1:2", "--config min.insync.replicas=1")
        stage.write(TOPIC, ["before"])
        filler = fill(ours)
        stage.write(TOPIC, [LARGE])
        stage.wait_for_leader(TOPIC, kafka.id, in_sync=1)
        # Kafka's controller writes a record twice a second, so the broker's metadata log soon needs more space.
        controller = stage.controllers[0].log
        fencing = f"broker {ours.id} has requested and been granted fencing"
        stage.wait("it is not fenced", lambda: fencing in controller.read_text())
        case.check("a fenced broker tells no client that it leads", hangs_up(str(ours.bootstrap)))
        filler.unlink()
        stage.wait_for_leader(TOPIC, kafka.id, in_sync=2)
        stage.wait_until_in_sync()
        stage.write(TOPIC, ["after"])
        found = stage.read(TOPIC)
        case.check("no record is lost or there twice", found == ["before", LARGE, "after"], [it[:9] for it in found])
        replicas.compare(stage, [TOPIC], copies=2)


def under_ottla(case: Case) -> None:
    """The broker with the full disk cannot learn of the new leaders, so its clients must ask other brokers."""
    with (
        MigratingCluster(case, 3, 0, moved=[1, 2, 3], disks={1: "48m"}) as stage,
        load.running(stage, with_bank=True) as running,
    ):
        full = stage.brokers[0]
        stage.place("many", ",".join(["1:2"] * PARTITIONS))
        stage.place(SINGLE, "1", "--config min.insync.replicas=1")
        stage.place(TOPIC, "1:2:3")
        for topic in (SINGLE, TOPIC):
            stage.write(topic, ["before"])
        with reading(stage, full) as outputs:
            stage.wait("a reader gets nothing", lambda: all("before" in it.read_text() for it in outputs))
            filler = fill(full)
            stage.wait(
                "the metadata log is still writable", lambda: "Cannot write the metadata log" in full.log.read_text()
            )
            stage.write(TOPIC, [LARGE, "after"])
            stage.wait("a consumer makes no progress", lambda: all("after" in it.read_text() for it in outputs))
        running.wait_for_progress()
        running.wait_for_consumer()
        case.check("a partition without other replicas can be read", stage.read(SINGLE) == ["before"])
        print(f"  under Ottla's controllers the longest gap was {running.gap_ms()} ms", flush=True)
        filler.unlink()
        stage.wait_until_in_sync()
        running.judge()


@contextlib.contextmanager
def reading(stage: MigratingCluster, node: Node) -> Iterator[list[Path]]:
    """Runs Kafka's console consumer and Ottla's, and yields their output files.

    They commit no offsets, so no commit error prompts them to refresh their metadata.
    """
    commands = {
        stage.directory / "java.out": node.java("org.apache.kafka.tools.consumer.ConsoleConsumer"),
        stage.directory / "own.out": [node.ottla(), "kafka-console-consumer"],
    }
    options = f"--bootstrap-server {node.bootstrap} --topic {TOPIC} --partition 0 --offset 0".split()
    with contextlib.ExitStack() as stack:
        for path, command in commands.items():
            output = stack.enter_context(path.open("w"))
            reader = subprocess.Popen([*command, *options], stdout=output, stderr=subprocess.DEVNULL)
            stack.callback(stack.enter_context(reader).kill)
        yield list(commands)


def fill(node: Node) -> Path:
    """Fills the disk, including the reserved space that would let the node keep writing metadata."""
    (node.data / "ottla-reserve").unlink(missing_ok=True)
    filler: Path = node.data / "filler"
    with contextlib.suppress(OSError), filler.open("wb", buffering=0) as file:
        for _ in range(20_000):
            file.write(bytes(4096))
    return filler


def hangs_up(address: str) -> bool:
    """Returns whether the node closes the connection on a Metadata v0 request for all topics."""
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=60) as connection:
        connection.sendall(struct.pack(">ihhihi", 14, 3, 0, 1, 0, 0))
        return not connection.recv(1)
