"""Builds the Kafka installations that the tests expect in /opt, from a checkout's scripts and the jars in Maven."""

import functools
import os
import re
import shutil
import tempfile
from pathlib import Path

from compat import cache, harness, recorded

from . import FILES

REPOSITORY = "https://github.com/apache/kafka.git"
# These modules are not in Maven, so they are compiled from the checkout.
COMPILED = ["trogdor", "connect/file", "connect/test-plugins"]
COPIED = ["bin", "config"]
# Unlike the JVMs of other suites, these run for minutes. A dozen share a few cores, so they still compile with C1 only.
JVM_FLAGS = " ".join(cache.SHORT_LIVED_JVM)


def checkout(given: Path | None) -> Path:
    branch = recorded.kafka_version().rpartition(".")[0]
    clone = ["git", "clone", "--depth", "1", "--branch", branch, REPOSITORY]
    source = given or cache.ensure("kafka-source", [branch], lambda folder: cache.command([*clone, folder], tries=3))
    if not (source / "tests" / "kafkatest").is_dir():
        raise SystemExit(
            f"{source} has no tests/kafkatest. --kafka-source must be a checkout of Kafka's {branch} branch"
        )
    return source.resolve()


def jars(pom: str, version: str) -> list[Path]:
    return sorted(cache.maven_jars("kafka-system-jars", FILES / pom, f"-Dkafka.version={version}").glob("*.jar"))


def files_in(root: Path, folders: list[str]) -> list[Path]:
    paths = (path for folder in folders for path in (root / folder).rglob("*"))
    return sorted(path for path in paths if path.is_file() and path.suffix != ".pyc")


@functools.cache
def current(source: Path) -> Path:
    """Returns /opt/kafka-dev. Its jars have the places and names that the checkout's Gradle build gives them."""
    version = recorded.kafka_version()
    properties = dict(re.findall(r"(?m)^(\w+)=(.*)$", (source / "gradle.properties").read_text()))

    def build(home: Path) -> None:
        copy_scripts(source, home)
        shutil.copy(source / "gradle.properties", home)
        for name in ("kafka-server-start.sh", "kafka-storage.sh"):
            (home / "bin" / name).rename(home / "bin" / f"original-{name}")
            shutil.copy(FILES / "broker.sh", home / "bin" / name)
        libraries = home / "core" / "build" / f"dependant-libs-{properties['scalaVersion']}"
        for jar in jars("pom.xml", version):
            link(jar, libraries / jar.name)
        # A test reads the version of a tool from this name in its command line.
        tools = home / "tools" / "build" / "libs" / f"kafka-tools-{properties['version']}.jar"
        link(libraries / f"kafka-tools-{version}.jar", tools)
        for jar in jars("fixtures.pom.xml", version):
            link(jar, home / "core" / "build" / "dependant-testlibs" / jar.name)
            if jar.name.startswith(("kafka-clients", "kafka-streams")):
                link(jar, libraries / jar.name)
        for module in COMPILED:
            name = f"{module.replace('/', '-')}-{properties['version']}.jar"
            compile_jar(source / module / "src" / "main", libraries, home / module / "build" / "libs" / name)

    own = [FILES / "broker.sh", FILES / "pom.xml", FILES / "fixtures.pom.xml", Path(__file__)]
    used = files_in(source, [*COPIED, *(f"{module}/src/main" for module in COMPILED)])
    return cache.ensure("kafka-system-dev", [version, source / "gradle.properties", *own, *used], build)


def release(source: Path, version: str) -> Path:
    """Returns /opt/kafka-VERSION. Maven has no scripts, but those of the checkout work with every release since 4.0."""

    def build(home: Path) -> None:
        copy_scripts(source, home)
        for jar in jars("pom.xml", version):
            link(jar, home / "libs" / jar.name)

    return cache.ensure("kafka-system-release", [version, FILES / "pom.xml", *files_in(source, COPIED)], build)


def class_archive(home: Path) -> Path:
    """Returns a folder with classes.jsa, which halves the startup time of the tools. A test starts dozens of them."""

    def build(folder: Path) -> None:
        flags = f"{JVM_FLAGS} -XX:ArchiveClassesAtExit={folder}/classes.jsa"
        # This tool loads the admin client, the producer and the consumer.
        tool = [home / "bin" / "kafka-e2e-latency.sh", "--topic", "sample", "--num-records", "1"]
        with harness.Node(harness.KAFKA) as node:
            tool += ["--producer-acks", "all", "--record-size", "1", "--bootstrap-server", node.bootstrap]
            cache.command(tool, env={"PATH": os.environ["PATH"], "KAFKA_JVM_PERFORMANCE_OPTS": flags})

    return cache.ensure("kafka-system-classes", [str(home), cache.command(["java", "-version"])], build)


def copy_scripts(source: Path, home: Path) -> None:
    for folder in COPIED:
        shutil.copytree(source / folder, home / folder, ignore_dangling_symlinks=True)


def link(jar: Path, path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.hardlink_to(jar)


def compile_jar(main: Path, libraries: Path, jar: Path) -> None:
    with tempfile.TemporaryDirectory() as classes:
        if (main / "resources").is_dir():
            shutil.copytree(main / "resources", classes, dirs_exist_ok=True)
        class_path = ":".join(map(str, libraries.iterdir()))
        cache.command([*cache.JAVAC, "-encoding", "UTF-8", "-cp", class_path, "-d", classes, *main.rglob("*.java")])
        jar.parent.mkdir(parents=True)
        cache.command(["jar", "--create", "--file", jar, "-C", classes, "."])
