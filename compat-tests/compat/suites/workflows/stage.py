"""Gives each case a directory for its jobs, and serves one release to all of them."""

import contextlib
import hashlib
import os
import shlex
import tarfile
import tempfile
import tomllib
import zipfile
from collections.abc import Iterator
from pathlib import Path

from compat import cache, nodes
from compat.harness import IS_GATE
from compat.runner import Case
from compat.support.github_runner import Job, github
from tooling import dist

PACKAGE = tomllib.loads((cache.ROOT / "Cargo.toml").read_text())["workspace"]["package"]
ARCHIVE = f"ottla-1.2.3-{dist.NATIVE}.tar.gz"


class Stage:
    def __init__(self, case: Case) -> None:
        # The space checks the action's quoting.
        self.run, self.home = case.run, case.directory() / "a home"
        self.home.mkdir()

    @property
    def server(self) -> str:
        return self.run.shared(release_server)

    def job(self, **variables: str) -> Job:
        return Job(self.home, self.server, **variables)


@contextlib.contextmanager
def release_server() -> Iterator[str]:
    with tempfile.TemporaryDirectory() as directory:
        release = Path(directory, "release")
        publish(release, program_in(Path(directory)))
        with github("v1.2.3", release) as server:
            yield server


def program_in(directory: Path) -> Path:
    """Returns the program to install. In the gate it is a launcher, because unpacking a debug build takes seconds."""
    binary, launcher = nodes.ottla_binary().resolve(), directory / "launcher"
    if not IS_GATE:
        return binary
    launcher.write_text(f'#!/bin/sh\nexec {shlex.quote(str(binary))} "$@"\n')
    launcher.chmod(0o755)
    return launcher


def publish(release: Path, program: Path) -> None:
    """Publishes archives for this machine and Windows, one with a wrong checksum, and one missing from SHA256SUMS."""
    release.mkdir()
    with tarfile.open(release / ARCHIVE, "w:gz", compresslevel=0) as archive:
        archive.add(program, "ottla")
    damaged, unlisted = (f"ottla-1.2.3-{processor}-apple-darwin.tar.gz" for processor in ("aarch64", "x86_64"))
    for name in (damaged, unlisted):
        os.link(release / ARCHIVE, release / name)
    digest = hashlib.sha256((release / ARCHIVE).read_bytes()).hexdigest()
    windows = release / "ottla-1.2.3-x86_64-pc-windows-gnu.zip"
    with zipfile.ZipFile(windows, "w") as zipped:
        zipped.write(program, "ottla.exe")
    sums = {damaged: digest[::-1], ARCHIVE: digest, windows.name: hashlib.sha256(windows.read_bytes()).hexdigest()}
    (release / "SHA256SUMS").write_text("".join(f"{value}  {name}\n" for name, value in sums.items()))
