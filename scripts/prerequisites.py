"""Checks and provides the tools and capabilities of the table `[tool]` in tests/suites.toml, for scripts/test.

Root on Debian gets packages from apt. Whatever is still missing is fetched into the cache, which needs no privileges.
"""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from progress import Progress

ROOT = Path(__file__).resolve().parent.parent


class Prerequisites:
    def __init__(self, tools: dict[str, dict[str, Any]], cache: Path, progress: Progress) -> None:
        self.tools = {name: tools[tool["like"]] | tool if "like" in tool else tool for name, tool in tools.items()}
        self.cache, self.progress = cache, progress
        self.attempted: set[str] = set()

    def provide(self, names: list[str]) -> dict[str, str]:
        """Gets the tools that are missing. Returns those that still do not work, each with its remedy."""
        missing = [name for name in names if self.problem(name)]
        if os.geteuid() == 0 and shutil.which("apt-get") and (line := self.install_line(missing)):
            self.attempt(f"installing {', '.join(missing)}", line, "install")
        for name in missing:
            if self.problem(name):
                self.fetch(name)
        return {name: self.with_remedy(name, problem) for name in missing if (problem := self.problem(name))}

    def problem(self, name: str) -> str | None:
        """Uses the tool, and returns what went wrong."""
        check = self.tools[name].get("check", f"{name} --version")
        done = subprocess.run(["bash", "-c", check], cwd=ROOT, input="", capture_output=True, errors="replace")
        if done.returncode == 0:
            return None
        if done.returncode == 127:
            return "not installed"
        return done.stderr.strip().partition("\n")[0].rstrip(".") or "missing or too old"

    def with_remedy(self, name: str, problem: str) -> str:
        """A capability has no package, and its check prints the remedy."""
        line = self.install_line([name])
        return f"Cannot use {name} ({problem}). On Debian or Ubuntu: {line}" if line else f"{problem}."

    def install_line(self, names: list[str]) -> str:
        """Returns the shell line that installs these tools on Debian."""
        tools = [self.tools[name] for name in names]
        packages = " ".join(sorted({package for tool in tools for package in tool.get("apt", [])}))
        apt = "apt-get" if os.geteuid() == 0 else "sudo apt-get"
        # A failing apt source may be irrelevant to these packages.
        steps = [f"{apt} -q update; {apt} -q install -y --no-install-recommends {packages}"] if packages else []
        return " && ".join([*steps, *dict.fromkeys(tool["then"] for tool in tools if "then" in tool)])

    def fetch(self, name: str) -> None:
        """Tries the tool's sources in turn, until it works."""
        tool = self.tools[name]
        programs = tool.get("programs", [name])

        def from_packages(source: str) -> str:
            words = [sys.executable, "-Bm", "tooling.programs", source, ",".join(programs), *tool[source]]
            return " && ".join([f"PYTHONPATH=scripts {shlex.join(words)}", tool.get("then", "true")])

        sources = {}
        if "conda" in tool and shutil.which("micromamba"):
            sources["conda-forge"] = from_packages("conda")
        if "unpack" in tool and shutil.which("apt-get"):
            sources["apt"] = from_packages("unpack")
        if "download" in tool:
            sources["upstream"] = tool["download"]
        for source, command in sources.items():
            if command in self.attempted:
                continue
            self.attempt(f"fetching {name} from {source} into the cache", command, f"install-{name}-{source}")
            if not self.problem(name):
                return
            # A broken copy would hide the one that the user installs later.
            for program in programs:
                (self.cache / "toolchains" / "bin" / program).unlink(missing_ok=True)

    def attempt(self, title: str, command: str, step: str) -> None:
        self.attempted.add(command)
        self.progress.say(title)
        log = self.cache / "logs" / f"{step}.log"
        env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
        with log.open("wb") as out, self.progress.step(step, log):
            done = subprocess.run(["bash", "-c", command], cwd=ROOT, env=env, input=b"", stdout=out, stderr=out)
        if done.returncode:
            tail = log.read_text(errors="replace").splitlines()[-30:]
            self.progress.say(f"--- {title} failed with exit code {done.returncode}", *tail, "---")
