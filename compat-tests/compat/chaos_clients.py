"""Runs an order service for each client under chaos. compat-tests/chaos/count_orders.py describes the services.

The correct service must pass every seed, of which two in eight use three nodes. The planted double count must pass
without chaos, and fail within five seeds on one node and on three. The services mostly wait, so many run at once.
"""

import os
import re
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from . import cache, chaos, clients, jdk
from .first_use import Command

FOLDER = chaos.FOLDER / "orders"
DOUBLE_COUNT = chaos.Bug(chaos.FOLDER / "count_orders.py", r"Counted \d+ orders, but the topic has", "redelivered")
TOPICS = ["--topic=orders:3", "--topic=results:3"]
# Creating the default 50 partitions of each internal topic would take much of a run's CPU time.
TOPICS += ["--override=offsets.topic.num.partitions=3", "--override=transaction.state.log.num.partitions=3"]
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
# The gate runs these seeds of the correct services, and the double count of one client on one node.
SAMPLE = {"aiokafka": [1], "kafkajs": [1], "sarama": [1]}
SAMPLED_DOUBLE_COUNT = "aiokafka"


def main(seeds: range, only: str, jobs: int) -> int:
    chaos.check_options(seeds, jobs)
    assert set(clients.COMMANDS) <= set(CLIENTS), "a tested client has no order service"
    is_sample = os.environ.get("OTTLA_TEST_SIZE") == "gate"
    known = [f"correct/{name}" for name in (SAMPLE if is_sample else CLIENTS)]
    known += [f"double-count/{name}" for name in ([SAMPLED_DOUBLE_COUNT] if is_sample else CLIENTS)]
    if not (cases := [case for case in known if re.search(only, case)]):
        raise SystemExit(f"--only {only} matches none of: {', '.join(known)}")
    stage = ServiceRunner({}, "chaos-clients")
    for name in dict.fromkeys(case.split("/")[1] for case in cases):
        try:
            stage.commands[name] = CLIENTS[name].build()
        except clients.Unavailable as why:
            stage.report.cannot_run(name, str(why))
    correct: dict[str, list[Future[bool]]] = {}
    planted: dict[str, list[Future[str]]] = {}
    pool = ThreadPoolExecutor(jobs)
    try:
        for name in stage.commands:
            if f"double-count/{name}" in cases:
                planted[name] = [pool.submit(stage.double_count_without_chaos, name)]
                planted[name] += [pool.submit(stage.double_count, name, n) for n in ([1] if is_sample else [1, 3])]
            if f"correct/{name}" in cases:
                chosen = SAMPLE[name] if is_sample else seeds
                correct[name] = [pool.submit(stage.correct_service, name, seed) for seed in chosen]
        for name in stage.commands:
            if runs := correct.get(name):
                print(f"  correct/{name}: passed {sum(run.result() for run in runs)} of {len(runs)} seeds", flush=True)
            if name in planted:
                print(f"  double-count/{name}: {', '.join(run.result() for run in planted[name])}", flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    return stage.report.close()


class ServiceRunner(chaos.ChaosRunner):
    def correct_service(self, name: str, seed: int) -> bool:
        flags = [f"--nodes={chaos.Variant.of(seed).nodes}", f"--chaos={seed}"]
        run = self.run(name, "correct", flags, *CLIENTS[name].steps)
        self.record(f"correct/{name} {' '.join(flags)}", run, run.failure_under_chaos())
        return not run.failure_under_chaos()

    def double_count_without_chaos(self, name: str) -> str:
        run = self.run(name, "double-count", ["--test-controls"])
        self.record(f"double-count/{name} passes without chaos", run, run.failure())
        return f"{'failed' if run.failure() else 'passed'} without chaos"

    def double_count(self, name: str, nodes: int) -> str:
        run = self.run(name, "double-count", [f"--nodes={nodes}", *chaos.FIVE_SEEDS])
        missed = run.missed(DOUBLE_COUNT)
        self.record(f"double-count/{name} --nodes={nodes} is found within five seeds", run, missed)
        outcome = "missed" if missed else f"found by seed {run.chaos['seed']}"
        return f"{outcome} with --nodes={nodes}"

    def run(self, name: str, mode: str, flags: list[str], *steps: str) -> chaos.Run:
        service = [*self.commands[name], "write", *steps, "serve"]
        return chaos.ottla_run([*flags, *TOPICS], chaos.python(DOUBLE_COUNT.source, mode, *service))


def source(client: str, extension: str) -> Path:
    return FOLDER / f"with_{client.replace('-', '_')}.{extension}"


def python(client: str) -> Command:
    return [clients.python(client)[0], "-B", source(client, "py")]


def go(client: str) -> Command:
    return chaos.go(client, FOLDER / "service.go", source(client, "go"))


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
