"""Using a broker as CI files do: a topic is made, written and read with the console tools."""

import uuid

from .. import nodes
from . import engine

SCRIPT = """
topic=(--bootstrap-server "$1" --topic "$2")
tool kafka-topics "${topic[@]}" --create --partitions 1 --replication-factor "$3"
echo "$4" | tool kafka-console-producer "${topic[@]}"
tool kafka-console-consumer "${topic[@]}" --group "$2" --from-beginning --max-messages 1 --timeout-ms 100000
"""
READ_AGAIN = """
topic=(--bootstrap-server "$1" --topic "$2")
echo again | tool kafka-console-producer "${topic[@]}"
tool kafka-console-consumer "${topic[@]}" --group "$2" --from-beginning --max-messages 1 --timeout-ms 100000
tool kafka-console-consumer "${topic[@]}" --partition 0 --offset earliest --max-messages 2 --timeout-ms 100000
"""


def write_and_read(address: str, container: engine.Container | None = None, replicas: int = 1) -> tuple[str, str]:
    """With the tools in `container`, or else from outside. Returns the topic and its record."""
    topic, value = uuid.uuid4().hex, uuid.uuid4().hex
    read = run_tools(container, SCRIPT, address, topic, str(replicas), value)
    assert value in read, read
    return topic, value


def read_again(address: str, container: engine.Container | None, topic: str, value: str) -> None:
    """Checks that the record of `write_and_read` still exists, and that its group resumes after it."""
    read = run_tools(container, READ_AGAIN, address, topic)
    assert read == ["again", value, "again"], read


def run_tools(container: engine.Container | None, script: str, *arguments: str) -> list[str]:
    place, tool = (["podman", "exec", container.name], '"/opt/kafka/bin/$1.sh" "${@:2}"') if container else ([], '"$0" "$@"')
    return engine.run(*place, "bash", "-ec", f"tool() {{ {tool}; }}{script}", nodes.ottla_binary(), *arguments).splitlines()
