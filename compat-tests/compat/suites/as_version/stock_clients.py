"""Stock clients and the tools, which share one broker for each release."""

import contextlib
import functools
import re
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from compat import cache, clients, jdk, process
from compat.runner import Case
from compat.waiting import eventually

from .stage import SCENARIOS, broker, run, tool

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


def use(release: str, case: Case) -> None:
    build_clients()
    address = broker(case, release)
    newer_groups(case, release, address)
    if release in WITH_SCENARIOS:
        scenarios(case, address)
    if release == "2.8":
        tools(case, address)


@functools.cache
def build_clients() -> None:
    """Builds them before any timeout starts."""
    for client in TOO_OLD:
        clients.COMMANDS[client]()  # type: ignore[no-untyped-call]
        newer_program(client)


def scenarios(case: Case, address: str) -> None:
    with ThreadPoolExecutor(len(TOO_OLD)) as pool:
        runs = {client: pool.submit(clients.answers_of, client, address, SCENARIOS, 200) for client in TOO_OLD}
    for client, answers in runs.items():
        for scenario, answer in answers.result().items():
            case.check(f"{client} {scenario}", answer == "ok", answer)


def newer_groups(case: Case, release: str, address: str) -> None:
    with flowing(address, "flowing"), ThreadPoolExecutor(len(TOO_OLD)) as pool:
        runs = {c: pool.submit(run, [*newer_program(c), address, "flowing", *TOO_OLD[c]]) for c in TOO_OLD}
    for client, errors in TOO_OLD.items():
        done = runs[client].result()
        for kind, error in errors.items():
            wanted = "record" if kind in KINDS[release] else SWITCHED_OFF.get((release, client), error)
            said = re.search(rf"^{kind} .*{re.escape(wanted)}", done.stdout, re.MULTILINE)
            case.check(f"{client} in a {kind} group gets `{wanted}`", said, done.stdout + done.stderr)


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


def tools(case: Case, address: str) -> None:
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
        case.check(line, done.returncode == 0 and re.search(wanted, done.stdout, re.MULTILINE), done)
