"""A broker of an older release, real or imitated, and the commands that the cases run against it."""

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

from compat import clients, nodes
from compat.harness import OTTLA
from compat.runner import Case
from compat.support import older_kafka

PATCHES = {patch.rpartition(".")[0]: patch for patch in older_kafka.PATCHES}
SETTINGS = {
    **clients.SETTINGS,
    "group.share.heartbeat.interval.ms": "200",
    "group.share.min.heartbeat.interval.ms": "200",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
}
OVERRIDES = [f"--override={key}={value}" for key, value in SETTINGS.items()]
SCENARIOS = ["group-resume", "transaction-isolation", "transaction-offsets"]


def broker(case: Case, release: str) -> str:
    """Starts the target as this release, and returns its address."""
    if case.target == OTTLA:
        return case.process("--ephemeral", "--port", "0", "--as-version", release, *OVERRIDES).bootstrap
    return str(case.enter(older_kafka.OlderKafka(PATCHES[release], case.directory(), SETTINGS)).bootstrap)


def tool(address: str, line: str, typed: str = "") -> subprocess.CompletedProcess[str]:
    return run([nodes.ottla_binary(), *line.split(), "--bootstrap-server", address], typed)


def run(command: Sequence[str | Path], typed: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {name: value for name, value in os.environ.items() if not name.startswith("KAFKA_")} | variables
    return subprocess.run(
        command, input=typed, env=environment, capture_output=True, text=True, timeout=200, check=False
    )
