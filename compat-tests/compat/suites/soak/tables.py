"""Formats the samples of a run as Markdown tables."""

import statistics
from collections import Counter
from collections.abc import Sequence

from compat.support.markdown_table import markdown

from .samples import Phase, Quantity

# The phases of a long run that have equal load are named with this prefix.
PART = "part "
COLUMNS = [quantity for quantity in Quantity if quantity != Quantity.RESIDENT_PEAK]


def overview(phases: Sequence[Phase], ids: Sequence[int]) -> str:
    """The acknowledged rate of the steady producers, and each node's peak memory."""
    rows = [["phase", "seconds", "MB/s", *(f"node {id}" for id in ids)]]
    for phase in phases:
        rate = phase.acknowledged_bytes / phase.seconds / 1e6 if phase.seconds else None
        peaks = (number(peak([phase], id, Quantity.MEMORY)) for id in ids)
        rows.append([phase.name, f"{phase.seconds:.0f}", number(rate), *peaks])
    bounds = (number(peak(phases, id, Quantity.RESIDENT_PEAK)) for id in ids)
    return markdown([*rows, ["upper bound (VmHWM)", "", "", *bounds]])


def of_node(phases: Sequence[Phase], id: int) -> str:
    rows = [[f"node {id}: median / peak", *(quantity.value for quantity in COLUMNS)]]
    for name, among in [*((phase.name, [phase]) for phase in phases), ("whole run", list(phases))]:
        cells = (f"{number(level(among, id, column))} / {number(peak(among, id, column))}" for column in COLUMNS)
        rows.append([name, *cells])
    parts = [phase for phase in phases if phase.name.startswith(PART)]
    if len(parts) >= 3:
        rows.append(["last third - middle third", *(number(growth(parts, id, column), "+") for column in COLUMNS)])
    return markdown(rows)


def growth(parts: Sequence[Phase], id: int, quantity: Quantity) -> float | None:
    """Ignores the first third, in which caches fill and nothing has expired yet."""
    third = len(parts) // 3
    middle, last = level(parts[-2 * third : -third], id, quantity), level(parts[-third:], id, quantity)
    return None if middle is None or last is None else last - middle


def level(phases: Sequence[Phase], id: int, quantity: Quantity) -> float | None:
    values = sum((phase.values[id, quantity] for phase in phases), Counter[float]())
    return statistics.median_low(values.elements()) if values else None


def peak(phases: Sequence[Phase], id: int, quantity: Quantity) -> float | None:
    return max((value for phase in phases for value in phase.values[id, quantity]), default=None)


def number(value: float | None, sign: str = "") -> str:
    return "-" if value is None else format(value, sign + ("d" if isinstance(value, int) else ".1f"))
