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
# Each is one line of README: the load in a newcomer's words, and the cases that measure it.
CPU_HIGHLIGHTS = {
    "for up to 2,000 records a second on one node": ["1", "3", "5"],
    "for 2,000 records a second, replicated on three nodes": ["cluster"],
    "for writes at full speed": ["write"],
    "for reads at full speed": ["read"],
}
AT_THE_FLOOR = "both at the kernel's floor"
MARKS_EXPLAINED = "A row with a [mark](../dev/benchmarks.md#marks) does not compare like with like."


def publish(results: list[Result]) -> None:
    headline = [result for result in results if result.key in HEADLINE]
    if not headline:
        raise SystemExit("No page was written, because none of the cases of a plain run has been measured.")
    shown = [row for result in headline for row in rows(result, HEADLINE[result.key])]
    opening = table_of_rows(header(results[0]), shown)
    if has_marks(shown):
        opening += f"\n{MARKS_EXPLAINED}\n"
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
    return table_of_rows(header(results[0]), [row for each in results for row in rows(each, list(each.units))])


def table_of_rows(names: bench_pages.Row, body: list[bench_pages.Row]) -> str:
    """The last column has the marks. It is left out if it would be empty."""
    if has_marks(body):
        return bench_pages.table(names, body)
    return bench_pages.table(names[:-1], [row[:-1] for row in body])


def has_marks(body: list[bench_pages.Row]) -> bool:
    return any(row[-1] for row in body)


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
    if stolen_percent := round(max(result.stolen_percent for result in results)):
        lines.append(f"The virtual machine lost up to {stolen_percent} % of its CPU time to its host (steal time).")
    for result in results:
        for side, rounds in result.rounds.items():
            lines += [f"{side} negotiated {each.cipher}." for each in rounds if each.cipher]
    return "".join(f"{line}\n" for line in dict.fromkeys(lines))


def highlights(results: list[Result]) -> str:
    """Returns README's lines about CPU time and the disk. Each makes one comparison, even if Kafka wins it."""
    text = ""
    for load, keys in CPU_HIGHLIGHTS.items():
        if found := [result for result in sound(results, CPU) if result.key in keys]:
            text += f"- **Needs {cpu_claim(found)}** {load}.\n"
    for result in sound(results, RATE):
        if result.key == "write-disk":
            ours, kafkas = (f"{result.median(side, RATE):,.0f} MB/s" for side in (OTTLA, KAFKA))
            kafkas = ABOUT_THE_SAME if result.is_within_noise(RATE) else kafkas
            text += f"- **Writes {ours}**, limited by the disk. Kafka writes {kafkas}.\n"
    return text


def cpu_claim(results: list[Result]) -> str:
    if all(result.is_within_noise(CPU) for result in results):
        return f"{ABOUT_THE_SAME} CPU time as Kafka"
    percents = [round(result.ratio(CPU) * 100) for result in results]
    bounds = sorted({min(percents), max(percents)})
    return f"{' to '.join(map(str, bounds))} % of Kafka's CPU time"
