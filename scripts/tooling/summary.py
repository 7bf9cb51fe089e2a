"""Counts cases, and prints each failure and then the closing line `NAME: N passed, N failed, N skipped`."""

import os
import sys
from typing import TextIO


class Report:
    def __init__(self, name: str, out: TextIO = sys.stdout) -> None:
        self.name, self.out = name, out
        self.passed: list[str] = []
        self.failed: list[str] = []
        self.skipped: list[tuple[str, str]] = []

    def check(self, case: str, good: object, why: object = "") -> bool:
        if good:
            self.passed.append(case)
        else:
            self.failed.append(case)
            print(f"FAIL {case}: {why}", file=self.out, flush=True)
        return bool(good)

    def skip(self, case: str, why: str) -> None:
        self.skipped.append((case, why))
        print(f"skip {case}: {why}", file=self.out, flush=True)

    def cannot_run(self, case: str, why: str) -> None:
        """Reports a case that needs a missing tool or capability. `why` includes the remedy, for scripts/test to list.

        CI must run everything, so there the case fails, unless scripts/test was given --partial. Elsewhere it is
        skipped.
        """
        print(f"cannot run {case} -- {' '.join(why.split())}", file=self.out, flush=True)
        if os.environ.get("CI") == "true" and not os.environ.get("OTTLA_TEST_PARTIAL"):
            self.check(case, False, "with CI=true, every case must run")
        else:
            self.skipped.append((case, why))

    def close(self) -> int:
        """The exit code: 0 when something was run and nothing failed."""
        counts = f"{len(self.passed)} passed, {len(self.failed)} failed, {len(self.skipped)} skipped"
        print(f"{self.name}: {counts}", file=self.out, flush=True)
        return 0 if self.passed and not self.failed else 1
