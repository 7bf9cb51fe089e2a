"""Replicas are damaged on real processes. While one is whole, nothing is lost, and all become whole again.

The suite imports confluent-kafka, so it runs in that client's virtual environment.
"""

import os
from typing import NoReturn

from .. import clients


def main(seed: int, first: int, rounds: int, only: str, is_tiered: bool) -> NoReturn:
    python = str(clients.virtual_environment("librdkafka", clients.CLIENTS / "librdkafka" / "requirements.txt"))
    words = [str(seed), str(first), str(rounds), only, "tiered" if is_tiered else "local"]
    # The suite takes this process's place, so that a signal reaches the one that has the brokers to end.
    os.execv(python, [python, "-B", "-m", "compat.damage.suite", *words])
