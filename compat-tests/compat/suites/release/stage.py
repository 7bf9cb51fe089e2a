"""The gathered release, which all cases share."""

import contextlib
import os
import struct
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from compat import cache, nodes, shipped
from compat.runner import Case
from compat.suites.installed.suite import VERSION
from compat.support import images
from compat.support.github_runner import REPOSITORY
from tooling import dist, pe

TAG = f"v{VERSION}"
SCRIPTS = cache.ROOT / "scripts"
WORKFLOW = {"GITHUB_SERVER_URL": "https://github.example", "GITHUB_REPOSITORY": REPOSITORY}
WINDOWS = "x86_64-pc-windows-gnu"


@dataclass(frozen=True)
class Release:
    binaries: Path
    out: Path
    # The chart names the image, so the registry's port is chosen before any registry runs.
    port: int
    image: str


def release_of(case: Case) -> Release:
    return case.run.shared(gathered, case.options.binaries)


@contextlib.contextmanager
def gathered(binaries: Path | None) -> Iterator[Release]:
    scratch, [port] = Path(tempfile.mkdtemp(prefix="release-")), nodes.free_ports(1)
    binaries, out = binaries or stand_ins(scratch / "binaries", cache.ROOT), scratch / "a release"
    image = f"127.0.0.1:{port}/{REPOSITORY}"
    cache.command(
        [SCRIPTS / "gather-release", "--tag", TAG, "--image", image, "--binaries", binaries, "--out", out],
        env=os.environ | WORKFLOW,
    )
    yield Release(binaries, out, port, image)


def stand_ins(folder: Path, checkout: Path) -> Path:
    """Only this machine's binary is a program. The others are headers, which take no time to compress."""
    commit = images.commit(checkout).encode()
    exe = struct.pack("<2s58xI4sH14x3H238x", b"MZ", 64, b"PE", pe.MACHINE_AMD64, 240, pe.FILE_EXECUTABLE, pe.PE32_PLUS)
    for target in dist.TARGETS:
        arch = "amd64" if target.startswith("x86_64") else "arm64"
        processor = {"amd64": 0x0100_0007, "arm64": 0x0100_000C}[arch]
        mach_o = struct.pack("<8I", 0xFEEDFACF, processor, 0, 2, 0, 0, 0, 0)
        elf = images.as_program_for(arch, b"\x7fELF\x02\x01\x01".ljust(64, b"\0"))
        header = exe if target == WINDOWS else mach_o if "apple" in target else elf
        program = shipped.binary().read_bytes() if target == dist.NATIVE else header
        (folder / target).mkdir(parents=True)
        (folder / target / dist.binary_name(target)).write_bytes(program + commit)
        (folder / target / "ottla.debug").write_text(f"the symbols of {target}")
        shipped.write_notices(folder / target, target)
    (folder / dist.NATIVE / "ottla.profdata").write_text("the profile")
    return folder
