"""What the parts share: nodes with many listeners, Kafka's tools and Ottla's behind one face, and properties of clients."""

import contextlib
import itertools
import os
import re
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from .. import nodes, summary, tools, waiting
from . import issuer, stores

Settings = dict[str, str]

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
MODULES = {"PLAIN": "org.apache.kafka.common.security.plain.PlainLoginModule",
           "SCRAM": "org.apache.kafka.common.security.scram.ScramLoginModule",
           "OAUTHBEARER": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"}
SCRAMS = ("SCRAM-SHA-256", "SCRAM-SHA-512")
PASSWORDS = {name: f"{name}-secret-4Zk" for name in ("admin", "alice", "mallory", "slow", "broker")}
WRONG = "wrong-secret-9Pw"
SECRETS = [stores.PASSWORD, WRONG, *PASSWORDS.values()]
NOT_LOGGED_IN = r"(?i)authentication ?(failed|exception|error)|invalid_token|insufficient_scope"
NOT_ALLOWED = r"(?i)topic.?authoriz|not authorized to access topics"
# How long something that must come may take.
PATIENCE = 60


class Unexpected(Exception):
    """A case cannot go on."""


def escaped(settings: Settings) -> Settings:
    return {key: value.replace("\\", "\\\\").replace("\n", "\\n") for key, value in settings.items()}


def prefixed(listener: str, settings: Settings) -> Settings:
    return {f"listener.name.{listener.lower()}.{key}": value for key, value in settings.items()}


def jaas(mechanism: str, **options: str) -> str:
    return " ".join([MODULES[mechanism.partition("-")[0]], "required", *(f'{key}="{value}"' for key, value in options.items())]) + ";"


def sasl(mechanism: str, **options: str) -> Settings:
    """A client of a SASL_SSL listener."""
    return {"security.protocol": "SASL_SSL", **stores.usual().of_client(), "sasl.mechanism": mechanism,
            "sasl.jaas.config": jaas(mechanism, **options)}


def login(user: str, mechanism: str = "SCRAM-SHA-512") -> Settings:
    return sasl(mechanism, username=user, password=PASSWORDS[user])


def add_scram(users: Iterable[str]) -> list[str]:
    return [word for user in users for mechanism in SCRAMS
            for word in ("--add-scram", f"{mechanism}=[name={user},password={PASSWORDS[user]}]")]


def eventually(good: Callable[[], object]) -> bool:
    """Brokers hear of a change after the controller has answered."""
    deadline = time.monotonic() + PATIENCE
    while not good():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.1)
    return True


def said(ran: tools.Outcome) -> str:
    """Without the frames of Java's stacks."""
    text = re.sub(r"(?m)^\s+(at |\.\.\. ).*\n", "", ran.out + ran.err)
    return f"exit {ran.exit}: {text if len(text) < 1200 else f'{text[:600]} … {text[-600:]}'}"


def refused(ran: tools.Outcome, why: str) -> bool:
    return ran.exit not in (0, "timeout") and bool(re.search(why, ran.out + ran.err))


@dataclass
class Tools:
    """Kafka's, in their warm JVM, or without one Ottla's."""

    name: str
    directory: Path
    java_options: list[str]
    jvm: tools.ToolJvm | None = None
    files: Iterator[int] = field(default_factory=itertools.count)

    def words(self, address: str, client: Settings, *words: str) -> list[str]:
        file = self.directory / f"{self.name}-{next(self.files)}.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in escaped(client).items()))
        return ["--bootstrap-server", address, "--command-config", str(file), *words]

    def run(self, tool: str, address: str, client: Settings, *words: str, stdin: str = "") -> tools.Outcome:
        arguments = self.words(address, client, *words)
        if not self.jvm:
            return tools.own(["env", f"KAFKA_OPTS={' '.join(self.java_options)}", nodes.ottla_binary(), tool, *arguments], stdin, 2 * PATIENCE)
        name = "org.apache.kafka.tools.DelegationTokenCommand" if tool == "kafka-delegation-tokens" else tool
        return self.jvm.run(name, arguments, stdin, 2 * PATIENCE)

    def must(self, tool: str, address: str, client: Settings, *words: str, stdin: str = "") -> str:
        ran = self.run(tool, address, client, *words, stdin=stdin)
        if ran.exit != 0:
            raise Unexpected(f"{self.name} {tool} {' '.join(words)}: {said(ran)}")
        return ran.out

    def until(self, pattern: str, tool: str, address: str, client: Settings, *words: str) -> tools.Outcome:
        """Repeats a run until what it prints matches."""
        runs: list[tools.Outcome] = []

        def matches() -> object:
            runs.append(self.run(tool, address, client, *words))
            return re.search(pattern, runs[-1].out + runs[-1].err)

        if not waiting.Timeout(PATIENCE, 5).eventually(matches):
            raise Unexpected(f"{self.name} {tool} {' '.join(words)} does not come to print {pattern}: {said(runs[-1])}")
        return runs[-1]

    def topics(self, address: str, client: Settings) -> tools.Outcome:
        """Those that the client may see, which tells who the node takes it for."""
        return self.run("kafka-topics", address, client, "--list")

    def produce(self, address: str, client: Settings, topic: str, values: list[str]) -> tools.Outcome:
        # The tool's own three retries are used up within a second, before a new leader may know that it leads.
        patient = {"acks": "all", "retries": "100", "request.timeout.ms": "30000"}
        return self.run("kafka-console-producer", address, {**client, **patient}, "--topic", topic, "--sync",
                        stdin="".join(f"{value}\n" for value in values))

    def consume(self, address: str, client: Settings, topic: str, count: int, *words: str) -> tools.Outcome:
        """In a group that has the name of the topic."""
        return self.run("kafka-console-consumer", address, client, "--topic", topic, "--group", topic, "--from-beginning",
                        "--max-messages", str(count), "--timeout-ms", str(PATIENCE * 1000), *words)


@dataclass
class Single:
    """A node with further listeners. On PLAINTEXT, by which a test sets it up, everybody is a super user."""

    node: nodes.Node
    addresses: dict[str, str]

    @property
    def open(self) -> str:
        return self.addresses["PLAINTEXT"]


@dataclass
class BaseStage:
    """What the suite `kerberos` uses too."""

    target: str
    report: summary.Report
    official: Tools
    native: Tools
    is_full: bool = field(default=os.environ.get("OTTLA_TEST_SIZE") == "full", kw_only=True)

    @property
    def both(self) -> tuple[Tools, Tools]:
        return self.official, self.native

    @contextlib.contextmanager
    def case(self, name: str) -> Iterator[None]:
        """Passes unless something in it is unexpected."""
        try:
            yield
        except Unexpected as why:
            self.report.check(name, False, why)
        else:
            self.report.check(name, True)

    def sees(self, case: str, ran: tools.Outcome, topic: str) -> None:
        self.report.check(case, ran.exit == 0 and ran.out.split() == [topic], said(ran))

    def single(self, listeners: Settings, settings: Settings, users: Iterable[str] = (), java_options: Iterable[str] = (),
               by_name: Iterable[str] = ()) -> Single:
        """Not started yet. The listeners of `by_name` are advertised as localhost."""
        node = nodes.node(self.target)
        protocols = {"PLAINTEXT": "PLAINTEXT", **listeners, "CONTROLLER": "PLAINTEXT"}
        bound = {name: f"127.0.0.1:{port}" for name, port in zip(protocols, nodes.free_ports(len(protocols)), strict=True)}
        addresses = {name: address.replace("127.0.0.1", "localhost") if name in by_name else address for name, address in bound.items()}
        node.settings = escaped({
            "listeners": ",".join(f"{name}://{address}" for name, address in bound.items()),
            "advertised.listeners": ",".join(f"{name}://{address}" for name, address in addresses.items()),
            "listener.security.protocol.map": ",".join(f"{name}:{protocol}" for name, protocol in protocols.items()),
            **AUTHORIZER, "super.users": "User:ANONYMOUS;User:admin", "offsets.topic.num.partitions": "1",
            "num.network.threads": "1", **settings})
        node.format = ["--standalone", *add_scram(users)]
        place(node, bound["PLAINTEXT"], bound["CONTROLLER"])
        options = [*self.native.java_options, *java_options]
        if isinstance(node, nodes.Kafka):
            node.flags = [*node.flags, *options]
        else:
            node.host = ["env", "OTTLA_LOG=trace", f"KAFKA_OPTS={' '.join(options)}"]
        return Single(node, addresses)

    def allow(self, address: str, admin: Settings, principal: str, *words: str) -> None:
        self.official.must("kafka-acls", address, admin, "--add", "--allow-principal", f"User:{principal}", *words)

    def settle(self, single: Single) -> None:
        """Returns when the broker knows of every change so far. A node applies them in their order."""
        mark = ("--group", "settled")
        self.native.must("kafka-acls", single.open, {}, "--add", "--allow-principal", "User:nobody", "--operation", "Describe", *mark)
        self.native.until("User:nobody", "kafka-acls", single.open, {}, "--list", *mark)
        self.native.must("kafka-acls", single.open, {}, "--remove", "--force", *mark)
        self.native.until(r"\A\s*\Z", "kafka-acls", single.open, {}, "--list", *mark)

    def name_by_topics(self, single: Single, topics: Settings) -> None:
        """Each principal may see one topic."""
        for topic, principal in topics.items():
            self.official.must("kafka-topics", single.open, {}, "--create", "--topic", topic)
            self.allow(single.open, {}, principal, "--operation", "Describe", "--topic", topic)
        self.settle(single)

    def keeps_secrets(self, part: str, node: nodes.Node, more: Iterable[str] = ()) -> None:
        code, _ = node.stop()
        self.report.check(f"{part}: the node stops well", code == (0 if self.target == "ottla" else 143), f"exit {code}: {node.tail()}")
        log = node.log.read_text(errors="replace")
        # Also as Rust's debug format has bytes.
        forms = [form for secret in [*SECRETS, *more] for form in (secret, ", ".join(map(str, secret.encode())))]
        leaks = [line[:300] for line in log.splitlines() if any(form in line for form in forms)]
        self.report.check(f"{part}: no secret is in the log", bool(log) and not leaks, "\n".join(leaks[:5]))


@dataclass
class Stage(BaseStage):
    issuer: issuer.Issuer


def place(node: nodes.Node, broker: str, controller: str) -> None:
    """Gives a node its addresses, and writes its properties."""
    vars(node).update(bootstrap=broker, controller=controller, properties=node.write_properties(broker, controller))
