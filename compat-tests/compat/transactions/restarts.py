"""Runs exactly-once copiers on librdkafka through restarts of three nodes, and counts how often they hang.

librdkafka drops a broker that is missing from a Metadata response, but keeps it as the cached group coordinator.
`send_offsets_to_transaction` then waits for it beyond its timeout, until another connection of the producer changes
its state (librdkafka issues 5511 and 5456). That happens with Apache Kafka too, as `--target kafka` shows. Such a hang
is counted, and the copier is restarted. A copier that stops in any other way fails the run.
"""

import contextlib
import itertools
import os
import time
from collections.abc import Callable
from functools import partial

from compat import clients, summary
from compat.harness import Cluster
from compat.nodes import CLUSTER_SETTINGS
from compat.support.client_process import ClientProcess
from compat.waiting import StepFailed, Timeout

CALL_SECONDS = 5
HANG_SECONDS = 4 * CALL_SECONDS
until = Timeout(180, 0.2).until
# Consecutive names have their offsets in different partitions, so each node starts as the coordinator of one group.
NAMES = ["copier-1", "copier-2", "copier-3"]


class Copier:
    def __init__(self, cluster: Cluster, name: str, stack: contextlib.ExitStack) -> None:
        self.cluster, self.name, self.stack = cluster, name, stack
        self.hangs = 0
        self.start()

    def start(self) -> None:
        program = [clients.python("librdkafka")[0], clients.CLIENTS / "librdkafka" / "copier.py"]
        self.steps = self.cluster.directory / f"{self.name}.{self.hangs}.steps"
        with self.steps.open("w") as steps:
            command = [*program, self.cluster.bootstrap, self.name, str(CALL_SECONDS)]
            self.client = self.stack.enter_context(ClientProcess(command, self.steps.with_suffix(".log"), stdout=steps))

    def has_committed(self, since: float) -> bool:
        """Also restarts the copier if it has the known hang."""
        if self.client.process.poll() is not None:
            raise StepFailed(f"{self.name} ended:{self.client.tail()}")
        steps = [(float(at), step) for at, step in map(str.split, self.steps.read_text().split("\n")[:-1])]
        if steps and time.monotonic() > steps[-1][0] + HANG_SECONDS:
            if steps[-1][1] != "send_offsets_to_transaction" or not self.has_dropped_coordinator():
                raise StepFailed(f"{self.name} hangs in {steps[-1][1]}:{self.client.tail()}")
            self.client.kill()
            self.hangs += 1
            self.start()
            return False
        # The first commit may belong to a transaction that sent its offsets earlier.
        return sum(at > since and step == "committed" for at, step in steps) >= 2

    def has_dropped_coordinator(self) -> bool:
        """Whether the client has dropped the broker to which it last sent offsets, and has sent none since."""
        before, _, after = self.client.output().rpartition(": Sent TxnOffsetCommitRequest")
        return bool(before) and f"Sending TERMINATE to {before.split()[-1]}" in after


def restart_in_turn(cluster: Cluster, _: int) -> None:
    for node in cluster.nodes:
        node.stop()
        node.start()


def kill_one(cluster: Cluster, number: int) -> None:
    node = cluster.nodes[number % len(cluster.nodes)]
    node.kill()
    node.start()


def kill_all(cluster: Cluster, _: int) -> None:
    for node in cluster.nodes:
        node.kill()
    cluster.start(*cluster.nodes)


RESTARTS: dict[str, Callable[[Cluster, int], None]] = {
    "a rolling restart": restart_in_turn,
    "kill -9 of one node": kill_one,
    "kill -9 of all nodes": kill_all,
}


def main(target: str) -> int:
    report = summary.Report("transactions")
    rounds = int(os.environ.get("OTTLA_ROUNDS", len(RESTARTS)))
    with Cluster([target] * 3, [], CLUSTER_SETTINGS) as cluster, contextlib.ExitStack() as stack:
        print(f"{target}, in {cluster.directory}", flush=True)
        copiers = [Copier(cluster, name, stack) for name in NAMES]
        wait_for_commits(copiers)
        for number, name in enumerate(itertools.islice(itertools.cycle(RESTARTS), rounds)):
            hangs = sum(copier.hangs for copier in copiers)
            RESTARTS[name](cluster, number // len(RESTARTS))
            case = f"round {number + 1}: the copiers commit again after {name}"
            try:
                seconds = wait_for_commits(copiers)
            except StepFailed as why:
                report.check(case, False, why)
                cluster.has_failed = True
                break
            report.check(case, True)
            hangs = sum(copier.hangs for copier in copiers) - hangs
            print(f"  {name}: {hangs} of {len(copiers)} copiers hung, and all ran after {seconds:.0f} s", flush=True)
    return report.close()


def wait_for_commits(copiers: list[Copier]) -> float:
    begin = time.monotonic()
    for copier in copiers:
        until(f"{copier.name} commits", partial(copier.has_committed, begin), copier.client.tail)
    return time.monotonic() - begin
