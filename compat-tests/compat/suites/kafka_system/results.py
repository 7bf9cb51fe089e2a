"""Stores each test's result for `--resume`, judges it, and prints the table."""

import dataclasses
import json
import re
from collections import Counter, defaultdict
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from compat import cache

from .catalog import Entry


class Verdict(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    EXCLUDED = "excluded"
    # Kafka has turned the test off.
    IGNORED = "ignored"
    NO_RESULT = "no result"


@dataclass(frozen=True)
class Result:
    # Empty if the test has passed.
    failure: str
    seconds: float
    fingerprint: str
    logs: str

    def judge(self, exclusion: Entry | None) -> tuple[Verdict, str]:
        if not exclusion:
            return (Verdict.FAILED if self.failure else Verdict.PASSED), self.failure
        if not self.failure:
            return Verdict.FAILED, "it passes, so remove its exclusion from compat-tests/kafka-system/tests.toml"
        if not re.search(exclusion.failure, self.failure):
            return Verdict.FAILED, f"it is excluded for {exclusion.failure!r}, but fails differently: {self.failure}"
        return Verdict.EXCLUDED, exclusion.reason

    def still_holds(self, exclusion: Entry | None, fingerprint: str) -> bool:
        """A failure stands until something has changed, so that resuming cannot turn it into a pass."""
        return self.judge(exclusion)[0] != Verdict.FAILED or self.fingerprint == fingerprint


def path_of(target: str, name: str) -> Path:
    return cache.directory() / "kafka-system-results" / target / f"{cache.digest(name)}.json"


def load(target: str, name: str) -> Result | None:
    path = path_of(target, name)
    return Result(**json.loads(path.read_text())[name]) if path.exists() else None


def store(target: str, name: str, result: Result) -> None:
    partial = path_of(target, name).with_suffix(".partial")
    partial.parent.mkdir(parents=True, exist_ok=True)
    partial.write_text(json.dumps({name: dataclasses.asdict(result)}))
    partial.replace(path_of(target, name))


def table(verdicts: dict[str, Verdict]) -> str:
    """Returns a row for each class, and the totals. The keys are the names of tests."""
    rows: dict[str, Counter[Verdict]] = defaultdict(Counter)
    for name, verdict in sorted(verdicts.items()):
        rows[name.partition(".")[0]][verdict] += 1
    rows[f"total of {len(rows)} classes"] = Counter(verdicts.values())
    width = max(map(len, rows))
    lines = [" " * width + "".join(f"{verdict:>11}" for verdict in Verdict)]
    lines += [f"{name:<{width}}" + "".join(f"{counts[it]:>11}" for it in Verdict) for name, counts in rows.items()]
    return "\n".join(lines)
