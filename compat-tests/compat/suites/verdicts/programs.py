"""Builds and runs the programs of compat-tests/verdicts.

Each client has one source file. Without an argument it prints the names of its programs, and with a name it runs one.
A program that fails prints `FAILED: REASON`. It finds the topics `orders` and `events`, each with one record, and uses
$UNIQUE_NAME for every topic, group and transactional id of its own.

The start of a name says what the program needs: `first-group` and `first-transaction` a broker on which that
coordinator has never been used, and `acl` an authorizer. A name with `-then-` uses a change as soon as it has made it.
One that starts with `patient` sleeps for a second first, which must outlast every race.
"""

import os
import re
import shutil
import subprocess
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from compat import cache, clients, harness, jdk
from compat.first_use import Command
from compat.runner import Case
from compat.support.client_process import ClientProcess

FOLDER = cache.COMPAT / "verdicts"
# Only ends a hang, which is never a verdict.
TIMEOUT_SECONDS = 300
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
CLIENTS: dict[str, Callable[[], Command]] = {
    "kafka-go": lambda: go("kafka-go", "with_kafka_go.go"),
    "java": lambda: java(),
    "librdkafka": lambda: python("librdkafka", "with_librdkafka.py"),
    "kafka-python": lambda: python("kafka-python", "with_kafka_python.py"),
    "aiokafka": lambda: python("aiokafka", "with_aiokafka.py"),
    "kafkajs": lambda: [*clients.node_js("kafkajs")[:-1], FOLDER / "with_kafkajs.js"],
    "nestjs": lambda: nestjs(),
    "sarama": lambda: go("sarama", "with_sarama.go"),
    "franz-go": lambda: go("franz-go", "with_franz_go.go"),
}


@dataclass(frozen=True)
class Outcome:
    code: int
    output: str

    @property
    def error(self) -> str | None:
        """The program's own reason for failing. A crash, a hang and a broker that did not start have none."""
        found = re.search(r"(?m)^FAILED: (.*)", self.output)
        return (
            re.sub(r"unique-[0-9a-f]{32}", "NAME", re.sub(r"127\.0\.0\.1:\d+", "ADDRESS", found[1])) if found else None
        )

    @property
    def first_record_ms(self) -> int | None:
        found = re.search(r"(?m)^first record after (\d+) ms", self.output)
        return int(found[1]) if found else None

    def __str__(self) -> str:
        return "\n".join([f"exit code {self.code}", *(line[:300] for line in self.output.splitlines()[-25:])])


@dataclass(frozen=True)
class Program:
    client: str
    name: str
    command: tuple[str | Path, ...]

    def __str__(self) -> str:
        return f"{self.client}/{self.name}"

    @property
    def settings(self) -> harness.Settings:
        return AUTHORIZER if self.name.startswith("acl") else {}


def named(full_name: str) -> Program:
    client, name = full_name.split("/")
    return Program(client, name, (*CLIENTS[client](), name))


def matching(pattern: str) -> list[Program]:
    found = []
    for client, build in CLIENTS.items():
        command = build()
        names = subprocess.check_output(command, text=True).split()
        found += [Program(client, name, (*command, name)) for name in sorted(names)]
    if not (chosen := [program for program in found if re.search(pattern, str(program))]):
        raise SystemExit(f"--only {pattern} matches none of: {', '.join(map(str, found))}")
    return chosen


def run(case: Case, command: Command, kafka: str | None = None) -> Outcome:
    """`kafka` is the address of Apache Kafka, unless the command starts its own broker."""
    home, passed_on = case.directory(), ("PATH", "OTTLA_TEST_WAIT_MS_MIN", "OTTLA_TEST_CGROUP_ROOT")
    env = {name: os.environ[name] for name in passed_on if name in os.environ}
    env |= {"TMPDIR": str(home), "UNIQUE_NAME": f"unique-{uuid.uuid4().hex}"}
    if kafka:
        env["KAFKA_BOOTSTRAP_SERVERS"] = kafka
    # Linux divides CPU time by session. Without its own, the client would rarely be early in a race with Kafka.
    program = case.enter(ClientProcess(command, home / "output", env=env))
    try:
        return Outcome(program.process.wait(TIMEOUT_SECONDS), program.output())
    except subprocess.TimeoutExpired:
        program.kill()
        return Outcome(program.process.returncode, f"{program.output()}Killed after {TIMEOUT_SECONDS} seconds.\n")


def fetch(languages: list[str]) -> None:
    """Downloads the clients that no other suite uses."""
    for language, client in (("go", "kafka-go"), ("node", "nestjs")):
        if language in languages:
            CLIENTS[client]()


def python(client: str, source: str) -> Command:
    return [clients.python(client)[0], "-B", FOLDER / source]


def java() -> Command:
    classes = cache.java_classes("verdicts-java", [FOLDER / "WithJava.java"])
    return [*jdk.with_kafka(classes, log_level="warn"), "WithJava"]


def go(client: str, source: str) -> Command:
    module, sources = clients.CLIENTS / client, [FOLDER / "naive.go", FOLDER / source]

    def build(folder: Path) -> None:
        env = os.environ | cache.GO_VARIABLES
        cache.command(["go", "build", "-o", folder / "programs", *sources], tries=3, cwd=module, env=env)

    return [cache.ensure(f"verdicts-{client}", [module / "go.mod", module / "go.sum", *sources], build) / "programs"]


def nestjs() -> Command:
    pins = sorted((clients.CLIENTS / "nestjs").glob("package*.json"))

    def install(folder: Path) -> None:
        for file in pins:
            shutil.copy(file, folder)
        cache.command(["npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts"], tries=3, cwd=folder)

    modules = cache.ensure("client-nestjs", pins, install) / "node_modules"
    return ["env", f"NODE_PATH={modules}", "node", FOLDER / "with_nestjs.js"]
