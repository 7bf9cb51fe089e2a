"""Lists a case for each codec, and prints the table."""

import contextlib
import functools
import re
import resource
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait

from compat import cache
from compat.runner import CannotRun, Case, Run, Test
from compat.support.markdown_table import markdown

from . import cgroups
from .batches import CODECS, now_ms
from .inputs import INPUTS, Step
from .stage import Stage, SteadyClients, repeating, staged

HEADINGS = ["codec", "anonymous peak (MiB)", "cgroup's peak (MiB)", "produce p99 (ms)", "end-to-end p99 (ms)"]


def tests(run: Run) -> list[Test]:
    rows: list[list[str]] = []

    def print_table() -> None:
        if rows:
            print(f"\nNodes 1, 2 and 3, each with a limit of {run.options.limit_mib} MiB:")
            print(markdown([HEADINGS, *rows]), flush=True)

    run.at_end(print_table)
    # The cases use the same names for their cgroups, and would distort each other's latencies.
    return [Test(name, functools.partial(measure, rows), is_alone=True, deadline_seconds=3600) for name in CODECS]


def why_no_disk() -> str | None:
    if "tmpfs" in cache.command(["stat", "--file-system", "--format=%T", tempfile.gettempdir()]):
        return "The temporary directory is a tmpfs, whose files count as memory. Set TMPDIR to a directory on a disk."
    return None


def measure(rows: list[list[str]], case: Case) -> None:
    if why := cgroups.why_no_cgroups() or why_no_disk():
        raise CannotRun(why)
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    inputs = [name for name in INPUTS if not (case.options.without and re.search(case.options.without, name))]
    print(case.name, flush=True)
    stage = case.enter(staged(case, CODECS[case.name], case.options.limit_mib << 20))
    with contextlib.closing(SteadyClients(stage)) as clients:
        try:
            play(case, stage, clients, inputs)
        finally:
            ended = [node.id for node in stage.cluster.nodes if node.process and node.process.poll() is not None]
            killed = [id for id, group in stage.groups.items() if group.kills()]
            case.check("no node is killed", not ended and not killed, f"ended: {ended}, out of memory: {killed}")
            anonymous = ", ".join(f"{mib:.0f}" for mib in stage.anonymous_peak_mib.values())
            total = ", ".join(str(it >> 20) if (it := group.peak_bytes()) else "-" for group in stage.groups.values())
            rows.append([case.name, anonymous, total, p99(clients.produce_ms), p99(clients.end_to_end_ms)])


def play(case: Case, stage: Stage, clients: SteadyClients, inputs: list[str]) -> None:
    limits = {node.metric("ottla_memory_limit_bytes") for node in stage.cluster.nodes}
    case.check("the nodes find their limit", limits == {stage.limit_bytes}, limits)
    with repeating(clients.tick):
        steps = {name: INPUTS[name](stage) for name in inputs}
        clients.measured_from_ms = now_ms()
        pool = ThreadPoolExecutor(len(INPUTS))
        try:
            futures = [pool.submit(run_step, case, name, step) for name, step in steps.items()]
            # A case can be cancelled only between two waits, and then it still has to remove its cgroups.
            while wait(futures, timeout=0.5).not_done:
                pass
            for future in futures:
                future.result()
        finally:
            # After an interruption, the steps end only when the nodes have been killed.
            pool.shutdown(wait=False)
    if stage.retried:
        print(f"  retried requests, by error code: {dict(stage.retried)}", flush=True)
    stage.cluster.check_processes()
    stage.cluster.wait("the steady clients have finished", clients.poll, lambda: f"{len(clients.unread)} unread")
    case.check("the steady clients get no error", not clients.errors, clients.errors)
    stage.cluster.wait("all replicas are in sync", stage.is_in_sync)
    lost = stage.count_lost()
    case.check("no acknowledged record is lost", not lost, lost)


def run_step(case: Case, name: str, step: Step) -> None:
    begin = time.monotonic()
    try:
        result = step()
    except Exception as error:
        case.check(name, False, f"{type(error).__name__}: {error}")
    else:
        case.check(name, True)
        # One write, so that the lines of two threads do not mix.
        print(f"  {name}: {result} ({time.monotonic() - begin:.1f} s)\n", end="", flush=True)


def p99(values: list[int]) -> str:
    return str(sorted(values)[len(values) * 99 // 100]) if values else "-"
