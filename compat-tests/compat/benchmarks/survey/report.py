"""Turns the survey's measurements into tables, with the worst row first. These are pure functions."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from compat import bench, bench_pages
from compat.benchmarks import rules
from compat.benchmarks.results import FLOOR, KAFKA, OTTLA
from compat.benchmarks.rules import CPU, Mark, Round

from .clock import WALL
from .stage import Row

# The multiples of the usual size.
FACTORS = (1, 10)
RATIO_GOAL = 0.5
# Caches and noise can make a cost grow this much faster than the work.
GROWTH_MARGIN = 1.5
# An operation waits if its wall time exceeds both this time and this multiple of its CPU time.
WAITING_SECONDS_MIN, WAITING_RATIO_MIN = 0.02, 3
ABOVE_GOAL, GROWS, WAITS = "above half of Kafka's", "grows faster than the work", "waits"


@dataclass
class Measurement:
    """One row at one size. The figures of a round are seconds per operation."""

    size: int
    # Of Ottla, then the other broker if there is one, and then the floor if the row times an API.
    rounds: dict[str, list[Round]]
    # Of a task that is the same at both sizes, and so shows how the machine's speed has changed.
    reference: list[Round] = field(default_factory=list)
    is_warm: bool = True

    def median(self, side: str, figure: str) -> float:
        return rules.median(self.rounds[side], figure)

    def ratio(self, other: str, figure: str = CPU) -> float:
        return self.median(OTTLA, figure) / self.median(other, figure)

    def reference_cpu(self) -> float:
        return rules.median(self.reference, CPU)

    def is_above_goal(self) -> bool:
        return KAFKA in self.rounds and self.ratio(KAFKA) > RATIO_GOAL and self.ratio(FLOOR) > rules.FLOOR_RATIO_MAX

    def waits(self) -> bool:
        return self.median(OTTLA, WALL) > max(WAITING_SECONDS_MIN, WAITING_RATIO_MIN * self.median(OTTLA, CPU))


def progress(measurement: Measurement) -> str:
    return ", ".join(f"{side} {microseconds(measurement.median(side, CPU))} µs" for side in measurement.rounds)


def tables(measured: dict[Row, list[Measurement]]) -> str:
    """Returns a table for each set of sides. Rows with Ottla alone are sorted by their growth."""
    by_sides: dict[tuple[str, ...], list[Row]] = {}
    for row, sizes in measured.items():
        by_sides.setdefault(tuple(sizes[0].rounds), []).append(row)

    def badness(row: Row) -> float:
        _, *others = measured[row][0].rounds
        return max(it.ratio(others[0]) for it in measured[row]) if others else excess_growth(row, measured[row])

    return "\n".join(
        bench_pages.table(header(sides), [line(row, measured[row]) for row in sorted(rows, key=badness, reverse=True)])
        for sides, rows in sorted(by_sides.items(), key=lambda it: -len(it[0]))
    )


def header(sides: tuple[str, ...]) -> bench_pages.Row:
    def columns(figure: str) -> list[str]:
        shown = having(figure, sides)
        return [f"{figure}, {OTTLA} ÷ {other}" for other in shown[1:]] + [f"{figure}, {side}, µs" for side in shown]

    return ["case", "N", *columns(CPU), *columns(WALL), "reference, µs", "mark"]


def line(row: Row, sizes: list[Measurement]) -> bench_pages.Row:
    def columns(figure: str) -> list[str]:
        sides = having(figure, sizes[0].rounds)
        ratios = [cell(bench_pages.ratio(it.ratio(other, figure)) for it in sizes) for other in sides[1:]]
        return ratios + [cell(microseconds(it.median(side, figure)) for it in sizes) for side in sides]

    figures = [*columns(CPU), *columns(WALL), cell(microseconds(it.reference_cpu()) for it in sizes)]
    return [row.name, cell(str(it.size) for it in sizes), *figures, "; ".join(marks(row, sizes))]


def having(figure: str, sides: Iterable[str]) -> list[str]:
    """The floor has only a CPU time."""
    return [side for side in sides if figure == CPU or side != FLOOR]


def marks(row: Row, sizes: list[Measurement]) -> list[str]:
    found = {
        ABOVE_GOAL: any(it.is_above_goal() for it in sizes),
        GROWS: excess_growth(row, sizes) > GROWTH_MARGIN,
        WAITS: any(it.waits() for it in sizes),
        f"{KAFKA}: {Mark.NOT_LEVEL.value}": not all(it.is_warm for it in sizes),
    }
    return [mark for mark, applies in found.items() if applies]


def excess_growth(row: Row, sizes: list[Measurement]) -> float:
    """Returns the growth of Ottla's CPU time, divided by the growth of the work and by the machine's slowdown."""
    small, large = sizes[0], sizes[-1]
    work = 1 if row.is_constant else large.size / small.size
    # The reference has noise of its own, which must not mark a row whose cost has not grown.
    slowdown = max(1, large.reference_cpu() / small.reference_cpu())
    return large.median(OTTLA, CPU) / small.median(OTTLA, CPU) / work / slowdown


def cell(values: Iterable[str]) -> str:
    return " → ".join(values)


def microseconds(seconds: float) -> str:
    return f"{seconds * 1e6:,.0f}" if seconds >= 1e-3 else str(bench.number(seconds * 1e6))
