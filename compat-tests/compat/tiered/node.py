"""A node that is Kafka or Ottla, as its `name` says at each start, on one directory and one server.properties."""

import contextlib
import http.client
import os
import re
from pathlib import Path

from .. import cache, nodes
from .stores import Settings

KAFKA, OTTLA = "kafka", "ottla"
FLAGS = ["-Xms64m", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
# A node gets no credentials, endpoints or proxies of the caller's.
FOREIGN = re.compile(r"(?i)(KAFKA|AWS|AZURE|GOOGLE|IDENTITY|MSI)_.*|SERVICE_ACCOUNT|.*_PROXY")


class Node(nodes.Kafka):
    def __init__(self, name: str, id: int, directory: Path, settings: Settings) -> None:
        directory.mkdir()
        super().__init__(settings, directory, FLAGS, static_quorum=True, id=id)
        self.name = name
        self.variables: Settings = {}
        self.bootstrap, self.controller, self.admin = (f"127.0.0.1:{port}" for port in nodes.free_ports(3))
        self.ready_file = directory / "ready"

    def prepare(self) -> None:
        self.properties = self.write_properties(self.bootstrap, self.controller)
        if not (self.data / "meta.properties").exists():
            program = self.java("kafka.tools.StorageTool") if self.name == KAFKA else [nodes.ottla_binary()]
            cache.command([*program, "format", "-t", nodes.CLUSTER_ID, "-c", self.properties])

    def launch(self) -> None:
        self.log_from = self.log.stat().st_size if self.log.exists() else 0
        self.ready_file.unlink(missing_ok=True)
        if self.name == KAFKA:
            command = self.java("kafka.Kafka", self.properties)
        else:
            options = ["--ready-file", self.ready_file, "--admin-listener", self.admin]
            command = [nodes.ottla_binary(), self.properties, *options]
        inherited = {name: value for name, value in os.environ.items() if not FOREIGN.fullmatch(name)}
        self.spawn(command, {**inherited, **self.variables})

    def serves(self) -> bool:
        if self.name == KAFKA:
            return bool(super().serves())  # type: ignore[no-untyped-call]
        return self.ready_file.exists()

    def said(self) -> str:
        return self.log.read_text(errors="replace") if self.log.exists() else ""

    def warnings(self) -> list[str]:
        """Of the store."""
        return re.findall(r"(?mi)^.*\] WARN .*remote storage.*", self.said())

    def segments(self, topic: str) -> list[int]:
        """The base offsets of the local ones."""
        with contextlib.suppress(FileNotFoundError):
            return sorted(int(name[:20]) for name in os.listdir(self.data / f"{topic}-0") if name.endswith(".log"))
        return []

    def local_start(self, topic: str) -> int:
        return min(self.segments(topic), default=-1)

    def epochs(self, topic: str) -> list[str]:
        """Each leader epoch with its first offset."""
        return (self.data / f"{topic}-0" / "leader-epoch-checkpoint").read_text().splitlines()[2:]

    def metric(self, name: str, topic: str) -> float:
        """One of Ottla's BrokerTopicMetrics. A series that is not there is 0."""
        with contextlib.closing(http.client.HTTPConnection(self.admin, timeout=60)) as connection:
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        found = re.search(rf'(?m)^kafka_server_brokertopicmetrics_{name}\{{topic="{topic}"\}} (\S+)$', text)
        return float(found[1]) if found else 0
