"""Compatibility tests: stock clients and Kafka's own tools, against Ottla and Apache Kafka 4.4.0.

Reading order: cache (where things that are fetched or built live), nodes (start and stop a broker), tools
(Kafka's console tools in one warm JVM), differential (their runs compared with recorded answers), oracles (Kafka's readers
over our directories), clients (scenarios x clients), crashes (kill -9 under load),
cluster (several nodes, on the hosts of network), summary (the closing line).
Only Python's standard library is used here; what a client needs lives in that client's folder.
"""

import sys
from pathlib import Path

# For the package `tooling`.
sys.path.append(str(Path(__file__).resolve().parents[2] / "scripts"))
