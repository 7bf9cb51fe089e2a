"""Lists a case for each program. They run one at a time, because the shared proxy holds one fault."""

import contextlib
import enum
import os
import re
import socket
import socketserver
import threading
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from compat import harness
from compat.runner import Case, Run, Test
from compat.suites.chaos_clients.services import CLIENTS
from compat.support.frames import api_key, frames
from compat.waiting import Timeout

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


def tests(_: Run) -> list[Test]:
    programs = dict.fromkeys((bug.client, bug.steps) for bug in BUGS)
    return [Test(f"{client} {steps}", partial(confirm, client, steps), is_alone=True) for client, steps in programs]


def confirm(client: str, steps: str, case: Case) -> None:
    proxy = case.run.shared(proxied_kafka)
    proxy.pending = None
    if steps == "transact":
        # The transactions commit offsets of the topic that this step creates.
        code, output = run_service(case, client, "write", proxy)
        assert code == 0, output[-3000:]
    code, output = run_service(case, client, steps, proxy)
    case.check("passes without a fault", code == 0, output[-3000:])
    for bug in BUGS:
        if (bug.client, bug.steps) == (client, steps):
            proxy.pending = bug
            code, output = run_service(case, client, steps, proxy)
            is_shown = not proxy.pending and code != 0 and re.search(bug.symptom, output)
            case.check(f"fails after {bug.fault.name}", is_shown, output[-3000:])


def run_service(case: Case, client: str, steps: str, proxy: Proxy) -> tuple[int | None, str]:
    """Returns the program's exit code, which is None if it hangs, and its output."""
    env = {"PATH": os.environ["PATH"], "KAFKA_BOOTSTRAP_SERVERS": proxy.address}
    service = case.client([*CLIENTS[client].build(), *steps.split()], env=env)
    TIMEOUT.eventually(lambda: service.process.poll() is not None or re.search(HANGS_IN_STOP, service.output()))
    code = service.process.poll()
    service.kill()
    return code, service.output()


@contextlib.contextmanager
def proxied_kafka() -> Iterator[Proxy]:
    with Proxy(("127.0.0.1", 0), Connection) as proxy:
        partitions = {"num.partitions": 3, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
        kafka = harness.Node(harness.KAFKA, {"advertised.listeners": f"PLAINTEXT://{proxy.address}", **partitions})
        proxy.kafka_port = int(kafka.bootstrap.rpartition(":")[2])
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        with kafka:
            yield proxy
            kafka.kill()
        proxy.shutdown()


class Proxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    kafka_port: int
    # The bug whose fault has not been injected yet.
    pending: Bug | None = None

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.server_address[1]}"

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
