"""Takes volumes away from running nodes. No acknowledged record may be lost, and nothing may be written elsewhere.

The suite runs in mount and PID namespaces of its own, so its mounts and nodes end with it. It imports confluent-kafka,
so it runs in that client's virtual environment.

- `losses.py` has a row for each fault of `faults.py` and each layout of a node's directories. The suite prints the
  rows as a table, beside Apache Kafka's recorded results.
- `healthy.py` has unusual but healthy directories, which a node must not take for lost.
- `console.py` passes a file through a cluster with Kafka's console tools while a volume is lost.

`--only` takes a regular expression for the names of cases, such as `swapped/two-directories/rf3`, `healthy/` or
`console-tools`. Without it, the gate runs a sample. `--target kafka` prints the rows for Apache Kafka without judging
them, and `--record` also stores them in compat-tests/volumes/kafka.json. Each recorded row is a single run. Kafka
notices some faults only in a periodic task, so another run can differ.

The `read-only` rows need root for a loop device, and `healthy/fuse` needs bindfs and access to /dev/fuse. All other
cases need only user namespaces.
"""

import os
import subprocess
from argparse import ArgumentParser, Namespace

from compat import cache, capabilities, nodes
from compat.harness import KAFKA
from compat.runner import CannotRun, Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--record", action="store_true", help="instead: run the rows on Apache Kafka, and store them")


def isolate(arguments: Namespace, command: list[str]) -> int:
    if why := capabilities.why_no_namespaces():
        raise CannotRun(why)
    if arguments.record or arguments.target == KAFKA:
        cache.kafka_jars()
    else:
        os.environ["OTTLA_BIN"] = str(nodes.ottla_binary())
    return subprocess.call([*capabilities.in_namespaces(), *command])


COMMAND = Suite(
    "volumes are unmounted, swapped or made read-only under running nodes; healthy ones raise no alarm",
    options,
    has_target=True,
    jobs=4,
    python=lambda: cache.virtual_environment(
        "librdkafka", cache.COMPAT / "clients" / "librdkafka" / "requirements.txt"
    ),
    isolate=isolate,
)
