"""Lists Kafka's tests with ducktape's loader, and applies compat-tests/kafka-system/tests.toml."""

import hashlib
import itertools
import json
import logging
import re
import tomllib
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from compat import capabilities
from compat.harness import OTTLA

from . import FILES


@dataclass(frozen=True)
class SystemTest:
    # Relative to the checkout.
    file: Path
    class_name: str
    function: str
    parameters: dict[str, Any]
    nodes: int
    # Whether Kafka has turned the test off with @ignore.
    is_ignored: bool = False

    @property
    def group(self) -> str:
        return f"{self.file.parent.name}/{self.class_name}"

    @property
    def method(self) -> str:
        return f"{self.group}.{self.function}"

    @property
    def name(self) -> str:
        return " ".join([self.method, *(f"{key}={value}" for key, value in self.parameters.items())])

    @property
    def symbol(self) -> str:
        """The argument that selects this test in ducktape."""
        parameters = f"@{json.dumps(self.parameters)}" if self.parameters else ""
        return f"{self.file}::{self.class_name}.{self.function}{parameters}"

    @property
    def releases(self) -> set[str]:
        """The earlier releases of Kafka that the test starts."""
        versions = (str(value) for key, value in self.parameters.items() if key.endswith("version"))
        return {version for version in versions if re.fullmatch(r"\d+\.\d+\.\d+", version)}

    @property
    def can_test_this_broker(self) -> bool:
        has_only_older_brokers = any(self.parameters.get(key, "dev") != "dev" for key in ("broker_version", "version"))
        return not has_only_older_brokers and all(int(version.partition(".")[0]) >= 4 for version in self.releases)


@dataclass(frozen=True)
class Entry:
    tests: str
    reason: str
    failure: str = ""
    on_kafka: bool = False
    unless: str = ""
    setting: str = ""
    delay_seconds: int = 0

    def matches(self, test: SystemTest) -> bool:
        return bool(re.search(self.tests, test.name))

    def applies_to(self, target: str, source: Path) -> bool:
        in_checkout = ["unshare", "--net", f"--wd={source}", "sh", "-c"]
        is_lifted = self.unless and not capabilities.error_of(*in_checkout, self.unless)
        return (target == OTTLA or self.on_kafka) and not is_lifted


@dataclass(frozen=True)
class Lists:
    out_of_scope: list[Entry]
    parameters: list[Entry]
    excluded: list[Entry]
    overrides: list[Entry] = field(default_factory=list)

    def unused(self, tests: list[SystemTest]) -> list[str]:
        """Returns the patterns that match nothing. An exclusion is checked only if one of its tests runs by default."""
        chosen = self.sample(self.in_scope(tests))
        pairs = [(self.out_of_scope, tests), (self.parameters, chosen), (self.excluded + self.overrides, chosen)]
        return [entry.tests for entries, among in pairs for entry in entries if not any(map(entry.matches, among))]

    def in_scope(self, tests: list[SystemTest]) -> list[SystemTest]:
        return [it for it in tests if it.can_test_this_broker and not any(e.matches(it) for e in self.out_of_scope)]

    def sample(self, tests: list[SystemTest]) -> list[SystemTest]:
        """Picks the parameter sets of each method. A hash varies them between methods, but not between runs."""

        def rank(test: SystemTest) -> tuple[bool, bool, bytes]:
            return test.is_ignored, bool(test.releases), hashlib.sha256(test.name.encode()).digest()

        chosen: list[SystemTest] = []
        for _, group in itertools.groupby(tests, lambda test: test.method):
            sets = list(group)
            chosen += [it for it in sets if any(e.matches(it) for e in self.parameters)] or [min(sets, key=rank)]
        return chosen

    def exclusion(self, test: SystemTest, target: str, source: Path) -> Entry | None:
        return next((it for it in self.excluded if it.matches(test) and it.applies_to(target, source)), None)

    def broker_variables(self, test: SystemTest) -> dict[str, str]:
        """Returns the environment variables that tell broker.sh how to start Ottla in this test."""
        entries = [entry for entry in self.overrides if entry.matches(test)]
        return {
            "BROKER_ARGUMENTS": " ".join(f"--override {entry.setting}" for entry in entries if entry.setting),
            "BROKER_DELAY_SECONDS": str(sum(entry.delay_seconds for entry in entries)),
        }


def read_lists() -> Lists:
    tables = tomllib.loads((FILES / "tests.toml").read_text())
    return Lists(**{kind: [Entry(**entry) for entry in entries] for kind, entries in tables.items()})


def collect(source: Path) -> list[SystemTest]:
    # The tests of this module run without ducktape.
    from ducktape.tests.loader import TestLoader
    from ducktape.tests.session import SessionContext

    class FailOnError(logging.Handler):
        """The loader only logs a file that it cannot import, which would silently drop its tests."""

        def emit(self, record: logging.LogRecord) -> None:
            raise SystemExit(f"Cannot load Kafka's tests: {record.getMessage()}")

    logger = logging.Logger("loader")
    logger.addHandler(FailOnError(logging.ERROR))
    folders = [str(source / "tests" / "kafkatest" / name) for name in ("tests", "sanity_checks")]
    found = TestLoader(SessionContext(session_id="list", results_dir="."), logger).load(folders)
    tests = [
        SystemTest(
            Path(it.file).relative_to(source),
            it.cls_name,
            it.function_name,
            it.injected_args or {},
            it.expected_num_nodes,
            it.ignore,
        )
        for it in found
    ]
    return sorted(tests, key=lambda test: (test.method, test.name))


def classes_first(tests: list[SystemTest]) -> list[SystemTest]:
    """Takes a test from each class in turn, so that the first part of a run already covers every class."""
    classes = [list(group) for _, group in itertools.groupby(tests, lambda test: test.group)]
    return [test for turn in itertools.zip_longest(*classes) for test in turn if test]
