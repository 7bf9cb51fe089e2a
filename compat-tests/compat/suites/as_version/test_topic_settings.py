"""Tests topic settings under `--as-version`: Kafka's recorded results, a cluster, stored data, and tiny segments."""

import contextlib
import json
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from compat import nodes
from compat.harness import Process
from compat.runner import Case
from compat.support import topic_rules
from compat.support.topic_rules import DIFFERENCE, Client, Results
from tooling.probe import connect, memory

NOT_ENOUGH_REPLICAS, INVALID_TIMESTAMP, INVALID_CONFIG = 19, 32, 40
NODE = ["--ephemeral", "--port", "0"]
OLD_SETTINGS = {"segment.bytes": 200, "message.format.version": "2.8", DIFFERENCE: 2 * topic_rules.DAY_MS}


def recorded_results(patch: str, case: Case) -> None:
    differences = topic_rules.differences(results_with(case, "--as-version", patch), expected(patch))
    case.check(f"topic settings work as in Kafka {patch}", not differences, "\n".join(differences))


def results_with(case: Case, *options: str) -> Results:
    return topic_rules.results_of(case.process(*NODE, *options).bootstrap)


def expected(patch: str) -> Results:
    """Returns the recording with Ottla's known differences."""
    results = topic_rules.recorded()[patch]
    # Two defaults have the same value, but come from broker settings. Ottla stores a cluster-wide
    # min.insync.replicas, and a node without a file has the log.segment.bytes of Kafka's sample file.
    for name, source in (("default of min.insync.replicas", 3), ("default of segment.bytes", 4)):
        results[name] = results[name].replace("source 5", f"source {source}")
    if patch == "2.8.2":
        # This release rejects an altered value with INVALID_REQUEST, and later ones with INVALID_CONFIG.
        return {name: it.replace("42, incremental 42", "40, incremental 40") for name, it in results.items()}
    return results


def test_cluster(case: Case) -> None:
    """Seeds a topic that clients cannot write to with acks=all, and a schema, on nodes that act as 2.8."""
    records = [{"partition": index, "value": "seeded"} for index in range(3)]
    # `ottla copy` adds this setting to every topic, although 2.8 does not have it.
    config = {**OLD_SETTINGS, "message.timestamp.after.max.ms": str(2**63 - 1)}
    topic = {"name": "single", "partitions": 3, "replicas": 1, "config": config, "records": records}
    seed = case.directory() / "seed.json"
    seed.write_text(json.dumps({"schemas": [{"subject": "ids", "schema": {"type": "long"}}], "topics": [topic]}))
    options = ["--seed", str(seed), "--schema-registry", "0"]
    started = case.process("cluster", "--ephemeral", "--as-version", "2.8", *options)
    read = started.tool("kafka-console-consumer --topic single --from-beginning --max-messages 3")
    case.check("a group reads the seed", read.split() == ["seeded"] * 3, read)
    with client_of(started.bootstrap) as client:
        errors = [client.create("copied", OLD_SETTINGS, 3), client.set("single", {"compression.lz4.level": 5})]
        case.check("the settings are those of 2.8", errors == [0, INVALID_CONFIG], errors)
    with leader_of(started, "single") as client:
        errors = [client.produce("single"), client.produce("single", acks=1)]
        case.check("one replica is too few", errors == [NOT_ENOUGH_REPLICAS, 0], errors)
    with leader_of(started, "copied") as client:
        errors = [client.produce("copied", days=days) for days in (0, 0, 0, 1, 3)]
        case.check("three are enough", errors == [0, 0, 0, 0, INVALID_TIMESTAMP], errors)
    started.stop()


def leader_of(started: Process, topic: str) -> contextlib.AbstractContextManager[Client]:
    """Connects to the leader of partition 0. Node ids start at 1, in the order of the bootstrap servers."""
    addresses = started.bootstrap.split(",")
    for address in addresses:
        with client_of(address) as client:
            client.describe(topic)  # waits until this node has the topic
    leader = started.tool(f"kafka-topics --describe --topic {topic}").partition("Leader: ")[2].split()[0]
    return client_of(addresses[int(leader) - 1])


def test_stored_data(case: Case) -> None:
    """Opens one directory alternately with and without the option."""
    older = ["--as-version", "2.8"]
    (admin_port,) = nodes.free_ports(1)
    controls = ["--test-controls", "--admin-listener", f"127.0.0.1:{admin_port}"]
    home = case.directory()
    with opened(home, *older) as (node, client):
        errors = [client.create("old", OLD_SETTINGS), *(client.produce("old", days=1) for _ in range(10))]
        case.check("2.8 accepts its settings and records", not any(errors), errors)
        described = client.describe("old")
    with opened(home) as (node, client):
        case.check("all records are there without the option", count(node, "old") == 10)
        errors = [client.create("new", {"compression.zstd.level": 5}), client.create("plain", {})]
        differences = topic_rules.differences(client.describe("old"), client.describe("plain"))
        case.check("older settings are hidden", not differences, differences)
        errors += [client.produce("new"), client.produce("old", size=1000)]
        errors += [client.set("old", {"retention.ms": -1}), client.delete("old", "retention.ms")]
        case.check("older settings block nothing", not any(errors), errors)
        errors = [client.set("old", {"segment.bytes": 200}), client.replace("old", OLD_SETTINGS)]
        case.check("older settings cannot be set again", errors == [INVALID_CONFIG] * 2, errors)
    with opened(home, *older, *controls) as (node, client):
        case.check("a newer setting is shown", "compression.zstd.level" in client.describe("new"))
        case.check("a newer setting blocks nothing", client.set("new", {DIFFERENCE: 60_000}) == 0)
        is_applied = client.produce("old", days=3) == INVALID_TIMESTAMP
        case.check("older settings apply again", is_applied and client.describe("old") == described)
        for control, body in (("snapshots", b'{"name":"all"}'), ("reset", b'{"snapshot":"all"}')):
            urllib.request.urlopen(f"http://127.0.0.1:{admin_port}/control/{control}", body, 120).close()
        counts = [count(node, "old"), count(node, "new")]
        case.check("all records are there as 2.8, after a restore", counts == [11, 1], counts)
        case.check("the snapshot has the older settings", client.describe("old") == described)


@contextlib.contextmanager
def opened(home: Path, *options: str) -> Iterator[tuple[Process, Client]]:
    node = Process(home, ["--port", "0", f"--override=log.dirs={home}/data", *options], {})
    try:
        with client_of(node.start().bootstrap) as client:
            yield node, client
    finally:
        node.stop()


def test_tiny_segments(case: Case) -> None:
    """Writes more segments than the node may open files."""
    files_max, segments, growth_mib_max = 256, 600, 16
    home = case.directory()
    node = Process(home, [*NODE, "--as-version", "2.8"], {})
    node.wrapper = ["sh", "-c", f'ulimit -n {files_max} && exec "$@"', "sh"]
    case.stack.callback(node.kill)
    with client_of(node.start().bootstrap) as client:
        assert node.running
        before = memory(node.running.pid).anonymous_mib
        errors = {client.create("tiny", {"segment.bytes": 100, "segment.index.bytes": 0})}
        errors |= {client.produce("tiny") for _ in range(segments)}
        found = (errors, len(list(home.rglob("tiny-0/*.log"))), count(node, "tiny"))
        case.check("each has a readable record", found == ({0}, segments, segments), found)
        growth_mib = memory(node.running.pid).anonymous_mib - before
        case.check("they need little memory", growth_mib < growth_mib_max, growth_mib)


def count(node: Process, topic: str) -> int:
    """Reads partition 0 from offset 0 to its end, and returns the number of records."""
    end = node.tool(f"kafka-get-offsets --topic {topic}").split(":")[-1]
    read = node.tool(f"kafka-console-consumer --topic {topic} --partition 0 --offset 0 --max-messages {end}")
    return read.count("\n")


@contextlib.contextmanager
def client_of(address: str) -> Iterator[Client]:
    with connect(address) as sock:
        yield Client(sock)
