"""Command lines for the JVMs of tests, which spend most of their CPU time on starting."""

import shutil
from collections.abc import Sequence
from pathlib import Path

from . import cache

FLAGS = ["-Xms64m", "-Xmx512m", *cache.SHORT_LIVED_JVM]
ARCHIVE = "class-archive"


def with_kafka(
    *classes: Path, log_level: str = "off", flags: Sequence[str] = FLAGS, version: str | None = None
) -> list[str]:
    """Returns `java` with Kafka's jars and `classes` on the class path. Append other options, then the main class.

    The JVM uses the archive of class_archive.py if `scripts/compat fetch` has built it. Benchmarks replace `FLAGS`
    with Kafka's own, and get no archive.
    """
    command = ["java", *flags, f"-Dorg.slf4j.simpleLogger.defaultLogLevel={log_level}"]
    if version is None and set(FLAGS) <= set(flags):
        archives = cache.location(ARCHIVE, archive_inputs()).glob("*.jsa")
        command += [f"-XX:SharedArchiveFile={archive}" for archive in archives]
    # The class path must begin with the one that was archived.
    return [*command, "-cp", ":".join([cache.classpath(version=version), *map(str, classes)])]


def archive_inputs() -> list[str]:
    """A JVM ignores an archive that another JVM wrote, or whose jars have been moved or touched."""
    files = [Path(shutil.which("java") or "java").resolve(), *cache.kafka_jars()]
    return [f"{file} {file.stat().st_mtime}" for file in files]
