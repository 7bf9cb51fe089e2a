"""Runs the cases of scripts/bench. The measured values never affect the exit code."""

import os
import time
from pathlib import Path

from compat import bench, bench_pages, cache

from . import contention as bench_contention
from . import disk, full_speed, report, rounds
from . import results as bench_results
from . import streams as bench_streams
from .results import FLOOR, KAFKA, OTTLA, Result
from .rounds import Case, Options
from .rules import CPU, FLOOR_RATIO_MAX

# The ratio of CPU time per record between a consumer with many idle partitions and one with few.
SILENT_RATIO_GOAL = 1.5


def cases(options: Options) -> list[Case]:
    """The streams come first, because large writes can keep a virtual disk's host busy after they end."""
    streams, contention = bench_streams.cases(options.scale), bench_contention.cases(options.scale)
    return [*streams, *full_speed.cases(), *contention, disk.case(options)]


def main(keys: list[str], options: Options, document: bool) -> int:
    """Runs the cases in `keys`, or the headline cases if it is empty. A lost record ends the run with an error."""
    wanted = {*(keys or report.HEADLINE), *(["silent-10", "silent-2000"] if "silent" in keys else [])}
    chosen = [case for case in cases(options) if case.key in wanted]
    if disk.KEY in wanted:
        disk.check_space(options)
    folder, begin, results = results_folder(options), time.monotonic(), []
    circumstances = (
        f"Measured by `scripts/bench --rounds {options.rounds} --seconds {options.seconds:g}` on {bench.machine()};"
        f" load of the machine before the run {os.getloadavg()[0]:.1f}"
        + (f"; **sizes × {options.scale}: not a valid run**." if options.scale != 1 else ".")
    )

    def keep(result: Result) -> None:
        result.circumstances, result.stolen_percent = circumstances, bench.stolen_percent()
        bench_results.save(folder, result)
        results.append(result)
        print(report.table([result]), flush=True)

    print(f"The results are kept in {folder}", flush=True)
    bench.allow_all_files()
    rounds.measure(chosen, options, keep)
    print(f"Every record is accounted for. The run took {(time.monotonic() - begin) / 60:.0f} min.\n")
    print(report.details(results), *goals(chosen, results), sep="\n")
    if document:
        publish(bench_results.load(folder, [case.key for case in cases(options)]), options)
    return 0


def render(options: Options, document: bool) -> int:
    folder = results_folder(options)
    if not (results := bench_results.load(folder, [case.key for case in cases(options)])):
        raise SystemExit(f"{folder} has no results. Use the same OTTLA_BIN and flags as for the measurement.")
    print(report.details(results), *goals(cases(options), results), sep="\n")
    if document:
        publish(results, options)
    return 0


def results_folder(options: Options) -> Path:
    """Runs share a folder only if their results may appear in one table."""
    brokers = [binary or cache.COMPAT / "kafka" / "pom.xml" for _, binary in options.sides()]
    return cache.directory() / "bench-results" / cache.digest(*brokers, f"{options.scale:g} {bool(options.perf)}")


def publish(results: list[Result], options: Options) -> None:
    if not (options.against or options.only_ottla or options.perf) and options.scale == 1:
        report.publish(results)


def goals(chosen: list[Case], results: list[Result]) -> list[str]:
    """Compares the results with the project's goals."""

    def line(key: str, figure: str, reached: float, goal: float, marks: str) -> str:
        verdict = "marked" if marks else "met" if reached <= goal else "MISSED"
        return f"{key:<13} {figure:<22} {bench_pages.ratio(reached):>6}   {verdict:<6}   goal: at most {goal:.2f}"

    by_key = {case.key: case for case in chosen}
    lines = [
        line(result.key, f"{figure} ÷ Kafka's", result.ratio(figure), goal, result.marks(figure))
        for result in results
        for figure, goal in by_key[result.key].goals.items()
        if KAFKA in result.rounds
    ]
    lines += [
        line(result.key, f"{CPU} ÷ the floor's", result.ratio(CPU, FLOOR), FLOOR_RATIO_MAX, result.marks(CPU))
        for result in results
        if by_key[result.key].aims_at_floor and FLOOR in result.rounds
    ]
    silent = [result.median(OTTLA, CPU) for result in results if result.key.startswith("silent")]
    if len(silent) == 2:
        lines.append(line("silent", "CPU with many ÷ few", silent[1] / silent[0], SILENT_RATIO_GOAL, ""))
    return lines
