"""Runs a case for each selected codec, and prints the table."""

import contextlib
import functools
import re
import resource
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from .. import cache, summary
from ..harness import OTTLA, Case, run_case
from ..soak.tables import markdown
from . import cgroups
from .batches import CODECS, now_ms
from .inputs import INPUTS, Step
from .stage import Stage, SteadyClients, repeating, staged

HEADINGS = ["codec", "anonymous peak (MiB)", "cgroup's peak (MiB)", "produce p99 (ms)", "end-to-end p99 (ms)"]


def main(only: str, without: str, limit_mib: int) -> int:
    report = summary.Report("memory-limit")
    codecs = [name for name in CODECS if re.search(only, name)]
    if not codecs:
        raise SystemExit(f"--only {only} matches none of: {', '.join(CODECS)}")
    inputs = [name for name in INPUTS if not (without and re.search(without, name))]
    if why := cgroups.why_no_cgroups() or why_no_disk():
        report.cannot_run("memory-limit", why)
        return report.close()
    signal.signal(signal.SIGTERM, interrupt)
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    rows = [HEADINGS]
    for name in codecs:
        run_case(Case(name, OTTLA, report), functools.partial(run, inputs, limit_mib << 20, rows))
    print(f"\nNodes 1, 2 and 3, each with a limit of {limit_mib} MiB:\n{markdown(rows)}", flush=True)
    return report.close()


def interrupt(*_: object) -> None:
    """Unwinds, which removes the nodes and cgroups. A second signal must not stop that."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise KeyboardInterrupt


def why_no_disk() -> str | None:
    if "tmpfs" in cache.command(["stat", "--file-system", "--format=%T", tempfile.gettempdir()]):
        return "The temporary directory is a tmpfs, whose files count as memory. Set TMPDIR to a directory on a disk."
    return None


def run(inputs: list[str], limit_bytes: int, rows: list[list[str]], case: Case) -> None:
    with (
        staged(case, CODECS[case.name], limit_bytes) as stage,
        contextlib.closing(SteadyClients(stage)) as clients,
    ):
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
            list(pool.map(functools.partial(run_step, case), steps, steps.values()))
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


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2], int(sys.argv[3])))
