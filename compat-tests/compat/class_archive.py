"""Builds a class data sharing archive of Kafka's broker and clients, which saves a third of each JVM's startup."""

from pathlib import Path

from . import cache, jdk, nodes, tools, waiting


def ensure() -> None:
    """A failure is only printed, because no suite needs the archive, and some JDKs cannot build it."""
    inputs = jdk.archive_inputs()
    tools.runner_classes()
    try:
        cache.ensure(jdk.ARCHIVE, inputs, build)
    except (Exception, SystemExit) as error:
        print(f"Cannot build the class archive, so JVMs will start more slowly: {error!r}", flush=True)


def build(folder: Path) -> None:
    # One JVM runs the broker and the tools, because newer JDKs cannot merge class lists.
    classes = folder / "classes.txt"
    node = nodes.Node({"offsets.topic.num.partitions": "1"})
    broker, controller = (f"127.0.0.1:{port}" for port in nodes.free_ports(2))
    with node.directory_only(), tools.ToolJvm(f"-XX:DumpLoadedClassList={classes}") as jvm:

        def run(tool: str, *arguments: object) -> None:
            outcome = jvm.run(tool, arguments, seconds=nodes.START_SECONDS)
            assert outcome.exit == 0, outcome

        properties = node.write_properties(broker, controller)
        run("kafka-storage", "format", "--standalone", "-t", nodes.CLUSTER_ID, "-c", properties)
        jvm.start("kafka.Kafka", [properties])
        topics = ["--bootstrap-server", broker, "--topic", "orders"]
        waiting.Timeout(nodes.START_SECONDS, 1).until(
            "Kafka serves", lambda: jvm.run("kafka-topics", [*topics, "--create", "--if-not-exists"]).exit == 0
        )
        records = "--num-records 10 --record-size 10 --throughput -1 --transaction-duration-ms 1000"
        run("kafka-producer-perf-test", *topics, *records.split())
        for protocol in ("classic", "consumer"):
            options = f"--from-beginning --max-messages 1 --command-property group.protocol={protocol}"
            run("kafka-console-consumer", *topics, *options.split())
    # The JVM was killed, so the last line may be incomplete.
    classes.write_text(classes.read_text().rpartition("\n")[0] + "\n")
    dump = ["-Xshare:dump", f"-XX:SharedClassListFile={classes}", f"-XX:SharedArchiveFile={folder / 'kafka.jsa'}"]
    cache.command([*jdk.with_kafka(), *dump])
