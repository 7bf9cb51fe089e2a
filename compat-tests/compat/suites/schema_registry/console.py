"""The built-in console tools for records with a schema, as processes."""

import subprocess

from compat import nodes

from .stage import TIMEOUT_SECONDS, RegistryProcess

NAMES = {"AVRO": "avro", "JSON": "json-schema", "PROTOBUF": "protobuf"}
Properties = dict[str, object]
Done = subprocess.CompletedProcess[str]


def produce(node: RegistryProcess, kind: str, topic: str, lines: str, properties: Properties, *words: str) -> Done:
    return run(node, f"kafka-{NAMES[kind]}-console-producer", ["--topic", topic, "--sync", *words], properties, lines)


def consume(node: RegistryProcess, kind: str, topic: str, count: int, properties: Properties, *words: str) -> Done:
    """Runs a console consumer for `count` records. It joins a group only if `words` contains `--group`."""
    place = ["--from-beginning"] if "--group" in words else ["--partition", "0", "--offset", "earliest"]
    options = ["--topic", topic, *place, "--max-messages", str(count), *words]
    return run(node, f"kafka-{NAMES[kind]}-console-consumer", options, properties, "")


def run(node: RegistryProcess, tool: str, options: list[str], properties: Properties, lines: str) -> Done:
    pairs = [word for key, value in properties.items() for word in ("--property", f"{key}={value}")]
    return subprocess.run(
        [str(nodes.ottla_binary()), tool, "--bootstrap-server", node.bootstrap, *options, *pairs],
        env=node.variables | {"SCHEMA_REGISTRY_URL": node.registry.url},
        input=lines,
        capture_output=True,
        encoding="utf-8",
        timeout=TIMEOUT_SECONDS,
        check=False,
    )


def printed(done: Done) -> list[str]:
    assert done.returncode == 0, done
    return done.stdout.splitlines()


def refused(done: Done, *words: str) -> None:
    assert done.returncode == 1 and all(word in done.stderr for word in words), f"not refused with {words}: {done}"
