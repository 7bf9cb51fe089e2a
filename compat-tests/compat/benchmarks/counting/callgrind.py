"""Runs nodes under callgrind, and reads their counters while they run."""

import contextlib
import ctypes
import errno
import os
import platform
import struct
import subprocess
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from compat import nodes
from compat.harness import TIMEOUT_SECONDS, Node
from compat.waiting import StepFailed, until

from . import parsing

PRCTL_BY_MACHINE = {"x86_64": 157, "aarch64": 167}
# The name of the threads that serve requests.
DATA_THREAD = "data"
# A node reads its whole environment, so the caller's would change the counts.
ENVIRONMENT = {"PATH": os.environ["PATH"]}
# A container's memory limit would change a node's budgets. `startup` does not hide it: the search has a cost.
NO_MEMORY_LIMIT = {**ENVIRONMENT, "OTTLA_TEST_CGROUP_ROOT": os.devnull}


@dataclass
class Counts:
    """What some nodes did in one round."""

    profiles: list[str] = field(default_factory=list)
    calls: Counter[str] = field(default_factory=Counter)
    background_instructions: int = 0
    # When the nodes wrote their counters, on average. On a busy machine, that is well after they were asked.
    end_seconds: float = 0


def prepare_process() -> None:
    """Sets up what the nodes inherit from this process."""
    # A node has a worker for each core, and its counts depend on their number.
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:2])
    disable_get_auxv()


def disable_get_auxv() -> None:
    """Makes prctl(PR_GET_AUXV) fail, as it does before Linux 6.4.

    It returns the address of the vDSO, which valgrind has unmapped, so a node would crash in rustix. Without it,
    rustix reads /proc/self/auxv, which valgrind emulates.
    """
    load, skip_unless, finish = 0x20, 0x15, 0x06
    number_at, first_argument_at, fail, allow = 0, 16, 0x50000, 0x7FFF0000
    steps = [
        (load, 0, 0, number_at),
        (skip_unless, 0, 3, PRCTL_BY_MACHINE[platform.machine()]),
        (load, 0, 0, first_argument_at),
        (skip_unless, 0, 1, int.from_bytes(b"AUXV")),
        (finish, 0, 0, fail | errno.EINVAL),
        (finish, 0, 0, allow),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int, ctypes.c_ulong, ctypes.c_char_p, ctypes.c_ulong, ctypes.c_ulong]
    set_no_new_privs, set_seccomp, mode_filter = 38, 22, 2
    if prctl(set_no_new_privs, 1, None, 0, 0) or prctl(set_seccomp, mode_filter, program, 0, 0):
        raise OSError(ctypes.get_errno(), "cannot install a seccomp filter")


class Meter:
    """Counts for a group of nodes. Create it before they start."""

    def __init__(self, members: Sequence[Node], environment: dict[str, str] = NO_MEMORY_LIMIT) -> None:
        self.nodes = members
        self.trace_read = dict.fromkeys(members, 0)
        self.sees_allocator = False
        for node in members:
            node.host = [
                *("env", "-i", f"TMPDIR={node.directory}", *map("=".join, environment.items())),
                *("valgrind", "--quiet", "--tool=callgrind", "--trace-syscalls=yes", "--separate-threads=yes"),
                *("--compress-strings=no", "--compress-pos=no", f"--callgrind-out-file={node.directory}/profile"),
                *(f"--log-file={node.directory}/trace", f"--vgdb-prefix={node.directory}/vgdb"),
            ]

    def skip_startup(self) -> None:
        """Counts nothing until `begin`, which makes the startup faster."""
        for node in self.nodes:
            node.host.append("--instr-atstart=no")

    def begin(self) -> None:
        nodes.together(*(partial(monitor, node, "instrumentation", "on") for node in self.nodes))

    def take(self, only_threads: str | None = None) -> Counts:
        """Returns the counts since the last call. Threads with another name than `only_threads` are background."""
        counts = Counts()
        dumps = nodes.together(*(partial(self.dump, node) for node in self.nodes))
        for node, (trace, names) in zip(self.nodes, dumps, strict=True):
            if only_threads and only_threads not in names.values():
                raise StepFailed(f"node {node.id} has no thread named {only_threads}: {names}")
            background = {number for number, name in names.items() if only_threads and name != only_threads}
            counts.calls += parsing.system_calls(trace, background)
            files = sorted(node.directory.glob("profile.*-*"))
            counts.end_seconds += files[0].stat().st_mtime / len(self.nodes)
            for file in files:
                profile = file.read_text(errors="replace")
                file.unlink()
                self.sees_allocator = self.sees_allocator or parsing.allocations(profile) > 0
                if int(file.name.rpartition("-")[2]) in background:
                    counts.background_instructions += parsing.instructions(profile)
                else:
                    counts.profiles.append(profile)
        return counts

    def dump(self, node: Node) -> tuple[str, dict[int, str]]:
        """Has a profile written for each thread. Returns the new part of the trace, and the threads' names."""
        scheduler = monitor(node, "dump", "-c", "v.info", "scheduler")
        with open(node.directory / "trace", "rb") as file:
            file.seek(self.trace_read[node])
            trace = b"".join(file.read().rpartition(b"\n")[:2])
        self.trace_read[node] += len(trace)
        names = {number: thread_file(id, "comm") for number, id in parsing.thread_ids(scheduler).items()}
        return trace.decode(errors="replace"), names


def serialise(members: Sequence[Node]) -> None:
    """Moves all threads to one core, where a woken thread does not preempt its waker. Their order then repeats."""
    core = max(os.sched_getaffinity(0))
    for thread in threads(members):
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(thread, {core})
            os.sched_setscheduler(thread, os.SCHED_BATCH, os.sched_param(0))


def settle(members: Sequence[Node]) -> None:
    """Waits until all threads sleep. A Fetch that was sent before, and has no response, is then parked."""
    until("the nodes have no work left", lambda: are_asleep(members))


def are_asleep(members: Sequence[Node]) -> bool:
    for node in members:
        if node.process and node.process.poll() is not None:
            raise StepFailed(f"node {node.id} ended with code {node.process.returncode}:\n{node.tail()}")
    before = [nodes.cpu_seconds(node.pid) for node in members]
    if not all(") S " in thread_file(thread, "stat") for thread in threads(members)):
        return False
    # A thread may have woken another that was already examined.
    return before == [nodes.cpu_seconds(node.pid) for node in members]


def threads(members: Sequence[Node]) -> list[int]:
    return [int(id) for node in members for id in os.listdir(f"/proc/{node.pid}/task")]


def monitor(node: Node, *words: str) -> str:
    """Sends commands to the node's valgrind, and returns their output."""
    command = ["vgdb", f"--vgdb-prefix={node.directory}/vgdb", f"--pid={node.pid}", "--max-invoke-ms=10", *words]
    # The names of the pipes include the user and the host, which both sides take from their environment.
    done = subprocess.run(
        command, env=ENVIRONMENT, capture_output=True, errors="replace", timeout=TIMEOUT_SECONDS, check=False
    )
    if done.returncode:
        raise StepFailed(f"vgdb cannot reach node {node.id}: {done.stderr}\n{node.tail()}")
    return done.stdout


def thread_file(thread: int, name: str) -> str:
    """Returns the beginning of the file, or an empty string if the thread has ended."""
    try:
        with open(f"/proc/{thread}/task/{thread}/{name}", "rb", buffering=0) as file:
            return file.read(64).decode().strip()
    except FileNotFoundError, ProcessLookupError:
        return ""
