"""Simulates enough of a GitHub runner for .github/actions/ottla, and a server for its downloads."""

import contextlib
import functools
import http.server
import json
import os
import platform
import re
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from compat import cache, clients, first_use

ACTION = Path(".github/actions/ottla")
REPOSITORY = "Owner/Repository"
ARCH = "ARM64" if platform.machine() == "aarch64" else "X64"


@functools.cache
def read_yaml(path: Path) -> Any:
    python = clients.virtual_environment("workflows", cache.COMPAT / "workflows" / "requirements.txt")
    # BaseLoader leaves all values as text, as GitHub does with inputs, and does not take the key `on` for true.
    program = "import json, sys, yaml; print(json.dumps(yaml.load(open(sys.argv[1]), yaml.BaseLoader)))"
    return json.loads(cache.command([python, "-c", program, path]))


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def github(tag: str, files: Path) -> Iterator[str]:
    """Serves these files on loopback under GitHub's release paths, and yields the address."""
    with tempfile.TemporaryDirectory() as root:
        downloads = Path(root, REPOSITORY, "releases", "download")
        downloads.mkdir(parents=True)
        (downloads / tag).symlink_to(files.absolute())
        with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=root)) as server:
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            try:
                yield f"http://127.0.0.1:{server.server_port}"
            finally:
                server.shutdown()


class Job:
    """A simulated workflow job, used as a context manager. `home` holds the cache, which persists between jobs."""

    def __init__(self, home: Path, server: str, **variables: str) -> None:
        self.temporary, self.cache, self.actions = home / "temp", home / "cache", home / "_actions"
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("KAFKA_", "OTTLA_"))}
        runner = {"RUNNER_OS": "Linux", "RUNNER_ARCH": ARCH, "RUNNER_TEMP": str(self.temporary)}
        where = {"GITHUB_SERVER_URL": server, "GITHUB_REPOSITORY": "a-user/a-project", "no_proxy": "127.0.0.1"}
        self.env = inherited | runner | where | variables
        self.groups: list[int] = []

    def __enter__(self) -> Job:
        self.temporary.mkdir(parents=True)
        return self

    def __exit__(self, *_: object) -> None:
        for group in self.groups:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(group, signal.SIGKILL)
        # Nodes that are in a process group of their own may still be removing their files.
        shutil.rmtree(self.temporary, ignore_errors=True)

    def uses(self, ref: str, checkout: Path = cache.ROOT, **inputs: str) -> dict[str, str]:
        """Runs the steps of action.yml, and returns its outputs. A step that fails raises RuntimeError."""
        action = read_yaml(cache.ROOT / ACTION / "action.yml")
        inputs = {name: about["default"] for name, about in action["inputs"].items()} | inputs
        values = {f"inputs.{name}": value for name, value in inputs.items()}
        # Simulate use from another action, where these values describe that action instead of this one.
        values |= {"github.action_ref": "v0.0.1", "github.action_repository": "another/action"}
        unpacked = self.actions / REPOSITORY / ref
        unpacked.parent.mkdir(parents=True, exist_ok=True)
        unpacked.unlink(missing_ok=True)
        unpacked.symlink_to(checkout)

        def fill(fields: dict[str, str]) -> dict[str, str]:
            expression = re.compile(r"\$\{\{ (\S+) \}\}")
            return {name: expression.sub(lambda it: values.get(it[1], ""), text) for name, text in fields.items()}

        for step in action["runs"]["steps"]:
            conditions = re.findall(r"(\S+) ([=!])= '(.*?)'", step.get("if", ""))
            if any((values.get(name, "") == value) != (sign == "=") for name, sign, value in conditions):
                continue
            if "run" in step:
                self.run(step["run"], GITHUB_ACTION_PATH=str(unpacked / ACTION), **fill(step["env"]))
                outputs = self.pairs("GITHUB_OUTPUT")
            else:
                outputs = self.use_cache(step["uses"], **fill(step["with"]))
            values |= {f"steps.{step.get('id')}.outputs.{name}": value for name, value in outputs.items()}
        return fill({name: about["value"] for name, about in action["outputs"].items()})

    def use_cache(self, action: str, path: str, key: str) -> dict[str, str]:
        if action.startswith("actions/cache/save@"):
            shutil.copytree(path, self.cache / key)
        elif (self.cache / key).exists():
            shutil.copytree(self.cache / key, path, dirs_exist_ok=True)
            return {"cache-hit": "true"}
        return {}

    def run(self, script: str, **variables: str) -> str:
        """Runs one step and returns its output. Like GitHub's runner, it waits until the output is closed."""
        files = {name: self.temporary / name for name in ("GITHUB_ENV", "GITHUB_OUTPUT", "GITHUB_PATH")}
        for file in files.values():
            file.write_text("")
        step = subprocess.Popen(
            ["bash", "-eo", "pipefail", "-c", script],
            env=self.env | variables | {name: str(file) for name, file in files.items()},
            cwd=self.temporary,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        self.groups.append(step.pid)
        said, _ = step.communicate(timeout=first_use.PATIENCE_SECONDS)
        if step.returncode:
            raise RuntimeError(said)
        self.env |= self.pairs("GITHUB_ENV")
        self.env["PATH"] = os.pathsep.join([*files["GITHUB_PATH"].read_text().splitlines(), self.env["PATH"]])
        return said

    def pairs(self, file: str) -> dict[str, str]:
        return dict(line.split("=", 1) for line in (self.temporary / file).read_text().splitlines())
