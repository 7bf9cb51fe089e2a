"""The cache of downloads and build outputs.

Everything is under one directory ($OTTLA_CACHE, by default `.cache` in the checkout) in folders whose name contains a
hash of the inputs, so that a changed pin or source gets a new folder and an interrupted build leaves none.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
# These flags halve the CPU time of a JVM that runs for seconds. Benchmarks must not use them.
SHORT_LIVED_JVM = [
    # Some flags are unavailable on some systems, and a warning would become part of a tool's output.
    "-XX:+IgnoreUnrecognizedVMOptions",
    "-XX:-PrintWarnings",
    "-Xlog:disable",
    "-XX:+UseSerialGC",
    "-XX:+UseTransparentHugePages",
    "-XX:-UsePerfData",
    "-XX:TieredStopAtLevel=1",
    "-XX:CompileThresholdScaling=5",
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
]


def directory() -> Path:
    path = Path(os.environ.get("OTTLA_CACHE") or ROOT / ".cache").absolute()
    path.mkdir(parents=True, exist_ok=True)
    return path


def digest(*inputs: Path | str) -> str:
    """A short hash over files (Path) and words (str)."""
    sha = hashlib.sha256()
    for item in inputs:
        sha.update(item.read_bytes() if isinstance(item, Path) else item.encode())
        sha.update(b"\0")
    return sha.hexdigest()[:12]


def location(name: str, inputs: Iterable[Path | str]) -> Path:
    return directory() / f"{name}-{digest(*inputs)}"


def ensure(name: str, inputs: Iterable[Path | str], build: Callable[[Path], object]) -> Path:
    """The folder `name-<hash of inputs>`; calls `build(folder)` to make it if it does not exist yet."""
    cache = directory()
    final = location(name, inputs)
    if final.is_dir():
        return final
    with open(cache / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if final.is_dir():
            return final
        partial = cache / f"{name}.partial"
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir()
        build(partial)
        partial.rename(final)
    return final


def command(args: Sequence[object], tries: int = 1, **options: Any) -> str:
    """Runs a setup command, and shows its output only on failure. `tries` allows for registry timeouts."""
    options |= {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    for _ in range(tries):
        done = subprocess.run([str(a) for a in args], text=True, **options)
        if done.returncode == 0:
            return str(done.stdout)
    sys.stderr.write(done.stdout)
    raise SystemExit(f"failed with exit code {done.returncode}: {' '.join(map(str, args))[:300]}")


def debian_packages(
    name: str, packages: list[str], arch: str, *, with_dependencies: bool = False, apt_options: Sequence[str] = ()
) -> Path:
    """Downloads these .deb files to a folder. With private package lists, apt needs no root for any architecture."""

    def fetch(folder: Path) -> None:
        if not shutil.which("apt-get"):
            raise SystemExit(f"there is no apt-get to download {', '.join(packages)}")
        with tempfile.TemporaryDirectory() as state:
            Path(state).chmod(0o755)  # As root, apt downloads as another user.
            Path(state, "partial").mkdir()
            hooks = Path(state, "partial", "no-hooks.conf")
            hooks.write_text("#clear APT::Update;\n#clear Acquire::IndexTargets::deb::DEP-11;\n")
            options = [f"Dir::State::Lists={state}", f"Dir::Cache={state}", "Dir::State::status=/dev/null"]
            options += [f"APT::Architecture={arch}", f"APT::Architectures={arch}"]
            options += ["Acquire::Languages=none", "Acquire::Retries=3", *apt_options]
            apt = ["apt-get", "-qq", *(f"-o{option}" for option in options)]
            # A failing apt source may be irrelevant to these packages.
            subprocess.run([*apt, "-c", hooks, "update"], stdout=sys.stderr, check=False)
            wanted = packages
            if with_dependencies:
                plan = command([*apt, "--simulate", "--no-install-recommends", "install", *packages])
                wanted = [line.split()[1] for line in plan.splitlines() if line.startswith("Inst ")]
            command([*apt, "download", *wanted], tries=3, cwd=folder)

    return ensure(f"{name}-{arch}", packages, fetch)


def unpacked_debian_package(package: str) -> Path:
    """Unpacks a Debian package and returns its folder. Installing the package instead could start a service."""
    arch = command(["dpkg", "--print-architecture"]).strip()
    (deb,) = debian_packages(f"{package}-deb", [package], arch).glob("*.deb")
    return ensure(package, [deb.name], lambda folder: command(["dpkg-deb", "-x", deb, folder]))


def maven_jars(name: str, pom: Path, *options: str) -> Path:
    """Returns a folder with the jars of a POM's runtime dependencies, including transitive ones."""

    def fetch(folder: Path) -> None:
        goal = ["dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={folder}"]
        env = os.environ | {"MAVEN_OPTS": " ".join([*SHORT_LIVED_JVM, os.environ.get("MAVEN_OPTS", "")])}
        command(["mvn", "-q", "-B", "-f", pom, *goal, *options], tries=3, env=env)

    return ensure(name, [pom, *options], fetch)


def pip() -> list[str | Path]:
    """Returns the pip that all virtual environments share, because installing one takes seconds."""

    def install(folder: Path) -> None:
        if subprocess.run(["python3", "-c", "import ensurepip"], capture_output=True).returncode == 0:
            command(["python3", "-m", "venv", folder])
        else:
            # Debian and Ubuntu ship ensurepip in a separate package, which only root can install.
            command(["python3", "-m", "venv", "--without-pip", folder])
            command(["pip3", "--python", folder / "bin" / "python", "install", "--ignore-installed", "pip"], tries=3)

    # Unlike the script bin/pip, the module still works after its folder is renamed.
    return [ensure("pip", [sys.version], install) / "bin" / "python", "-m", "pip", "--disable-pip-version-check"]


def pip_install(package: str, folder: Path, *options: str) -> None:
    install = ["python3", "-m", "pip", "install", "-q", "--only-binary", ":all:"]
    command([*install, *options, "--target", folder, package], tries=3)


def virtual_environment(name: str, requirements: Path, *pip_options: str) -> Path:
    """Returns the interpreter of a cached virtual environment with the pinned requirements."""

    def build(path: Path) -> None:
        # A virtual environment cannot be moved, so it is created at its final path. `partial` only marks completion.
        target = path.parent / f"{path.name.removesuffix('.partial')}-{digest(requirements)}.venv"
        command(["python3", "-m", "venv", "--clear", "--without-pip", target])
        options = ["-q", "--only-binary", ":all:", *pip_options, "-r", requirements]
        command([*pip(), "--python", target / "bin" / "python", "install", *options], tries=3)

    mark = ensure(f"venv-{name}", [requirements], build)
    return mark.parent / f"{mark.name}.venv" / "bin" / "python"
