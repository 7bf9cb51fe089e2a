"""Counts cases and prints them: failures in full, then one closing line `NAME: N passed, N failed, N skipped`."""

import os
import sys


class Report:
    def __init__(self, name, out=sys.stdout):
        self.name, self.out = name, out
        self.passed, self.failed, self.skipped = [], [], []

    def check(self, case, good, why=""):
        if good:
            self.passed.append(case)
        else:
            self.failed.append(case)
            print(f"FAIL {case}: {why}", file=self.out, flush=True)
        return good

    def skip(self, case, why):
        self.skipped.append((case, why))
        print(f"skip {case}: {why}", file=self.out, flush=True)

    def cannot_run(self, case: str, why: str) -> None:
        """Reports a case that needs a missing tool or capability. `why` includes the remedy, and scripts/test repeats it at the end.

        This is a failure in CI, which must run everything, unless scripts/test was given --partial. Elsewhere the case is skipped."""
        print(f"cannot run {case} -- {' '.join(why.split())}", file=self.out, flush=True)
        if os.environ.get("CI") == "true" and not os.environ.get("OTTLA_TEST_PARTIAL"):
            self.check(case, False, "with CI=true, every case must run")
        else:
            self.skipped.append((case, why))

    def close(self) -> int:
        """The exit code: 0 when something was run and nothing failed."""
        print(f"{self.name}: {len(self.passed)} passed, {len(self.failed)} failed, {len(self.skipped)} skipped",
              file=self.out, flush=True)
        return 0 if self.passed and not self.failed else 1
