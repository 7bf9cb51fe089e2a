"""Tests the schema registry through plain HTTP, Confluent's Python client, and the contents of `_schemas`.

Each case starts the brokers that it needs. The cases import confluent-kafka, so they run in its virtual environment.

They cover routes, parameters, error codes, contexts, a topic written by another registry, TLS, authentication, ACLs,
limits, and record validation on brokers without a registry port. On three nodes, no id may be assigned twice when the
leader is killed, and the last remaining node must still serve ids. The case `figures` prints startup time and idle
memory, at full size also with 10,000 schemas.
"""

from pathlib import Path

from compat import cache
from compat.runner import Suite

CLIENTS = cache.COMPAT / "schema-clients"


def python() -> Path:
    return cache.virtual_environment("schema-clients", CLIENTS / "python" / "requirements.txt")


COMMAND = Suite("the schema registry by plain HTTP and with Confluent's client for Python", jobs=4, python=python)
