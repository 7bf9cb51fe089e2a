"""The fixture of a case: it runs `ottla copy`, and starts brokers from the result."""

import base64
import re
import shlex
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from compat import nodes
from compat.harness import Settings, same
from compat.runner import Case
from compat.secured.stage import jaas
from compat.suites.schema_registry.stage import TIMEOUT_SECONDS, RegistryNodes, RegistryProcess
from compat.support.client_process import ClientProcess
from compat.support.reader import Client

from .source import PASSWORD, running_source


def login(user: str, password: str = PASSWORD) -> Settings:
    module = jaas("PLAIN", username=user, password=password)
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": module}


def same_items(found: Sequence[object], wanted: Sequence[object]) -> None:
    """Like `same`, but shows only the first difference."""
    for pair in zip(found, wanted, strict=False):
        same(*pair)
    same(found[len(wanted) :], wanted[len(found) :])


@dataclass
class Copy:
    directory: Path
    log: Path
    process: subprocess.Popen[bytes]

    @property
    def seed(self) -> Path:
        return self.directory / "seed.yaml"

    @property
    def output(self) -> str:
        """Omits the case's directory, whose random name could contain a text that a case looks for."""
        return self.log.read_text().replace(str(self.log.parent), ".")

    def succeeds(self) -> Copy:
        assert self.process.wait(TIMEOUT_SECONDS) == 0 and self.seed.exists(), self.output
        return self

    def fails(self, *patterns: str) -> Copy:
        assert self.process.wait(TIMEOUT_SECONDS) == 1 and not self.seed.exists(), self.output
        assert all(re.search(pattern, self.output) for pattern in patterns), f"expected {patterns} in: {self.output}"
        return self

    def files(self) -> dict[str, bytes]:
        paths = filter(Path.is_file, self.directory.rglob("*"))
        return {str(path.relative_to(self.directory)): path.read_bytes() for path in paths}

    def containing(self, *texts: str) -> list[str]:
        """Returns the names of the files, and "output", that contain one of the texts, also inside Base64."""
        forms = [text.encode() for text in texts]
        # Base64 encodes groups of three bytes, so a text has three encodings. Their last group depends on what follows.
        forms += [base64.b64encode(form[skipped:])[:-4] for form in forms for skipped in range(3)]
        contents = self.files() | {"output": self.output.encode()}
        return [name for name, content in contents.items() if any(form in content for form in forms)]


class CopyProcesses(RegistryNodes):
    def __init__(self, case: Case) -> None:
        super().__init__(case)
        self.source = case.run.shared(running_source, case.run)
        self.with_registry = f"--schema-registry {self.source.registry.url}"

    def copy(
        self, line: str, config: Settings | None = None, address: str = "", to: Path | None = None, pasted: str = ""
    ) -> Copy:
        """Launches `ottla copy`, by default from Kafka as the user who may only read. `pasted` has a shell's quotes."""
        home = self.directory()
        directory, log, properties = to or home / "copy", home / "log", home / "client.properties"
        properties.write_text("".join(f"{key}={value}\n" for key, value in (config or login("reader")).items()))
        connection = ["--bootstrap-server", address or self.source.secure, "--command-config", str(properties)]
        command = [str(nodes.ottla_binary()), "copy", *connection, *line.split(), "--to", str(directory)]
        command += shlex.split(pasted)
        # Without a umask, only the command itself can make its files private.
        return Copy(directory, log, self.stack.enter_context(ClientProcess(command, log, env={}, umask=0)).process)

    def load(self, copy: Copy, line: str = "") -> RegistryProcess:
        return self.node("--seed", str(copy.succeeds().seed), *line.split())

    def copied(self, line: str) -> Client:
        """Makes a copy, loads it, and returns a client of the new broker."""
        return Client(self.load(self.copy(line)).bootstrap)

    def compare(self, client: Client, pattern: str) -> None:
        same(client.watermarks(pattern), self.source.watermarks(pattern))
        same_items(client.records(pattern), self.source.records(pattern))
