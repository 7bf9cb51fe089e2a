"""Checks each entry of documented.toml: the flags, routes and exit codes of the manual. Run by the suite `process`."""

import glob
import http.client
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import tomllib
import urllib.parse
from collections.abc import Iterable
from pathlib import Path
from typing import IO, Any, Self

from . import nodes, summary
from .waiting import Timeout

TABLE = Path(__file__).parent.parent / "documented.toml"
SECONDS = 60
TIMEOUT = Timeout(SECONDS)
# The files in which a node names its addresses, by the placeholders that stand for the first address of each.
ADDRESS_FILES = {"$READY": "ready", "$ADMIN": "admin", "$REGISTRY": "registry"}

Entry = dict[str, Any]
Result = subprocess.CompletedProcess[str]


class Run:
    """The directory and the variables of one entry."""

    def __init__(self, entry: Entry, files: dict[str, str]) -> None:
        self.entry = entry
        self.scratch = tempfile.TemporaryDirectory(prefix="ottla-documented-")
        self.dir = Path(self.scratch.name)
        self.port = str(free_port())
        # $EACH comes first, because its values may have other placeholders.
        self.values = {
            "$EACH": "",
            "$DIR": str(self.dir),
            "$PORT": self.port,
            "$NEXT_PORT": str(int(self.port) + 1),
            "$BINARY": str(nodes.ottla_binary()),
        }
        inherited = {k: v for k, v in os.environ.items() if not k.startswith(("KAFKA_", "OTTLA_", "CLUSTER_ID"))}
        self.env = {
            **inherited,
            "TMPDIR": str(self.dir),
            "XDG_STATE_HOME": str(self.dir),
            **{k: self.fill(v) for k, v in entry.get("env", {}).items()},
        }
        for name, text in {**files, **entry.get("files", {})}.items():
            (self.dir / name).write_text(self.fill(text))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.scratch.cleanup()

    def fill(self, text: str) -> str:
        for placeholder, value in self.values.items():
            text = text.replace(placeholder, value)
        return text

    def command(self, args: list[str]) -> list[str]:
        return [str(nodes.ottla_binary()), *map(self.fill, args)]

    def call(self, args: list[str]) -> Result:
        return self.execute(self.command(args))

    def execute(self, command: list[str]) -> Result:
        return subprocess.run(
            command,
            cwd=self.dir,
            env=self.env,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=SECONDS,
        )

    def request(self, step: Entry) -> Result:
        """Returns the response like a command's result: the status is its code, and the body its output."""
        method, address = self.fill(step["http"]).split(" ")
        url = urllib.parse.urlsplit(address)
        connection = http.client.HTTPConnection(url.netloc, timeout=SECONDS)
        try:
            headers = {"Content-Type": "application/json", **step.get("headers", {})}
            target = urllib.parse.urlunsplit(("", "", url.path, url.query, ""))
            connection.request(method, target, self.fill(step.get("body", "")).encode(), headers)
            response = connection.getresponse()
            return subprocess.CompletedProcess(address, response.status, response.read().decode(), "")
        finally:
            connection.close()

    def wrong_step(self, step: Entry) -> str | None:
        if "http" in step:
            return self.wrong_result({"code": 200, **step}, self.request(step))
        if "sh" in step:
            return self.wrong_result(step, self.execute(["sh", "-ec", self.fill(step["sh"])]))
        return self.wrong_result(step, self.call(step["args"]))

    def wrong_steps(self, steps: list[Entry]) -> str | None:
        """Takes the steps in their order, and describes the first one that fails."""
        for step in steps:
            if step.get("platform", sys.platform) != sys.platform:
                continue
            for value in step.get("each", [""]):
                self.values["$EACH"] = value
                for _ in TIMEOUT.attempts():
                    if not (wrong := self.wrong_step(step)) or not step.get("eventually"):
                        break
                if wrong:
                    return f"{self.fill(str(step.get('http') or step.get('sh') or step['args']))}: {wrong}"
        return None

    def start(self, args: list[str], log: IO[bytes]) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            self.command(args), cwd=self.dir, env=self.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )

    def wrong_lines(self, patterns: Iterable[str], text: str) -> str | None:
        """The first pattern that no line has behind that of the one before."""
        lines = iter(text.splitlines())
        for pattern in map(self.fill, patterns):
            if not any(re.search(pattern, line) for line in lines):
                return f"no line {pattern!r} in {text[-3000:]}"
        return None

    def wrong_result(self, expected: Entry, done: Result) -> str | None:
        code = expected.get("code", 0)
        if done.returncode != code:
            return f"exit code {done.returncode} instead of {code}: {done.stdout[-600:]}{done.stderr[-600:]}"
        return self.wrong_lines(expected.get("out", []), done.stdout) or self.wrong_lines(
            expected.get("err", []), done.stderr
        )

    def wrong_files(self) -> str | None:
        for name in self.entry.get("left", []):
            if not (self.dir / name).exists():
                return f"{name} is missing"
        for name in self.entry.get("gone", []):
            if found := glob.glob(str(self.dir / name)):
                return f"{found} is still there"
        return None


def free_port() -> int:
    """The first of two ports in a row that nobody listens at."""
    while True:
        [port] = nodes.free_ports(1)
        if nodes.claim(port + 1):
            return port


def wrong_before(run: Run) -> str | None:
    for args in run.entry.get("before", []):
        done = run.call(args)
        if done.returncode:
            return f"{args}: {done.stderr}"
    return None


def command(run: Run) -> str | None:
    return wrong_before(run) or run.wrong_steps([run.entry]) or run.wrong_files()


def text_of(path: Path) -> str | None:
    """Asks once: a node that starts removes a stale ready file at any moment."""
    try:
        return path.read_text()
    except FileNotFoundError:
        return None


def node(run: Run) -> str | None:
    entry, ready = run.entry, run.dir / "ready"
    if wrong := wrong_before(run):
        return wrong
    stale = text_of(ready)
    with open(run.dir / "output", "wb") as log:
        process = run.start(
            [*entry["args"], *([] if "OTTLA_READY_FILE" in run.env else ["--ready-file", str(ready)])], log
        )
        try:
            TIMEOUT.eventually(lambda: text_of(ready) not in (None, stale) or process.poll() is not None)
            if (told := text_of(ready)) is None or told == stale:
                return f"it does not serve: {(run.dir / 'output').read_text()[-3000:]}"
            if not re.fullmatch(run.fill(entry["ready"]), told):
                return f"the ready file says {told!r}"
            for address in told.strip().split(","):
                host, port = address.removeprefix("http://").rsplit(":", 1)
                socket.create_connection((host, int(port)), 5).close()
            for placeholder, name in ADDRESS_FILES.items():
                if addresses := text_of(run.dir / name):
                    run.values[placeholder] = addresses.strip().split(",")[0]
            if wrong := run.wrong_steps(entry.get("asked", [])):
                return wrong
            if name := entry.get("signal", "SIGTERM"):
                process.send_signal(getattr(signal, name))
            code = process.wait(SECONDS)
        finally:
            # SIGTERM comes first, so that `ottla run` ends its command.
            process.terminate()
            try:
                process.wait(SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
    said = (run.dir / "output").read_text()
    if code:
        return f"exit code {code}: {said[-3000:]}"
    loud = [pattern for pattern in entry.get("silent", []) if re.search(pattern, said)]
    return (
        f"{loud} is in {said}"
        if loud
        else run.wrong_lines(entry.get("log", []), said) or run.wrong_files() or run.wrong_steps(entry.get("after", []))
    )


def starting(run: Run) -> str | None:
    other = free_port()
    voters = f"controller.quorum.voters=1@127.0.0.1:{run.port},2@127.0.0.1:{other}"
    listeners = f"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{run.port}"
    args = ["static.properties", "--override", voters, "--override", listeners]
    run.env["CLUSTER_ID"] = "b3R0bGEtY29tcGF0LXRlcw"
    with open(run.dir / "output", "wb") as log:
        process = run.start(args, log)
        try:
            TIMEOUT.eventually((run.dir / "data" / "meta.properties").exists)
            process.send_signal(getattr(signal, run.entry["signal"]))
            code = process.wait(SECONDS)
        finally:
            if process.poll() is None:
                process.kill()
                process.wait()
    return None if code == run.entry["code"] else f"exit code {code}"


def prove(report: summary.Report) -> None:
    table = tomllib.loads(TABLE.read_text())
    for kind, check in (("command", command), ("node", node), ("starting", starting)):
        for entry in table[kind]:
            with Run(entry, table["files"]) as run:
                wrong = check(run)
            report.check(f"documented: {entry['what']}", wrong is None, wrong)
