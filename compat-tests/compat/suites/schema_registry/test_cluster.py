"""On three nodes, every node responds, and no id is assigned twice when the leader of `_schemas` is killed."""

import itertools
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException

from compat.harness import same
from compat.waiting import until

from . import records
from .stage import IS_FULL, Registry, RegistryNodes, avro, has

KILLS = 10 if IS_FULL else 2
# The number of schemas that each writer must register before and after each kill.
WRITES = 3


def cluster(stage):
    words = ["--dir", "cluster", "--schema-registry", "0", "--schema-registry-file", "registry"]
    nodes = stage.process("cluster", *words).start()
    return nodes, [Registry(url) for url in nodes.file("registry").split(",")]


def test_every_node_reads_what_another_has_just_written(stage):
    _, registries = cluster(stage)
    same(len({registry.url for registry in registries}), 3)
    # All three nodes create the topic concurrently.
    with ThreadPoolExecutor(3) as pool:
        ids = pool.map(lambda at: registries[at].register(f"first{at}", avro(f"First{at}")), range(3))
        same(sorted(ids), [1, 2, 3])
    for number, (writer, reader) in enumerate(itertools.permutations(registries, 2), 4):
        same(writer.register(f"s{number}", body := avro(f"Order{number}")), number)
        has(reader.get(f"/schemas/ids/{number}"), **body)
        reader.refuses(40901, f"POST /subjects/s{number}/versions", avro("Other"))


def test_the_last_node_serves_ids(stage: RegistryNodes) -> None:
    nodes, registries = cluster(stage)
    for subject in ("first", ":.team:second", "third"):
        registries[0].register(subject, avro(subject.split(":")[-1]))
    described = until(
        "three replicas in sync",
        lambda: re.search(r"Leader: (\d).*Isr: \d,\d,\d", nodes.tool("kafka-topics --describe --topic _schemas")),
    )
    # One more write ensures that the followers know that the earlier records are committed.
    registries[0].register("fourth", avro())
    last = int(described[1]) % 3 + 1
    for other in {1, 2, 3} - {last}:
        nodes.ottla("cluster", "kill", str(other), "--dir", nodes.home / "cluster")
    has(registries[last - 1].get("/schemas/ids/1?subject=first"), **avro("first"))
    has(registries[last - 1].get("/schemas/ids/1?subject=second"), **avro("second"))


def test_writers_go_on_through_kills_of_the_leader(stage):
    nodes, registries = cluster(stage)
    given = {registries[0].register("first", avro()): avro()["schema"]}
    counts, done = [0, 0, 0], threading.Event()

    def write(writer):
        """Tries the nodes in turn, as clients do with several URLs."""
        for registry in itertools.cycle(registries[writer:] + registries[:writer]):
            if done.wait(0.02):
                return
            body = avro(name := f"Order{writer}x{counts[writer]}")
            try:
                status, _, answer = registry.http(f"POST /subjects/{name}/versions", body)
            except OSError, HTTPException:
                continue
            if status == 200:
                same(given.setdefault(json.loads(answer)["id"], body["schema"]), body["schema"])
                counts[writer] += 1
            else:
                assert json.loads(answer)["error_code"] in (50001, 50002, 50003, 50004), answer

    def all_go_on():
        goal = max(counts) + WRITES
        until(f"writes after {counts}", lambda: min(counts) >= goal or any(writer.done() for writer in writers))

    def leader_of_three():
        described = nodes.tool("kafka-topics --describe --topic _schemas")
        found = re.search(r"Leader: (\d).*Isr: \d,\d,\d", described)
        return found and found[1]

    with ThreadPoolExecutor(3) as pool:
        writers = [pool.submit(write, writer) for writer in range(3)]
        try:
            for _ in range(KILLS):
                all_go_on()
                leader = until("three replicas in sync", leader_of_three)
                nodes.ottla("cluster", "kill", leader, "--dir", nodes.home / "cluster")
                all_go_on()
                nodes.ottla("cluster", "restart", leader, "--dir", nodes.home / "cluster")
        finally:
            done.set()
        for writer in writers:
            writer.result()
    until("three replicas in sync", leader_of_three)
    for registry in registries:
        listed = registry.get("/schemas")
        same(len({found["id"] for found in listed}), len(listed))
        same({found["id"]: found["schema"] for found in listed if found["id"] in given}, given)
    stored = [(value["id"], value["schema"]) for _, value in records.read(nodes) if value and "schema" in value]
    same(len(set(stored)), len(dict(stored)))
