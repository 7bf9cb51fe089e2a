"""Runs a language's tests with the binary, the service and the seed that they expect."""

import os
import shutil

from compat import clients, holders, nodes
from compat.runner import Case

from .programs import TESTS, Command

RECORDS_MAX = 10_000


def run_tests(case: Case, command: Command, **variables: str) -> str:
    """Returns the output of tests that have passed."""
    scratch = case.directory()
    case.stack.callback(holders.kill_brokers_in, scratch)
    seed = shutil.copy(TESTS / "seed.yaml", scratch)
    (scratch / "many.jsonl").write_text('{"value": "v"}\n' * (RECORDS_MAX + 1))
    (service,) = clients.go("franz-go", "checkout")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("OTTLA_", "KAFKA_"))}
    paths = {"OTTLA_BIN": nodes.ottla_binary(), "CHECKOUT": service, "SEED": seed, "TMPDIR": scratch}
    env = inherited | {name: str(path) for name, path in paths.items()} | variables
    tests = case.client(command, env=env, cwd=scratch)
    assert tests.process.wait() == 0, tests.output()[-8000:]
    return tests.output()
