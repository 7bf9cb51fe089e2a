"""Where fetched and built things live, and how they get there.

Everything is under one directory ($OTTLA_CACHE, by default `.cache` in the checkout) in folders whose name
contains a hash of the inputs, so that a changed pin or source is a new folder and an interrupted build is no folder.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COMPAT = ROOT / "compat-tests"
# The release before the reference. Directories go to it and back, too.
FORMER_KAFKA = "4.3.1"


def directory() -> Path:
    path = Path(os.environ.get("OTTLA_CACHE") or ROOT / ".cache").absolute()
    path.mkdir(parents=True, exist_ok=True)
    return path


def digest(*inputs) -> str:
    """A short hash over files (Path) and words (str)."""
    sha = hashlib.sha256()
    for item in inputs:
        sha.update(item.read_bytes() if isinstance(item, Path) else item.encode())
        sha.update(b"\0")
    return sha.hexdigest()[:12]


def ensure(name: str, inputs, build) -> Path:
    """The folder `name-<hash of inputs>`; calls `build(folder)` to make it if it does not exist yet."""
    cache = directory()
    final = cache / f"{name}-{digest(*inputs)}"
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


def command(args, tries=1, **options):
    """Runs a set-up command; its output is shown only when it fails. Registries time out now and then: `tries`."""
    for attempt in range(tries):
        done = subprocess.run([str(a) for a in args], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              stdin=subprocess.DEVNULL, **options)
        if done.returncode == 0:
            return done.stdout
    sys.stderr.write(done.stdout)
    raise SystemExit(f"failed with exit code {done.returncode}: {' '.join(map(str, args))[:300]}")


def debian_packages(name: str, packages: list[str], arch: str, *, with_dependencies: bool = False) -> Path:
    """A folder with these .deb files, from the machine's sources. With lists of its own apt needs no root, and serves any architecture."""
    def fetch(folder: Path) -> None:
        if not shutil.which("apt-get"):
            raise SystemExit(f"there is no apt-get to download {', '.join(packages)}")
        with tempfile.TemporaryDirectory() as state:
            Path(state).chmod(0o755)  # As root, apt downloads as another user.
            Path(state, "partial").mkdir()
            hooks = Path(state, "partial", "no-hooks.conf")
            hooks.write_text("#clear APT::Update;\n#clear Acquire::IndexTargets::deb::DEP-11;\n")
            options = [f"Dir::State::Lists={state}", f"Dir::Cache={state}", "Dir::State::status=/dev/null", "Acquire::Languages=none",
                       f"APT::Architecture={arch}", f"APT::Architectures={arch}", "Acquire::Retries=3"]
            apt = ["apt-get", "-qq", *(f"-o{option}" for option in options)]
            # A source that fails may be one that has none of these packages.
            subprocess.run([*apt, "-c", hooks, "update"], stdout=sys.stderr, check=False)
            wanted = packages
            if with_dependencies:
                plan = command([*apt, "--simulate", "--no-install-recommends", "install", *packages])
                wanted = [line.split()[1] for line in plan.splitlines() if line.startswith("Inst ")]
            command([*apt, "download", *wanted], tries=3, cwd=folder)

    return ensure(f"{name}-{arch}", packages, fetch)


def unpacked_debian_package(package: str) -> Path:
    """A folder with the files of a package for this machine. Installing it could start a service."""
    (deb,) = debian_packages(f"{package}-deb", [package], command(["dpkg", "--print-architecture"]).strip()).glob("*.deb")
    return ensure(package, [deb.name], lambda folder: command(["dpkg-deb", "-x", deb, folder]))


def maven_jars(name: str, pom: Path, *options: str) -> Path:
    """A folder with the jars that a pom names, and those that they need."""
    def fetch(folder: Path) -> None:
        command(["mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", "-DincludeScope=runtime",
                 f"-DoutputDirectory={folder}", *options], tries=3)

    return ensure(name, [pom, *options], fetch)


def kafka_jars(version: str | None = None) -> list[Path]:
    """The jars of Apache Kafka: the reference that compat-tests/kafka/pom.xml names, or another version."""
    options = [f"-Dkafka.version={version}"] if version else []
    jars = sorted(maven_jars("kafka", COMPAT / "kafka" / "pom.xml", *options).glob("*.jar"))
    assert any(jar.name.startswith(f"kafka-clients-{version or ''}") for jar in jars), "no kafka-clients jar was fetched"
    return jars


def classpath(*first: Path, version: str | None = None) -> str:
    return ":".join(str(p) for p in [*first, *kafka_jars(version)])


def java_classes(name: str, sources: list[Path]) -> Path:
    """Compiles Java sources against Kafka's jars."""
    def compile_to(folder):
        command(["javac", "-nowarn", "-proc:none", "-cp", classpath(), "-d", folder, *sources])

    return ensure(name, [COMPAT / "kafka" / "pom.xml", *sources], compile_to)
