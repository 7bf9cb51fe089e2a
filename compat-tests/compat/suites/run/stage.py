"""The fixture of a case, which runs `ottla` from a shell or at a terminal."""

import contextlib
import os
import select
import signal
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from compat import nodes
from compat.runner import Case
from compat.scripts import PATIENCE
from compat.waiting import eventually

TOPICS = 'ottla kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"'
PRODUCES = 'seq 50 | ottla kafka-console-producer --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic t --sync'
# A script that waits for a signal. Its sleeps are short because the shell runs traps only between commands.
WAITS = f"echo $KAFKA_BOOTSTRAP_SERVERS > address; for _ in $(seq {PATIENCE * 20}); do sleep 0.05; done"


class Job:
    """A working directory, and a temporary directory in which nothing may be left."""

    def __init__(self, path: Path) -> None:
        self.path, self.temporary = path, path / "tmp"
        self.temporary.mkdir()
        (path / "ottla").symlink_to(nodes.ottla_binary().resolve())
        self.environment = {"PATH": f"{path}:{os.environ['PATH']}", "TMPDIR": str(self.temporary)}
        self.environment["XDG_STATE_HOME"] = str(self.temporary)

    def shell(self, script: str, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["sh", "-c", script],
            cwd=self.path,
            env={**self.environment, **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=2 * PATIENCE,
            check=False,
        )

    @contextlib.contextmanager
    def started(self, *arguments: str, terminal: int | None = None) -> Iterator[subprocess.Popen[bytes]]:
        """Runs `ottla ARGUMENTS` in its own session, and kills its process group when the `with` block ends."""
        quiet = subprocess.DEVNULL
        process = subprocess.Popen(
            ["ottla", *arguments],
            cwd=self.path,
            env=self.environment,
            stdin=quiet,
            stdout=quiet,
            stderr=quiet,
            start_new_session=terminal is None,
            preexec_fn=None if terminal is None else partial(os.login_tty, terminal),
        )
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def wait_for(self, file: str) -> None:
        assert eventually((self.path / file).exists), f"no file {file}"

    def left(self) -> list[Path]:
        return list(self.temporary.iterdir())


@contextlib.contextmanager
def job(case: Case) -> Iterator[Job]:
    made = Job(case.directory())
    yield made
    assert not made.left(), f"it has left {made.left()}"


def read_until(keyboard: int, text: bytes) -> bytes:
    shown = b""
    while text not in shown:
        assert select.select([keyboard], [], [], PATIENCE)[0], shown
        shown += os.read(keyboard, 4096)
    return shown
