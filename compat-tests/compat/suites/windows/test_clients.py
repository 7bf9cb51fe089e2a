"""Stock clients and Kafka's console tools, which run on Linux."""

import re

from compat import clients, nodes, tools

from .stage import WineSandbox

COMMON = ["large-record", "idempotent-order", "group-resume", "delete-and-recreate", "transaction-offsets"]


def run_scenarios(stage: WineSandbox, client: str, *further: str) -> None:
    stage.variables["OTTLA_TEST_WAIT_MS_MIN"] = "25000"
    broker = stage.broker(settings=nodes.SETTINGS | clients.SETTINGS)
    supported, _ = clients.cells(clients.load(), client, "ottla")
    names = [name for name in COMMON if name in supported] + list(further)
    answers = clients.answers_of(client, broker.bootstrap, names, 300)
    assert set(answers.values()) == {"ok"}, answers
    broker.stop()


def test_java(stage: WineSandbox) -> None:
    run_scenarios(stage, "java", "codec-lz4", "consumer-group-resume", "admin-delete-records")


def test_librdkafka(stage: WineSandbox) -> None:
    run_scenarios(stage, "librdkafka", "codec-zstd", "seek-timestamp")


def test_franz_go(stage: WineSandbox) -> None:
    run_scenarios(stage, "franz-go", "codec-snappy", "transaction-isolation")


def test_kafkajs(stage: WineSandbox) -> None:
    run_scenarios(stage, "kafkajs", "codec-gzip")


def test_kafkas_console_tools(stage: WineSandbox) -> None:
    broker = stage.broker(settings=nodes.SETTINGS)
    with tools.ToolJvm() as jvm:

        def run(line: str, stdin: str = "") -> str:
            name, *words = line.split()
            outcome = jvm.run(name, ["--bootstrap-server", broker.bootstrap, *words], stdin)
            assert outcome.exit == 0, outcome
            return outcome.out

        assert "Created topic orders" in run("kafka-topics --create --topic orders")
        run("kafka-console-producer --topic orders", "a\nb\n")
        assert "a\nb\n" in run("kafka-console-consumer --topic orders --group g --from-beginning --max-messages 2")
        assert re.search(r"orders +0 +2 +2 +0", run("kafka-consumer-groups --describe --group g"))
        run("kafka-configs --alter --topic orders --add-config retention.ms=1234567")
        assert "retention.ms=1234567" in run("kafka-topics --describe --topic orders")
        assert "orders-0" in run("kafka-log-dirs --describe")
        assert "LeaderId" in run("kafka-metadata-quorum describe --status")
        dumped = jvm.run("kafka-dump-log", ["--files", stage.data / "orders-0" / f"{0:020}.log", "--print-data-log"])
        assert "payload: b" in dumped.out, dumped
        run("kafka-topics --delete --topic orders")
        assert "orders" not in run("kafka-topics --list")
    broker.stop()
