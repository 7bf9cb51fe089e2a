"""Reads what valgrind writes: callgrind profiles without name compression, and the trace of system calls."""

import re
from collections import Counter
from collections.abc import Container

# The entry points of mimalloc and of the C library. Callgrind marks a recursion with a suffix such as '2.
ALLOCATES = re.compile(r"(mi_|__libc_)?((m|c|z|re|aligned_)alloc(_aligned)?|(posix_)?memalign)(['@].*)?")
INSIDE_ALLOCATOR = re.compile(rf"_?mi_.*|{ALLOCATES.pattern}")
# A call that blocks has a second line for its result, with dots in place of the name.
SYSTEM_CALL = re.compile(r"SYSCALL\[\d+,(\d+)\]\( *\d+\) +(?:sys_)?(?:new)?(\w+)(?:\( (\d+),)?")
# Valgrind hides the vDSO, where a process reads these clocks without a system call. CPU clocks are not among them.
VDSO_CLOCKS = {"0", "1", "4", "5", "6", "7"}
CLOCK_READ = "clock read"


def instructions(profile: str) -> int:
    totals = re.search(r"\ntotals: *(\d*)\n", profile)
    if not totals:
        raise ValueError("the callgrind profile is incomplete: it has no totals")
    return int(totals[1] or 0)


def allocations(profile: str) -> int:
    """Counts the calls into the allocator. A reallocation counts once, even if it allocates in turn."""
    count, caller, callee = 0, "", ""
    for key, value in re.findall(r"\n(fn|cfn|calls)=(.*)", profile):
        if key == "fn":
            caller = value
        elif key == "cfn":
            callee = value
        elif ALLOCATES.fullmatch(callee) and not INSIDE_ALLOCATOR.fullmatch(caller):
            count += int(value.split()[0])
    return count


def merged(profiles: list[str]) -> str:
    """Joins profiles into one with a single part, which is all that callgrind_annotate reads."""
    total = sum(map(instructions, profiles))
    bodies = (text.partition("\nsummary:")[2].partition("\n")[2].rpartition("totals:")[0] for text in profiles)
    return f"# callgrind format\npositions: line\nevents: Ir\nsummary: {total}\n{''.join(bodies)}totals: {total}\n"


def system_calls(trace: str, ignored_threads: Container[int] = ()) -> Counter[str]:
    return Counter(
        CLOCK_READ if name == "clock_gettime" and argument in VDSO_CLOCKS else name
        for thread, name, argument in SYSTEM_CALL.findall(trace)
        if int(thread) not in ignored_threads
    )


def thread_ids(scheduler: str) -> dict[int, int]:
    """Maps valgrind's thread numbers to the kernel's ids, from the output of `v.info scheduler`."""
    return {int(number): int(id) for number, id in re.findall(r"Thread (\d+): status.*\(lwpid (\d+)\)", scheduler)}
