"""The command line of scripts/bench. Every suite loads this module, so it imports a benchmark only to run it."""

import argparse
import atexit
import os
import re
import shlex
import shutil
import tempfile
from pathlib import Path

FULL_SPEED = ["write", "write-tls", "read", "read-tls", "commits", "transactions", "shares"]
STREAMS = [*"12345", "cluster", "silent", "silent-10", "silent-2000"]
KEYS = [*FULL_SPEED, "write-cluster", "write-disk", "clients", "replay", *STREAMS]
DEFAULT_SECONDS = 2.0
COUNTED = ["startup", "small", "large", "commit", "partitions", "idle", "replicated"]
OTHER_BENCHMARKS = {
    "start": "process start to first record, idle memory and size",
    "tiered": "tiered storage, into docs/dev/benchmarks-tiered.md",
    "slow-store": "reading old data from an S3 that takes 75 ms a request; writes no page",
    "floor": "CPU time of a light stream, beside a server that only makes its system calls; writes no page",
    "first-read": "the first read of old data after a start, beside the second; writes no page",
    "partitions": "idle cost, failover and restart of three nodes with 10,000 partitions; writes no page",
    "controllers": "elections of three controllers with 1,000,000 partitions and 100 simulated brokers; writes no page",
    "scrape": "CPU time of a scrape of /metrics with 1,000 and 10,000 group partitions; writes no page",
    "sizing": "memory, open files and restart time by segments, connections and committed offsets; writes no page",
}


def add(parser: argparse.ArgumentParser) -> None:
    flag = parser.add_argument
    flag("--stream", action="append", default=[], choices=KEYS, help="this case alone, without the pages")
    flag("--all", action="store_true", help="all cases; default: those of docs/start/performance.md")
    flag("--render", action="store_true", help="write the pages from this binary's kept results, without measuring")
    flag("--rounds", type=int, default=5, help="turns of each broker")
    flag("--seconds", type=float, default=DEFAULT_SECONDS, help="length of a stream's round; others grow with it")
    flag("--scale", type=float, default=1.0, help="multiplies sizes, rates, times, clients and partitions")
    flag("--against", action="append", metavar="BINARY", help="another build, to compare with instead of Apache Kafka")
    flag("--count", nargs="*", choices=COUNTED, help="instructions, allocations, cache lines; default: all cases")
    rows = "every API and interface at two sizes, worst first; or the rows that match a regular expression"
    flag("--survey", nargs="*", type=row_pattern, metavar="ROW", help=rows)
    flag("--seed", type=int, help="with --survey: the seed of its inputs; default: 1")
    flag("--profiles", type=Path, metavar="DIR", help="with --count: keep the counts by function there")
    flag("--diagnoses", action="store_true", help="Ottla with diagnoses, beside the same build without them")
    flag("--only-ottla", action="store_true", help="without Apache Kafka, and without the pages")
    flag("--perf", type=Path, metavar="FILE", help="`perf record` of Ottla in a case's rounds; FILE.CASE for several")
    flag("--no-document", action="store_true", help="write neither a page of docs/ nor the figures of README.md")
    for name, what in OTHER_BENCHMARKS.items():
        flag(f"--{name}", action="store_true", help=what)
    flag("--runs", type=int, default=20, help="with --start: starts for each client; default: 20")
    flag("--kafka-runs", type=int, help="with --start: fewer of them for Apache Kafka; default: 3")


def row_pattern(text: str) -> re.Pattern[str]:
    try:
        return re.compile(text, re.IGNORECASE)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"{text!r} is no regular expression: {error}") from error


def settle(parser: argparse.ArgumentParser, args: argparse.Namespace) -> None:
    """Rejects invalid combinations."""
    for flag, value in (("--rounds", args.rounds), ("--seconds", args.seconds), ("--scale", args.scale)):
        if not value > 0:
            parser.error(f"{flag} {value} must be more than 0")
    choices = [name for name in (*OTHER_BENCHMARKS, "stream") if getattr(args, name.replace("-", "_"))]
    if args.survey is None and args.seed is not None:
        parser.error("--seed needs --survey")
    if args.survey is not None and (choices or args.all or args.render or args.perf or args.count is not None):
        parser.error("--survey does not go with another benchmark, --all, --render, --stream or --perf")
    if (args.all or args.render) and (choices or args.count is not None):
        parser.error("--all and --render do not go with another benchmark or a choice of cases")
    if args.count is not None:
        for name in (*OTHER_BENCHMARKS, "stream", "perf", "diagnoses"):
            if getattr(args, name.replace("-", "_")):
                parser.error(f"--count does not go with --{name}")
        return
    if args.profiles:
        parser.error("--profiles needs --count")
    # Only --count compares with several builds.
    args.against = args.against[-1] if args.against else None
    if args.diagnoses:
        if args.against:
            parser.error("--diagnoses does not go with --against")
        args.against = without_diagnoses()
    is_alone = args.start or args.tiered or args.slow_store
    if is_alone and args.against:
        parser.error("--against does not go with --start, --tiered or --slow-store")
    if (is_alone or args.first_read) and (args.stream or args.only_ottla or args.perf):
        parser.error("--stream, --only-ottla and --perf do not go with --start, --tiered, --slow-store or --first-read")
    if (args.partitions or args.controllers) and (is_alone or args.first_read or args.stream or args.perf):
        parser.error("--partitions and --controllers do not go with another benchmark, --stream or --perf")
    if args.controllers and (args.partitions or args.against):
        parser.error("--controllers does not go with --partitions or --against")
    others = (is_alone, args.first_read, args.partitions, args.controllers, args.stream, args.perf, args.against)
    if args.sizing and any(others):
        parser.error("--sizing does not go with another benchmark, --stream, --perf or --against")
    if args.scrape and (len(choices) > 1 or args.perf or args.against):
        parser.error("--scrape does not go with another benchmark, --stream, --perf or --against")
    if args.floor and (len(choices) > 1 or args.perf):
        parser.error("--floor does not go with another benchmark, --stream or --perf")
    if args.only_ottla and args.against:
        parser.error("--only-ottla does not go with --against")


def without_diagnoses() -> str:
    """Enables diagnoses for all nodes, and returns a wrapper that disables them. Metrics are on in both cases."""
    from compat import nodes

    os.environ.update(OTTLA_DIAGNOSES="1", OTTLA_ADMIN_LISTENER="0")
    script = Path(tempfile.mkdtemp(prefix="ottla-bench-"), "ottla")
    atexit.register(shutil.rmtree, script.parent)
    script.write_text(f'#!/bin/sh\nOTTLA_DIAGNOSES=0 exec {shlex.quote(str(nodes.ottla_binary()))} "$@"\n')
    script.chmod(0o755)
    return str(script)


def measures_for_a_page(args: argparse.Namespace) -> bool:
    if args.no_document or args.render or args.count is not None or args.survey is not None:
        return False
    if args.start or args.tiered:
        return True
    is_other = any(getattr(args, name.replace("-", "_")) for name in OTHER_BENCHMARKS)
    return args.scale == 1 and not (is_other or args.stream or args.against or args.only_ottla or args.perf)


def run(args: argparse.Namespace) -> int:
    document = not args.no_document
    if measures_for_a_page(args):
        from . import quiet

        quiet.wait()
    if args.count is not None:
        from .counting import table

        binaries = [Path(name) for name in (os.environ["OTTLA_BIN"], *(args.against or []))]
        return table.main(args.count, binaries, args.rounds, args.scale, args.profiles)
    if args.first_read:
        from . import first_read

        return first_read.main(args.rounds, args.scale, args.against)
    if args.start:
        from compat import bench_start

        return bench_start.main(args.runs, min(args.runs, 3) if args.kafka_runs is None else args.kafka_runs, document)
    if args.tiered:
        from . import tiered

        return tiered.main(args.rounds, args.scale, document)
    if args.slow_store:
        from . import slow_store

        return slow_store.main(args.rounds, args.scale)
    if args.scrape:
        from . import scrape

        return scrape.main(args.rounds, args.scale)
    if args.sizing:
        from . import sizing

        return sizing.main(args.scale)
    if args.controllers:
        from . import controllers

        return controllers.main(args.rounds, args.scale)
    from . import rounds
    from . import table as bench_table

    options = rounds.Options(args.rounds, args.seconds, args.scale, args.against, args.only_ottla, args.perf)
    if args.survey is not None:
        from .survey import run as survey

        return survey.main(args.survey, 1 if args.seed is None else args.seed, options)
    if args.floor:
        from . import light_stream

        return light_stream.main(options)
    if args.partitions:
        from . import partitions

        return partitions.main(options)
    if args.render:
        return bench_table.render(options, document)
    return bench_table.main(KEYS if args.all else args.stream, options, document and not args.stream)
