"""python3 -m compat SUITE [--target ottla|kafka] …: what scripts/compat runs."""

import argparse
import os
import signal
import sys
from pathlib import Path

from . import cache, workspace
from .benchmarks import flags as bench_flags
from .runner import commands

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
    differential.add_argument("--live", action="store_true", help="compare with an Apache Kafka that runs beside")
    differential.add_argument("--record", action="store_true", help="record Apache Kafka's answers")
    differential.add_argument("--document", action="store_true", help="write compat-tests/differential/README.md")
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
    replies.add_argument("--strict", action="store_true", help="run Ottla with --strict, on the files in which that removes a difference")
    replies.add_argument("--verbose", action="store_true", help="print every reply")
    rights = suite("rights", "every API, asked by principals with one right each; replies compared with Apache Kafka's")
    rights.add_argument("--only", default="", help="a regular expression that titles of cases match; default: all")
    rights.add_argument("--record", action="store_true", help="record Apache Kafka's replies anew")
    oracle = suites.add_parser("acl-oracle", help="Kafka's authorizer and ours decide the same random cases")
    oracle.add_argument("--cases", type=int, default=10_000)
    oracle.add_argument("--seed", type=int, default=1)
    assignors = suites.add_parser("assignor-oracle", help="Kafka's assignors and ours assign the same random groups")
    assignors.add_argument("--cases", type=int, default=10_000)
    assignors.add_argument("--seed", type=int, default=1)
    suite("oracles", "kafka-dump-log, kafka-metadata-shell and Apache Kafka itself over a broker's directory")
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
    watching = suites.add_parser("metrics", help="/metrics beside Apache Kafka's JMX exporter, and under Prometheus")
    watching.add_argument("--record", metavar="RULES", help="record Apache Kafka's series, with this rules file of the exporter")
    image = suites.add_parser("containers", help="the image: its contract, testcontainers, compose ($OTTLA_CONTAINERS=full: all)")
    image.add_argument("--only", default="", help="a regular expression that names of cases match; default: all")
    image.add_argument("--startup", type=int, nargs="?", const=100, metavar="RUNS",
                       help="instead: times from a start to the first record, beside Apache Kafka's (100 runs)")
    suite("crashes", "kill -9 under load ($OTTLA_KILLS times)")
    cluster = suite("cluster", "nodes of a cluster fail under load ($OTTLA_CLUSTER_HOURS long)")
    cluster.add_argument("--only", default="", help="a regular expression that names of faults match; default: all")
    bank = suite("transactions", "transactions of four libraries while clients and nodes fail ($OTTLA_ROUNDS times)")
    bank.add_argument("--only", default="", help="a regular expression that names of faults match; default: all")
    bank.add_argument("--restarts", action="store_true", help="instead, count how often copiers on librdkafka hang after restarts")
    suites.add_parser("upgrade", help="a cluster moves from the last release to this build and back, under load ($OTTLA_UPGRADE=full: every node)")
    security = suites.add_parser("security", help="TLS, SASL and ACLs with stock clients and tools ($OTTLA_TEST_SIZE=full: Java 8, a mixed cluster)")
    security.add_argument("--against", "--target", dest="target", choices=["ottla", "kafka"], default="ottla", help="the broker under test")
    security.add_argument("--only", action="append", choices=["stores", "clients", "tools", "cluster", "strimzi", "secrets"], help="a part; default: all")
    suites.add_parser("quotas", help="rates under quotas, beside Apache Kafka's: figures")
    suites.add_parser("process", help="the binary as a process: start, stop, refusals, idle memory")
    suites.add_parser("scripts", help="the binary under the names of Kafka's scripts: links, storage, start and stop")
    suites.add_parser("ready", help="no error and no retry right after a start ($OTTLA_STARTS times); ten brokers side by side")
    packages = suites.add_parser("packages", help="the packages, installed and used as docs/test/frameworks.md says")
    packages.add_argument("--only", action="append", help="python, node, java, go, debian, run, binaries or cargo; default: all but cargo")
    bench = suites.add_parser("bench", help="rates, latency and CPU beside Apache Kafka's, into docs/start/performance.md")
    bench_flags.add(bench)
    restart = suite("restart", "a directory with many partitions after kill -9: start, memory, idle CPU")
    restart.add_argument("--partitions", type=int, default=10_000)
    restart.add_argument("--gigabytes", type=float, default=10)
    restart.add_argument("--cold", action="store_true", help="drop the machine's page cache before the start after kill -9 (needs root)")
    fetch = suites.add_parser("fetch", help="fetch and build what the suites need")
    fetch.add_argument("--only", action="append", choices=["java", "python", "go", "node", "rust"], help="of this language; default: all")
    discovered = commands.add_all(suites.add_parser)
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
    if args.suite in discovered:
        return commands.start(discovered[args.suite], args, sys.argv[2:])
    if args.suite == "differential":
        from . import differential
        if args.document:
            return differential.write_document()
        if args.record:
            return differential.record(args.only, args.verbose)
        return differential.main(args.target, args.only, args.verbose, args.live)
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
        return by_api.main(args.target, args.only, args.record)
    if args.suite == "acl-oracle":
        from . import acl_oracle
        return acl_oracle.main(args.cases, args.seed)
    if args.suite == "assignor-oracle":
        from . import assignor_oracle
        return assignor_oracle.main(args.cases, args.seed)
    if args.suite == "oracles":
        from . import oracles
        return oracles.main(args.target)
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
    if args.suite == "metrics":
        from . import metrics
        return metrics.record(args.record) if args.record else metrics.main()
    if args.suite == "containers":
        from . import containers
        return containers.main(args.only, args.startup)
    if args.suite == "crashes":
        from . import crashes
        return crashes.main(args.target)
    if args.suite == "cluster":
        from . import cluster
        return cluster.main(args.target, args.only)
    if args.suite == "transactions" and args.restarts:
        from .transactions import restarts
        return restarts.main(args.target)
    if args.suite == "transactions":
        from . import transactions
        return transactions.main(args.target, args.only)
    if args.suite == "upgrade":
        from . import upgrade
        return upgrade.main()
    if args.suite == "security":
        from .secured import suite as secured
        return secured.main(args.target, args.only)
    if args.suite == "quotas":
        from . import quotas
        return quotas.main()
    if args.suite == "process":
        from . import process
        return process.main()
    if args.suite == "scripts":
        from . import scripts
        return scripts.main()
    if args.suite == "ready":
        from . import ready
        return ready.main()
    if args.suite == "packages":
        from . import packages
        return packages.main(args.only)
    if args.suite == "bench":
        return bench_flags.run(args)
    if args.suite == "restart":
        from . import restart
        return restart.main(args.target, args.partitions, args.gigabytes, args.cold)
    if args.suite == "fetch":
        from . import clients
        from .secured import suite as secured
        from .suites.verdicts import programs
        if not args.only:
            secured.fetch()
            cache.kafka_jars(cache.FORMER_KAFKA)
        programs.fetch(args.only or list(clients.LANGUAGES))
        return clients.fetch(args.only or list(clients.LANGUAGES))


sys.exit(main())
