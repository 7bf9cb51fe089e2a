"""A store that is a process on loopback, with a directory and a port of its own."""

import contextlib
import http.client
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from compat import nodes
from compat.harness import TIMEOUT_SECONDS
from compat.waiting import StepFailed, Timeout

BUCKET, PREFIX = "records", "of/a/cluster"
BUCKET_EXISTS = (http.client.OK, http.client.CREATED, http.client.NO_CONTENT, http.client.CONFLICT)


class Server:
    """An object store that runs during a `with` block. Its bucket exists once it has started."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.address = f"127.0.0.1:{nodes.free_ports(1)[0]}"

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def command(self) -> list[str | Path]:
        raise NotImplementedError

    def make_bucket(self) -> int:
        """Creates the bucket, and returns the HTTP status."""
        raise NotImplementedError

    def start(self) -> None:
        log = self.directory / "log"
        with open(log, "ab") as output:
            self.process = subprocess.Popen(
                self.command(),
                env={"PATH": os.environ["PATH"], "HOME": str(self.directory)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        has_answered = Timeout(TIMEOUT_SECONDS, 0.05).eventually(
            lambda: self.process.poll() is not None or self.has_bucket()
        )
        if not has_answered or self.process.poll() is not None:
            self.kill()
            raise StepFailed(f"the store does not serve:\n{log.read_text(errors='replace')[-2000:]}")

    def has_bucket(self) -> bool:
        with contextlib.suppress(OSError, http.client.HTTPException):
            return self.make_bucket() in BUCKET_EXISTS
        return False

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    @contextlib.contextmanager
    def killed(self) -> Iterator[None]:
        self.kill()
        yield
        self.start()

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def request(self, method: str, target: str, headers: dict[str, str], body: str = "") -> tuple[int, bytes]:
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, target, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read()
