"""Formats rows as an aligned Markdown table. The first row has the headings."""

from collections.abc import Sequence


def markdown(rows: Sequence[Sequence[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = [rows[0], ["-" * width for width in widths], *rows[1:]]
    return "".join(f"| {' | '.join(map(str.ljust, line, widths, strict=False))} |\n" for line in lines)
