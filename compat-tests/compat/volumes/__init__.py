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
import tempfile

from .. import cache, capabilities, nodes, summary
from ..harness import KAFKA, OTTLA

RECORD = "record"


def main(target: str, only: str, is_recording: bool) -> int:
    if why := capabilities.why_no_namespaces():
        report = summary.Report("volumes")
        report.cannot_run("volumes", why)
        return report.close()
    python = cache.virtual_environment("librdkafka", cache.COMPAT / "clients" / "librdkafka" / "requirements.txt")
    mode = RECORD if is_recording else target
    variables = {"OTTLA_BIN": str(nodes.ottla_binary())} if mode == OTTLA else {}
    command = [*capabilities.in_namespaces(), str(python), "-B", "-m", "compat.volumes.suite", mode, only]
    if mode in (KAFKA, RECORD):
        cache.kafka_jars()
    if os.environ.get("OTTLA_KEEP"):
        return subprocess.run(command, env=os.environ | variables, check=False).returncode
    # An interrupted suite is killed with its namespace, and cannot remove its own files.
    with tempfile.TemporaryDirectory(prefix="ottla-volumes-", ignore_cleanup_errors=True) as home:
        return subprocess.run(command, env=os.environ | variables | {"TMPDIR": home}, check=False).returncode
