"""Ready means ready: once a broker has said so, no client meets an error or has to ask twice. And ten brokers fit side by side.

The broker advertises the address of a tap (compat-tests/ready/Tap.java), which sees the errors that clients keep to themselves.
"""

import contextlib
import http.client
import itertools
import os
import re
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from . import cache, capabilities, first_use, nodes, summary
from .first_use import Program

# How often a client sends these if it repeats nothing. The first JoinGroup fetches the member's id.
REQUESTS = {"CREATE_TOPICS": 1, "PRODUCE": 1, "JOIN_GROUP": 2, "SYNC_GROUP": 1}
PART_OF_JOINING = ("JOIN_GROUP", "MEMBER_ID_REQUIRED")
PLANTED = {"NO_COORDINATOR": "FIND_COORDINATOR COORDINATOR_NOT_AVAILABLE", "HANG_UP": "CONNECTION LOST_OR_REFUSED"}
SIDE_BY_SIDE, SIDE_BY_SIDE_MIB_MAX = 10, 100


@dataclass
class Broker:
    program: Program
    ready_file: Path
    admin_port: int | None = None

    def wait_for(self, is_ready: Callable[["Broker"], bool]) -> None:
        deadline = time.monotonic() + first_use.PATIENCE_SECONDS
        while not is_ready(self):
            if self.program.process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"the broker did not get ready (exit code {self.program.process.poll()})")
            os.sched_yield()  # a sleep would give the broker time

    def line(self) -> bool:
        return "Kafka Server started" in self.program.line()

    def earlier_line(self) -> bool:
        """What testcontainers waits for."""
        return "Transitioning from RECOVERY to RUNNING" in self.program.line()

    def file(self) -> bool:
        return self.ready_file.exists()

    def answer(self) -> bool:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.admin_port, timeout=60)) as connection:
            try:
                connection.request("GET", "/ready")
            except ConnectionRefusedError:
                return False
            return connection.getresponse().status == 200


SIGNS = {"the ready line": Broker.line, "the line RUNNING": Broker.earlier_line, "the ready file": Broker.file, "/ready": Broker.answer}
# Without a file, as tests start it; and with a controller's listener and a disk that is waited for, as containers do.
KINDS = ("ephemeral", "server.properties")


def main() -> int:
    report = summary.Report("ready")
    with (first_use.running(first_use.java(cache.COMPAT / "ready" / "Tap.java")) as tap,
          first_use.programs(*first_use.COMMANDS) as users):
        # First, for it also warms the JVMs.
        for fault, trace in PLANTED.items():
            found = start_and_use(tap, users, "the ready file", "ephemeral", fault)
            unseen = [name for name in users if f"{name} {trace}" not in found]
            report.check(f"planted {fault} is seen", not unseen, f"not for {unseen}: {found}")
        side_by_side(report, users)
        starts_in_a_row(report, tap, users, int(os.environ.get("OTTLA_STARTS", "20")))
    return report.close()


def starts_in_a_row(report: summary.Report, tap: Program, users: dict[str, Program], starts: int) -> None:
    outcomes: dict[tuple[str, str], list[list[str]]] = {}
    for kind, sign in itertools.islice(itertools.cycle(itertools.product(KINDS, SIGNS)), starts):
        outcomes.setdefault((kind, sign), []).append(start_and_use(tap, users, sign, kind))
    for (kind, sign), runs in outcomes.items():
        found = Counter(itertools.chain(*runs))
        report.check(f"no error and no retry after {sign}, {kind}", not found, f"in {len(runs)} starts: {dict(found)}")
    print(f"  {starts} starts, {sum(bool(run) for runs in outcomes.values() for run in runs)} with an error or a retry")


def start_and_use(tap: Program, users: dict[str, Program], sign: str, kind: str, fault: str = "NONE") -> list[str]:
    """What went wrong in one start."""
    port, controller_port, admin_port = nodes.free_ports(3)
    tap.tell(f"{port} {fault}")
    bootstrap = f"127.0.0.1:{tap.line()}"
    with nodes.Ottla().directory_only() as node:
        if kind == "ephemeral":
            arguments = ["--ephemeral", "--override", f"listeners=PLAINTEXT://127.0.0.1:{port}"]
        else:
            node.bootstrap, node.controller = f"127.0.0.1:{port}", f"127.0.0.1:{controller_port}"
            node.prepare()
            arguments = [node.properties]
        arguments += ["--override", f"advertised.listeners=PLAINTEXT://{bootstrap}"]
        with launched(arguments, admin_port if sign == "/ready" else None) as broker:
            broker.wait_for(SIGNS[sign])
            failures = first_use.failures(users, bootstrap)
            tap.tell("close")
            return failures + errors_and_retries(tap.line(), list(users))


def errors_and_retries(seen: str, names: list[str]) -> list[str]:
    replies = [reply.split() for reply in seen.split("\t") if reply]
    errors = [f"{name} {api} {code}" for name, api, *codes in replies for code in codes if (api, code) != PART_OF_JOINING]
    sent = Counter((name, api) for name, api, *_ in replies)
    return errors + [f"{name} sent {api} {sent[name, api]} times" for name in names for api, times in REQUESTS.items()
                     if sent[name, api] != times]


def side_by_side(report: summary.Report, users: dict[str, Program]) -> None:
    with contextlib.ExitStack() as stack:
        brokers = [stack.enter_context(launched(["--ephemeral", "--port", "0"])) for _ in range(SIDE_BY_SIDE)]
        for broker in brokers:
            broker.wait_for(Broker.file)
        # Two that shared an address or their data would refuse the second topic of a name.
        failures = [failure for broker in brokers for failure in first_use.failures(users, broker.ready_file.read_text().strip())]
        report.check(f"{SIDE_BY_SIDE} brokers serve side by side", not failures, failures)
        if why := capabilities.why_no_proc():
            report.cannot_run("the memory of brokers side by side", why)
            return
        status = "".join(Path(f"/proc/{broker.program.process.pid}/status").read_text() for broker in brokers)
        # They share the binary's pages, and how many of those each maps depends on how the page cache holds the file.
        peaks, of_binary = ([int(kib) for kib in re.findall(rf"{key}:\s*(\d+) kB", status)] for key in ("VmHWM", "RssFile"))
        mib = (sum(peaks) - sum(of_binary)) / 1024
        print(f"  {SIDE_BY_SIDE} brokers, used: their peaks of resident memory add up to {mib:.0f} MiB, without the pages of the binary", flush=True)
        report.check(f"they take at most {SIDE_BY_SIDE_MIB_MAX} MiB", 0 < mib <= SIDE_BY_SIDE_MIB_MAX, f"{mib:.0f} MiB")


@contextlib.contextmanager
def launched(arguments: first_use.Command, admin_port: int | None = None) -> Iterator[Broker]:
    with tempfile.TemporaryDirectory(prefix="ottla-compat-ready-") as directory:
        ready_file = Path(directory) / "ready"
        admin = ["--admin-listener", f"127.0.0.1:{admin_port}"] if admin_port else []
        with first_use.running([nodes.ottla_binary(), *arguments, *admin, "--ready-file", ready_file], {"TMPDIR": directory, "XDG_STATE_HOME": directory}) as program:
            yield Broker(program, ready_file, admin_port)
