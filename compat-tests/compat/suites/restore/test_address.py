"""A restore writes to the cluster that its `--command-config` file names, or to none."""

from confluent_kafka import Producer

from compat import nodes
from compat.harness import same
from compat.suites.copy.source import write

from .stage import Command, Stage


def test_a_file_for_another_program_does_not_fall_back_to_the_variable(stage: Stage) -> None:
    other, meant = stage.one_node(), stage.one_node()
    topic = other.create(1)
    write(Producer(other.settings), topic, [{"value": "v"}])
    copy = other.copy(f"--topic {topic}")

    def restore(text: str, options: str = "--as restored", encoding: str = "utf-8") -> Command:
        home = stage.directory()
        (home / "file").write_bytes(text.encode(encoding))
        line = f"{nodes.ottla_binary()} restore {copy} {options} --command-config {home / 'file'}"
        variables = {"KAFKA_BOOTSTRAP_SERVERS": other.bootstrap}
        return stage.stack.enter_context(Command(line.split(), home / "log", env=variables))

    spring = f"spring.kafka.bootstrap-servers={meant.bootstrap}\r\n"
    restore(spring, encoding="utf-16").ends_with(2, r"spring\.kafka\.bootstrap-servers \(line 1\)")
    restore(f'export KAFKA_BROKERS="{meant.bootstrap}"\n', encoding="utf-8-sig").ends_with(2, "KAFKA_BROKERS")
    restore(f"bootstrap.servers={meant.bootstrap}\nssl.truststore.location=C:\\users\\ann\n").ends_with(1, "Malformed")
    assert "restored" not in meant.topics()
    restore(f"metadata.broker.list={meant.bootstrap}\n").ends_with(0)
    same(len(meant.records("restored")), 1)
    restore(spring, f"--as explicit --bootstrap-server {meant.bootstrap}").ends_with(0)
    assert "explicit" in meant.topics() and not {"restored", "explicit"} & other.topics()
