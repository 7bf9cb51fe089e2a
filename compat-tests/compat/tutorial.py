"""The terminal sessions of the tutorial, README and other pages: each command runs, and prints what the page shows.

A session is a ```console block. A line that starts with `$ ` is a command, and the following lines are its output.
There, `…` matches any text, or any number of lines if it stands alone. Spacing, empty lines and logged warnings are
ignored. In a ```console server block the command keeps running, and `^C` stops the most recent such command. Each page
runs in its own namespaces, so its ports and hosts are available and no process outlives it.
"""

import os
import re
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

from . import cache, capabilities, nodes, summary
from .command_line import UNOPTIMISED
from .recipes import bring_up_loopback
from .scripts import PATIENCE
from .waiting import eventually

CTRL_C = "^C"
# The example hosts get their own loopback addresses, so that a listener bound to localhost does not serve them.
HOSTS = "127.0.0.1 localhost\n127.0.1.1 broker.example\n127.0.1.2 host.docker.internal\n"
# README assumes that the reader has such a script. This one records how many brokers it was given.
RUN_TESTS = """#!/bin/sh
ottla kafka-broker-api-versions --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" | grep -c '(id: ' >> brokers
"""
# On docs/match-production.md, the script also records what a client sees of the last cluster's rules.
RECORD_RULES = """exec > rules 2>&1
servers=--bootstrap-server=$KAFKA_BOOTSTRAP_SERVERS
echo paid | ottla kafka-console-producer "$servers" --topic undeclared --max-block-ms 1000 > /dev/null 2>&1
ottla kafka-topics "$servers" --describe --exclude-internal | grep ReplicationFactor
ottla kafka-topics "$servers" --create --topic single --replication-factor 1
"""
# Steps that a page describes only in prose: one session to run before the page's sessions, and one after.
BEFORE = {"README.md": "```console server\n$ ottla\n…\n… Kafka Server started …\n```\n"}
AFTER = {
    "README.md": "```console\n$ cat brokers\n1\n3\n```\n",
    "docs/tutorial.md": '```console\n$ ls "$TMPDIR"\n```\n',
    "docs/controls.md": "",
    "docs/schema-registry.md": "",
    "docs/seed.md": "",
    "docs/match-production.md": """```console
$ cat brokers rules
1
3
Topic: orders … PartitionCount: 6 ReplicationFactor: 3 Configs: …min.insync.replicas=2…
Created topic single.
```
""",
    "docs/connecting.md": """```console
$ ottla kafka-cluster list-endpoints --bootstrap-server host.docker.internal:19092
…
1 host.docker.internal 19092 …
$ ottla kafka-cluster list-endpoints --bootstrap-server localhost:9092
…
1 localhost 9092 …
$ env -u KAFKA_BOOTSTRAP_SERVERS ottla doctor --timeout 60 2>&1 | cat
Checking localhost:9092 (default). …
Cluster …: 1 broker, …
…
```
""",
}


@dataclass
class Step:
    command: str
    is_server: bool
    shown: list[str] = field(default_factory=list)

    def shows(self, output: str) -> bool:
        pattern = "".join(
            r"(?:.*\n)*" if line == "…" else ".*".join(map(re.escape, line.split("…"))) + r"\n"
            for line in squeezed(self.shown)
        )
        printed = (line for line in squeezed(output.splitlines()) if not re.match(r"\[[\d :,-]+\] WARN ", line))
        # The pages show the output of a release build.
        printed = (line for line in printed if UNOPTIMISED not in line)
        compare = re.match if self.is_server else re.fullmatch
        return bool(compare(pattern, "".join(f"{line}\n" for line in printed)))

    def is_read_only(self) -> bool:
        """Whether the command is read-only, so that it can be retried until its output matches the page."""
        return bool(re.search(r"--describe|cluster status", self.command))


def main() -> int:
    if why := capabilities.why_no_namespaces():
        raise SystemExit(why)
    apart = capabilities.in_namespaces("--net")
    environment = {**os.environ, "OTTLA_BIN": str(nodes.ottla_binary().resolve())}
    report = summary.Report("tutorial")
    others = re.findall(r"(?m)^```(?!console( server)?$)\w.*", (cache.ROOT / "docs" / "tutorial.md").read_text())
    report.check("every block of the tutorial is a session", not others, "one would not be run")
    for page in AFTER:
        with tempfile.TemporaryDirectory(prefix="ottla-") as home:
            command = [*apart, sys.executable, "-B", "-m", "compat.tutorial", page, home]
            done = subprocess.run(command, cwd=cache.COMPAT, env=environment, check=False)
        report.check(f"{page} works as it is printed", done.returncode == 0, "see above")
    return report.close()


def inside(page: str, home: Path) -> None:
    if os.readlink("/proc/self") != "1":
        raise SystemExit("these sessions mount over /etc/hosts, and use fixed ports: run `scripts/compat tutorial`")
    bring_up_loopback()
    (home / "hosts").write_text(HOSTS)
    subprocess.run(["mount", "--bind", home / "hosts", "/etc/hosts"], check=True)
    (home / "tmp").mkdir()
    (home / "ottla").symlink_to(nodes.ottla_binary())
    (home / "run-tests.sh").write_text(RUN_TESTS + (RECORD_RULES if page == "docs/match-production.md" else ""))
    (home / "run-tests.sh").chmod(0o755)
    own = steps((cache.ROOT / page).read_text())
    assert own, f"{page} has no session"
    reader = Reader(home)
    for step in steps(BEFORE.get(page, "")) + own + steps(AFTER[page]):
        reader.follow(step)
    while reader.servers:
        reader.interrupt()
    print(f"{page}: {len(own)} steps")


def steps(text: str) -> list[Step]:
    found: list[Step] = []
    for server, block in re.findall(r"(?ms)^```console( server)?\n(.*?)^```", text):
        for line in re.split(r"(?<!\\)\n", block):
            if line.startswith("$ ") or line == CTRL_C:
                found.append(Step(line.removeprefix("$ "), bool(server)))
            else:
                found[-1].shown.append(line)
    return found


def squeezed(lines: list[str]) -> list[str]:
    return [" ".join(line.split()) for line in lines if line.strip()]


class Reader:
    """Runs a page's commands as a reader would, and captures each command's output in its own file."""

    def __init__(self, home: Path) -> None:
        self.home, self.typed = home, 0
        self.servers: list[subprocess.Popen[bytes]] = []

    def follow(self, step: Step) -> None:
        if step.command == CTRL_C:
            self.interrupt()
            return
        if step.is_server:
            server = self.type(f"exec {step.command}")
            self.servers.append(server)
            eventually(lambda: server.poll() is not None or step.shows(self.output()))
            is_good = server.poll() is None and step.shows(self.output())
        else:

            def works() -> bool:
                return self.type(step.command).wait(PATIENCE) == 0 and step.shows(self.output())

            is_good = eventually(works) if step.is_read_only() else works()
        shown = "\n".join(step.shown)
        assert is_good, f"`{step.command}` failed, or printed\n{self.output()}\nwhere the page has\n{shown}"

    def type(self, command: str) -> subprocess.Popen[bytes]:
        self.typed += 1
        with open(self.home / f"output-{self.typed}", "wb") as output:
            return subprocess.Popen(
                ["bash", "-o", "pipefail", "-c", command],
                cwd=self.home,
                env={"PATH": f"{self.home}:{os.environ['PATH']}", "TMPDIR": str(self.home / "tmp")},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )

    def output(self) -> str:
        return (self.home / f"output-{self.typed}").read_text()

    def interrupt(self) -> None:
        server = self.servers.pop()
        server.send_signal(signal.SIGINT)
        assert server.wait(PATIENCE) == 0, f"{server.args!r} ended with {server.returncode}"


if __name__ == "__main__":
    inside(sys.argv[1], Path(sys.argv[2]))
