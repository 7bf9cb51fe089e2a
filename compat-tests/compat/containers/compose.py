"""The Kafka services of well-known projects (compat-tests/compose), and the files of the manual: each is started and used twice.

Services of other images, ZooKeeper among them, are left out: nothing can be pulled. A service `client` has to end with success.
A broker contacts its ZooKeeper, so `extra_hosts` keeps that name from resolving to a host outside the test.
"""

import re
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path

from .. import cache
from ..nodes import ottla_binary
from . import engine, usage


@dataclass
class Project:
    name: str
    # A published port (localhost), or an address in the project's network.
    address: str
    brokers: int = 1

    def check(self) -> None:
        nodes = self.start_services()
        place = None if self.address.startswith("localhost:") else nodes[0]
        topic, value = usage.write_and_read(self.address, place, self.brokers)
        self.compose("stop")
        first_starts = {service: service.inspect(".State.StartedAt") for service in engine.containers("--all")}
        self.start_services()
        for service, first in first_starts.items():
            assert service.inspect(".State.StartedAt") != first, f"{service.name} did not run again"
        usage.read_again(self.address, place, topic, value)
        self.compose("down", "--volumes")
        assert not engine.containers("--all"), "containers are left"

    def start_services(self) -> list[engine.Container]:
        """Returns the nodes, once they are healthy and the clients have succeeded."""
        self.up()
        services = engine.containers("--all")
        nodes = [service for service in services if "client" not in service.name]
        for service in services:
            if service in nodes:
                service.wait_for("its health", service.is_healthy)
            else:
                assert engine.podman("wait", service.name) == "0", f"{service.name} failed"
        return nodes

    def up(self) -> None:
        """Compose may wait for health checks, which nobody else runs here."""
        with ThreadPoolExecutor() as pool:
            coming = pool.submit(self.compose, "up", "--detach")
            while "service_healthy" in self.file().read_text() and wait([coming], timeout=0.5).not_done:
                for container in engine.containers():
                    container.is_healthy()
            coming.result()

    def compose(self, *words: str) -> None:
        engine.run("docker-compose", "--project-name", self.name, "--file", self.file(), *words)

    def file(self) -> Path:
        return cache.COMPAT / "compose" / f"{self.name}.yml"


class Manual(Project):
    def check(self) -> None:
        page = (cache.ROOT / "docs" / "start" / "containers.md").read_text()
        self.file().write_text(re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)[0])
        super().check()

    def file(self) -> Path:
        return Path("manual.yml")


@dataclass
class Example(Project):
    """A file of docs/examples/compose. Its service `client` creates the topic `orders`."""

    # The bootstrap servers for other services.
    inside: str = ""

    def check(self) -> None:
        self.start()
        self.write("first")
        self.compose("run", "--rm", "--no-deps", "-T", "client", "bash", "-ec",
                     f"echo second | kafka-console-producer --bootstrap-server {self.inside} --topic orders --sync")
        assert self.read("kafka-console-consumer", 2, "--from-beginning") == ["first", "second"]

        self.compose("down")
        assert not engine.containers("--all"), "containers are left"
        self.start()
        self.write("third")
        assert self.read("kafka-console-consumer", 1, "--from-beginning") == ["third"], "the group has lost its offsets"

        # The internal topics of share groups and of transactions have their own numbers of replicas.
        self.tool("kafka-configs", "--alter", "--group", "kafka-console-share-consumer", "--add-config", "share.auto.offset.reset=earliest")
        assert self.read("kafka-console-share-consumer", 3) == ["first", "second", "third"]
        assert "1 records sent" in self.tool("kafka-producer-perf-test", "--topic", "payments", "--num-records", "1",
                                             "--record-size", "1", "--throughput", "-1", "--transactional-id", "one")

        self.stop_each_node()
        self.compose("down", "--volumes")
        assert not engine.podman("volume", "ls", "--quiet", "--filter", f"name={self.name}_data"), "volumes are left"

    def start(self) -> None:
        self.up()
        assert engine.podman("wait", f"{self.name}_client_1") == "0", "the client failed"

    def stop_each_node(self) -> None:
        """A cluster is written to meanwhile, a single node afterwards."""
        services = [service for service in engine.containers() if "client" not in service.name]
        assert len(services) == self.brokers
        for service in services:
            assert service.stop() == 0
            if self.brokers > 1:
                usage.write_and_read(self.address, replicas=self.brokers - 1)
                self.write(service.name)
            engine.podman("start", service.name)
            service.wait_for("its health", service.is_healthy)
            engine.until("all replicas", lambda: not self.tool("kafka-topics", "--describe", "--under-replicated-partitions"))
            if self.brokers == 1:
                self.write(service.name)
            assert self.read("kafka-console-consumer", 1, "--from-beginning") == [service.name]

    def tool(self, name: str, *words: str) -> str:
        return engine.run(ottla_binary(), name, "--bootstrap-server", self.address, *words)

    def write(self, value: str) -> None:
        script = 'echo "$2" | "$0" kafka-console-producer --bootstrap-server "$1" --topic orders --sync'
        engine.run("bash", "-ec", script, ottla_binary(), self.address, value)

    def read(self, tool: str, count: int, *words: str) -> list[str]:
        """In a group that has the tool's name."""
        limits = ["--max-messages", str(count), "--timeout-ms", "100000"]
        return sorted(self.tool(tool, "--topic", "orders", "--group", tool, *limits, *words).splitlines())

    def file(self) -> Path:
        return cache.ROOT / "docs" / "examples" / "compose" / f"{self.name}.yml"


PROJECTS = [
    Project("airflow", "localhost:9092"),
    Project("akhq", "kafka:9092"),
    Project("apache-kafka", "localhost:29092", brokers=3),
    Project("conduktor", "localhost:9092"),
    Project("cp-all-in-one", "localhost:9092"),
    Project("jaeger", "localhost:9092"),
    Project("kafka-ui", "localhost:9093"),
    Project("karafka", "localhost:9092"),
    Project("opentelemetry-demo", "kafka:9092"),
    Project("redpanda", "localhost:19092"),
    Project("redpanda-cluster", "bus-0:9092", brokers=2),
    Project("sentry", "kafka:9092"),
    Project("two-zookeepers", "kafka-east:29092"),
    Project("wurstmeister", "localhost:19092"),
    Manual("manual", "localhost:9092"),
    Example("single", "localhost:9092", inside="kafka:19092"),
    Example("cluster", "localhost:9092,localhost:9094,localhost:9096", brokers=3, inside="kafka-1:19092,kafka-2:19092,kafka-3:19092"),
]
