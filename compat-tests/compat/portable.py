"""Tests the macOS variant of src/os on a case-insensitive file system.

It covers stock clients, and topics whose names differ only in case. Run it through `scripts/compat ignore-case`.
"""

import os
import tempfile
from pathlib import Path

from . import caseless, clients, process, records, summary, workspace
from .harness import OTTLA, Node

KAFKA_STORAGE_ERROR, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER = 56, 5, 6


def main(program: Path | None, only_clients: list[str] | None) -> int:
    caseless.check(Path(tempfile.gettempdir()))
    os.environ["OTTLA_BIN"] = str(program or build())
    report = summary.Report("portable")
    topics_that_differ_in_case(report)
    return max(report.close(), int(clients.main("ottla", only_clients)))


def build() -> Path:
    """Builds the portable variant. $OTTLA_BIN cannot be used, because it is the Linux variant."""
    return workspace.program("ottla", "--bins", "--features", "ottla/portable")


def topics_that_differ_in_case(report: summary.Report) -> None:
    first, second = records.numbered("first"), records.numbered("second")
    with Node(OTTLA) as node:
        client = records.Client({"bootstrap.servers": node.bootstrap})
        client.create("orders")
        client.write("orders", first)
        client.create("Orders")

        def check(when: str) -> None:
            with process.connect(node.bootstrap) as sock:
                error = process.produce(sock, "Orders")
            refusals = (KAFKA_STORAGE_ERROR, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER)
            report.check(f"{when}: the second topic takes no record", error in refusals, f"error {error}")
            report.check(f"{when}: the first topic has its records", client.read("orders") == first, node.tail())

        check("after the creation")
        for name, end in (("a stop", node.stop), ("kill -9", node.kill)):
            end()
            node.start()
            check(f"after {name}")
        client.delete("Orders")
        node.stop()
        node.start()
        report.check("deleting the second topic leaves the first", client.read("orders") == first, node.tail())
        client.create("Orders")
        client.delete("orders")
        client.write("Orders", second)
        report.check("the second topic serves once the first is deleted", client.read("Orders") == second, node.tail())
        node.kill()
        node.start()
        report.check("and keeps its records after kill -9", client.read("Orders") == second, node.tail())
