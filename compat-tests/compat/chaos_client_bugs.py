"""Confirms on Apache Kafka the client bugs because of which chaos leaves out a fault (src/chaos/src/clients.rs).

Kafka advertises a proxy on the loopback interface, which injects one fault. Each program must pass without the fault,
and show its bug with it. If a new version of a client no longer does, chaos can inject that fault again.
"""

import contextlib
import enum
import os
import re
import socket
import socketserver
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from . import harness, summary
from .chaos_clients import CLIENTS
from .waiting import Timeout

PRODUCE, OFFSET_COMMIT, FIND_COORDINATOR, END_TXN = 0, 8, 10, 26
TIMEOUT = Timeout(harness.TIMEOUT_SECONDS)


class Fault(enum.Enum):
    DISCONNECT = -1
    # Holds the request, and closes the connection once a FindCoordinator request is waiting on it too.
    LATE_DISCONNECT = -2
    # These replace the error code with which the response ends.
    COORDINATOR_LOAD_IN_PROGRESS = 14
    NOT_COORDINATOR = 16


class Bug(NamedTuple):
    client: str
    steps: str
    api_key: int
    fault: Fault
    # A pattern for the program's output.
    symptom: str


# The consumer retries every 100 ms, and never looks for its coordinator again.
HANGS_IN_STOP = r"(?s)stopping the consumer.*?(Heartbeat send request failed[^\n]*\n(Heartbeat session[^\n]*\n)?){200}"
CANNOT_REPEAT = "Cannot continue to use transaction once ended"
NEVER_COMMITS = "not committed after five heartbeats"
BUGS = [
    Bug("aiokafka", "write glance", OFFSET_COMMIT, Fault.DISCONNECT, HANGS_IN_STOP),
    Bug("aiokafka", "write glance", OFFSET_COMMIT, Fault.NOT_COORDINATOR, HANGS_IN_STOP),
    Bug("aiokafka", "transact", PRODUCE, Fault.LATE_DISCONNECT, "Unexpected error in sender routine"),
    Bug("kafkajs", "transact", END_TXN, Fault.DISCONNECT, CANNOT_REPEAT),
    Bug("kafkajs", "transact", END_TXN, Fault.NOT_COORDINATOR, CANNOT_REPEAT),
    Bug("kafkajs", "transact", END_TXN, Fault.COORDINATOR_LOAD_IN_PROGRESS, CANNOT_REPEAT),
    Bug("kafkajs", "commit-one", OFFSET_COMMIT, Fault.DISCONNECT, NEVER_COMMITS),
    Bug("kafkajs", "commit-one", OFFSET_COMMIT, Fault.COORDINATOR_LOAD_IN_PROGRESS, NEVER_COMMITS),
]


def main() -> int:
    report = summary.Report("chaos-client-bugs")
    with Proxy(("127.0.0.1", 0), Connection) as proxy:
        address = f"127.0.0.1:{proxy.server_address[1]}"
        partitions = {"num.partitions": 3, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
        kafka = harness.Node(harness.KAFKA, {"advertised.listeners": f"PLAINTEXT://{address}", **partitions})
        proxy.kafka_port = int(kafka.bootstrap.rpartition(":")[2])
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        with kafka:
            for bug in {(bug.client, bug.steps): bug for bug in BUGS}.values():
                code, output = run(bug, address)
                report.check(f"{bug.client} {bug.steps} passes without a fault", code == 0, output[-3000:])
            for bug in BUGS:
                proxy.pending = bug
                code, output = run(bug, address)
                is_shown = not proxy.pending and code != 0 and re.search(bug.symptom, output)
                report.check(f"{bug.client} {bug.steps} fails after {bug.fault.name}", is_shown, output[-3000:])
            kafka.kill()
        proxy.shutdown()
    return report.close()


def run(bug: Bug, bootstrap: str) -> tuple[int | None, str]:
    """Returns the program's exit code, which is None if it hangs, and its output."""
    command = [*CLIENTS[bug.client].build(), *bug.steps.split()]
    env = {"PATH": os.environ["PATH"], "KAFKA_BOOTSTRAP_SERVERS": bootstrap}
    with tempfile.NamedTemporaryFile() as log, subprocess.Popen(command, env=env, stdout=log, stderr=log) as process:
        output = Path(log.name).read_text
        try:
            TIMEOUT.eventually(lambda: process.poll() is not None or re.search(HANGS_IN_STOP, output()))
            return process.poll(), output()
        finally:
            process.kill()


class Proxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    kafka_port: int
    # The bug whose fault has not been injected yet.
    pending: Bug | None = None

    def take_fault(self, request: bytes) -> Fault | None:
        if (bug := self.pending) and bug.api_key == api_key(request):
            self.pending = None
            return bug.fault
        return None


class Connection(socketserver.BaseRequestHandler):
    """Handles one request at a time, as Kafka does."""

    server: Proxy

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.kafka_port)) as kafka:
            requests, responses = frames(self.request), frames(kafka)
            for request in requests:
                fault = self.server.take_fault(request)
                if fault is Fault.LATE_DISCONNECT:
                    next((later for later in requests if api_key(later) == FIND_COORDINATOR), None)
                if fault in (Fault.DISCONNECT, Fault.LATE_DISCONNECT):
                    return
                kafka.sendall(request)
                if not (response := next(responses, None)):
                    return
                self.request.sendall(response[:-2] + fault.value.to_bytes(2) if fault else response)


def frames(source: socket.socket) -> Iterator[bytes]:
    while size := source.recv(4, socket.MSG_WAITALL):
        yield size + source.recv(int.from_bytes(size), socket.MSG_WAITALL)


def api_key(request: bytes) -> int:
    return int.from_bytes(request[4:6])
