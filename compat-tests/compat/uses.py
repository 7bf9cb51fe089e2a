"""What UIs, exporters, operators, frameworks and probes do to a broker, with the values that Apache Kafka gives them.

The cases are in compat-tests/uses. They run in one JVM, one after another, on one node; Uses.java says how it talks to this module.
"""

import subprocess
import tempfile

from . import cache, jdk, nodes, summary

SOURCES = cache.COMPAT / "uses"
SUBJECTS = "Monitoring,Provisioning,Cleanup,Groups,Connections,Maintenance"
SETTINGS = {
    "auto.create.topics.enable": "false",
    "offsets.topic.num.partitions": "3",
    # Retention and compaction are waited for.
    "log.initial.task.delay.ms": "0",
    "log.retention.check.interval.ms": "100",
    "log.cleaner.backoff.ms": "100",
    # What a file has gathered over the years, for the case `broker-page`.
    "broker.rack": "zone-a",
    "inter.broker.protocol.version": "3.6",
    "cruise.control.metrics.topic": "metrics",
    "listener.name.plaintext.max.connections": "5000",
    "log.retention.hours": "072",
}


def broker(target: str) -> nodes.Node:
    if target == "kafka":
        return nodes.Kafka(SETTINGS, flags=[*jdk.FLAGS, f"-Dlog4j2.configurationFile={SOURCES / 'log4j2.properties'}"])
    return nodes.Ottla(SETTINGS)


def follow(jvm: subprocess.Popen[str], members: list[nodes.Node], report: summary.Report) -> None:
    """Counts the cases that the JVM tells of, and stops, kills and starts nodes when it asks."""
    assert jvm.stdin and jvm.stdout
    for line in map(str.rstrip, jvm.stdout):
        name, _, outcome = line.partition(" ")
        if name in ("stop", "kill", "start"):
            getattr(members[int(outcome) - 1], name)()
            print("done", file=jvm.stdin, flush=True)
        else:
            report.check(name, outcome == "ok", outcome.removeprefix("fail ").replace("\t", "\n    "))


def run(members: list[nodes.Node], subjects: str, only: list[str], report: summary.Report) -> None:
    """The cases of these classes, which have commas between them."""
    classes = cache.java_classes("uses", sorted(SOURCES.glob("*.java")))
    java = jdk.with_kafka(classes, log_level="error")
    command = [*java, f"-Dbroker.log={members[0].log}", f"-Dbroker.data={members[0].data}",
               f"-Dbroker.is.kafka={isinstance(members[0], nodes.Kafka)}", "uses.Uses",
               ",".join(member.bootstrap for member in members), subjects, *only]
    with (tempfile.TemporaryFile("w+") as log,
          subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as jvm):
        try:
            follow(jvm, members, report)
            if jvm.wait() != 0:
                log.seek(0)
                report.check("the cases run to their end", False, log.read()[-2000:])
        finally:
            jvm.kill()


def main(target: str, only: list[str] | None) -> int:
    report = summary.Report("uses")
    with broker(target) as node:
        run([node], SUBJECTS, only or [], report)
    return report.close()
