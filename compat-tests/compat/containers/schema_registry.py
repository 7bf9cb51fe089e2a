"""The image with a schema registry: in the broker's container, and in the place of confluentinc/cp-schema-registry."""

import json
import urllib.request
from pathlib import Path

from .. import cache
from . import compose, engine
from .contract import CONFLUENT, KRAFT, create, expect_refusal, mounted, start
from .engine import Container, podman

SERVERS = "SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
# A variable without its SCHEMA_REGISTRY_, and what the error message has to say.
REFUSED = {
    "KAFKASTORE_TOPIC=mine": "KAFKASTORE_TOPIC is mine, but Ottla keeps schemas only in _schemas",
    "LISTENERS=http://0.0.0.0:8081,https://0.0.0.0:8082": "set OTTLA_SCHEMA_REGISTRY=8081 on the broker",
    "LISTENERS=http://0.0.0.0:8081,http://0.0.0.0:8082": "one listener of the form http://HOST:PORT",
    "AUTHENTICATION_METHOD=BASIC": "AUTHENTICATION_METHOD is BASIC, but this port has no authentication",
    "SCHEMA_REGISTRY_RESOURCE_EXTENSION_CLASS=Guard": "RESOURCE_EXTENSION_CLASS is for a plugin",
    "SCHEMA_COMPATIBILITY_LEVEL=full": "set OTTLA_SCHEMA_COMPATIBILITY=FULL on every broker",
    "MODE_MUTABILITY=false": "MODE_MUTABILITY is false",
    "KAFKASTORE_BOOTSTRAP_SERVERS=SSL://localhost:9092": "has no address for PLAINTEXT",
    "KAFKASTORE_BOOTSTRAP_SERVERS=": f"{SERVERS} is required",
}


def call(path: str, schema: str | None = None, port: int = 8081) -> dict[str, object]:
    body = json.dumps({"schema": schema}).encode() if schema else None
    request = urllib.request.Request(f"http://localhost:{port}{path}", body, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=engine.PATIENCE_SECONDS) as answer:
        return dict(json.load(answer))


def a_bare_port_is_reached_from_outside() -> None:
    for command in ((), (CONFLUENT,), ("ottla",)):
        env = ["OTTLA_SCHEMA_REGISTRY=8081", *(KRAFT if command == (CONFLUENT,) else [])]
        node = create(*command, env=env, options=["-p", "8081:8081"])
        node.wait_for("its health", node.is_healthy)
        assert call("/subjects/orders-value/versions", '"long"')["id"] == 1
        assert node.stop() == 0


def the_example_keeps_its_schemas_in_the_broker() -> None:
    class Example(compose.Project):
        def file(self) -> Path:
            return cache.ROOT / "docs" / "examples" / "compose" / "schema-registry.yml"

    example = Example("example", "localhost:9092")
    example.up()
    assert podman("wait", "example_client_1") == "0", "the client failed"
    assert call("/subjects/orders-value/versions/latest")["schema"] == '"string"'
    assert call("/subjects/payments-value/versions", '"long"')["id"] == 2
    registry = Container("example_schema-registry_1")
    assert registry.stop() == 0
    assert "Server started, listening for requests" in registry.log() and "WARNING" not in registry.log()
    example.compose("down")
    example.up()
    assert podman("wait", "example_client_1") == "0", "the client failed at the second start"
    assert call("/schemas/ids/2")["schema"] == '"long"'
    example.compose("down", "--volumes")


def the_stand_in_waits_for_its_broker_and_authenticates_there() -> None:
    network = create("sleep", "1000", options=["--hostname=registry", "-p", "8085:8085", "-p", "8086:8086"])

    def beside(env: list[str], *words: str) -> Container:
        variables = (f"--env={pair}" for pair in env)
        return Container(podman("run", "--detach", f"--network=container:{network.name}", *variables, *words))

    user = f'{PLAIN} username="registry" password="$(secret) 1";'
    common = [
        f"{SERVERS}=PLAINTEXT_HOST://localhost:9, SASL_PLAINTEXT://localhost:9092",
        "SCHEMA_REGISTRY_KAFKASTORE_SECURITY_PROTOCOL=SASL_PLAINTEXT",
        "SCHEMA_REGISTRY_KAFKASTORE_SASL_MECHANISM=PLAIN",
        "SCHEMA_REGISTRY_KAFKASTORE_TOPIC=_schemas",
        "SCHEMA_REGISTRY_SCHEMA_COMPATIBILITY_LEVEL=backward",
        "SCHEMA_REGISTRY_ACCESS_CONTROL_ALLOW_ORIGIN=*",
    ]
    own = ["SCHEMA_REGISTRY_LISTENERS=http://0.0.0.0:8085", f"SCHEMA_REGISTRY_KAFKASTORE_SASL_JAAS_CONFIG={user}"]
    by_variable = beside([*common, *own], "--read-only", engine.IMAGE)
    own = [
        "SCHEMA_REGISTRY_LISTENERS=http://registry:8086",
        "SCHEMA_REGISTRY_OPTS=-Djava.security.auth.login.config=/own/jaas",
    ]
    by_file = beside([*common, *own], *mounted("/own", {"jaas": f"KafkaClient {{ {user} }};"}), engine.IMAGE, CONFLUENT)
    network.shell("cub wait localhost 8085 100")
    assert not by_variable.is_healthy(), "it is healthy without a broker"
    assert "No schema registry answered" in network.shell("cub sr-ready localhost 8085 1 2>&1 || true")

    users = f'{PLAIN} username="node" password="n" user_node="n" user_registry="$(secret) 1";'
    broker = [
        "KAFKA_ADVERTISED_LISTENERS=CLIENT://localhost:9092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:SASL_PLAINTEXT",
        "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
        "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN",
        f"KAFKA_LISTENER_NAME_CLIENT_PLAIN_SASL_JAAS_CONFIG={users}",
    ]
    beside(broker, engine.IMAGE)
    network.shell("cub sr-ready localhost 8085 100; cub sr-ready registry 8086 100")
    assert call("/subjects/orders-value/versions", '"long"', port=8085)["id"] == 1
    assert call("/schemas/ids/1", port=8086)["schema"] == '"long"'
    for registry in (by_variable, by_file):
        registry.wait_for("its health", registry.is_healthy)
        assert "have no effect: SCHEMA_REGISTRY_ACCESS_CONTROL_ALLOW_ORIGIN.\n" in registry.log()
        assert "OTTLA_HTTP_ORIGINS" in registry.log()
        assert "$(secret)" not in registry.log()


def variables_that_cannot_be_honoured_stop_the_start() -> None:
    for variable, message in REFUSED.items():
        env = [f"{SERVERS}=localhost:9092", "SCHEMA_REGISTRY_KAFKASTORE_TIMEOUT_MS=500", f"SCHEMA_REGISTRY_{variable}"]
        expect_refusal(create(env=env), message)


def a_broker_with_the_variables_of_a_registry_stays_a_broker() -> None:
    assert f"these variables have no effect: {SERVERS}." in start(env=[*KRAFT, f"{SERVERS}=localhost:9092"]).log()


CASES = [
    a_bare_port_is_reached_from_outside,
    the_example_keeps_its_schemas_in_the_broker,
    the_stand_in_waits_for_its_broker_and_authenticates_there,
    variables_that_cannot_be_honoured_stop_the_start,
    a_broker_with_the_variables_of_a_registry_stays_a_broker,
]
