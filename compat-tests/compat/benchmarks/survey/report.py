"""Turns the survey's measurements into tables, with the worst row first. These are pure functions."""

from collections.abc import Iterable
from dataclasses import dataclass

from compat import bench, bench_pages
from compat.benchmarks import rules
from compat.benchmarks.results import KAFKA, OTTLA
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
    rounds: dict[str, list[Round]]
    is_warm: bool = True

    def median(self, side: str, figure: str) -> float:
        return rules.median(self.rounds[side], figure)

    def ratio(self, other: str, figure: str = CPU) -> float:
        return self.median(OTTLA, figure) / self.median(other, figure)

    def waits(self) -> bool:
        return self.median(OTTLA, WALL) > max(WAITING_SECONDS_MIN, WAITING_RATIO_MIN * self.median(OTTLA, CPU))


def progress(measurement: Measurement) -> str:
    return ", ".join(f"{side} {microseconds(measurement.median(side, CPU))} µs" for side in measurement.rounds)


def tables(measured: dict[Row, list[Measurement]]) -> str:
    """Returns a table for each set of brokers. Rows without a second broker are sorted by their growth."""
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
        return [f"{figure}, {OTTLA} ÷ {other}" for other in sides[1:]] + [f"{figure}, {side}, µs" for side in sides]

    return ["case", "N", *columns(CPU), *columns(WALL), "mark"]


def line(row: Row, sizes: list[Measurement]) -> bench_pages.Row:
    sides = list(sizes[0].rounds)

    def columns(figure: str) -> list[str]:
        ratios = [cell(bench_pages.ratio(it.ratio(other, figure)) for it in sizes) for other in sides[1:]]
        return ratios + [cell(microseconds(it.median(side, figure)) for it in sizes) for side in sides]

    return [row.name, cell(str(it.size) for it in sizes), *columns(CPU), *columns(WALL), "; ".join(marks(row, sizes))]


def marks(row: Row, sizes: list[Measurement]) -> list[str]:
    found = {
        ABOVE_GOAL: any(KAFKA in it.rounds and it.ratio(KAFKA) > RATIO_GOAL for it in sizes),
        GROWS: excess_growth(row, sizes) > GROWTH_MARGIN,
        WAITS: any(it.waits() for it in sizes),
        f"{KAFKA}: {Mark.NOT_LEVEL.value}": not all(it.is_warm for it in sizes),
    }
    return [mark for mark, applies in found.items() if applies]


def excess_growth(row: Row, sizes: list[Measurement]) -> float:
    """Returns the growth of Ottla's CPU time, divided by the growth of the work."""
    small, large = sizes[0], sizes[-1]
    work = 1 if row.is_constant else large.size / small.size
    return large.median(OTTLA, CPU) / small.median(OTTLA, CPU) / work


def cell(values: Iterable[str]) -> str:
    return " → ".join(values)


def microseconds(seconds: float) -> str:
    return f"{seconds * 1e6:,.0f}" if seconds >= 1e-3 else str(bench.number(seconds * 1e6))
