"""The disk of a broker under Kafka's controller fills, and gets room again. Its partition goes on at the other broker.

Kafka's own broker ends when its only disk is full: that fails with the target `kafka`.
"""

import contextlib
import os
import socket
import struct

from . import replicas
from .stage import Case, Stage

TOPIC = "kept"
# More than the pages that the log files have already.
LARGE = "x" * 20_000


def run(case: Case) -> None:
    if os.geteuid() != 0:
        case.report.cannot_run(case.name, "a small disk is mounted, which takes root")
        return
    with Stage(case, 2, 1, moved=[1], disks={1: "48m"}) as stage:
        ours, kafka = stage.brokers
        stage.place(TOPIC, "1:2", "--config min.insync.replicas=1")
        stage.write(TOPIC, ["before"])
        filler = ours.data / "filler"
        with contextlib.suppress(OSError), filler.open("wb", buffering=0) as file:
            for _ in range(20_000):
                file.write(bytes(4096))
        stage.write(TOPIC, [LARGE])
        stage.is_led(TOPIC, kafka.id, in_sync=1)
        # Kafka's controller writes a record twice a second.
        controller = stage.controllers[0].log
        fencing = f"broker {ours.id} has requested and been granted fencing"
        stage.wait("it is not fenced", lambda: fencing in controller.read_text())
        case.check("a fenced broker tells no client that it leads", hangs_up(str(ours.bootstrap)))
        filler.unlink()
        stage.is_led(TOPIC, kafka.id, in_sync=2)
        stage.is_in_sync()
        stage.write(TOPIC, ["after"])
        found = stage.read(TOPIC)
        case.check("no record is lost or there twice", found == ["before", LARGE, "after"], [it[:9] for it in found])
        replicas.compare(stage, [TOPIC], copies=2)


def hangs_up(address: str) -> bool:
    """On a Metadata request of version 0 for all topics."""
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=60) as connection:
        connection.sendall(struct.pack(">ihhihi", 14, 3, 0, 1, 0, 0))
        return not connection.recv(1)
