"""Builds the order service of each client."""

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from compat import cache, clients, jdk
from compat.first_use import Command
from compat.suites.chaos import stage

FOLDER = stage.FOLDER / "orders"
JVM_FLAGS = [*jdk.FLAGS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"]


class Client(NamedTuple):
    build: Callable[[], Command]
    # The steps between `write` and `serve`. The suite `chaos` has transactions for librdkafka and franz-go.
    steps: tuple[str, ...] = ("glance", "transact")


CLIENTS = {
    "java": Client(lambda: java("java", cache.kafka_jars())),
    "java-2.1": Client(lambda: java("java-2.1", sorted(clients.old_java_folder().glob("*.jar")))),
    "librdkafka": Client(lambda: python("librdkafka"), ("glance",)),
    "kafka-python": Client(lambda: python("kafka-python")),
    "aiokafka": Client(lambda: python("aiokafka")),
    "franz-go": Client(lambda: go("franz-go"), ("glance",)),
    "sarama": Client(lambda: go("sarama")),
    "kafka-go": Client(lambda: go("kafka-go"), ("glance",)),
    "kafkajs": Client(lambda: [*clients.node_js("kafkajs")[:-1], source("kafkajs", "js")]),
    "rdkafka": Client(lambda: clients.rust("rdkafka", "orders"), ("glance",)),
    "kcat": Client(lambda: kcat(), ("glance",)),
    "console-tools": Client(lambda: console_tools(), ()),
}


def source(client: str, extension: str) -> Path:
    return FOLDER / f"with_{client.replace('-', '_')}.{extension}"


def python(client: str) -> Command:
    return [clients.python(client)[0], "-B", source(client, "py")]


def go(client: str) -> Command:
    return stage.go(client, FOLDER / "service.go", source(client, "go"))


def java(client: str, jars: list[Path]) -> Command:
    program = FOLDER / "WithJava.java"
    classpath = ":".join(str(jar) for jar in jars if jar.name.startswith(("kafka-clients-", "slf4j-")))
    javac = [*cache.JAVAC, "-cp", classpath, program, "-d"]
    classes = cache.ensure(f"chaos-{client}", [classpath, program], lambda folder: cache.command([*javac, folder]))
    return ["java", *JVM_FLAGS, "-cp", f"{classes}:{classpath}", "WithJava"]


def kcat() -> Command:
    clients.kcat()
    return [source("kcat", "sh")]


def console_tools() -> Command:
    variables = [f"CLASSPATH={cache.classpath()}", f"JDK_JAVA_OPTIONS={' '.join(JVM_FLAGS)}"]
    return ["env", *variables, source("console-tools", "sh")]
