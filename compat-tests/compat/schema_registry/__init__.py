"""The schema registry from outside: by plain HTTP, by Confluent's client for Python, and by what `_schemas` holds.

Each case starts the brokers that it needs. The cases import confluent-kafka, so they run in its virtual environment.
"""

import os
from pathlib import Path
from typing import NoReturn

from .. import cache, clients

CLIENTS = cache.COMPAT / "schema-clients"


def python() -> Path:
    return clients.virtual_environment("schema-clients", CLIENTS / "python" / "requirements.txt")


def main(only: str) -> NoReturn:
    # In this process's place, so that a signal reaches the one that has the brokers to end.
    os.execv(python(), [str(python()), "-B", "-m", "compat.schema_registry.suite", only])
