"""Runs one of Kafka's tests in namespaces of its own."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from compat import cache, capabilities, nodes
from compat.harness import OTTLA
from compat.runner import CannotRun, Case

from . import FILES, hosts, installation
from .catalog import SystemTest
from .results import Result

BROKER_LOG = "server-start-stdout-stderr.log"
# Debian's packages of the programs that the nodes need.
PROGRAMS = {"ssh-keygen": "openssh-client", "iptables": "iptables", "nc": "netcat-openbsd", "ps": "procps"}


@dataclass(frozen=True)
class Software:
    source: Path
    # What the nodes see in /opt.
    folders: dict[str, Path]
    # Changes with the broker, the tests and the code that starts them.
    fingerprint: str


@contextlib.contextmanager
def installed(source: Path, target: str) -> Iterator[Software]:
    if why := capabilities.why_no_virtual_network():
        raise CannotRun(why)
    if missing := [package for program, package in PROGRAMS.items() if not shutil.which(program)]:
        raise CannotRun(f"Programs are missing. On Debian: apt-get install {' '.join(missing)}")
    home = installation.current(source)
    folders = {
        "kafka-dev": home,
        "classes": installation.class_archive(home),
        "java": Path(shutil.which("java") or "java").resolve().parents[1],
        "openssh": cache.unpacked_debian_package("openssh-server"),
        "commands": FILES / "bin",
    }
    inputs = [FILES / "node.sh", FILES / "tests.toml", Path(__file__), Path(hosts.__file__)]
    inputs += [*installation.files_in(FILES, ["bin"]), *installation.files_in(source, ["tests/kafkatest"])]
    with tempfile.TemporaryDirectory() as copy:
        if target == OTTLA:
            # The tests get a copy, because a run lasts longer than the time between two builds.
            folders["ottla"] = Path(copy)
            inputs.append(Path(shutil.copy(nodes.ottla_binary(), Path(copy, "ottla"))))
            for name in ("kafka-server-start.sh", "kafka-storage.sh"):
                Path(copy, name).symlink_to("ottla")
        yield Software(source, folders, cache.digest(home.name, *inputs))


def run(case: Case, test: SystemTest, software: Software, broker_variables: dict[str, str]) -> Result:
    home = case.directory()
    # Ducktape needs the tests below its working directory, and Connect's tests look for their jars there.
    (home / "tests").symlink_to(software.source / "tests")
    (home / "connect").symlink_to(software.folders["kafka-dev"] / "connect")
    folders = software.folders | {f"kafka-{it}": installation.release(software.source, it) for it in test.releases}
    command = [*capabilities.in_namespaces("--net", "--uts"), sys.executable, "-m", hosts.__name__]
    command += [str(test.nodes), test.symbol, *(f"{name}={path}" for name, path in folders.items())]
    # The tests get neither the caller's proxies and credentials, nor its ~/.ducktape.
    variables = {name: os.environ[name] for name in ("PATH", "PYTHONPATH")}
    variables |= {"HOME": str(home), "TMPDIR": str(home), "PYTHONDONTWRITEBYTECODE": "1"}
    begin = time.monotonic()
    ducktape = case.client(command, cwd=home, env=variables | broker_variables)
    # A hang becomes a result too, so that `--resume` does not retry it.
    with contextlib.suppress(subprocess.TimeoutExpired):
        ducktape.process.wait(2 * hosts.TEST_SECONDS_MAX)
    logs = home / "results" / "latest"
    return Result(failure_in(logs, ducktape.tail()), time.monotonic() - begin, software.fingerprint, str(logs))


def failure_in(logs: Path, output: str) -> str:
    def line(file: str, text: str) -> str:
        contents = (log.read_text(errors="replace") for log in logs.rglob(file))
        return next((it for content in contents for it in content.splitlines() if text in it), "")

    reports = json.loads((logs / "report.json").read_text())["results"] if (logs / "report.json").exists() else []
    if len(reports) != 1:
        return f"ducktape reported {len(reports)} results instead of one:{output}"
    [report] = reports
    # A test can pass although a broker has crashed, or although Trogdor has found no broker to pause.
    if unnoticed := line(BROKER_LOG, "panicked") or line("trogdor-agent*.log", "no processes containing"):
        return unnoticed
    if report["test_status"] == "PASS":
        return ""
    return f"{report['test_status']}: {report['summary']}{line(BROKER_LOG, 'due to fatal exception')}"


def save_logs(test: SystemTest, result: Result) -> None:
    """Copies the logs of the test and its brokers to the cache's `logs`, which the nightly workflow uploads."""
    folder = cache.directory() / "logs" / "kafka-system" / f"{test.method}-{cache.digest(test.name)}"
    folder.mkdir(parents=True, exist_ok=True)
    for log in Path(result.logs).rglob(BROKER_LOG):
        shutil.copy(log, folder / f"{log.parent.name}.log")
    for log in Path(result.logs).rglob("test_log.info"):
        shutil.copy(log, folder)
