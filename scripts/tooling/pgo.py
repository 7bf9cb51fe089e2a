"""Profile-guided optimisation (PGO): trains an instrumented binary on the benchmarks, and returns its profile.

The profile has the counts by which the compiler inlines and splits functions, and the order in which the linker places
them. A light stream finds the caches cold after each wait, and a startup pays for each page of code that it touches. So
the code of each is kept together.

Functions that the training never calls are left out of the profile. The compiler would otherwise take them for cold and
optimise them for size, although compaction or tiered storage may spend all their time there.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from . import cache, dist, probe

PROFILE = "ottla.profdata"
TOOLS = ("cc", "java", "javac", "keytool", "mvn", "openssl")
# The benchmarks kill their nodes. So the counters are in a mapped file, which has no room for the profiles of values.
WITHOUT_VALUES = "-Cllvm-args=-disable-vp"
INSTRUMENT = ["-Cprofile-generate", "-Cllvm-args=-runtime-counter-relocation", WITHOUT_VALUES]
RAW_PROFILE = "%c%m.profraw"
# A function in the text format of llvm-profdata: its name, its hash and its counters.
FUNCTION = re.compile(r"(?m)^(\S+)\n# Func Hash:\n\d+\n# Num Counters:\n\d+\n# Counter Values:\n([\d\n]+)")


@dataclass(frozen=True)
class Phase:
    name: str
    # The arguments of scripts/bench. Without any, a new node starts and takes one record.
    bench: Sequence[str]
    # A function is placed with this phase if one of its blocks ran at least so often.
    count_min: int = 1


def cases(keys: str) -> list[str]:
    return ["--only-ottla", "--rounds=1", "--scale=0.2", *(f"--stream={key}" for key in keys.split())]


# In the order of their code in the binary.
PHASES = [
    Phase("the floor's stream", ["--floor", "--rounds=1"], count_min=5000),
    Phase("streams of Java clients", cases("1 2 3 silent-10 commits"), count_min=500),
    Phase("startup", []),
    Phase("first records", ["--start", "--runs=2", "--kafka-runs=0", "--no-document"]),
    Phase("other cases", cases("4 5 cluster write write-tls read read-tls transactions shares write-cluster clients")),
    Phase("restarts", ["--first-read", "--rounds=1", "--scale=0.2"]),
    Phase("copies", ["--only-ottla", "--rounds=1", "--scale=0.2", "--survey", "^copy"]),
]


def is_possible(target: str) -> bool:
    """The instrumented binary must run here, and only the linker for Linux orders functions by the profile."""
    return target == dist.NATIVE and not dist.ON_MACOS


def why_unusable(profile: Path, target: str) -> str | None:
    """rustc only warns of a profile that it cannot read, and then builds without it."""
    if not target.endswith("-linux-musl"):
        return f"only the binaries for Linux have a profile, not that for {target}"
    shown = subprocess.run([llvm_profdata(), "show", profile], capture_output=True, text=True, check=False)
    if shown.returncode:
        return f"this version of Rust cannot read it: {shown.stderr.strip()}"
    return None


def missing_tools() -> list[str]:
    path = f"{cache.directory() / 'toolchains' / 'bin'}{os.pathsep}{os.environ['PATH']}"
    return [tool for tool in TOOLS if not shutil.which(tool, path=path)]


def flags_for(profile: Path) -> list[str]:
    """Returns the flags of rustc that optimise by `profile`."""
    return [
        f"-Cprofile-use={profile}",
        WITHOUT_VALUES,
        # Moves the blocks that never ran, such as those for errors, out of their functions.
        "-Cllvm-args=-enable-split-machine-functions",
        f"-Clink-arg=--irpgo-profile={profile}",
        "-Clink-arg=--bp-startup-sort=function",
    ]


def train(target: str) -> bytes:
    """Builds the instrumented binary, runs all phases with it, and returns the profile."""
    profdata = llvm_profdata()
    # A directory of its own keeps the dependencies of both builds for the next run.
    binary = dist.build(target, INSTRUMENT, dist.BUILT / "instrumented")
    with tempfile.TemporaryDirectory(prefix="ottla-training-") as scratch:
        texts = [Path(scratch, f"{number}.proftext") for number in range(len(PHASES))]
        for phase, text in zip(PHASES, texts, strict=True):
            print(f"Training on {phase.name}", file=sys.stderr, flush=True)
            raw = text.with_suffix("")
            run(phase, binary, {**os.environ, "OTTLA_BIN": str(binary), "LLVM_PROFILE_FILE": str(raw / RAW_PROFILE)})
            cache.command([profdata, "merge", "--sparse", "--text", "--output", text, raw])
        order, profile = Path(scratch, "order.proftext"), Path(scratch, PROFILE)
        order.write_text(trace(placed(zip(PHASES, map(Path.read_text, texts), strict=True))))
        cache.command([profdata, "merge", "--sparse", "--output", profile, order, *texts])
        return profile.read_bytes()


def run(phase: Phase, binary: Path, environment: dict[str, str]) -> None:
    if phase.bench:
        cache.command([cache.ROOT / "scripts" / "bench", *phase.bench], env=environment)
    else:
        probe.idle_memory(binary, environment)


def placed(phases: Iterable[tuple[Phase, str]]) -> list[str]:
    """Returns the names of all functions that ran, in the order for the linker. Each phase comes with its profile."""
    early: list[str] = []
    late: list[str] = []
    for phase, text in phases:
        counts = {name: max(map(int, counters.split())) for name, counters in FUNCTION.findall(text)}
        if not (frequent := [name for name, count in counts.items() if count >= phase.count_min]):
            raise SystemExit(f"the training on {phase.name} recorded no function that ran {phase.count_min} times")
        early += sorted(frequent, key=lambda name: (-counts[name], name))
        late += counts
    return list(dict.fromkeys(early + late))


def trace(functions: Sequence[str]) -> str:
    """Returns a profile with one temporal trace. The linker keeps together what is close in a trace."""
    number_of_traces = traces_seen = weight = 1
    return f":ir\n:temporal_prof_traces\n{number_of_traces}\n{traces_seen}\n{weight}\n{','.join(functions)}\n"


def llvm_profdata() -> Path:
    """The format of a profile changes with LLVM, so the tool must be that of the compiler."""
    sysroot = Path(subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip())
    pattern = "lib/rustlib/*/bin/llvm-profdata"
    if not any(sysroot.glob(pattern)):
        cache.command(["rustup", "component", "add", "--toolchain", sysroot.name, "llvm-tools"], tries=3)
    return next(sysroot.glob(pattern))
