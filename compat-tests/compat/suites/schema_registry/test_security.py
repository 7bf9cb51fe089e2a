"""The port has the TLS and the authentication of the broker's strictest listener, and changes need permissions."""

import base64
import ssl
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from http.client import HTTPException

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient

from compat import cache, nodes, waiting
from compat.harness import same
from compat.secured import https, issuer, with_strimzi
from compat.secured.stage import AUTHORIZER, jaas, prefixed

from .stage import Registry, avro

A, B = avro(a="int"), avro(a="long")
NONE, READONLY = {"compatibility": "NONE"}, {"mode": "READONLY"}
USERS = ["admin", "reader", "writer", "deleter", "setter", "operator"]
PLAIN = {
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.secure.plain.sasl.jaas.config": jaas(
        "PLAIN", **{f"user_{user}": f"{user}:secret" for user in USERS}
    ),
}


def certificates(stage):
    folder = stage.directory()
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    authority = ["-subj", "/CN=ca", "-addext", "keyUsage=keyCertSign"]
    cache.command([*request, *authority, "-keyout", "ca.key", "-out", "ca.pem"], cwd=folder)
    signed = ["-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    signed += ["-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"]
    for name in ("node", "admin", "reader"):
        files = ["-keyout", f"{name}.pem", "-out", f"{name}.pem"]
        cache.command([*request, *signed, "-subj", f"/CN={name}", *files], cwd=folder)
    stores = {"keystore": "node.pem", "truststore": "ca.pem"}
    settings = {f"ssl.{store}.location": folder / file for store, file in stores.items()}
    return folder, settings | {f"ssl.{store}.type": "PEM" for store in stores}


def secured(stage, protocol, settings):
    """Starts a node, and returns it with its SECURE listener's address. Tools use PLAINTEXT, as a super user."""
    ports = dict(zip(("PLAINTEXT", "SECURE", "CONTROLLER"), nodes.free_ports(3), strict=True))
    listeners = {
        "listeners": ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items()),
        "listener.security.protocol.map": f"PLAINTEXT:PLAINTEXT,SECURE:{protocol},CONTROLLER:PLAINTEXT",
        "super.users": "User:ANONYMOUS;User:admin;User:CN=admin",
    }
    return stage.node(settings=listeners | AUTHORIZER | settings), f"127.0.0.1:{ports['SECURE']}"


def basic(registry, user, password=None):
    pair = f"{user}:{password or f'{user}:secret'}"
    return registry.sending(Authorization=f"Basic {base64.b64encode(pair.encode()).decode()}")


def gets_no_answer(registry):
    try:
        return registry.http("GET /subjects")[0] != 200
    except OSError, HTTPException:
        return True


def test_https_with_plain_and_scram(stage):
    folder, stores = certificates(stage)
    scram = {"listener.name.secure.scram-sha-512.sasl.jaas.config": jaas("SCRAM")}
    node, _ = secured(stage, "SASL_SSL", stores | PLAIN | scram | {"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512"})
    node.tool("kafka-configs --alter --user sam --add-config SCRAM-SHA-512=[password=sams-secret]")
    assert node.registry.url.startswith("https://"), node.registry.url
    registry = replace(node.registry, tls=ssl.create_default_context(cafile=folder / "ca.pem"))
    assert registry.http("GET /subjects")[1]["WWW-Authenticate"].startswith("Basic")
    for stranger in (registry, basic(registry, "admin", "wrong-secret"), basic(registry, "sam", "wrong-secret")):
        stranger.refuses(40101, "GET /subjects")
        stranger.refuses(40101, "POST /subjects/s/versions", A)
    assert gets_no_answer(basic(Registry(registry.url.replace("https", "http")), "admin"))
    settings = {"ssl.ca.location": str(folder / "ca.pem"), "basic.auth.user.info": "admin:admin:secret"}
    same(SchemaRegistryClient({"url": registry.url, **settings}).register_schema("s", Schema(A["schema"], "AVRO")), 1)
    same(basic(registry, "sam", "sams-secret").get("/subjects"), ["s"])
    assert not any(secret in node.log() for secret in ("wrong-secret", "sams-secret", "admin:secret"))


def test_client_certificates(stage):
    folder, stores = certificates(stage)
    node, _ = secured(stage, "SSL", stores | {"ssl.client.auth": "required"})

    def showing(name):
        context = ssl.create_default_context(cafile=folder / "ca.pem")
        if name:
            context.load_cert_chain(folder / f"{name}.pem")
        return replace(node.registry, tls=context)

    assert gets_no_answer(showing(None))
    same(showing("admin").register("s", A), 1)
    same(showing("reader").get("/subjects"), ["s"])
    showing("reader").refuses(40301, "POST /subjects/s/versions", B)


def test_bearer_tokens(stage):
    module = {"listener.name.secure.oauthbearer.sasl.jaas.config": jaas("OAUTHBEARER")}
    registry = secured(stage, "SASL_PLAINTEXT", module | {"sasl.enabled.mechanisms": "OAUTHBEARER"})[0].registry
    admin, reader = (registry.sending(Authorization=f"Bearer {issuer.unsecured(user, 'all')}") for user in USERS[:2])
    expired = f"{issuer.encoded({'alg': 'none'})}.{issuer.encoded(issuer.claims('admin') | {'iat': 1, 'exp': 2})}."
    for stranger in (registry, *(registry.sending(Authorization=f"Bearer {token}") for token in ("no", expired))):
        stranger.refuses(40101, "GET /subjects")
    same(admin.register("s", A), 1)
    same(reader.get("/subjects"), ["s"])
    reader.refuses(40301, "POST /subjects/s/versions", B)


def test_a_slow_introspection_holds_up_no_password(stage):
    provider = with_strimzi.Provider()
    with https.serving(provider.answer) as provider.url, ThreadPoolExecutor(4) as pool:
        module = with_strimzi.VALIDATOR | provider.module(with_strimzi.LISTENERS["ASKING"])
        settings = PLAIN | prefixed("secure.oauthbearer", module) | {"sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER"}
        registry = secured(stage, "SASL_PLAINTEXT", settings)[0].registry
        good, revoked = (f"Bearer {provider.opaque({'sub': 'admin', 'active': active})}" for active in (True, False))
        registry.sending(Authorization=revoked).refuses(40101, "GET /subjects")
        provider.questions.clear()
        provider.is_awake.clear()
        try:
            calls = [pool.submit(registry.sending(Authorization=good).get, "/subjects") for _ in range(4)]
            waiting.until("four tokens are at the provider", lambda: len(provider.questions) >= 4)
            same(basic(registry, "admin").get("/subjects"), [])
        finally:
            provider.is_awake.set()
        same([call.result() for call in calls], [[]] * 4)


def test_each_change_needs_its_permission(stage):
    node, _ = secured(stage, "SASL_PLAINTEXT", PLAIN)
    for user, operation, resource in [
        ("writer", "Write", "--topic orders"),
        ("deleter", "Delete", "--topic orders"),
        ("setter", "AlterConfigs", "--topic orders"),
        ("operator", "AlterConfigs", "--cluster"),
    ]:
        node.tool(f"kafka-acls --add --allow-principal User:{user} --operation {operation} {resource}")
    users = {user: basic(node.registry, user) for user in USERS[1:]}
    for allowed, line, body in [
        ("writer", "POST /subjects/orders-value/versions", A),
        ("writer", "POST /subjects/orders-key/versions", B),
        ("writer", "POST /subjects/orders/versions", avro()),
        ("operator", "PUT /contexts/.team/config", NONE),
        ("writer", "POST /contexts/.team/subjects/orders-value/versions", A),
        ("setter", "PUT /config/:.team:orders-value", NONE),
        ("deleter", "DELETE /subjects/:.team:orders-value", None),
        ("setter", "PUT /config/orders-value", NONE),
        ("setter", "DELETE /config/orders-value", None),
        ("deleter", "DELETE /subjects/orders-key/versions/1", None),
        ("deleter", "DELETE /subjects/orders", None),
        ("deleter", "DELETE /subjects/orders?permanent=true", None),
        ("operator", "PUT /config", NONE),
        ("operator", "DELETE /config", None),
        ("operator", "PUT /mode/orders-value", READONLY),
        ("operator", "DELETE /mode/orders-value", None),
        ("operator", "PUT /mode", {"mode": "READWRITE"}),
    ]:
        for user in users.keys() - {allowed}:
            users[user].refuses(40301, line, body)
        users[allowed].call(line, body)
    users["writer"].refuses(40301, "POST /subjects/bills-value/versions", A, "bills")
    users["deleter"].refuses(40301, "DELETE /contexts/.team")
    same(users["reader"].call("POST /subjects/orders-value", A)["id"], 1)
    assert users["reader"].call("POST /compatibility/subjects/orders-value/versions/latest", B)["is_compatible"]
    same(users["reader"].get("/subjects"), ["orders-value"])
    # An alias would let the writers of orders change the schema of bills.
    users["setter"].refuses(40301, "PUT /config/orders-key", {"alias": "bills-value"})
    # A writer may use an existing context, but may create one only if an operator has configured it.
    users["setter"].call("PUT /config/:.tea:orders-value", NONE)
    users["writer"].refuses(40301, "POST /subjects/:.tea:orders-value/versions", A, "context .tea does not exist")
    same(basic(node.registry, "admin").register(":.tea:bills-value", A), 1)
    same(users["writer"].register(":.tea:orders-value", B), 2)


def test_without_authentication_the_anonymous_user_needs_the_permission(stage):
    node = stage.node(settings=AUTHORIZER | {"allow.everyone.if.no.acl.found": "true"})
    node.tool("kafka-acls --add --allow-principal User:writer --operation Write --topic orders")
    node.registry.refuses(40301, "POST /subjects/orders-value/versions", A)
    same(node.registry.register("bills-value", A), 1)


def test_a_port_of_its_own_needs_a_user_that_may_read_and_write_the_topic(stage):
    node, address = secured(stage, "SASL_PLAINTEXT", PLAIN)
    node.tool("kafka-acls --add --allow-principal User:writer --operation Write --topic _schemas")
    [port] = nodes.free_ports(1)
    words = ["--bootstrap-server", address, "--listen", str(port), "--command-config", "client.properties"]
    front = stage.process("schema-registry", *words)
    login = jaas("PLAIN", username="writer", password="writer:secret")
    properties = f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n"
    (front.home / "client.properties").write_text(properties)
    assert front.launch().ended() == 1 and "READ and WRITE" in front.log(), front.log()
    node.tool("kafka-acls --add --allow-principal User:writer --operation Read --topic _schemas")
    front.start()
    registry = Registry(f"http://127.0.0.1:{port}")
    same(registry.register("orders-value", A), 1)
    node.tool("kafka-acls --remove --force --allow-principal User:writer --operation Write --topic _schemas")
    registry.refuses(40301, "DELETE /subjects/orders-value")
    assert "writer:secret" not in front.log()


def test_a_page_of_another_site_changes_nothing(stage):
    registry = stage.registry()
    registry.sending(Origin="http://elsewhere.example").refuses(40301, "POST /subjects/s/versions", A)
    same(registry.get("/subjects"), [])


def test_a_plain_listener_beside_the_brokers_own_does_not_open_the_port(stage):
    own = jaas("PLAIN", username="admin", password="admin:secret", user_admin="admin:secret")
    settings = {
        "inter.broker.listener.name": "SECURE",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.secure.plain.sasl.jaas.config": own,
    }
    node, _ = secured(stage, "SASL_PLAINTEXT", PLAIN | settings)
    node.registry.refuses(40101, "POST /subjects/s/versions", A)
    same(basic(node.registry, "admin").register("s", A), 1)
