"""One case for topics that differ in case, and one for each client. The clients share a node."""

import contextlib
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from compat import clients, process, workspace
from compat.harness import OTTLA, Node
from compat.runner import CannotRun, Case, Run, Test
from compat.support import caseless, records

KAFKA_STORAGE_ERROR, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER = 56, 5, 6
SCENARIO_SECONDS = 400
# The first case waits for a build.
DEADLINE_SECONDS = 3600


def tests(run: Run) -> Iterator[Test]:
    yield Test("topics that differ in case", topics_that_differ_in_case, deadline_seconds=DEADLINE_SECONDS)
    for client in dict.fromkeys(run.options.client or clients.load()["clients"]):
        is_default = bool(run.options.client) or client not in clients.LEFT_OUT
        yield Test(client, partial(scenarios, client), is_default=is_default, deadline_seconds=DEADLINE_SECONDS)


@contextlib.contextmanager
def portable_binary(program: Path | None) -> Iterator[Path]:
    """Builds the portable variant, unless it is given. $OTTLA_BIN cannot be used, because it is the Linux variant."""
    caseless.check(Path(tempfile.gettempdir()))
    yield (program or workspace.program("ottla", "--bins", "--features", "ottla/portable")).absolute()


@contextlib.contextmanager
def shared_node(binary: Path) -> Iterator[Node]:
    with Node(OTTLA, clients.SETTINGS, binary=binary) as node:
        yield node


def scenarios(client: str, case: Case) -> None:
    node = case.run.shared(shared_node, case.run.shared(portable_binary, case.options.program))
    names, _ = clients.cells(clients.load(), client, OTTLA)
    try:
        clients.run_client(client, node.bootstrap, names, case.report, SCENARIO_SECONDS)
    except clients.Unavailable as why:
        raise CannotRun(str(why)) from None
    assert node.process and node.process.poll() is None, f"the broker has ended:\n{node.tail()}"


def topics_that_differ_in_case(case: Case) -> None:
    first, second = records.numbered("first"), records.numbered("second")
    binary = case.run.shared(portable_binary, case.options.program)
    with Node(OTTLA, directory=case.directory(), binary=binary) as node:
        client = records.Client({"bootstrap.servers": node.bootstrap})
        client.create("orders")
        client.write("orders", first)
        client.create("Orders")

        def check(when: str) -> None:
            with process.connect(node.bootstrap) as sock:
                error = process.produce(sock, "Orders")
            refusals = (KAFKA_STORAGE_ERROR, LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER)
            case.check(f"{when}: the second topic takes no record", error in refusals, f"error {error}")
            case.check(f"{when}: the first topic has its records", client.read("orders") == first, node.tail())

        check("after the creation")
        for name, end in (("a stop", node.stop), ("kill -9", node.kill)):
            end()
            node.start()
            check(f"after {name}")
        client.delete("Orders")
        node.stop()
        node.start()
        case.check("deleting the second topic leaves the first", client.read("orders") == first, node.tail())
        client.create("Orders")
        client.delete("orders")
        client.write("Orders", second)
        case.check("the second topic serves once the first is deleted", client.read("Orders") == second, node.tail())
        node.kill()
        node.start()
        case.check("and keeps its records after kill -9", client.read("Orders") == second, node.tail())
