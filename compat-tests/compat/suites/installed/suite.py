"""One case for each package."""

import contextlib
import os
import platform
import shutil
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from compat import cache, clients, first_use, summary
from compat.runner import Case, Run, Test

HOLDERS = cache.COMPAT / "packages"
VERSION = tomllib.loads((cache.ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
SCENARIO_SECONDS = 900
NOT_RUN = {"admin-configs": "it expects that log.segment.bytes is not set, and a broker without a file sets it"}


def tests(run: Run) -> list[Test]:
    known = {scenario["name"] for scenario in clients.load()["scenario"]}
    chosen = [name for name in run.options.only if name in known]
    run.options.only = [name for name in run.options.only if name not in known]
    steps = partial(check_package, run.options.directory.absolute(), chosen)
    return [Test(name, partial(steps, name), deadline_seconds=2 * SCENARIO_SECONDS) for name in INSTALLS]


def check_package(packages: Path, only_scenarios: list[str], name: str, case: Case) -> None:
    settings = [word for pair in clients.SETTINGS.items() for word in pair]
    environment = {key: value for key, value in os.environ.items() if key not in ("OTTLA_BIN", "PYTHONPATH")}
    # The packages for Go and Rust have no binary, and take the one that the wheel has put on the PATH.
    environment["PATH"] = f"{case.run.shared(wheel, packages)}{os.pathsep}{environment['PATH']}"
    users = case.enter(first_use.programs("librdkafka"))
    project = case.directory() / name
    project.mkdir()
    holder = case.enter(first_use.running([*INSTALLS[name](packages, project), *settings], environment))
    bootstrap = holder.line()
    failures = first_use.failures(users, bootstrap)
    case.check("a record arrives", not failures, failures)
    if name == "python":
        names = only_scenarios or scenarios(case.report)
        clients.run_client("librdkafka", bootstrap, names, case.report, SCENARIO_SECONDS)
    for method in ("stop", "log"):
        holder.tell(method)
        log = "\n".join(holder.until_idle())
    case.check("the broker stops cleanly", "shut down completed" in log, log[-2000:])


@contextlib.contextmanager
def wheel(packages: Path) -> Iterator[Path]:
    """Installs the wheel in a virtual environment, and yields the folder with its programs."""
    venv = Path(tempfile.mkdtemp(prefix="venv-"))
    cache.command([sys.executable, "-m", "venv", venv])
    cache.command([venv / "bin" / "pip", "install", "--no-index", "--find-links", packages, f"ottla=={VERSION}"])
    yield venv / "bin"


def scenarios(report: summary.Report) -> list[str]:
    for name, why in NOT_RUN.items():
        report.skip(f"librdkafka {name}", why)
    return [name for name in clients.cells(clients.load(), "librdkafka", "ottla")[0] if name not in NOT_RUN]


# Each function below installs one package, and returns the command of a program that runs a broker with it
# (holders.py).


def python(_: Path, project: Path) -> first_use.Command:
    # The interpreter of `wheel` is the first on the PATH.
    return ["python", shutil.copy(HOLDERS / "python" / "holder.py", project)]


def node(packages: Path, project: Path) -> first_use.Command:
    (project / "package.json").write_text("{}")
    cache.command(["npm", "install", "--offline", "--no-audit", packages / f"ottla-{VERSION}.tgz"], cwd=project)
    return ["node", shutil.copy(HOLDERS / "node" / "holder.js", project)]


def java(packages: Path, project: Path) -> first_use.Command:
    system = "macos" if sys.platform == "darwin" else "linux"
    processor = "amd64" if platform.machine() == "x86_64" else "arm64"
    jar = packages / f"ottla-junit-{VERSION}-{system}-{processor}.jar"
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", jar, HOLDERS / "java" / "src" / "test" / "java" / "Holder.java"]


def go(packages: Path, project: Path) -> first_use.Command:
    shutil.copytree(HOLDERS / "go", project, dirs_exist_ok=True)
    cache.command(["tar", "-xzf", packages / f"ottlatest-{VERSION}.tar.gz"], cwd=project)
    module = "ottla/ottlatest"
    cache.command(["go", "mod", "edit", f"-require={module}@v0.0.0", f"-replace={module}=./ottlatest"], cwd=project)
    cache.command(["go", "build", "-o", "hold", "./holder"], cwd=project, env={**os.environ, "CGO_ENABLED": "0"})
    return [project / "hold"]


def rust(packages: Path, project: Path) -> first_use.Command:
    cache.command(["cargo", "init", "--vcs=none", "--name=hold"], cwd=project)
    shutil.copy(HOLDERS / "rust" / "examples" / "holder.rs", project / "src" / "main.rs")
    shutil.copy(HOLDERS / "rust" / "Cargo.lock", project)
    cache.command(["tar", "-xzf", packages / f"ottla-test-{VERSION}.crate"], cwd=project)
    cache.command(["cargo", "add", "--path", f"ottla-test-{VERSION}"], tries=3, cwd=project)
    cache.command(["cargo", "install", "--debug", "--locked", "--path=.", "--root=."], tries=3, cwd=project)
    return [project / "bin" / "hold"]


INSTALLS = {"python": python, "node": node, "java": java, "go": go, "rust": rust}
