"""The raw results of a case. Each is kept as a JSON file, so that the pages can be written without measuring again."""

import json
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from . import rules
from .rules import CPU, Round, Usage

OTTLA, KAFKA, OTHER_BUILD, FLOOR = "Ottla", "Kafka", "other build", "floor"


@dataclass
class Result:
    key: str
    title: str
    units: dict[str, str]
    rounds: dict[str, list[Round]] = field(default_factory=dict)
    # Kafka's rounds that did not count, and the duration of its entire warm-up for this case.
    warming: list[Round] = field(default_factory=list)
    warming_seconds: float = 0
    # The machine and the flags.
    circumstances: str = ""
    # The share of the machine's time that its host had taken, from the beginning of the run.
    stolen_percent: float = 0

    def sides(self) -> list[str]:
        return [side for side in self.rounds if side != FLOOR]

    def values(self, side: str, figure: str) -> list[float]:
        return [each.figures[figure] for each in self.rounds.get(side, []) if figure in each.figures]

    def median(self, side: str, figure: str) -> float:
        return rules.median(self.rounds[side], figure)

    def ratio(self, figure: str, other: str = KAFKA) -> float:
        return self.median(OTTLA, figure) / self.median(other, figure)

    def is_within_noise(self, figure: str, other: str = KAFKA) -> bool:
        return rules.is_within_noise(self.values(OTTLA, figure), self.values(other, figure))

    def are_all_at_floor(self) -> bool:
        """Whether the CPU time of both brokers is mostly the kernel's, so that their ratio says little about them."""
        if FLOOR not in self.rounds:
            return False
        return all(self.median(side, CPU) <= rules.FLOOR_RATIO_MAX * self.median(FLOOR, CPU) for side in self.sides())

    def marks(self, figure: str) -> str:
        """Returns why the figure does not compare like with like, or an empty string if it does."""
        sides: dict[str, list[str]] = {}
        for side in self.sides():
            for mark in rules.marks(figure, self.rounds[side], self.warming if side == KAFKA else []):
                sides.setdefault(mark.value, []).append(side)
        return "; ".join(f"{' and '.join(names)}: {mark}" for mark, names in sides.items())


def save(folder: Path, result: Result) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{result.key}.json").write_text(json.dumps(asdict(result), indent=1))


def load(folder: Path, keys: list[str]) -> list[Result]:
    """Returns the results of those cases that have been measured."""

    def rounds(saved: list[dict[str, Any]]) -> list[Round]:
        return [replace(Round(**each), usage=Usage(**each["usage"])) for each in saved]

    def result(saved: dict[str, Any]) -> Result:
        counted = {side: rounds(each) for side, each in saved.pop("rounds").items()}
        return Result(rounds=counted, warming=rounds(saved.pop("warming")), **saved)

    return [result(json.loads(file.read_text())) for key in keys if (file := folder / f"{key}.json").exists()]
