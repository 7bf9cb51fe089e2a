"""Tests `--as-version`: the APIs that each release lists and rejects, stock clients, the tools and a cluster.

With `--target kafka`, the clients and tools run against the real releases, which validates the expectations.

ApiVersions must match each release's recording. Java, librdkafka and franz-go use groups and transactions, and must
report the features that the release is missing. The tools and the cluster run as 2.8.
"""

import contextlib
import os
import re
import subprocess
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import as_version_strict, cache, clients, jdk, nodes, older_kafka, process, summary
from .harness import temporary_process
from .older_kafka import Answer, span
from .waiting import eventually

PATCHES = {patch.rpartition(".")[0]: patch for patch in older_kafka.PATCHES}
SETTINGS = {
    **clients.SETTINGS,
    "group.share.heartbeat.interval.ms": "200",
    "group.share.min.heartbeat.interval.ms": "200",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
}
OVERRIDES = [f"--override={key}={value}" for key, value in SETTINGS.items()]
# Only ZooKeeper-based brokers list these APIs: LeaderAndIsr, StopReplica, UpdateMetadata, ControlledShutdown,
# AlterPartition and AllocateProducerIds.
ZOOKEEPER_APIS = {"4", "5", "6", "7", "56", "67"}
PRODUCE = "0"

SCENARIOS = ["group-resume", "transaction-isolation", "transaction-offsets"]
# Each client's error if the broker is too old for the consumer protocol of KIP-848, and for share groups.
TOO_OLD = {
    "java": {
        "consumer": "UnsupportedVersionException: The cluster does not support the new CONSUMER group protocol",
        "share": "UnsupportedVersionException: The cluster does not support the share group protocol",
    },
    "librdkafka": {
        "consumer": "ConsumerGroupHeartbeatRequest not supported by broker",
        "share": "ShareGroupHeartbeatRequest not supported by broker",
    },
    # This client falls back to the classic protocol.
    "franz-go": {"consumer": "record", "share": "broker is too old"},
}
# 4.1 lists the share group APIs but disables the feature, so these clients get a different error. 3.9 does the same
# with the consumer protocol, but in an API version that only the Java client supports.
SWITCHED_OFF = {("4.1", "librdkafka"): "UNSUPPORTED_VERSION", ("4.1", "franz-go"): "UNSUPPORTED_VERSION"}
# The releases that the clients are tested against, and which of those two group types each supports.
KINDS = {"2.8": [], "3.6": [], "3.9": [], "4.0": ["consumer"], "4.1": ["consumer"], "4.3": ["consumer", "share"]}
WITH_SCENARIOS = ["2.8", "3.6", "4.0"]


def main(target: str) -> int:
    report = summary.Report("as-version")
    for client in TOO_OLD:  # built before any clock runs
        clients.COMMANDS[client]()  # type: ignore[no-untyped-call]
        newer_program(client)
    for release in KINDS:
        with broker(target, release) as address:
            newer_groups(report, release, address)
            if release in WITH_SCENARIOS:
                scenarios(report, release, address)
            if release == "2.8":
                tools(report, address)
    if target == "ottla":
        api_versions(report)
        command_line(report)
        cluster(report)
        as_version_strict.check(report)
    return int(report.close())


@contextlib.contextmanager
def broker(target: str, release: str) -> Iterator[str]:
    if target == "ottla":
        with temporary_process("--ephemeral", "--port", "0", "--as-version", release, *OVERRIDES) as node:
            yield node.bootstrap
        return
    real = older_kafka.OlderKafka(PATCHES[release], SETTINGS)
    with real:
        try:
            yield str(real.bootstrap)
        finally:
            real.kill()


def api_versions(report: summary.Report) -> None:
    recorded = older_kafka.recorded()
    for release, patch in PATCHES.items():
        with broker("ottla", release) as address:
            answer, closed = older_kafka.answer_of(address), older_kafka.refused(address)
        wanted = without_differences(recorded[patch], recorded[PATCHES["4.0"]])
        for part in ("apis", "supported", "finalized", "fallback"):
            differs = sorted(set(answer[part].items()) ^ set(wanted[part].items()))
            report.check(f"{release}: ApiVersions has the {part} of {patch}", not differs, differs)
        report.check(f"{release} refuses what it does not list", closed == older_kafka.unlisted(wanted), closed)
    with temporary_process("--ephemeral", "--port", "0") as node:
        closed = older_kafka.refused(node.bootstrap)
        report.check("without --as-version none of those requests is refused", not closed, closed)


def without_differences(real: Answer, of_4_0: Answer) -> Answer:
    """Returns the ApiVersions expected of Ottla: without ZooKeeper's APIs and the versions that KIP-896 removed."""
    apis = {}
    for key, versions in real["apis"].items():
        if key not in ZOOKEEPER_APIS:
            low, high = span(versions)
            apis[key] = f"{max(low, span(of_4_0['apis'].get(key, versions))[0])}-{high}"
    return {**real, "apis": apis}


def scenarios(report: summary.Report, release: str, address: str) -> None:
    with ThreadPoolExecutor(len(TOO_OLD)) as pool:
        runs = {client: pool.submit(clients.answers_of, client, address, SCENARIOS, 200) for client in TOO_OLD}
    for client, answers in runs.items():
        for scenario, answer in answers.result().items():
            report.check(f"{release}: {client} {scenario}", answer == "ok", answer)


def newer_groups(report: summary.Report, release: str, address: str) -> None:
    with flowing(address, "flowing"), ThreadPoolExecutor(len(TOO_OLD)) as pool:
        runs = {c: pool.submit(run, [*newer_program(c), address, "flowing", *TOO_OLD[c]]) for c in TOO_OLD}
    for client, errors in TOO_OLD.items():
        done = runs[client].result()
        for kind, error in errors.items():
            wanted = "record" if kind in KINDS[release] else SWITCHED_OFF.get((release, client), error)
            said = re.search(rf"^{kind} .*{re.escape(wanted)}", done.stdout, re.MULTILINE)
            report.check(f"{release}: {client} in a {kind} group gets `{wanted}`", said, done.stdout + done.stderr)


def newer_program(client: str) -> list[str | Path]:
    if client == "java":
        classes = cache.java_classes("client-java-newer", [clients.CLIENTS / "java" / "Newer.java"])
        return [*jdk.with_kafka(classes, log_level="info"), "Newer"]
    if client == "librdkafka":
        return [clients.python(client)[0], clients.CLIENTS / client / "newer.py"]
    return list(clients.go(client, "newer"))


@contextlib.contextmanager
def flowing(address: str, topic: str) -> Iterator[None]:
    """Produces continuously, because a new share group starts at the end of its topic."""
    ended = threading.Event()
    with process.connect(address, 60) as sock:

        def write() -> None:
            while not ended.wait(0.1):
                process.produce(sock, topic)

        assert eventually(lambda: process.metadata(sock, topic) == 0), f"no topic {topic}"
        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            ended.set()
            writer.join()


def tools(report: summary.Report, address: str) -> None:
    session = [
        ("kafka-topics --create --topic orders --partitions 2", r"Created topic orders"),
        ("kafka-topics --alter --topic orders --partitions 3", r"\A\Z"),
        ("kafka-topics --list", r"^orders$"),
        ("kafka-topics --describe --topic orders", r"PartitionCount: 3\b[^$]*Partition: 2\s+Leader: \d"),
        ("kafka-console-producer --topic orders", r""),
        ("kafka-console-consumer --topic orders --group billing --from-beginning --max-messages 1", r"^book$"),
        ("kafka-consumer-groups --list", r"^billing$"),
        ("kafka-consumer-groups --describe --group billing", r"^billing +orders +\d +1 +1 +0\b"),
        (
            "kafka-consumer-groups --group billing --reset-offsets --to-earliest --topic orders --execute",
            r"(^billing +orders +\d +0\s+){3}",
        ),
        ("kafka-consumer-groups --delete --group billing", r"was successful"),
        ("kafka-topics --delete --topic orders", r"\A\Z"),
    ]
    for line, wanted in session:
        done = tool(address, line, "book\n")
        report.check(f"2.8: {line}", done.returncode == 0 and re.search(wanted, done.stdout, re.MULTILINE), done)


def command_line(report: summary.Report) -> None:
    ottla = str(nodes.ottla_binary())
    for value in ("2.7", "3.10", "5.0", "three"):
        for form in ("--ephemeral --port 0 {}", "cluster --ephemeral {}", "run {} -- true"):
            line = form.format(f"--as-version {value}")
            done = run([ottla, *line.split()])
            is_told = all(word in done.stderr for word in ("--as-version", value, *PATCHES))
            report.check(f"ottla {line} gets the allowed values", done.returncode != 0 and is_told, done)

    # The highest Produce version identifies the release: it is 10 in 3.7, and 11 in 3.8 and 3.9.
    asks = ["--", "sh", "-c", '"$0" kafka-broker-api-versions --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"', ottla]
    done = run([ottla, "run", "--as-version", "3.7", *asks])
    report.check("ottla run --as-version", "Produce(0): 0 to 10 " in done.stdout, done)
    done = run([ottla, "run", *asks], OTTLA_AS_VERSION="3.7")
    report.check("ottla run with OTTLA_AS_VERSION", "Produce(0): 0 to 10 " in done.stdout, done)
    done = run([ottla, "run", "--as-version", "3.8", *asks], OTTLA_AS_VERSION="3.7")
    report.check("the option wins over the variable", "Produce(0): 0 to 11 " in done.stdout, done)


def cluster(report: summary.Report) -> None:
    """Checks that a cluster still replicates and verifies transactions, which needs newer API versions than 2.8's."""
    with temporary_process("cluster", "--ephemeral", "--as-version", "2.8", *OVERRIDES) as started:
        bootstrap = started.bootstrap
        addresses = bootstrap.split(",")
        highest = [span(older_kafka.answer_of(address)["apis"][PRODUCE])[1] for address in addresses]
        report.check("cluster: each node is 2.8", highest == [9, 9, 9], highest)
        # With three partitions on three nodes, some are not where the transaction's coordinator is.
        settings = "--partitions 3 --replication-factor 3 --config min.insync.replicas=3"
        tool(bootstrap, f"kafka-topics --create --topic copied {settings}")
        records = "--topic copied --num-records 30 --record-size 20000 --throughput -1"
        done = tool(bootstrap, f"kafka-producer-perf-test {records} --transactional-id tx")
        report.check("cluster: a transaction is written to all replicas", "30 records sent" in done.stdout, done)
        committed = "--isolation-level read_committed --max-messages 30 --timeout-ms 60000"
        done = tool(bootstrap, f"kafka-console-consumer --topic copied --from-beginning {committed}")
        report.check("cluster: it is committed", len(done.stdout.splitlines()) == 30, done.stderr)
        for scenario, answer in clients.answers_of("franz-go", addresses[0], SCENARIOS, 200).items():
            report.check(f"cluster: franz-go {scenario}", answer == "ok", answer)
        started.stop()


def tool(address: str, line: str, typed: str = "") -> subprocess.CompletedProcess[str]:
    return run([nodes.ottla_binary(), *line.split(), "--bootstrap-server", address], typed)


def run(command: Sequence[str | Path], typed: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {name: value for name, value in os.environ.items() if not name.startswith("KAFKA_")} | variables
    return subprocess.run(
        command, input=typed, env=environment, capture_output=True, text=True, timeout=200, check=False
    )
