"""Stock clients log in over TLS 1.3 in every way, and are refused with a wrong secret and without an ACL.

Java's client is that of Kafka's console tools. Each other is a program in compat-tests/clients that is handed a login as JSON. It
produces the name of a topic to that topic, consumes it in a group of that name, commits, and prints it; or it fails with the error.
"""

import contextlib
import functools
import json
import os
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from .. import capabilities, clients, nodes, tools
from . import issuer, stores, variants
from .stage import (
    NOT_ALLOWED,
    NOT_LOGGED_IN,
    PASSWORDS,
    PATIENCE,
    SCRAMS,
    WRONG,
    Settings,
    Single,
    Stage,
    Tools,
    Unexpected,
    eventually,
    jaas,
    login,
    prefixed,
    refused,
    said,
    sasl,
)

MECHANISMS = (*SCRAMS, "PLAIN", "OAUTHBEARER")
HANDLERS = "org.apache.kafka.common.security.oauthbearer"
SESSION_SECONDS = 2
LOGIN_REFUSED = rf"{NOT_LOGGED_IN}|sasl_authentication_failed|unexpected data in oauth response"
# kafka-python drops an answer that comes with the end of the connection. kafkajs takes a refusal of a token for a success, and goes on.
ALSO_REFUSED = {"kafka-python": "socket disconnected", "kafkajs": "not valid given the current SASL state|Closed connection"}
# In TLS 1.3 a client has finished its handshake before it is refused, so it may see no more than the end of the connection.
CERTIFICATE_REFUSED = r"(?i)alert|remote error: tls|ssl.?authentication|handshake failed|connection (reset|closed)|closed connection|disconnected|broken pipe|EPIPE|ECONNRESET"


@dataclass(frozen=True)
class Attempt:
    mechanism: str
    user: str
    has_secret: bool = True

    def __str__(self) -> str:
        return f"{self.mechanism} {'with a wrong secret' if not self.has_secret else 'works' if self.user == 'alice' else 'without an ACL'}"

    @property
    def refusal(self) -> str | None:
        if self.has_secret:
            return None if self.user == "alice" else NOT_ALLOWED
        return CERTIFICATE_REFUSED if self.mechanism == "mTLS" else LOGIN_REFUSED

    @property
    def listener(self) -> str:
        return "MUTUAL" if self.mechanism == "mTLS" else "LOGINS"

    @property
    def secrets(self) -> Settings:
        """An unsecured token has no secret: its scope stands in."""
        if self.has_secret:
            return {"certificate": self.user, "password": PASSWORDS[self.user], "scope": issuer.SCOPE}
        return {"certificate": "stranger", "password": WRONG, "scope": "other"}

    def properties(self) -> Settings:
        if self.mechanism == "mTLS":
            return {"security.protocol": "SSL", **variants.all_forms().of_client(self.secrets["certificate"])}
        if self.mechanism == "OAUTHBEARER":
            return sasl(self.mechanism, unsecuredLoginStringClaim_sub=self.user, unsecuredLoginStringClaim_scope=self.secrets["scope"])
        return sasl(self.mechanism, username=self.user, password=self.secrets["password"])

    def json(self, address: str, topic: str) -> str:
        folder, name = variants.all_forms().folder, self.secrets["certificate"]
        return json.dumps({**self.secrets, "bootstrap": address, "topic": topic, "mechanism": self.mechanism, "user": self.user,
                           "authority": str(folder / "ca.crt"), "certificate": str(folder / f"{name}.crt"),
                           "key": str(folder / f"{name}.key"), "token": issuer.unsecured(self.user, self.secrets["scope"])})


ATTEMPTS = [Attempt(mechanism, user, has_secret) for mechanism in (*MECHANISMS, "mTLS")
            for user, has_secret in (("alice", True), ("alice", False), ("mallory", True))]


def programs() -> dict[str, list[str | Path]]:
    found = {name: [clients.python(name)[0], clients.CLIENTS / name / "secured.py"] for name in ("kafka-python", "librdkafka")}
    found["franz-go"] = clients.go("franz-go", "secured")
    found["kafkajs"] = [*clients.node_js("kafkajs")[:-1], clients.CLIENTS / "kafkajs" / "secured.js"]
    if "rdkafka" not in clients.LEFT_OUT:
        found["rdkafka"] = clients.rust("rdkafka", "secured")
    with contextlib.suppress(clients.Unavailable):
        found["kcat"] = [clients.kcat()[0], clients.CLIENTS / "kcat" / "secured.py"]
    return found


def settings(provider: issuer.Issuer) -> Settings:
    def signed(url: str) -> Settings:
        return {"sasl.enabled.mechanisms": "OAUTHBEARER", "oauthbearer.sasl.jaas.config": jaas("OAUTHBEARER"),
                "oauthbearer.sasl.server.callback.handler.class": f"{HANDLERS}.OAuthBearerValidatorCallbackHandler",
                "sasl.oauthbearer.jwks.endpoint.url": url, "sasl.oauthbearer.expected.audience": issuer.AUDIENCE,
                "sasl.oauthbearer.expected.issuer": issuer.NAME}

    logins = {**{f"{mechanism.lower()}.sasl.jaas.config": jaas(mechanism) for mechanism in SCRAMS},
              "plain.sasl.jaas.config": jaas("PLAIN", **{f"user_{user}": password for user, password in PASSWORDS.items()}),
              "oauthbearer.sasl.jaas.config": jaas("OAUTHBEARER", unsecuredLoginStringClaim_sub="broker",
                                                   unsecuredValidatorRequiredScope=issuer.SCOPE)}
    return {**stores.usual().of_broker(), "ssl.enabled.protocols": "TLSv1.3", "sasl.enabled.mechanisms": ",".join(MECHANISMS),
            **prefixed("LOGINS", logins), **prefixed("MUTUAL", {"ssl.client.auth": "required"}),
            **prefixed("SHORT", {**logins, "scram-sha-512.connections.max.reauth.ms": str(SESSION_SECONDS * 1000)}),
            **prefixed("FILE", signed(provider.jwks_file)), **prefixed("HTTP", signed(provider.jwks_url))}


def run(stage: Stage) -> None:
    others = programs()
    if "kcat" not in others:
        stage.report.cannot_run("clients: kcat", clients.NO_KCAT)
    single = stage.single({"MUTUAL": "SSL", **dict.fromkeys(("LOGINS", "SHORT", "FILE", "HTTP"), "SASL_SSL")}, settings(stage.issuer),
                          users=("alice", "mallory", "slow"))
    with single.node:
        for user, prefix in (("alice", "own-"), ("slow", "own-"), ("mallory", "other-")):
            for principal in (user, f"CN={user}"):
                stage.allow(single.open, {}, principal, "--producer", "--consumer", "--topic", prefix, "--group", prefix,
                            "--resource-pattern-type", "prefixed")
        topics = {(name, attempt): f"own-{name}-{attempt.mechanism}" for name in (*others, "official", "native") for attempt in ATTEMPTS}
        if "kcat" in others:
            stage.report.skip("clients: kcat: SCRAM", "Kafka and Ottla reject the nonce of a librdkafka before 2.6.1, which kcat may have")
            topics = {(name, attempt): topic for (name, attempt), topic in topics.items() if name != "kcat" or attempt.mechanism not in SCRAMS}
        signed = [f"own-{name}-{where}" for name in ("official", "native") for where in ("FILE", "HTTP")]
        for topic in sorted({*topics.values(), *signed, "own-long", "own-longer", "own-limited"}):
            stage.official.must("kafka-topics", single.open, {}, "--create", "--topic", topic)
        stage.settle(single)

        def outcome(name: str, attempt: Attempt) -> tools.Outcome:
            address, topic = single.addresses[attempt.listener], topics[name, attempt]
            if name in others:
                return tools.own([*others[name], attempt.json(address, topic)], seconds=3 * PATIENCE)
            return there_and_back(getattr(stage, name), address, attempt.properties(), topic)

        # Kafka's console consumers of one JVM count their records in one variable.
        with ThreadPoolExecutor(3) as pool, ThreadPoolExecutor(1) as in_turn:
            runs = {key: (in_turn if key[0] == "official" else pool).submit(outcome, *key) for key in topics}
        for (name, attempt), future in runs.items():
            refusal = f"{attempt.refusal}|{ALSO_REFUSED[name]}" if name in ALSO_REFUSED and not attempt.has_secret else attempt.refusal
            judge(stage, f"clients: {name}: {attempt}", future.result(), topics[name, attempt], refusal)
        groups = stage.official.run("kafka-consumer-groups", single.open, {}, "--describe", "--all-groups")
        for topic in sorted(set(topics.values())):
            stage.report.check(f"clients: the group {topic} has committed its one record",
                               bool(re.search(rf"(?m)^{topic} +{topic} +0 +1 +1 ", groups.out)), re.findall(rf".*{topic}.*", groups.out))
        signed_tokens(stage, single)
        nodes.together(*(functools.partial(case, stage, single) for case in (java_logs_in_again, native_logs_in_again, quota)))
        # Kafka logs the tokens that it refuses.
        stage.keeps_secrets("clients", single.node, stage.issuer.given if stage.target == "ottla" else [])


def there_and_back(tools: Tools, address: str, client: Settings, topic: str) -> tools.Outcome:
    produced = tools.produce(address, client, topic, [topic])
    return produced if produced.exit != 0 else tools.consume(address, {**client, "fetch.max.wait.ms": "100"}, topic, 1)


def judge(stage: Stage, case: str, ran: tools.Outcome, topic: str, refusal: str | None) -> None:
    stage.report.check(case, refused(ran, refusal) if refusal else ran.exit == 0 and topic in ran.out.splitlines(), said(ran))


def signed_tokens(stage: Stage, single: Single) -> None:
    def client(where: str, name: str, secret: str) -> Settings:
        """The credentials are in JAAS as before Kafka 4.1, or have their own keys."""
        endpoint = {"sasl.login.callback.handler.class": f"{HANDLERS}.OAuthBearerLoginCallbackHandler",
                    "sasl.oauthbearer.token.endpoint.url": stage.issuer.token_url}
        if where == "FILE":
            return {**sasl("OAUTHBEARER", clientId=name, clientSecret=secret, scope=issuer.SCOPE), **endpoint}
        return {**sasl("OAUTHBEARER"), **endpoint, "sasl.oauthbearer.client.credentials.client.id": name,
                "sasl.oauthbearer.client.credentials.client.secret": secret}

    good = issuer.CLIENT_SECRET
    cases = [("alice", good, None), ("mallory", good, NOT_ALLOWED), ("alice", WRONG, "401"), *((name, good, NOT_LOGGED_IN) for name in issuer.BAD_CLAIMS)]
    for each in stage.both:
        for where in ("FILE", "HTTP"):
            for name, secret, refusal in cases:
                topic = f"own-{each.name}-{where}"
                ran = there_and_back(each, single.addresses[where], client(where, name, secret), topic)
                judge(stage, f"clients: {each.name}: JWKS by {where}: the signed token of {name}{'' if secret == good else ' for a wrong secret'} "
                      f"{'is refused' if refusal else 'works'}", ran, topic, refusal)
    for algorithm in issuer.ALGORITHMS:
        for name, refusal in (("alice", None), ("other-key", "invalid_token")):
            ran = stage.official.topics(single.addresses["HTTP"], client("HTTP", f"{name}.{algorithm}", good))
            judge(stage, f"clients: a token with {algorithm} {'by another key is refused' if refusal else 'works'}", ran, "own-official-HTTP", refusal)


def metric(stage: Stage, address: str, client: Settings, name: str, *words: str) -> float:
    """Of Java's producer, after a run of kafka-producer-perf-test."""
    printed = stage.official.must("kafka-producer-perf-test", address, client, "--print-metrics", *words)
    found = re.search(rf"producer-metrics:{name}:\S+ +: ([\d.]+)", printed)
    if not found:
        raise Unexpected(f"there is no {name} in {printed[:300]}")
    return float(found[1])


def end_offset(stage: Stage, single: Single, topic: str) -> int:
    return int(stage.native.must("kafka-get-offsets", single.open, {}, "--topic", topic).rpartition(":")[2])


def java_logs_in_again(stage: Stage, single: Single) -> None:
    with stage.case("clients: Java's producer logs in again on its connection, and every record is there once"):
        counts: list[float] = []

        # On a busy machine it can miss the end of its session, and then connects anew.
        def has_logged_in_again() -> bool:
            counts.append(metric(stage, single.addresses["SHORT"], login("alice"), "successful-reauthentication-total",
                                 "--topic", "own-long", "--num-records", "100", "--record-size", "10", "--throughput", "20"))
            return counts[-1] > 0

        if not eventually(has_logged_in_again):
            raise Unexpected("it never did")
        stage.official.until(rf":{100 * len(counts)}\n", "kafka-get-offsets", single.open, {}, "--topic", "own-long")


def sockets(pid: int) -> set[str]:
    found = set()
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            found.add(os.readlink(link))
    return {name for name in found if name.startswith("socket:")}


def native_logs_in_again(stage: Stage, single: Single) -> None:
    if why := capabilities.why_no_proc():
        stage.report.cannot_run("clients: Ottla's console producer reauthenticates", why)
        return
    words = stage.native.words(single.addresses["SHORT"], login("alice"), "--topic", "own-longer", "--sync")
    with (stage.case("clients: Ottla's console producer writes for two sessions without a new connection, every record once"),
          subprocess.Popen([nodes.ottla_binary(), "kafka-console-producer", *words], stdin=subprocess.PIPE, stderr=subprocess.PIPE,
                           bufsize=0, env=tools.environment()) as producer):
        sent, known, since = 0, set[str](), time.monotonic()

        def has_outlived_sessions() -> bool:
            nonlocal sent, known, since
            assert producer.stdin
            began = time.monotonic()
            with contextlib.suppress(BrokenPipeError):
                producer.stdin.write(b"record\n")
            sent += 1
            if not eventually(lambda: producer.poll() is not None or end_offset(stage, single, "own-longer") == sent):
                raise Unexpected(f"record {sent} did not arrive once")
            if producer.poll() is not None:
                raise Unexpected(f"it ended with {producer.returncode}: {producer.communicate()[1]!r}")
            if (now := sockets(producer.pid)) - known:
                known, since = known | now, time.monotonic()
            return began - since > 2 * SESSION_SECONDS

        try:
            if not eventually(has_outlived_sessions):
                raise Unexpected(f"it had {len(known)} connections")
        finally:
            producer.kill()


def quota(stage: Stage, single: Single) -> None:
    def throttled_ms(user: str) -> float:
        return metric(stage, single.addresses["LOGINS"], {**login(user), "client.id": "same"}, "produce-throttle-time-max",
                      "--topic", "own-limited", "--num-records", "1", "--record-size", "300000", "--throughput", "-1")

    with stage.case("clients: the byte quota of a user holds back that user and no other"):
        stage.official.must("kafka-configs", single.open, {}, "--alter", "--user", "slow", "--add-config", "producer_byte_rate=20000")
        stage.settle(single)
        if not eventually(lambda: throttled_ms("slow") > 0):
            raise Unexpected("the user is not throttled")
        if throttled_ms("alice") > 0:
            raise Unexpected("another user is throttled")
