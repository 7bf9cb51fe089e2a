"""Testcontainers' modules for Kafka and Redpanda, and Strimzi's, start the image under the names that they expect, and under its own.

Each is used by a program in compat-tests/clients/testcontainers-*. It is given $MODE, $IMAGE and $VALUE, prints `started` when the module
has handed the broker over, writes the value, and prints `read VALUE` when it has got it back.
In the modes `registry` and `redpanda*`, it first prints the schema registry's `subjects []`.
"""

import os
import shutil
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .. import cache, clients, jdk
from . import engine, relay

Command = list[str | Path]
# The modules copy a script into a container whose shell runs it as soon as it exists, which may be before the engine has filled it and
# set its mode. That fails with any image, so a start is tried again. What comes after it is not.
STARTS_MAX = 3
REDPANDA = "docker.redpanda.com/redpandadata/redpanda"
# Less than the engine waits for a command, so that the output of a program that hangs is shown.
SECONDS_MAX = 2 * engine.PATIENCE_SECONDS - 10


def java(name: str) -> Command:
    pom, source = clients.CLIENTS / name / "pom.xml", clients.CLIENTS / name / "Scenarios.java"
    jars = f"{cache.maven_jars(f'{name}-jars', pom)}/*"
    javac = ["javac", "-Xlint:all,-classfile,-path", "-Werror", "-proc:none", "-cp", jars, source, "-d"]
    classes = cache.ensure(name, [pom, source], lambda folder: cache.command([*javac, folder]))
    return ["java", *jdk.FLAGS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{classes}:{jars}", "example.Scenarios"]


def node_js(name: str) -> Command:
    folder = clients.CLIENTS / name

    def install(path: Path) -> None:
        shutil.copytree(folder, path, dirs_exist_ok=True)
        cache.command(["npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts"], tries=3, cwd=path)

    return ["node", cache.ensure(name, sorted(folder.glob("*.js*")), install) / "scenarios.js"]


def quarkus(name: str) -> Command:
    folder = clients.CLIENTS / name

    def fetch(path: Path) -> None:
        """Maven fetches what it needs when it needs it: this is a run in which no test is chosen."""
        shutil.copytree(folder, path, dirs_exist_ok=True)
        cache.command(["mvn", "-q", "-B", "test", "-Dgroups=none", "-Dquarkus.devservices.enabled=false"], tries=3, cwd=path)
        shutil.rmtree(path / "target")

    project = cache.ensure(name, sorted(folder.rglob("*.*")), fetch)
    return ["env", f"JAVA_TOOL_OPTIONS={' '.join(jdk.FLAGS)}", "mvn", "-q", "-B", "--offline", "-f", project, "test"]


BUILDERS: dict[str, Callable[[str], Command]] = {"java": java, "python": clients.python, "node": node_js, "go": clients.go,
                                                 "rust": clients.rust, "spring": java, "quarkus": quarkus}
FULL_SIZE_ONLY = {"go", "rust", "spring", "quarkus"}


@dataclass
class Use:
    harness: str
    mode: str
    image: str

    @property
    def name(self) -> str:
        return f"testcontainers {self.harness} {self.mode} {self.image}"

    def is_left_out(self) -> bool:
        return self.harness in FULL_SIZE_ONLY and os.environ.get("OTTLA_CONTAINERS") != "full"

    def command(self) -> Command:
        """Fetches and builds, the first time."""
        return BUILDERS[self.harness](f"testcontainers-{self.harness}")

    def check(self) -> None:
        engine.podman("tag", engine.IMAGE, self.image if self.image.startswith(REDPANDA) else f"docker.io/{self.image}")
        value = uuid.uuid4()
        variables = [f"MODE={self.mode}", f"IMAGE={self.image}", f"VALUE={value}"]
        if self.harness == "rust":
            variables.append(f"DOCKER_HOST={relay.docker_host()}")
        for _ in range(STARTS_MAX):
            done = engine.attempt("timeout", str(SECONDS_MAX), "env", *variables, *self.command())
            if "started" in done.stdout.splitlines():
                break
            print(f"  {self.name} did not start:\n{done.stdout[-1500:]}{engine.last_lines()}", flush=True)
            engine.remove_containers()
        assert done.returncode == 0 and f"read {value}" in done.stdout.splitlines(), done.stdout[-4000:]
        assert not self.mode.startswith(("registry", "redpanda")) or "subjects []" in done.stdout.splitlines(), done.stdout[-4000:]


USES = [
    Use("java", "apache", "apache/kafka:4.4.0"),
    Use("java", "confluent", "confluentinc/cp-kafka:7.8.0"),
    Use("java", "zookeeper", "confluentinc/cp-kafka:7.4.0"),
    Use("java", "substitute", "ottla:latest"),
    Use("python", "zookeeper", "confluentinc/cp-kafka:7.6.0"),
    Use("python", "kraft", "confluentinc/cp-kafka:7.6.0"),
    Use("python", "zookeeper", "ottla:latest"),
    # The module chooses by the tag: ZooKeeper below 8 unless told otherwise, and edited scripts below 7.4.
    Use("node", "default", "confluentinc/cp-kafka:7.9.0"),
    Use("node", "kraft", "confluentinc/cp-kafka:7.2.2"),
    Use("node", "default", "ottla:8.0.0"),
    Use("java", "registry", "ottla:latest"),
    Use("python", "registry", "ottla:latest"),
    Use("node", "registry", "ottla:8.0.0"),
    Use("go", "kraft", "confluentinc/confluent-local:7.5.0"),
    Use("go", "kraft", "ottla:latest"),
    Use("java", "redpanda", f"{REDPANDA}:v25.2.4"),
    Use("java", "redpanda-substitute", "ottla:latest"),
    Use("python", "redpanda", "ottla:latest"),
    Use("node", "redpanda", "ottla:latest"),
    Use("go", "redpanda", f"{REDPANDA}:v25.2.4"),
    Use("go", "redpanda-ui", "ottla:latest"),
    Use("java", "strimzi", "ottla:latest"),
    Use("java", "strimzi-cluster", "ottla:latest"),
    Use("rust", "apache", "apache/kafka-native:3.8.0"),
    Use("rust", "confluent", "confluentinc/cp-kafka:6.1.1"),
    Use("spring", "service-connection", "apache/kafka-native:latest"),
    Use("quarkus", "dev-services", "apache/kafka-native:4.2.0"),
]
