"""The cluster and the clients of a soak run, with the steps that all forms use."""

import contextlib
import json
import select
import subprocess
import time
from collections import Counter
from typing import Literal

from compat import capabilities, clients, harness, nodes
from compat.support.client_process import ClientProcess
from compat.waiting import StepFailed, Timeout

from . import alarms, samples

DISK_BYTES_MAX = 4 * 10**9
COMPACTED = "cleaned log"


class SoakCluster(harness.CheckedCluster):
    # This is longer than the clients' own deadline, whose message says more.
    timeout = Timeout(330, 0.2)

    def __init__(self, case: harness.Case, settings: harness.Settings) -> None:
        self.program = clients.go("franz-go", "soak")
        super().__init__(case, [harness.OTTLA] * 3, [], nodes.CLUSTER_SETTINGS | settings)
        self.phases = [samples.Phase("startup")]
        self.sampler = samples.Sampler(self.nodes, self.phases)
        self.totals: dict[str, int] = {"bytes": 0}
        self.restarts = Counter[int]()
        self.alarms: set[str] = set()
        self.clients_log = self.directory / "clients.log"

    def start_clients(self) -> ClientProcess:
        command = [*self.program, self.bootstrap]
        self.driver = ClientProcess(command, self.clients_log, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.totals_time = time.monotonic()
        return self.driver

    def call(self, name: str, **arguments: object) -> None:
        """Has the clients carry out a command, and adds their progress to the current phase."""
        commands, responses = self.driver.process.stdin, self.driver.process.stdout
        assert commands and responses
        with contextlib.suppress(BrokenPipeError):
            commands.write(json.dumps({"name": name, **arguments}).encode() + b"\n")
        self.wait(f"the clients finish `{name}`", lambda: select.select([responses], [], [], 1)[0], self.clients_tail)
        if not (line := responses.readline()):
            raise StepFailed(f"the clients failed:\n{self.clients_tail()}")
        totals, now = json.loads(line), time.monotonic()
        self.phases[-1].acknowledged_bytes += totals["bytes"] - self.totals["bytes"]
        self.phases[-1].seconds += now - self.totals_time
        self.totals, self.totals_time = totals, now

    def clients_tail(self) -> str:
        return "\n".join(self.clients_log.read_text(errors="replace").splitlines()[-10:])

    def check_processes(self) -> None:
        super().check_processes()
        used = sum(sample.get(samples.Quantity.DISK, 0) for sample in self.sampler.latest.values()) * samples.MIB
        if used > DISK_BYTES_MAX:
            raise StepFailed(f"the nodes use {used / 1e9:.1f} GB of disk space, far more than their topics retain")

    def begin(self, name: str) -> None:
        self.sampler.complete_phase()
        self.call("totals")
        self.phases.append(samples.Phase(name))
        print(f"  {sum(phase.seconds for phase in self.phases):5.0f} s: {name}", flush=True)

    def hold(self, seconds: float) -> None:
        """Lets the load run, and fails early if a node or a check does."""
        for _ in Timeout(round(seconds), 1).attempts():
            self.check_processes()
            self.call("totals")

    def restart(self, id: int, how: Literal["stop", "kill"], down_seconds: float = 0) -> None:
        self.wait_until_in_sync()
        node = self.node(id)
        self.collect_alarms(node)
        if how == "kill":
            node.kill()
        elif code := node.stop(self.timeout.seconds)[0]:
            raise StepFailed(f"node {id} exited with code {code} after SIGTERM:\n{node.tail()}")
        self.hold(down_seconds)
        self.start(node)
        self.restarts[id] += 1
        self.wait_until_in_sync()

    def collect_alarms(self, node: harness.Node) -> None:
        """Must run before a restart resets the node's counters, and before its topics are deleted with their files."""
        metrics = alarms.in_metrics(node.get("/metrics")[1])
        found = [*metrics, *alarms.aside_files(node.data), *node.lines(alarms.LOG_PATTERN)]
        self.alarms.update(f"node {node.id}: {alarm}" for alarm in found)

    def check_alarms(self, when: str) -> None:
        for node in self.nodes:
            self.collect_alarms(node)
        found, self.alarms = sorted(self.alarms), set()
        self.case.check(f"no node reports a loss, repairs a log or sets a file aside {when}", not found, found[:10])

    def wait_until_in_sync(self) -> None:
        def is_in_sync(node: harness.Node) -> bool:
            with contextlib.suppress(OSError):
                return node.get("/in-sync")[0] == 200
            return False

        self.wait("all replicas are in the ISR", lambda: all(map(is_in_sync, self.nodes)))

    def wait_until_compacted(self, topic: str) -> None:
        pattern = rf"{COMPACTED} {topic}-\d"
        self.wait(f"each node compacts {topic}", lambda: all(node.lines(pattern) for node in self.nodes))

    def check_deleted_files(self, when: str) -> None:
        def still_open() -> list[tuple[str, int]]:
            self.check_processes()
            return [file for node in self.nodes for file in samples.deleted_files(node.pid)]

        if not capabilities.why_no_proc():
            are_closed = Timeout(120, 0.5).eventually(lambda: not still_open())
            self.case.check(f"no deleted file stays open {when}", are_closed, still_open()[:10])
