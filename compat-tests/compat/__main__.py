"""python3 -m compat SUITE [--target ottla|kafka] …: what scripts/compat runs."""

import argparse
import os
import signal
import sys
from pathlib import Path

from . import bench_flags, cache, workspace

# In these suites no cluster loses a node and no case needs an internal wait to expire. So their nodes wait out a stalled machine
# instead of returning a retriable error (src/server/src/limits/waits.rs). The limit stays below the clients' request timeout of 30 s.
SUITES_WITH_RAISED_WAITS = {"as-version", "clients", "foreign", "frameworks", "resets", "schema-clients", "uses", "verdicts"}
RAISED_WAIT_MS = 25_000


def main():
    parser = argparse.ArgumentParser(prog="scripts/compat", description=__doc__)
    suites = parser.add_subparsers(dest="suite", required=True)

    def suite(name, help):
        command = suites.add_parser(name, help=help)
        command.add_argument("--target", choices=["ottla", "kafka"], default="ottla",
                             help="the broker under test; `kafka` shows that the test itself is sound")
        return command

    differential = suite("differential", "Kafka's console tools, compared with Apache Kafka's recorded answers")
    differential.add_argument("--only", action="append", help="a file of compat-tests/differential, without .runs")
    differential.add_argument("--strict", action="store_true", help="run Ottla with --strict")
    differential.add_argument("--live", action="store_true", help="compare with an Apache Kafka that runs beside")
    differential.add_argument("--record", action="store_true", help="record Apache Kafka's answers")
    differential.add_argument("--document", action="store_true", help="write docs/dev/tool-differences.md")
    differential.add_argument("--verbose", action="store_true", help="print every outcome of the target")
    native = suites.add_parser("native", help="Ottla's console tools, compared with Kafka's ($OTTLA_NATIVE=full: all on Apache Kafka too)")
    native.add_argument("--target", choices=["ottla", "kafka"], help="on this broker alone")
    native.add_argument("--only", action="append", help="a file of compat-tests/differential, without .runs")
    native.add_argument("--tool", action="append", help="the files that use this tool; all other tools are Kafka's")
    native.add_argument("--program", type=Path, help="what has the tools; default: the broker's binary")
    native.add_argument("--verbose", action="store_true", help="print every outcome")
    native.add_argument("--times", action="store_true", help="instead: each tool's wall time beside that of Kafka's")
    consoles = suite("consoles", "Ottla's console producer and consumer: signals, pipes, a group with Java's, a killed leader")
    consoles.add_argument("--program", type=Path, help="what has the tools; default: the broker's binary")
    replies = suite("replies", "requests in every version; replies compared with Apache Kafka's field by field")
    replies.add_argument("--only", action="append", help="a file of compat-tests/replies, without .cases")
    replies.add_argument("--record", action="store_true", help="record Apache Kafka's replies anew")
    replies.add_argument("--strict", choices=["sample", "all"], help="run Ottla with --strict, and allow only the differences that remain")
    replies.add_argument("--verbose", action="store_true", help="print every reply")
    rights = suite("rights", "every API, asked by principals with one right each; replies compared with Apache Kafka's")
    rights.add_argument("--only", default="", help="a regular expression that titles of cases match; default: all")
    rights.add_argument("--strict", action="store_true", help="run Ottla with --strict, and allow no difference")
    rights.add_argument("--record", action="store_true", help="record Apache Kafka's replies anew")
    oracle = suites.add_parser("acl-oracle", help="Kafka's authorizer and ours decide the same random cases")
    oracle.add_argument("--cases", type=int, default=10_000)
    oracle.add_argument("--seed", type=int, default=1)
    json_schema = suites.add_parser("json-schema-oracle", help="JSON Schemas that we call compatible accept the same random documents")
    json_schema.add_argument("--cases", type=int, default=10_000)
    json_schema.add_argument("--seed", type=int, default=1)
    assignors = suites.add_parser("assignor-oracle", help="Kafka's assignors and ours assign the same random groups")
    assignors.add_argument("--cases", type=int, default=10_000)
    assignors.add_argument("--seed", type=int, default=1)
    avro = suites.add_parser("avro-oracle", help="Avro's Java library and ours judge the same random pairs of schemas")
    avro.add_argument("--cases", type=int, default=10_000)
    avro.add_argument("--seed", type=int, default=1)
    suite("oracles", "kafka-dump-log, kafka-metadata-shell and Apache Kafka itself over a broker's directory")
    suites.add_parser("log-interop", help="the log without a broker: kafka-dump-log reads what it wrote, and it opens a partition of Kafka's")
    dump = suite("dump-log", "Ottla's kafka-dump-log and Kafka's on the same files")
    dump.add_argument("--program", type=Path, help="what has the tool; default: the broker's binary")
    suite("inplace", "one directory, by turns Apache Kafka's and the broker's ($OTTLA_INPLACE=full: every variant)")
    clients = suite("clients", "stock clients x scenarios")
    clients.add_argument("--client", action="append", help="a client of scenarios.toml; default: all")
    clients.add_argument("--only", action="append", help="a scenario; default: all")
    foreign = suite("foreign", "the broker tests that clients ship ($OTTLA_FOREIGN=full: all)")
    foreign.add_argument("--client", action="append", help="one of foreign.toml; default: all")
    stock = suite("frameworks", "Streams, Connect and MirrorMaker ($OTTLA_FRAMEWORKS=full: all exactly once, Spring and Flink too)")
    stock.add_argument("--only", default="", help="a regular expression that names of parts match, such as flink-exactly-once")
    uses = suite("uses", "what UIs, exporters, operators, frameworks and probes do to a broker")
    uses.add_argument("--only", action="append", help="a case of compat-tests/uses; default: all")
    shares = suite("shares", "Java's share consumer, on one node and on three of which one is killed")
    shares.add_argument("--only", action="append", help="a case of Queues.java or QueueFaults.java in compat-tests/uses; default: all")
    controlled = suites.add_parser("controls", help="stock clients of three languages see each effect of the test controls")
    controlled.add_argument("--client", action="append", choices=["java", "librdkafka", "franz-go"], help="default: all")
    controlled.add_argument("--only", default="", help="a regular expression that names of cases match; default: all")
    resetting = suites.add_parser("resets", help="running producers and listeners of four libraries go on through resets")
    resetting.add_argument("--client", action="append", choices=["java", "librdkafka", "franz-go", "kafkajs"], help="default: all")
    resetting.add_argument("--only", default="", help="a regular expression that names of cases match; default: all")
    chaos = suites.add_parser("chaos", help="correct programs pass under `ottla run --chaos`, and planted bugs fail")
    chaos.add_argument("--seeds", type=int, default=100 if os.environ.get("OTTLA_TEST_SIZE") == "full" else 3,
                       help="how many seeds each correct program runs; default: 3, or 100 at full size")
    chaos.add_argument("--first-seed", type=int, default=1, help="default: 1")
    chaos.add_argument("--only", default="", metavar="REGEX", help="the programs whose names match; default: all")
    chaos.add_argument("--jobs", type=int, default=min(2 * (os.cpu_count() or 1), 16), help="concurrent runs; default: two per core, at most 16")
    services = suites.add_parser("chaos-clients", help="each client's correct service passes under chaos, and its double count fails")
    services.add_argument("--seeds", type=int, default=30, help="how many seeds each correct service runs; default: 30")
    services.add_argument("--first-seed", type=int, default=1, help="default: 1")
    services.add_argument("--only", default="", metavar="REGEX", help="such as correct/sarama or double-count; default: all")
    services.add_argument("--jobs", type=int, default=min(4 * (os.cpu_count() or 1), 16), help="concurrent runs; default: four per core, at most 16")
    suites.add_parser("chaos-client-bugs", help="confirms on Apache Kafka the client bugs because of which chaos leaves out a fault")
    races = suite("races", "measures which errors and outdated responses clients get just after a change")
    races.add_argument("--nodes", type=int, default=1, help="default: 1")
    races.add_argument("--rounds", type=int, default=20, help="samples of each case; default: 20")
    naive = suites.add_parser("verdicts", help="naive programs of eight clients get Apache Kafka's verdict under --strict")
    naive.add_argument("--only", default="", metavar="REGEX", help="the programs whose CLIENT/NAME matches; default: all")
    naive.add_argument("--record", action="store_true", help="instead: run on Apache Kafka, and add to its recorded counts")
    naive.add_argument("--jobs", type=int, default=4, help="concurrent runs on Ottla; default: 4")
    schemas = suites.add_parser("schema-registry", help="the schema registry by plain HTTP and with Confluent's client for Python")
    schemas.add_argument("--only", default="", help="a regular expression that names of cases, or `figures`, match; default: all")
    serializers = suites.add_parser("schema-clients", help="six clients of the schema registry read what each of them wrote")
    serializers.add_argument("--client", action="append", help="default: all",
                             choices=["confluent-python", "confluent-go", "confluent-node", "kafkajs", "franz-go", "console"])
    shown = suites.add_parser("examples", help="the programs of docs/examples, run as their READMEs say ($OTTLA_TEST_SIZE=full: those with a JVM too)")
    shown.add_argument("--only", action="append", help="a folder of docs/examples")
    watching = suites.add_parser("metrics", help="/metrics beside Apache Kafka's JMX exporter, and under Prometheus")
    watching.add_argument("--record", metavar="RULES", help="record Apache Kafka's series, with this rules file of the exporter")
    image = suites.add_parser("containers", help="the image: its contract, testcontainers, compose ($OTTLA_CONTAINERS=full: all)")
    image.add_argument("--only", default="", help="a regular expression that names of cases match; default: all")
    image.add_argument("--startup", type=int, nargs="?", const=100, metavar="RUNS",
                       help="instead: times from a start to the first record, beside Apache Kafka's (100 runs)")
    caseless = suites.add_parser("ignore-case", help="runs a command with TMPDIR on a file system that ignores case (needs root)")
    caseless.add_argument("command", nargs="+", metavar="-- COMMAND")
    portable = suites.add_parser("portable", help="under ignore-case: macOS's variant of src/os with stock clients, and topics that differ in case")
    portable.add_argument("--program", type=Path, help="a binary with the feature `portable`; default: it is built")
    portable.add_argument("--client", action="append", help="a client of scenarios.toml; default: all")
    arm64 = suites.add_parser("arm64", help="the binary for Linux on arm64 under qemu: a stock client, TLS, codecs, restarts, three nodes")
    arm64.add_argument("--program", type=Path, help="that binary; default: scripts/release builds it")
    on_windows = suites.add_parser("windows", help="ottla.exe under Wine: stock clients, crashes, open files, a cluster, the packages")
    on_windows.add_argument("--exe", type=Path, default=os.environ.get("OTTLA_WINDOWS_BIN") or None, metavar="PATH",
                            help="that binary (also $OTTLA_WINDOWS_BIN); default: scripts/release builds it")
    on_windows.add_argument("--only", default="", metavar="REGEX", help="the cases whose names match; default: all")
    in_wine = suites.add_parser("wine", help="runs a Windows program under Wine: a file, cmd, python.exe, node.exe or java.exe")
    in_wine.add_argument("command", nargs=argparse.PARSER, metavar="-- PROGRAM")
    built = suites.add_parser("dockerfile", help="the Dockerfile under podman: its image is that of scripts/image")
    built.add_argument("--from-source", action="store_true", help="compile in the build, instead of taking the binary under test")
    suites.add_parser("workflows", help="the workflows for GitHub under actionlint, and the steps of the action")
    gathered = suites.add_parser("release", help="a release is gathered, installed, and pushed to a registry on loopback")
    gathered.add_argument("--binaries", type=Path, metavar="DIR", help="has TARGET/ottla of scripts/release; default: stand-ins")
    tried = suites.add_parser("installed", help="built packages for this machine, also a Mac, serve a stock client")
    tried.add_argument("directory", type=Path, help="has the packages")
    tried.add_argument("--only", action="append", help="a scenario of librdkafka; default: all")
    helm = suites.add_parser("chart", help="the Helm chart: its refusals, and releases on a Kubernetes of the suite's own")
    helm.add_argument("--only", default="", help="a regular expression that names of cases on Kubernetes match; default: all")
    operated = suites.add_parser("strimzi", help="the image in pods as Strimzi's operator makes them, and the change from Kafka")
    operated.add_argument("--only", default="", help="a regular expression that names of cases match; from_kafka needs no Kubernetes")
    protobuf = suites.add_parser("protobuf-oracle", help="our Protobuf beside protoc and Python's runtime, on random pairs of schemas")
    protobuf.add_argument("--cases", type=int, default=1000)
    protobuf.add_argument("--seed", type=int, default=1)
    protobuf.add_argument("--program", type=Path, help="the example protobuf_oracle of ottla-schema; default: it is built")
    suite("crashes", "kill -9 under load ($OTTLA_KILLS times)")
    cluster = suite("cluster", "nodes of a cluster fail under load ($OTTLA_CLUSTER_HOURS long)")
    cluster.add_argument("--only", default="", help="a regular expression that names of faults match; default: all")
    bank = suite("transactions", "transactions of four libraries while clients and nodes fail ($OTTLA_ROUNDS times)")
    bank.add_argument("--only", default="", help="a regular expression that names of faults match; default: all")
    damaged = suites.add_parser("damage", help="up to two replicas of three are damaged: nothing is lost, and all become whole again")
    damaged.add_argument("--seed", type=int, default=int(os.environ.get("OTTLA_SEED", "1")))
    damaged.add_argument("--rounds", type=int, default=4)
    damaged.add_argument("--first", type=int, default=1, metavar="ROUND", help="the number of the first round")
    damaged.add_argument("--only", default="", help="a regular expression that names of cases match; `round` leaves out the fixed ones")
    damaged.add_argument("--tiered", action="store_true", help="with a tiered topic too")
    lost = suite("volumes", "volumes are unmounted, swapped or made read-only under running nodes; healthy ones raise no alarm")
    lost.add_argument("--only", default="", metavar="REGEX", help="the cases whose names match; default: all")
    lost.add_argument("--record", action="store_true", help="instead: run the rows on Apache Kafka, and store its results")
    tight = suites.add_parser("memory-limit", help="three nodes in small cgroups get the inputs that need the most memory, all at once")
    tight.add_argument("--only", default="", metavar="REGEX", help="the codecs whose names match; default: all")
    tight.add_argument("--without", default="", metavar="REGEX", help="leave out the inputs whose names match")
    tight.add_argument("--limit-mib", type=int, default=128, metavar="MIB", help="each node's limit; default: 128")
    soak = suites.add_parser("soak", help="three nodes under churn and restarts: checks every record, and samples memory, descriptors and disk")
    form = soak.add_mutually_exclusive_group()
    form.add_argument("--minutes", type=float, help="run this long, to find slow growth; default: a short, fixed amount of work")
    form.add_argument("--sizing", action="store_true", help="1,000 partitions, 500 clients and 20 MB/s within 128 MiB per node")
    suites.add_parser("upgrade", help="a cluster moves from each release to this build and back, under load ($OTTLA_UPGRADE=full: all of it)")
    moving = suite("live-move", "a running cluster of Apache Kafka becomes Ottla and goes back, as docs/migrate.md says")
    moving.add_argument("--only", action="append", metavar="CASE", help="default: under-kafka")
    moving.add_argument("--full", action="store_true", help="all cases")
    moving.add_argument("--seconds", type=float, default=3600, help="how long the case `soak` begins new rounds")
    balanced = suite("balance", "`ottla balance`: the copies that it plans, faults under load, throttles, permissions")
    balanced.add_argument("--only", action="append", metavar="CASE", help="copies, placement, lost-target, faults or permissions; default: all")
    balanced.add_argument("--full", action="store_true", help="on Ottla, and then on Apache Kafka")
    tiers = suite("tiered", "tiered storage: MinIO under three nodes that fail, a wrong store, and by turns with Apache Kafka")
    tiers.add_argument("--only", action="append", metavar="CASE", help="default: those without Apache Kafka")
    tiers.add_argument("--full", action="store_true", help="all cases")
    security = suites.add_parser("security", help="TLS, SASL and ACLs with stock clients and tools ($OTTLA_TEST_SIZE=full: Java 8, a mixed cluster)")
    security.add_argument("--against", "--target", dest="target", choices=["ottla", "kafka"], default="ottla", help="the broker under test")
    security.add_argument("--only", action="append", choices=["stores", "clients", "tools", "cluster", "strimzi", "secrets"], help="a part; default: all")
    kerberos = suite("kerberos", "GSSAPI with MIT's KDC: stock clients, tools, clusters ($OTTLA_TEST_SIZE=full: beside Apache Kafka)")
    kerberos.add_argument("--only", action="append", choices=["clients", "tickets", "tools", "manual", "cluster"], help="a part; default: all")
    examined = suites.add_parser("doctor", help="`ottla doctor`: its findings and exit codes for real faults, once on Apache Kafka")
    examined.add_argument("--only", action="extend", nargs="+", metavar="NAME", help="these cases; default: all")
    suites.add_parser("activity", help="the report of a failed `ottla run` shows what happened to the records")
    diagnosed = suites.add_parser("diagnoses", help="common mistakes, made with stock clients, get their diagnoses")
    diagnosed.add_argument("--only", action="extend", nargs="+", metavar="NAME", help="these cases; default: all")
    copied = suites.add_parser("copy", help="`ottla copy` from Apache Kafka: stock clients read the same from the source and the seed")
    copied.add_argument("--only", default="", metavar="REGEX", help="the cases whose names match, or with --figures the sizes; default: all")
    copied.add_argument("--figures", action="store_true", help="instead: measure the rate and memory for 100 MB and 1 GB")
    seeded = suites.add_parser("seed", help="declared topics, schemas and records: `ottla run`, resets, clusters, a kill during the start")
    seeded.add_argument("--figures", type=int, metavar="RECORDS", help="instead: measure the CPU time and memory to load that many records")
    seeded.add_argument("--partitions", type=int, default=3, help="with --figures; default: 3")
    suite("as-version", "`--as-version`: ApiVersions of each older release, stock clients, the tools, a cluster")
    older = suites.add_parser("older-kafka", help="real brokers of Apache Kafka 2.8 to 4.3 answer ApiVersions as recorded")
    older.add_argument("--record", action="store_true", help="record their answers anew, for scripts/generate")
    suites.add_parser("quotas", help="rates under quotas, beside Apache Kafka's: figures")
    suites.add_parser("tutorial", help="the sessions of the tutorial, README and other pages, with their output")
    browser = suites.add_parser("page", help="the page of --ui, in Chromium ($CHROMIUM names another than that on the PATH)")
    browser.add_argument("--only", metavar="PATTERN", help="the cases whose names match")
    browser.add_argument("--picture", action="store_true", help="write docs/ui.png, which README.md shows, instead")
    suites.add_parser("manual", help="the links of README.md and docs/, and the words of the users' pages")
    suites.add_parser("run", help="`ottla run`, `ottla cluster status` and `stop`, `ottla --version`")
    suites.add_parser("process", help="the binary as a process: start, stop, refusals, idle memory")
    suites.add_parser("scripts", help="the binary under the names of Kafka's scripts: links, storage, start and stop")
    suites.add_parser("recipes", help="the commands of docs/deploy.md, operate.md and security.md, and what people do next")
    suites.add_parser("ready", help="no error and no retry right after a start ($OTTLA_STARTS times); ten brokers side by side")
    suites.add_parser("fixtures", help="docs/recipes.md and the Python package's test controls, under pytest")
    packages = suites.add_parser("packages", help="the packages, installed and used as docs/tests.md says")
    packages.add_argument("--only", action="append", help="python, node, java, go, debian, run, binaries or cargo; default: all but cargo")
    spring = suites.add_parser("spring", help="Spring Boot and Quarkus, as docs/spring.md says")
    spring.add_argument("--only", action="append", default=[], help="boot, boot-3, embedded-kafka, times, quarkus or other-embedded; default: all")
    spring.add_argument("--rounds", type=int, default=1, help="how often `times` runs the class with each annotation")
    bench = suites.add_parser("bench", help="rates, latency and CPU beside Apache Kafka's, into docs/performance.md")
    bench_flags.add(bench)
    restart = suite("restart", "a directory with many partitions after kill -9: start, memory, idle CPU")
    restart.add_argument("--partitions", type=int, default=10_000)
    restart.add_argument("--gigabytes", type=float, default=10)
    restart.add_argument("--cold", action="store_true", help="drop the machine's page cache before the start after kill -9 (needs root)")
    fetch = suites.add_parser("fetch", help="fetch and build what the suites need")
    fetch.add_argument("--only", action="append", choices=["java", "python", "go", "node", "rust"], help="of this language; default: all")
    args = parser.parse_args()
    if args.suite == "bench":
        bench_flags.settle(bench, args)
        # The figures of a debug build say nothing about the product.
        os.environ["OTTLA_BIN"] = os.environ.get("OTTLA_BIN") or str(workspace.newest_binary(only_optimised=True))

    # Nodes find no cgroup there, so the memory limit of this machine does not change their budgets.
    os.environ.setdefault("OTTLA_TEST_CGROUP_ROOT", os.devnull)
    if args.suite in SUITES_WITH_RAISED_WAITS:
        os.environ.setdefault("OTTLA_TEST_WAIT_MS_MIN", str(RAISED_WAIT_MS))

    # Brokers and JVMs are ended by their context managers: a SIGTERM must unwind like Ctrl-C.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    cache.directory()
    if args.suite == "differential":
        from . import differential
        if args.document:
            return differential.write_document()
        if args.record:
            return differential.record(args.only, args.verbose)
        return differential.main(args.target, args.only, args.verbose, args.live, args.strict)
    if args.suite == "native":
        from . import native as compared
        from . import native_times
        if args.times:
            return native_times.main(args.target or "ottla", args.program)
        return compared.main(args.target, args.only, args.tool, args.program, args.verbose)
    if args.suite == "consoles":
        from . import consoles as processes
        return processes.main(args.target, args.program)
    if args.suite == "replies":
        from . import replies
        return replies.main(args.target, args.only, args.record, args.verbose, args.strict)
    if args.suite == "rights":
        from . import rights as by_api
        return by_api.main(args.target, args.only, args.record, args.strict)
    if args.suite == "acl-oracle":
        from . import acl_oracle
        return acl_oracle.main(args.cases, args.seed)
    if args.suite == "json-schema-oracle":
        from . import json_schema_oracle
        return json_schema_oracle.main(args.cases, args.seed)
    if args.suite == "assignor-oracle":
        from . import assignor_oracle
        return assignor_oracle.main(args.cases, args.seed)
    if args.suite == "avro-oracle":
        from . import avro_oracle
        return avro_oracle.main(args.cases, args.seed)
    if args.suite == "oracles":
        from . import oracles
        return oracles.main(args.target)
    if args.suite == "log-interop":
        from . import log_interop
        return log_interop.main()
    if args.suite == "dump-log":
        from . import dump_log
        return dump_log.main(args.target, args.program)
    if args.suite == "inplace":
        from . import inplace
        return inplace.main(args.target)
    if args.suite == "clients":
        from . import clients
        return clients.main(args.target, args.client, args.only)
    if args.suite == "foreign":
        from . import foreign
        return foreign.main(args.target, args.client)
    if args.suite == "frameworks":
        from . import frameworks
        return frameworks.main(args.target, args.only)
    if args.suite == "uses":
        from . import uses
        return uses.main(args.target, args.only)
    if args.suite == "shares":
        from . import shares as queues
        return queues.main(args.target, args.only)
    if args.suite == "controls":
        from . import controls
        return controls.main(args.client, args.only)
    if args.suite == "resets":
        from . import resets
        return resets.main(args.client, args.only)
    if args.suite == "chaos-clients":
        from . import chaos_clients
        return chaos_clients.main(range(args.first_seed, args.first_seed + args.seeds), args.only, args.jobs)
    if args.suite == "chaos-client-bugs":
        from . import chaos_client_bugs
        return chaos_client_bugs.main()
    if args.suite == "chaos":
        from . import chaos
        return chaos.main(range(args.first_seed, args.first_seed + args.seeds), args.only, args.jobs)
    if args.suite == "verdicts":
        from . import verdicts
        return verdicts.record(args.only) if args.record else verdicts.main(args.only, args.jobs)
    if args.suite == "schema-registry":
        from . import schema_registry
        return schema_registry.main(args.only)
    if args.suite == "races":
        from .races import measure
        return measure.main(args.target, args.nodes, args.rounds)
    if args.suite == "schema-clients":
        from .schema_registry import languages
        return languages.main(args.client)
    if args.suite == "examples":
        from . import examples
        return examples.main(args.only)
    if args.suite == "metrics":
        from . import metrics
        return metrics.record(args.record) if args.record else metrics.main()
    if args.suite == "containers":
        from . import containers
        return containers.main(args.only, args.startup)
    if args.suite == "ignore-case":
        from . import caseless
        return caseless.run(args.command)
    if args.suite == "portable":
        from . import portable
        return portable.main(args.program, args.client)
    if args.suite == "arm64":
        from . import arm64
        return arm64.main(args.program)
    if args.suite == "windows":
        from . import windows
        return windows.main(args.exe, args.only)
    if args.suite == "wine":
        from .windows import wine
        return wine.main(args.command[1:] if args.command[0] == "--" else args.command)
    if args.suite == "dockerfile":
        from . import dockerfile
        return dockerfile.main(args.from_source)
    if args.suite == "workflows":
        from . import workflows
        return workflows.main()
    if args.suite == "release":
        from . import release
        return release.main(args.binaries)
    if args.suite == "installed":
        from . import installed
        return installed.main(args.directory, args.only)
    if args.suite == "strimzi":
        from . import strimzi
        return strimzi.main(args.only)
    if args.suite == "chart":
        from . import chart
        return chart.main(args.only)
    if args.suite == "protobuf-oracle":
        from . import protobuf_oracle
        return protobuf_oracle.main(args.cases, args.seed, args.program)
    if args.suite == "crashes":
        from . import crashes
        return crashes.main(args.target)
    if args.suite == "cluster":
        from . import cluster
        return cluster.main(args.target, args.only)
    if args.suite == "transactions":
        from . import transactions
        return transactions.main(args.target, args.only)
    if args.suite == "damage":
        from . import damage
        return damage.main(args.seed, args.first, args.rounds, args.only, args.tiered)
    if args.suite == "volumes":
        from . import volumes
        return volumes.main(args.target, args.only, args.record)
    if args.suite == "memory-limit":
        from . import memory_limit
        return memory_limit.main(args.only, args.without, args.limit_mib)
    if args.suite == "soak":
        from .soak import suite as soaking
        return soaking.main(args.minutes, args.sizing)
    if args.suite == "upgrade":
        from . import upgrade
        return upgrade.main()
    if args.suite == "live-move":
        from . import live_move
        return live_move.main(args.target, args.only, args.full, args.seconds)
    if args.suite == "balance":
        from . import balance
        return balance.main(args.target, args.only, args.full)
    if args.suite == "tiered":
        from . import tiered
        return tiered.main(args.target, args.only, args.full)
    if args.suite == "security":
        from .secured import suite as secured
        return secured.main(args.target, args.only)
    if args.suite == "kerberos":
        from .kerberos import suite as in_realm
        return in_realm.main(args.target, args.only)
    if args.suite == "doctor":
        from . import doctor
        return doctor.main(args.only)
    if args.suite == "activity":
        from . import activity
        return activity.main()
    if args.suite == "diagnoses":
        from . import diagnoses
        return diagnoses.main(args.only)
    if args.suite == "copy":
        from . import copying
        return copying.main(args.only, args.figures)
    if args.suite == "seed":
        from . import seed, seed_figures
        return seed_figures.main(args.figures, args.partitions) if args.figures else seed.main()
    if args.suite == "as-version":
        from . import as_version
        return as_version.main(args.target)
    if args.suite == "older-kafka":
        from . import older_kafka
        return older_kafka.main(args.record)
    if args.suite == "quotas":
        from . import quotas
        return quotas.main()
    if args.suite == "tutorial":
        from . import tutorial
        return tutorial.main()
    if args.suite == "page":
        from . import page
        return page.main(args.only, cache.ROOT / "docs" / "ui.png" if args.picture else None)
    if args.suite == "manual":
        from . import manual
        return manual.main()
    if args.suite == "run":
        from . import run
        return run.main()
    if args.suite == "process":
        from . import process
        return process.main()
    if args.suite == "scripts":
        from . import scripts
        return scripts.main()
    if args.suite == "recipes":
        from . import recipes
        return recipes.main()
    if args.suite == "ready":
        from . import ready
        return ready.main()
    if args.suite == "fixtures":
        from . import fixtures
        return fixtures.main()
    if args.suite == "packages":
        from . import packages
        return packages.main(args.only)
    if args.suite == "spring":
        from . import spring
        return spring.main(args.only, args.rounds)
    if args.suite == "bench":
        return bench_flags.run(args)
    if args.suite == "restart":
        from . import restart
        return restart.main(args.target, args.partitions, args.gigabytes, args.cold)
    if args.suite == "fetch":
        from . import clients
        from .secured import suite as secured
        from .verdicts import programs
        if not args.only:
            secured.fetch()
            cache.kafka_jars(cache.FORMER_KAFKA)
        programs.fetch(args.only or list(clients.LANGUAGES))
        return clients.fetch(args.only or list(clients.LANGUAGES))


sys.exit(main())
