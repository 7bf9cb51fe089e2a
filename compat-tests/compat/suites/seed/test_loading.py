"""A seed is loaded exactly once, and in bounded memory."""

import contextlib
import http.client
import json
import random
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from compat import cache, nodes
from compat.harness import OTTLA, Cluster, Process, same
from compat.runner import Case

from . import figures

# The first YAML block of the page.
EXAMPLE = (cache.ROOT / "docs/test/seed.md").read_text().split("```yaml\n")[1].split("```")[0]
MANY = "topics: [{name: many, partitions: 40, records_file: many.jsonl}]"


@contextlib.contextmanager
def process(home: Path, line: str) -> Iterator[Process]:
    """Yields a process that is not started yet, and stops it at the end."""
    made = Process(home, line.split(), {})
    try:
        yield made
    finally:
        made.stop()


def control(broker: Process, name: str, body: dict[str, object]) -> None:
    address = broker.file("admin").split(",")[0].removeprefix("http://")
    with contextlib.closing(http.client.HTTPConnection(address, timeout=200)) as connection:
        connection.request("POST", f"/control/{name}", json.dumps(body))
        response = connection.getresponse()
        assert response.status == 200, response.read()


def counts(broker: Process, topic: str) -> list[int]:
    """How many records each partition has."""
    starts, ends = (
        [
            int(line.rpartition(":")[2])
            for line in broker.tool(f"kafka-get-offsets --topic {topic} --time {time}").split()
        ]
        for time in ("earliest", "latest")
    )
    return [end - start for start, end in zip(starts, ends, strict=True)]


def write_many(home: Path, count: int) -> None:
    (home / "seed.yaml").write_text(MANY)
    (home / "many.jsonl").write_text("".join(f'{{"value":{number}}}\n' for number in range(count)))


def test_the_example_is_there_at_the_start_and_once_after_each_reset(case: Case) -> None:
    home = case.directory()
    (home / "seed.yaml").write_text(EXAMPLE)
    options = "--seed seed.yaml --topic empty:2 --test-controls --admin-listener 0 --admin-file admin"
    registry = "--schema-registry 0 --schema-registry-file registry --override offsets.topic.num.partitions=1"
    for kind in ("--port 0", "cluster"):
        with process(home, f"{kind} --ephemeral {options} {registry}") as broker:
            broker.start()
            control(broker, "snapshots", {"name": "seeded"})
            resets: list[dict[str, object]] = [{}, {"keep_topics": True}, {"snapshot": "seeded"}]
            for reset in [None, *resets]:
                if reset is not None:
                    control(broker, "produce", {"topic": "orders", "value": "of a test"})
                    control(broker, "reset", reset)
                same(
                    [sum(counts(broker, "orders")), counts(broker, "users"), counts(broker, "empty")], [1, [2], [0, 0]]
                )
                url = f"--property schema.registry.url={broker.file('registry')}"
                read = f"kafka-avro-console-consumer --topic orders --from-beginning --max-messages 1 {url}"
                same(broker.tool(read), '{"item":"lamp","count":2}\n')


def test_ottla_run_takes_the_options_and_the_variables(case: Case) -> None:
    home = case.directory()
    (home / "seed.yaml").write_text("topics: [{name: c, records: [{value: 1}]}]")
    (home / "wrong.yaml").write_text("topics:\n- name: c\n  partitions: none")
    ottla = nodes.ottla_binary()
    variables = {"TMPDIR": str(home), "KAFKA_CREATE_TOPICS": "b:1:1", "OTTLA_SEED_FILE": "seed.yaml"}
    command = [
        "--",
        "/bin/sh",
        "-c",
        '"$0" kafka-get-offsets --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"',
        str(ottla),
    ]

    def run(line: str) -> subprocess.CompletedProcess[str]:
        words = [str(ottla), "run", *line.split(), *command]
        return subprocess.run(words, cwd=home, env=variables, capture_output=True, text=True, timeout=200, check=False)

    for count in (1, 3):
        done = run(f"--nodes {count} --topic a:2")
        assert done.stdout.split() == ["a:0:0", "a:1:0", "b:0:0", "c:0:1"], done
        done = run(f"--nodes {count} --seed wrong.yaml")
        assert done.returncode == 125 and 'wrong.yaml, line 3: partitions is "none"' in done.stderr, done


def test_an_unusable_temporary_directory_is_named(case: Case) -> None:
    home = case.directory()
    (home / "seed.yaml").write_text(MANY)
    # Random values are not compressed, so they exceed what is kept in memory.
    generator = random.Random(1)
    (home / "many.jsonl").write_text("".join(f'{{"value":"{generator.randbytes(5000).hex()}"}}\n' for _ in range(400)))
    words = [str(nodes.ottla_binary()), "--port=0", "--seed=seed.yaml", f"--override=log.dirs={home}/data"]
    variables = {"TMPDIR": str(home / "missing"), "XDG_STATE_HOME": str(home)}
    done = subprocess.run(words, cwd=home, env=variables, capture_output=True, text=True, timeout=200, check=False)
    assert done.returncode != 0 and f"temporary file in {home}/missing" in done.stderr, done
    assert "Set TMPDIR" in done.stderr, done


def test_a_kill_during_the_start_leaves_neither_doubles_nor_a_half(case: Case) -> None:
    home = case.directory()
    write_many(home, 4000)
    with process(home, f"--port 0 --seed seed.yaml --override log.dirs={home}/data") as broker:
        broker.launch()
        # On a loaded machine the kill may come after the last record, and the result must be the same.
        while not any(log.stat().st_size for log in home.glob("data/many-*/*.log")):
            assert broker.running and broker.running.poll() is None, broker.log()
        broker.kill()
        for _ in range(2):
            same(counts(broker.start(), "many"), [100] * 40)
            broker.stop()


def test_one_node_of_a_cluster_writes_the_records(case: Case) -> None:
    home = case.directory()
    write_many(home, 4000)
    with process(home, "cluster --dir cluster --seed seed.yaml") as cluster:
        creations = []
        for _ in range(2):
            same(counts(cluster.start(), "many"), [100] * 40)
            cluster.stop()
            creations.append(cluster.log().count("Created the declared topic many with"))
        # The count can be 0: if another node takes over from a slow seeding node, that node does not log the creation.
        assert creations[0] == creations[1] <= 1, creations


def test_a_cluster_rejects_a_changed_seed_and_adds_a_new_topic(case: Case) -> None:
    home = case.directory()
    line = "cluster --dir cluster --seed seed.yaml"
    write_many(home, 40)
    with process(home, line) as cluster:
        cluster.start().stop()
        write_many(home, 80)
        words = [str(nodes.ottla_binary()), *line.split()]
        done = subprocess.run(words, cwd=home, env={}, capture_output=True, text=True, timeout=200, check=False)
        assert done.returncode != 0 and "the topic many exists already" in done.stderr, done
        write_many(home, 40)
        (home / "seed.yaml").write_text(MANY.replace("}]", "}, {name: new, records: [{value: a}]}]"))
        cluster.start()
        same([counts(cluster, "many"), counts(cluster, "new")], [[1] * 40, [1]])


def test_the_offsets_of_a_new_topic_wait_for_a_groups_former_members(case: Case) -> None:
    home = case.directory()
    (home / "seed.yaml").write_text("topics: [{name: old}]")
    with process(home, f"--port 0 --seed seed.yaml --override log.dirs={home}/data") as broker:
        stable = "kafka-consumer-groups --list --state stable"
        options = "--topic old --group g --command-property session.timeout.ms=6000"
        words = [str(nodes.ottla_binary()), "kafka-console-consumer", *options.split()]
        with subprocess.Popen([*words, "--bootstrap-server", broker.start().bootstrap], env={}) as consumer:
            try:
                broker.timeout.until("the member", lambda: "g" in broker.tool(stable).split())
            finally:
                consumer.kill()
        broker.stop()
        groups = "groups: [{name: g, offsets: [{topic: new, partition: 0, offset: 1}]}]"
        (home / "seed.yaml").write_text(f"topics: [{{name: new, records: [{{value: a}}]}}]\n{groups}")
        assert re.search(r"new +0 +1 +1 ", broker.start().tool("kafka-consumer-groups --describe --group g"))


def test_a_record_that_only_the_leader_has_keeps_a_half_written_topic(case: Case) -> None:
    home = case.directory()
    (home / "seed.yaml").write_text("topics: [{name: t, replicas: 1, records: [{value: a}, {value: b}]}]")
    with Cluster([OTTLA] * 3, [OTTLA], {}) as cluster:
        leader, follower, seeding = cluster.brokers

        def tool(line: str, text: str = "") -> str:
            words = [str(nodes.ottla_binary()), *line.split(), "--bootstrap-server", leader.bootstrap, "--topic", "t"]
            done = subprocess.run(words, env={}, input=text, capture_output=True, text=True, timeout=200, check=False)
            return done.stdout + done.stderr

        settings = "--config min.insync.replicas=2 --config ottla.seeding=9:0:999999"
        same(tool(f"kafka-topics --create --replica-assignment 1:2 {settings}"), "Created topic t.\n")
        follower.stop()
        seeding.stop()
        tool("kafka-console-producer --request-required-acks 1", "mine\n")
        seeding.variables = {"OTTLA_SEED_FILE": str(home / "seed.yaml")}
        cluster.start(seeding)
        cluster.start(follower)
        same(tool("kafka-console-consumer --partition 0 --offset 0 --max-messages 1").split()[0], "mine")


class StaggeredCluster(Cluster):
    """Starts each node when the one before it serves, as `depends_on` does in a compose file."""

    def launch(self) -> None:
        for node in [*self.controllers, *self.brokers]:
            node.variables = {"KAFKA_CREATE_TOPICS": "one:1:1,two:1:2"}
            self.start(node)


def test_brokers_that_start_one_after_the_other_get_their_topics(case: Case) -> None:
    home = case.directory()
    with StaggeredCluster([OTTLA] * 2, [OTTLA], {}) as cluster:
        address = cluster.brokers[1].bootstrap

        def replicas() -> list[tuple[str, str]]:
            described = Process(home, [], {}).ottla("kafka-topics", "--describe", "--bootstrap-server", address)
            return sorted(re.findall(r"Topic: (\w+).*ReplicationFactor: (\d)", described))

        # KAFKA_CREATE_TOPICS delays startup by at most three seconds, so on a slow machine the topics may appear later.
        cluster.wait("both topics", lambda: replicas() == [("one", "1"), ("two", "2")], replicas)


def test_ten_times_the_records_need_no_more_memory(case: Case) -> None:
    home = case.directory()

    def peak_mib(records: int) -> float:
        # The limit and the variable make the cache and glibc's arenas independent of the number of cores.
        options = ["--test-controls", f"--override=memory.limit.bytes={64 << 20}"]
        broker = Process(home, options, {"MALLOC_ARENA_MAX": "1"})
        shape = figures.Shape(records, partitions=3, is_copy=True, value_bytes=4000)
        return figures.measure(broker, shape, idle_seconds=0).peak_mib

    # The additional records have 36 MiB.
    small, large = peak_mib(1000), peak_mib(10_000)
    assert large - small < 24, (small, large)
