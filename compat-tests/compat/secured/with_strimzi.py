"""Tests Strimzi's OAuth classes: which tokens are accepted as which user, and how tools and nodes get tokens.

With `--against kafka` the node is Apache Kafka with Strimzi's own jars. `scripts/test --full` tests both Ottla and
Kafka.
"""

import base64
import contextlib
import dataclasses
import json
import re
import socket
import struct
import threading
import time
from collections.abc import Iterator
from unittest import mock

from .. import cache, nodes, waiting
from ..harness import Cluster
from . import https, issuer, probe, stores
from .stage import Settings, Single, Stage, escaped, jaas, prefixed, refused, said

PACKAGE = "io.strimzi.kafka.oauth"
VALIDATOR = {"sasl.server.callback.handler.class": f"{PACKAGE}.server.JaasServerOauthValidatorCallbackHandler"}
LOGIN = {"sasl.login.callback.handler.class": f"{PACKAGE}.client.JaasClientOauthLoginCallbackHandler"}
GENERAL = {
    "sasl.enabled.mechanisms": "OAUTHBEARER",
    "principal.builder.class": f"{PACKAGE}.server.OAuthKafkaPrincipalBuilder",
    "connection.failed.authentication.delay.ms": "0",
}
SECRET, REFRESH_TOKEN = "strimzi-secret-5Jd", "refresh-secret-1Bq"
# A claim with this value is omitted from the token.
ABSENT = object()

JWKS_OPTIONS = {"jwks.endpoint.uri": "$URL/keys", "valid.issuer.uri": issuer.NAME}
INTROSPECTION_OPTIONS = {
    "introspection.endpoint.uri": "$URL/introspect",
    "client.id": "kafka",
    "client.secret": SECRET,
    # Connecting to the identity provider times out after 10 s regardless of the configured timeouts, so a stalled
    # machine needs retries.
    "http.retries": "2",
}
NAMES = {
    "username.claim": "name",
    "username.prefix": "user-",
    "fallback.username.claim": "['client'].['full.name']",
    "fallback.username.prefix": "client-",
}
# The options of each listener, without `oauth.`.
LISTENERS = {
    "USUAL": JWKS_OPTIONS,
    "NAMED": {**JWKS_OPTIONS, **NAMES, "check.audience": "true", "client.id": "kafka"},
    "LENIENT": {
        "jwks.endpoint.uri": "$URL/keys",
        "check.issuer": "false",
        "check.access.token.type": "false",
        "jwks.ignore.key.use": "true",
        "username.claim": "$.user.name",
        "force.jsonpath.username.extraction": "true",
    },
    "ASKING": {
        **INTROSPECTION_OPTIONS,
        "valid.issuer.uri": issuer.NAME,
        "check.audience": "true",
        "valid.token.type": "access",
    },
    "INFORMED": {**INTROSPECTION_OPTIONS, **NAMES, "check.issuer": "false", "userinfo.endpoint.uri": "$URL/userinfo"},
}
# Each entry has a listener, the token's differences from a valid one, and the expected user, or None for a rejection.
# `alg`, `kid` and `crit` are header fields, `signer` selects the signing key, and `exp` and `nbf` are seconds from now.
# ASKING and INFORMED use opaque tokens, so there the differences apply to the introspection response, and `userinfo` is
# the response of the userinfo endpoint.
TOKENS: list[tuple[str, dict[str, object], str | None]] = [
    ("USUAL", {}, "alice"),
    ("USUAL", {"alg": "RS512"}, "alice"),
    ("USUAL", {"alg": "PS256"}, "alice"),
    ("USUAL", {"alg": "ES256"}, "alice"),
    ("USUAL", {"alg": "ES384"}, "alice"),
    ("USUAL", {"alg": "EdDSA"}, None),
    ("USUAL", {"alg": "none", "kid": "RS256"}, None),
    ("USUAL", {"signer": "other"}, None),
    ("USUAL", {"kid": "unknown"}, None),
    ("USUAL", {"kid": "ES256"}, None),
    ("USUAL", {"kid": ABSENT}, None),
    ("USUAL", {"kid": "without-use"}, None),
    ("USUAL", {"crit": ["more"]}, None),
    ("USUAL", {"exp": -5}, None),
    ("USUAL", {"exp": ABSENT}, None),
    ("USUAL", {"nbf": 1800}, "alice"),
    ("USUAL", {"iat": ABSENT, "aud": "other"}, "alice"),
    ("USUAL", {"iss": "other"}, None),
    ("USUAL", {"iss": ABSENT}, None),
    ("USUAL", {"iss": [issuer.NAME]}, None),
    ("USUAL", {"typ": "Refresh"}, None),
    ("USUAL", {"typ": "bearer"}, None),
    ("USUAL", {"typ": ABSENT}, None),
    ("USUAL", {"typ": ABSENT, "token_type": "Bearer"}, "alice"),
    ("USUAL", {"typ": "ID", "token_type": "Bearer"}, None),
    ("USUAL", {"sub": ABSENT}, None),
    ("USUAL", {"sub": 42}, "42"),
    ("USUAL", {"sub": " Zoë "}, " Zoë "),
    ("NAMED", {}, None),
    ("NAMED", {"name": "bob", "client": {"full.name": "app"}}, "user-bob"),
    ("NAMED", {"name": "", "client": {"full.name": " app "}}, "client-app"),
    ("NAMED", {"name": ["bob"], "client": {"full.name": 7}}, "client-7"),
    ("NAMED", {"client": "app"}, None),
    ("NAMED", {"name": "bob", "aud": ["web", "kafka"]}, "user-bob"),
    ("NAMED", {"name": "bob", "aud": "web kafka"}, "user-bob"),
    ("NAMED", {"name": "bob", "aud": ["web kafka"]}, None),
    ("NAMED", {"name": "bob", "aud": "kafka2"}, None),
    ("NAMED", {"name": "bob", "aud": ABSENT}, None),
    ("LENIENT", {"user": {"name": "carol"}, "iss": ABSENT, "typ": "ID", "kid": "without-use"}, "carol"),
    ("LENIENT", {"user": {"name": "carol"}, "signer": "other"}, None),
    ("LENIENT", {"user.name": "carol"}, None),
    ("ASKING", {}, "alice"),
    ("ASKING", {"typ": "ID"}, "alice"),
    ("ASKING", {"active": False}, None),
    ("ASKING", {"active": "true"}, None),
    ("ASKING", {"active": ABSENT}, None),
    ("ASKING", {"exp": -5}, None),
    ("ASKING", {"exp": ABSENT}, None),
    ("ASKING", {"iss": "other"}, None),
    ("ASKING", {"aud": ["web"]}, None),
    ("ASKING", {"token_type": "refresh"}, None),
    ("ASKING", {"sub": ABSENT}, None),
    ("ASKING", {"status": 500}, None),
    ("INFORMED", {"name": "bob", "userinfo": {"name": "other"}}, "user-bob"),
    ("INFORMED", {"userinfo": {"name": "dora"}}, "user-dora"),
    ("INFORMED", {"userinfo": {"client": {"full.name": "app"}}}, "client-app"),
    ("INFORMED", {"userinfo": {"sub": "dora"}}, None),
    ("INFORMED", {"active": False, "userinfo": {"name": "dora"}}, None),
]


def good_claims(changes: dict[str, object]) -> dict[str, object]:
    now = int(time.time())
    claims = {"sub": "alice", "iss": issuer.NAME, "aud": "kafka", "typ": "Bearer", "iat": now, "exp": 3600, **changes}
    claims |= {name: now + value for name in ("exp", "nbf") if isinstance(value := claims.get(name), int)}
    return {name: value for name, value in claims.items() if value is not ABSENT}


def signed(changes: dict[str, object]) -> str:
    algorithm = str(changes.get("alg", "RS256"))
    header = {"alg": algorithm, "kid": changes.get("kid", algorithm), "crit": changes.get("crit", ABSENT)}
    header = {name: value for name, value in header.items() if value is not ABSENT}
    text = f"{issuer.encoded(header)}.{issuer.encoded(good_claims(changes))}"
    signature = b"" if algorithm == "none" else issuer.signature(text, algorithm, str(changes.get("signer", "own")))
    return f"{text}.{issuer.encoded(signature)}"


class Provider:
    def __init__(self) -> None:
        self.url = ""
        self.keys = [*json.loads(issuer.key_set())["keys"], {**issuer.public_key("rsa"), "kid": "without-use"}]
        self.answers: dict[str, dict[str, object]] = {}
        # The introspection endpoint responds only while this is set.
        self.is_awake = threading.Event()
        self.is_awake.set()
        self.questions: list[str] = []

    def opaque(self, changes: dict[str, object]) -> str:
        token = f"opaque-secret-{len(self.answers)}+/="
        self.answers[token] = good_claims({"active": True, "token_type": "access", **changes})
        return token

    def answer(self, request: https.Request) -> tuple[int, object]:
        login = request.authorization.partition(" ")[2]
        if request.path == "/keys":
            return 200, {"keys": self.keys}
        if request.path == "/userinfo":
            return 200, self.answers[login].get("userinfo", {})
        client, _, secret = base64.b64decode(login).decode().partition(":")
        if request.path == "/introspect" and (client, secret) == ("kafka", SECRET):
            self.questions.append(request.form["token"])
            self.is_awake.wait()
            claims = self.answers[request.form["token"]]
            return (500 if "status" in claims else 200), claims
        if request.path == "/token" and (secret == SECRET or request.form.get("refresh_token") == REFRESH_TOKEN):
            token = signed({"sub": client or request.form["client_id"]})
            return 200, {"access_token": token, "token_type": "Bearer", "expires_in": 3600}
        return 401, {"error": "invalid_client"}

    def module(self, options: Settings) -> Settings:
        trust = stores.usual().store("truststore", "trust.p12" if "client.secret" in options else "ca.crt")
        options = {"read.timeout.seconds": "600", **trust, **options}
        named = {f"oauth.{name}": value.replace("$URL", self.url) for name, value in options.items()}
        return {"sasl.jaas.config": jaas("OAUTHBEARER", unsecuredLoginStringClaim_sub="unused", **named)}

    def client(self, options: Settings) -> Settings:
        module = self.module({"token.endpoint.uri": "$URL/token", **options})
        return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", **LOGIN, **module}


def frame(content: bytes) -> bytes:
    return struct.pack(">i", len(content)) + content


def receive(connection: socket.socket) -> bytes:
    """Reads one length-prefixed response. Returns empty bytes if the connection is closed."""
    size = connection.recv(4, socket.MSG_WAITALL)
    content = b""
    while len(content) < int.from_bytes(size, "big") and (more := connection.recv(1)):
        content += more
    return content


def begin_login(address: str, token: str, wanted_user: str = "", behind: bytes = b"") -> socket.socket:
    """Sends SaslHandshake and SaslAuthenticate, and then `behind` without waiting."""
    connection = probe.plain(address)
    connection.sendall(frame(struct.pack(">hhihh", 17, 1, 1, -1, 11) + b"OAUTHBEARER"))
    receive(connection)
    message = f"n,{wanted_user and f'a={wanted_user}'},\x01auth=Bearer {token}\x01\x01".encode()
    connection.sendall(frame(struct.pack(">hhih", 36, 1, 2, -1) + frame(message)) + behind)
    return connection


def refusal(connection: socket.socket) -> str:
    """Returns the authentication error, which is empty after a successful login."""
    answer = receive(connection)
    code, length = struct.unpack_from(">hh", answer, 4)
    return f"error {code}: {answer[8 : 8 + length].decode()}" if code else ""


def verdict(address: str, token: str) -> tuple[str | None, str]:
    """Returns the user and the error. A node reveals the user when a client asks for another authorization id."""
    with begin_login(address, token) as connection:
        if why := refusal(connection):
            return None, why
    with begin_login(address, token, "another") as connection:
        why = refusal(connection)
    found = re.search(r"token's principal name \((.*)\)$", why)
    return found[1] if found else "?", why


@contextlib.contextmanager
def with_jars(target: str) -> Iterator[None]:
    """Appends Strimzi's jars to the class path of any Kafka node that starts during the block."""
    if target != "kafka":
        yield
        return
    folder = cache.maven_jars("strimzi-oauth", cache.COMPAT / "strimzi-oauth" / "pom.xml")
    with mock.patch.object(cache, "kafka_jars", return_value=[*cache.kafka_jars(), *sorted(folder.glob("*.jar"))]):
        yield


def run(stage: Stage) -> None:
    for target in dict.fromkeys([stage.target, "kafka"] if stage.is_full else [stage.target]):
        provider = Provider()
        with https.serving(provider.answer) as provider.url, with_jars(target):
            on_one_node(dataclasses.replace(stage, target=target), provider)
            between_nodes(dataclasses.replace(stage, target=target), provider)


def on_one_node(stage: Stage, provider: Provider) -> None:
    settings = dict(GENERAL)
    for name, options in LISTENERS.items():
        settings |= prefixed(f"{name}.oauthbearer", {**VALIDATOR, **provider.module(options)})
    single = stage.single(dict.fromkeys(LISTENERS, "SASL_PLAINTEXT"), settings)
    part = f"strimzi: {stage.target}"
    with single.node:
        for listener, changes, expected in TOKENS:
            token = signed(changes) if "jwks.endpoint.uri" in LISTENERS[listener] else provider.opaque(changes)
            user, why = verdict(single.addresses[listener], token)
            case = f"{part}: {listener} {json.dumps(changes, default=lambda _: 'absent')} is {expected or 'refused'}"
            stage.report.check(case, user == expected and why.startswith("error 58"), f"{user}: {why}")
        provider.keys.append({**issuer.public_key("rsa"), "kid": "new", "use": "sig"})
        token = signed({"kid": "new"})
        is_learnt = waiting.eventually(lambda: verdict(single.addresses["USUAL"], token)[0] == "alice")
        stage.report.check(f"{part}: a token with a new key makes the node read the keys again", is_learnt)
        tools(stage, single, provider)
        if stage.target == "ottla":
            slow_provider(stage, single, provider)
            dynamic_address(stage, single, provider)
            stage.keeps_secrets(part, single.node, [SECRET, "opaque-secret"])


def tools(stage: Stage, single: Single, provider: Provider) -> None:
    # Each user may see only one topic, so a topic listing shows which user a tool has authenticated as.
    stage.name_by_topics(single, {"of-alice": "alice", "of-bob": "bob"})
    file = stage.native.directory / "access-token"
    file.write_text(provider.opaque({"sub": "bob"}))
    for listener, options, topic in (
        ("USUAL", {"client.id": "alice", "client.secret": SECRET}, "of-alice"),
        ("USUAL", {"client.id": "bob", "refresh.token": REFRESH_TOKEN}, "of-bob"),
        ("ASKING", {"access.token.location": str(file), "access.token.is.jwt": "false"}, "of-bob"),
    ):
        ran = stage.native.topics(single.addresses[listener], provider.client(options))
        stage.sees(f"strimzi: {stage.target}: a tool logs in with {' and '.join(options)}", ran, topic)
    ran = stage.native.topics(single.addresses["USUAL"], provider.client({"client.id": "a", "client.secret": "wrong"}))
    case = f"strimzi: {stage.target}: a tool with a wrong secret says what the provider said"
    stage.report.check(case, refused(ran, "401: invalid_client"), said(ran))


def slow_provider(stage: Stage, single: Single, provider: Provider) -> None:
    """Stalls the identity provider with more logins than the node has workers or concurrent provider requests."""
    token, address = provider.opaque({}), single.addresses["ASKING"]
    with contextlib.ExitStack() as stack:
        stack.callback(provider.is_awake.set)
        provider.is_awake.clear()
        waiting_logins = [
            stack.enter_context(begin_login(address, token, behind=probe.API_VERSIONS)) for _ in range(80)
        ]
        waiting.until("64 logins are at the provider", lambda: provider.questions.count(token) >= 64)
        user, why = verdict(single.addresses["USUAL"], signed({}))
        stage.report.check("strimzi: a provider that hangs holds up no other listener", user == "alice", why)
        stage.report.check("strimzi: it gets 64 requests at once", provider.questions.count(token) == 64)
        provider.is_awake.set()
        answers = {(refusal(connection), receive(connection)[:6]) for connection in waiting_logins}
        case = "strimzi: the logins that waited succeed, and the request behind each is answered after it"
        stage.report.check(case, answers == {("", struct.pack(">ih", 7, 0))}, answers)


def dynamic_address(stage: Stage, single: Single, provider: Provider) -> None:
    file = stage.native.directory / "strimzi-change.properties"
    module = provider.module({**JWKS_OPTIONS, "jwks.endpoint.uri": "$URL/elsewhere"})
    file.write_text("".join(f"{key}={value}\n" for key, value in prefixed("usual.oauthbearer", module).items()))
    ran = stage.native.run("kafka-configs", single.open, {}, "--alter", "--broker", "1", "--add-config-file", str(file))
    case = "strimzi: a dynamic value cannot name an address that the node does not allow"
    stage.report.check(case, refused(ran, "allowed.urls has to list"), said(ran))


def between_nodes(stage: Stage, provider: Provider) -> None:
    """A broker authenticates to a dedicated controller."""
    own = {**JWKS_OPTIONS, "token.endpoint.uri": "$URL/token", "client.id": "broker", "client.secret": SECRET}
    settings = {
        **GENERAL,
        "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "inter.broker.listener.name": "PLAINTEXT",
        "sasl.mechanism.inter.broker.protocol": "OAUTHBEARER",
        "sasl.mechanism.controller.protocol": "OAUTHBEARER",
    }
    for listener in ("plaintext", "controller"):
        settings |= prefixed(f"{listener}.oauthbearer", {**VALIDATOR, **LOGIN, **provider.module(own)})
    settings = nodes.CLUSTER_SETTINGS | escaped(settings)
    with Cluster([stage.target], [stage.target], settings, has_admin_listener=False) as cluster:
        client = provider.client({"client.id": "alice", "client.secret": SECRET})
        words = ["--create", "--topic", "forwarded", "--replication-factor", "1"]
        ran = stage.native.run("kafka-topics", cluster.bootstrap, client, *words)
        stage.report.check(f"strimzi: {stage.target}: a broker logs in at its controller", ran.exit == 0, said(ran))
