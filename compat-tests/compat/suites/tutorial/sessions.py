"""Parses a page's terminal sessions, runs their commands, and compares the output."""

import os
import re
import signal
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from compat.command_line import UNOPTIMISED
from compat.scripts import PATIENCE
from compat.waiting import eventually

CTRL_C = "^C"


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
                env={"PATH": f"{self.home}:{os.environ['PATH']}"}
                | dict.fromkeys(("TMPDIR", "XDG_STATE_HOME"), str(self.home / "tmp")),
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
