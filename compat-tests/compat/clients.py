"""Scenarios x stock clients (compat-tests/scenarios.toml) against one broker.

Each client is a program in its own language that is handed the bootstrap address and scenario names, and prints
`NAME ok`, `NAME fail REASON` or `NAME skip REASON` for each. It is built with pinned versions into the cache.
"""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from pathlib import Path

import tooling.programs

from . import cache, capabilities, class_archive, frameworks, jdk, nodes, summary

TABLE = cache.COMPAT / "scenarios.toml"
CLIENTS = cache.COMPAT / "clients"
JAVA_SHARED = [CLIENTS / "java" / "Scenarios.java", CLIENTS / "java" / "Transactions.java"]
NO_KCAT = "kcat is missing. Install the package kcat with apt, dnf or Homebrew."
SETTINGS = {
    # Members of consumer groups hear of a change with their next heartbeat, whose interval the broker sets.
    "group.consumer.heartbeat.interval.ms": "200",
    "group.consumer.min.heartbeat.interval.ms": "200",
    # Scenarios write records with old timestamps, which a check of retention would delete before they are read.
    "log.initial.task.delay.ms": "86400000",
}
virtual_environment = cache.virtual_environment


def java():
    classes = cache.java_classes("client-java", [CLIENTS / "java" / "VersionSpecific.java", *JAVA_SHARED])
    return [*jdk.with_kafka(classes), "Scenarios"]


def old_java_folder():
    """The Java client 2.1.1, with the jars that its own pom.xml names."""
    folder = CLIENTS / "java-2.1"
    sources = [folder / "VersionSpecific.java", *JAVA_SHARED]

    def build(path):
        shutil.copytree(cache.maven_jars("java-2.1", folder / "pom.xml"), path, dirs_exist_ok=True)
        cache.command([*cache.JAVAC, "-cp", f"{path}/*", "-d", path, *sources])

    return cache.ensure("client-java-2.1", [folder / "pom.xml", *sources], build)


def old_java():
    built = old_java_folder()
    return ["java", *jdk.FLAGS, "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp", f"{built}:{built}/*", "Scenarios"]


def python(name):
    folder = CLIENTS / name
    return [virtual_environment(name, folder / "requirements.txt"), folder / "scenarios.py"]


def go(name, package="."):
    folder = CLIENTS / name

    def build(path):
        env = os.environ | cache.GO_VARIABLES
        cache.command(["go", "build", "-o", path / "scenarios", f"./{package}"], tries=3, cwd=folder, env=env)

    sources = [folder / "go.mod", folder / "go.sum", *sorted((folder / package).glob("*.go"))]
    return [cache.ensure(f"client-{name}", sources, build) / "scenarios"]


def node_js(name):
    folder = CLIENTS / name
    pins = folder / "package.json"

    def build(path):
        shutil.copy(pins, path)
        cache.command(["npm", "install", "--silent", "--no-audit", "--no-fund", "--no-package-lock", "--ignore-scripts"],
                      tries=3, cwd=path)

    modules = cache.ensure(f"client-{name}", [pins], build) / "node_modules"
    return ["env", f"NODE_PATH={modules}", "node", folder / "scenarios.js"]


def rust(name: str, program: str = "scenarios") -> list[str | Path]:
    """All programs of a crate come from one build."""
    folder = CLIENTS / name
    programs = ["scenarios", *(source.stem for source in folder.glob("src/bin/*.rs"))]

    def build(path: Path) -> None:
        # Elsewhere, so that neither Ottla's settings of cargo nor its target directory count.
        with tempfile.TemporaryDirectory() as scratch:
            env = {**os.environ, "CARGO_TARGET_DIR": scratch}
            cache.command(["cargo", "build", "--locked", "--quiet", "--manifest-path", folder / "Cargo.toml"], tries=3, cwd=scratch, env=env)
            for each in programs:
                shutil.copy(Path(scratch) / "debug" / each, path)

    sources = [folder / "Cargo.toml", folder / "Cargo.lock", *sorted(folder.glob("src/**/*.rs"))]
    return [cache.ensure(f"client-{name}", sources, build) / program]


class Unavailable(Exception):
    """A client cannot be installed on this machine, for the reason given."""


def kcat():
    """The command line tool, which only distributions ship. Where there is apt, it is unpacked into the cache."""
    if not shutil.which("kcat") and shutil.which("apt-get"):
        with contextlib.suppress(SystemExit):
            tooling.programs.install("unpack", ["kcat"], ["kcat"])
    if capabilities.error_of("kcat", "-V"):
        raise Unavailable(NO_KCAT)
    return [sys.executable, CLIENTS / "kcat" / "scenarios.py"]


COMMANDS = {
    "java": java,
    "librdkafka": lambda: python("librdkafka"),
    "kafka-python": lambda: python("kafka-python"),
    "franz-go": lambda: go("franz-go"),
    "java-2.1": old_java,
    "aiokafka": lambda: python("aiokafka"),
    "sarama": lambda: go("sarama"),
    "kafkajs": lambda: node_js("kafkajs"),
    "rdkafka": lambda: rust("rdkafka"),
    "kcat": kcat,
}
LANGUAGES = {"java": ["java", "java-2.1"], "python": ["librdkafka", "kafka-python", "aiokafka"], "go": ["franz-go", "sarama"],
             "node": ["kafkajs"], "rust": ["rdkafka"], "c": ["kcat"]}
# Rust's client compiles librdkafka, which takes minutes. The gate has that library under Python and in kcat.
LEFT_OUT = ["rdkafka"] if os.environ.get("OTTLA_TEST_SIZE") == "gate" else []


def load():
    table = tomllib.loads(TABLE.read_text())
    assert set(table["clients"]) == set(COMMANDS), "scenarios.toml and clients.py name different clients"
    rows = {scenario["name"]: scenario for scenario in table["scenario"]}
    for lack in table["lacks"]:
        assert lack["client"] in COMMANDS, f"no such client: {lack['client']}"
        for name in lack["scenarios"]:
            assert rows[name].setdefault("not", {}).setdefault(lack["client"], lack["reason"]) == lack["reason"]
    return table


def cells(table, client, target):
    """(names to run, {name: reason for not running})."""
    run, empty = [], {}
    for scenario in table["scenario"]:
        reason = scenario.get("not", {}).get(client)
        if reason:
            empty[scenario["name"]] = reason
        elif scenario.get("only", target) == target:
            run.append(scenario["name"])
    return run, empty


def answers_of(client, bootstrap, names, seconds):
    """What the client says of each scenario: `ok` or `fail …`."""
    command = [str(part) for part in COMMANDS[client]()]
    try:
        done = subprocess.run([*command, bootstrap, *names], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE, text=True, timeout=seconds)
        out, err, code = done.stdout, done.stderr, done.returncode
    except subprocess.TimeoutExpired as late:
        out, err, code = (late.stdout or b"").decode(), (late.stderr or b"").decode(), f"no end within {seconds} s"
    answers = {}
    for line in out.splitlines():
        name, _, answer = line.partition(" ")
        if name in names and answer.split(" ")[0] in ("ok", "fail", "skip"):
            answers[name] = answer
    for name in names:
        answer = answers.setdefault(name, f"fail no answer (exit code {code}): {err[-400:]}")
        if answer.startswith("skip"):
            # An empty cell belongs into the table, with its reason.
            answers[name] = f"fail it skipped itself: {answer}"
    return answers


def run_client(client, bootstrap, names, report, seconds):
    begin = time.monotonic()
    answers = answers_of(client, bootstrap, names, seconds)
    for name in names:
        report.check(f"{client} {name}", answers[name] == "ok", answers[name].removeprefix("fail "))
    print(f"  {client}: {len(names)} scenarios in {time.monotonic() - begin:.1f} s", flush=True)


def fetch(languages):
    """What the suites fetch or build in these languages, each thing in its own step; a network that fails shows here."""
    if "java" in languages:
        from . import cluster, crashes  # which use this module
        class_archive.ensure()
        for sources in ([crashes.LOAD], cluster.LOAD):
            crashes.classes(sources)
        frameworks.classes()
        frameworks.connect_jars()
    for client in (client for language in languages for client in LANGUAGES[language]):
        try:
            COMMANDS[client]()
        except Unavailable as why:
            # The suite names it as skipped; a registry that fails ends this.
            print(f"  {client}: {why}", flush=True)
    return 0


def main(target, clients=None, only=None, seconds=400):
    report = summary.Report("clients")
    table = load()
    if not clients:
        clients = [client for client in table["clients"] if client not in LEFT_OUT]
        for client in LEFT_OUT:
            print(f"  {client}: not run: full size only", flush=True)
    for client in list(clients):
        try:
            COMMANDS[client]()  # build before the clock of a scenario runs
        except Unavailable as why:
            clients.remove(client)
            report.cannot_run(client, str(why))
    with nodes.node(target, settings=SETTINGS) as node:
        for client in clients:
            names, empty = cells(table, client, target)
            if only:
                names, empty = [n for n in names if n in only], {}
            for name, reason in empty.items():
                print(f"  {client} {name}: not applicable: {reason}")
            if names:
                run_client(client, node.bootstrap, names, report, seconds)
            if node.process.poll() is not None:
                report.check(f"the broker lives on after {client}", False, node.tail())
                break
    return report.close()
