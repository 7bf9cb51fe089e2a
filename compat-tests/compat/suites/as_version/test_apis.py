"""The APIs that each release lists and rejects, the ways to set the option, and a cluster."""

from compat import clients, nodes
from compat.runner import Case
from compat.support import older_kafka
from compat.support.older_kafka import Answer, span

from .stage import OVERRIDES, PATCHES, SCENARIOS, broker, run, tool

# Only ZooKeeper-based brokers list these APIs: LeaderAndIsr, StopReplica, UpdateMetadata, ControlledShutdown,
# AlterPartition and AllocateProducerIds.
ZOOKEEPER_APIS = {"4", "5", "6", "7", "56", "67"}
PRODUCE = "0"


def api_versions(release: str, case: Case) -> None:
    recorded, patch, address = older_kafka.recorded(), PATCHES[release], broker(case, release)
    answer, closed = older_kafka.answer_of(address), older_kafka.refused(address)
    wanted = without_differences(recorded[patch], recorded[PATCHES["4.0"]])
    for part in ("apis", "supported", "finalized", "fallback"):
        differs = sorted(set(answer[part].items()) ^ set(wanted[part].items()))
        case.check(f"ApiVersions has the {part} of {patch}", not differs, differs)
    case.check("it rejects what it does not list", closed == older_kafka.unlisted(wanted), closed)


def without_differences(real: Answer, of_4_0: Answer) -> Answer:
    """Returns the ApiVersions expected of Ottla: without ZooKeeper's APIs and the versions that KIP-896 removed."""
    apis = {}
    for key, versions in real["apis"].items():
        if key not in ZOOKEEPER_APIS:
            low, high = span(versions)
            apis[key] = f"{max(low, span(of_4_0['apis'].get(key, versions))[0])}-{high}"
    return {**real, "apis": apis}


def test_without_the_option(case: Case) -> None:
    closed = older_kafka.refused(case.process("--ephemeral", "--port", "0").bootstrap)
    case.check("none of the newer requests is rejected", not closed, closed)


def test_command_line(case: Case) -> None:
    ottla = str(nodes.ottla_binary())
    for value in ("2.7", "3.10", "5.0", "three"):
        for form in ("--ephemeral --port 0 {}", "cluster --ephemeral {}", "run {} -- true"):
            line = form.format(f"--as-version {value}")
            done = run([ottla, *line.split()])
            is_told = all(word in done.stderr for word in ("--as-version", value, *PATCHES))
            case.check(f"ottla {line} gets the allowed values", done.returncode != 0 and is_told, done)

    # The highest Produce version identifies the release: it is 10 in 3.7, and 11 in 3.8 and 3.9.
    asks = ["--", "sh", "-c", '"$0" kafka-broker-api-versions --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"', ottla]
    done = run([ottla, "run", "--as-version", "3.7", *asks])
    case.check("ottla run --as-version", "Produce(0): 0 to 10 " in done.stdout, done)
    done = run([ottla, "run", *asks], OTTLA_AS_VERSION="3.7")
    case.check("ottla run with OTTLA_AS_VERSION", "Produce(0): 0 to 10 " in done.stdout, done)
    done = run([ottla, "run", "--as-version", "3.8", *asks], OTTLA_AS_VERSION="3.7")
    case.check("the option wins over the variable", "Produce(0): 0 to 11 " in done.stdout, done)


def test_cluster(case: Case) -> None:
    """Checks that a cluster still replicates and verifies transactions, which needs newer API versions than 2.8's."""
    # The scenarios' topics have one replica, and 2.8 does not cap the cluster's minimum of two.
    started = case.process("cluster", "--ephemeral", "--as-version=2.8", "--override=min.insync.replicas=1", *OVERRIDES)
    bootstrap = started.bootstrap
    addresses = bootstrap.split(",")
    highest = [span(older_kafka.answer_of(address)["apis"][PRODUCE])[1] for address in addresses]
    case.check("each node is 2.8", highest == [9, 9, 9], highest)
    # With three partitions on three nodes, some are not where the transaction's coordinator is.
    settings = "--partitions 3 --replication-factor 3 --config min.insync.replicas=3"
    tool(bootstrap, f"kafka-topics --create --topic copied {settings}")
    records = "--topic copied --num-records 30 --record-size 20000 --throughput -1"
    done = tool(bootstrap, f"kafka-producer-perf-test {records} --transactional-id tx")
    case.check("a transaction is written to all replicas", "30 records sent" in done.stdout, done)
    committed = "--isolation-level read_committed --max-messages 30 --timeout-ms 60000"
    done = tool(bootstrap, f"kafka-console-consumer --topic copied --from-beginning {committed}")
    case.check("it is committed", len(done.stdout.splitlines()) == 30, done.stderr)
    for scenario, answer in clients.answers_of("franz-go", addresses[0], SCENARIOS, 200).items():
        case.check(f"franz-go {scenario}", answer == "ok", answer)
    started.stop()
