"""The cache of scripts/tooling, and Apache Kafka's jars in it."""

from pathlib import Path

from tooling.cache import *

COMPAT = ROOT / "compat-tests"
# The release before the reference. Directories go to it and back, too.
FORMER_KAFKA = "4.3.1"
JAVAC = ["javac", *(f"-J{flag}" for flag in SHORT_LIVED_JVM), "-nowarn", "-proc:none"]
# Go builds share compiled packages only if their flags are equal. Inlining and debug information take 40 % of the compiler's time.
GO_VARIABLES = {"CGO_ENABLED": "0", "GOTOOLCHAIN": "local", "GOGC": "400",
                "GOFLAGS": "-buildvcs=false '-gcflags=all=-l -dwarf=false' -ldflags=-s -vet=off"}


def kafka_jars(version: str | None = None) -> list[Path]:
    """The jars of Apache Kafka: the reference that compat-tests/kafka/pom.xml names, or another version."""
    options = [f"-Dkafka.version={version}"] if version else []
    jars = sorted(maven_jars("kafka", COMPAT / "kafka" / "pom.xml", *options).glob("*.jar"))
    assert any(jar.name.startswith(f"kafka-clients-{version or ''}") for jar in jars), "no kafka-clients jar was fetched"
    return jars


def classpath(*first: Path, version: str | None = None) -> str:
    return ":".join(str(p) for p in [*first, *kafka_jars(version)])


def java_classes(name: str, sources: list[Path]) -> Path:
    """Compiles Java sources against Kafka's jars."""
    def compile_to(folder):
        command([*JAVAC, "-cp", classpath(), "-d", folder, *sources])

    return ensure(name, [COMPAT / "kafka" / "pom.xml", *sources], compile_to)
