"""Turns results into tables, the chart and README's highlights. The last two use only rows without a mark."""

import statistics

from compat import bench_pages

from . import rules
from .chart import Chart
from .results import FLOOR, KAFKA, OTTLA, Result
from .rules import ABOUT_THE_SAME, CPU, MACHINE_CPU, P50, P99, RATE

# The cases of a plain run, and their figures in docs/start/performance.md. A row stays there even if it is marked.
HEADLINE = {
    "1": [P50, P99, CPU],
    "3": [P99, CPU],
    "5": [CPU],
    "cluster": [P99, CPU],
    "write": [CPU],
    "write-tls": [CPU],
    "read": [CPU, MACHINE_CPU],
    "read-tls": [CPU],
    "commits": [CPU],
    "write-disk": [RATE],
}
CPU_HIGHLIGHTS = {
    "for light streams through one node": ["1", "3", "5"],
    "for a replicated stream": ["cluster"],
    "for bulk writes": ["write"],
    "for bulk reads": ["read"],
}
AT_THE_FLOOR = "both at the kernel's floor"


def publish(results: list[Result]) -> None:
    headline = [result for result in results if result.key in HEADLINE]
    if not headline:
        raise SystemExit("No page was written, because none of the cases of a plain run has been measured.")
    opening = bench_pages.table(header(results[0]), [row for it in headline for row in rows(it, HEADLINE[it.key])])
    if missing := [f"`{key}`" for key in HEADLINE if all(result.key != key for result in headline)]:
        opening += f"\nThese cases were not measured: {', '.join(missing)}.\n"
    bars = {result.title.replace("`", ""): result for result in sound(headline, CPU)}
    within_noise = {title for title, result in bars.items() if result.is_within_noise(CPU)}
    chart = Chart({title: result.ratio(CPU) for title, result in bars.items()}, within_noise)
    bench_pages.write_cases(f"{opening}\n{circumstances(headline)}", details(results), highlights(headline), chart)


def sound(results: list[Result], figure: str) -> list[Result]:
    return [result for result in results if figure in result.units and not result.marks(figure)]


def header(result: Result) -> bench_pages.Row:
    return ["case", "figure", *result.sides(), *(f"{OTTLA} ÷ {other}" for other in result.sides()[1:]), "mark"]


def rows(result: Result, figures: list[str]) -> list[bench_pages.Row]:
    made = []
    for at, figure in enumerate(figures):
        marks = result.marks(figure)
        values = [bench_pages.spread(result.values(side, figure)) for side in result.sides()]
        ratios = [comparison(result, figure, other) for other in result.sides()[1:]]
        shown = [f"({ratio})" if marks else ratio for ratio in ratios]
        made.append(["" if at else result.title, f"{figure}, {result.units[figure]}", *values, *shown, marks])
    return made


def comparison(result: Result, figure: str, other: str) -> str:
    text = ABOUT_THE_SAME if result.is_within_noise(figure, other) else bench_pages.ratio(result.ratio(figure, other))
    return f"{text}, {AT_THE_FLOOR}" if figure == CPU and result.are_all_at_floor() else text


def table(results: list[Result]) -> str:
    return bench_pages.table(header(results[0]), [row for each in results for row in rows(each, list(each.units))])


def details(results: list[Result]) -> str:
    """Returns all figures, and the measurements on which their marks are based."""
    names = ["case", "broker", "rounds", "broker, cores", "JIT compiler, cores", "Java clients, cores", "machine busy"]
    usage = [usage_row(result, side) for result in results for side in result.sides()]
    floors = [
        f"The floor of `{result.key}` is {bench_pages.spread(values)} {result.units[CPU]}.\n"
        for result in results
        if (values := result.values(FLOOR, CPU))
    ]
    usage_table = bench_pages.table([*names, "disk busy", "warm-up, s"], usage)
    return "\n".join([table(results), "".join(floors) + circumstances(results), usage_table])


def usage_row(result: Result, side: str) -> bench_pages.Row:
    rounds = result.rounds[side]
    usage = rules.median_usage(rounds)
    disk = [each.disk_busy for each in rounds if each.disk_busy is not None]
    return [
        f"`{result.key}`" if side == OTTLA else "",
        side,
        str(len(rounds)),
        f"{usage.broker_cores:.2f}",
        f"{usage.compiler_cores:.2f}" if side == KAFKA else "",
        f"{usage.client_cores:.2f}",
        f"{usage.machine_busy * 100:.0f} %",
        f"{statistics.median(disk) * 100:.0f} %" if disk else "",
        f"{result.warming_seconds:.0f}" if side == KAFKA else "",
    ]


def circumstances(results: list[Result]) -> str:
    runs: dict[str, list[str]] = {}
    for result in results:
        runs.setdefault(result.circumstances, []).append(f"`{result.key}`")
    lines = [run + (f" Cases: {', '.join(keys)}." if len(runs) > 1 else "") for run, keys in runs.items()]
    lines.append(f"The machine's host took up to {max(each.stolen_percent for each in results):.0f} % of its time.")
    for result in results:
        for side, rounds in result.rounds.items():
            lines += [f"{side} negotiated {each.cipher}." for each in rounds if each.cipher]
    return "".join(f"{line}\n" for line in dict.fromkeys(lines))


def highlights(results: list[Result]) -> str:
    shares, ties = [], []
    for what, keys in CPU_HIGHLIGHTS.items():
        found = [result for result in sound(results, CPU) if result.key in keys]
        if found and all(result.are_all_at_floor() for result in found):
            what += f" ({AT_THE_FLOOR})"
        if not all(result.is_within_noise(CPU) for result in found):
            percents = [round(result.ratio(CPU) * 100) for result in found]
            shares.append((" to ".join(map(str, sorted({min(percents), max(percents)}))) + " %", what))
        elif found:
            ties.append((ABOUT_THE_SAME, what))
    text = ""
    if shares or ties:
        (share, what), *others = shares + ties
        claim = f"{share} of a warm Kafka's CPU time" if shares else f"{share} CPU time as a warm Kafka"
        rest = "".join(f", {share} {what}" for share, what in others)
        text += f"- **Needs {claim}** {what}{rest} ([measured](docs/start/performance.md)).\n"
    for result in sound(results, RATE):
        if result.key == "write-disk":
            ours, kafkas = (f"{result.median(side, RATE):,.0f} MB/s" for side in (OTTLA, KAFKA))
            kafkas = ABOUT_THE_SAME if result.is_within_noise(RATE) else kafkas
            text += f"- **Writes {ours}**, limited by the disk. Kafka writes {kafkas}.\n"
    return text
