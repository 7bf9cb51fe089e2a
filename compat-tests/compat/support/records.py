"""Writes records with a stock client and reads them back, for suites that stop a node in between."""

import json
import subprocess
from dataclasses import dataclass

from compat import clients

FOLDER = clients.CLIENTS / "librdkafka"


@dataclass(frozen=True)
class Client:
    """A librdkafka client with these settings. Each method raises RuntimeError if it fails."""

    settings: dict[str, str]

    def create(self, topic: str, *configs: str) -> None:
        self.step("create", topic, *configs)

    def write(self, topic: str, values: list[str], codec: str = "none") -> None:
        Client({**self.settings, "compression.type": codec}).step("write", topic, given="\n".join(values))

    def read(self, topic: str) -> list[str]:
        return self.step("read", topic).splitlines()

    def wait_for_replicas(self, topic: str) -> None:
        self.step("wait-for-replicas", topic)

    def delete(self, topic: str) -> None:
        self.step("delete", topic)

    def step(self, *words: str, given: str = "") -> str:
        python = clients.virtual_environment("librdkafka", FOLDER / "requirements.txt")
        command = [str(python), str(FOLDER / "records.py"), json.dumps(self.settings), *words]
        done = subprocess.run(command, input=given, capture_output=True, text=True, check=False)
        if done.returncode:
            raise RuntimeError(f"librdkafka failed to {' '.join(words)}: {done.stderr[-2000:]}")
        return done.stdout


def numbered(word: str, count: int = 2000) -> list[str]:
    """Returns compressible values that are unique to this word."""
    return [f"{word} {number} " * 20 for number in range(count)]
