"""Ottla's own console tools as processes, behind the face of `tools.ToolJvm`. Kafka's run in place of those that Ottla has not."""

import os
import queue
import re
import subprocess
import tempfile
import threading
import time
from concurrent.futures import Future
from pathlib import Path
from typing import IO

from . import tools

PROMISED = [f"kafka-{name}" for name in (
    "broker-api-versions", "cluster", "configs", "console-consumer", "console-producer", "consumer-groups", "consumer-perf-test",
    "delete-records", "dump-log", "features", "get-offsets", "leader-election", "log-dirs", "metadata-quorum", "producer-perf-test",
    "reassign-partitions", "storage", "topics", "transactions", "groups", "share-groups", "streams-groups", "console-share-consumer",
    "e2e-latency", "streams-application-reset")]
LOG_LINE = re.compile(r"^\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\] ([A-Z]+) (.*?) \(((?:org\.apache\.)?kafka\.[\w.$]+)\)$",
                      re.MULTILINE | re.DOTALL)
# How long a run may take to print what it is stopped after.
PRINT_SECONDS = 60


def names(program: Path) -> frozenset[str]:
    return frozenset(subprocess.run([program, "tools"], capture_output=True, text=True, check=True).stdout.split())


def written(file: IO[bytes]) -> str:
    return os.pread(file.fileno(), os.fstat(file.fileno()).st_size, 0).decode(errors="replace")


class Run:
    """A process that is under way."""

    def __init__(self, command: list[str], stdin: str) -> None:
        self.outcome: Future[tools.Outcome] = Future()
        self.stopped = False
        # They are closed with this object: `stop` may read while the process ends.
        source, self.out, self.err = (tempfile.TemporaryFile() for _ in range(3))  # noqa: SIM115
        os.pwrite(source.fileno(), stdin.encode(), 0)
        self.process = subprocess.Popen(command, stdin=source, stdout=self.out, stderr=self.err, env=tools.environment())
        threading.Thread(target=self.wait, daemon=True).start()

    def wait(self) -> None:
        code = self.process.wait()
        # The recordings were made in one JVM: without a signal, after which a JVM ends with 143, and with slf4j's simple layout in
        # place of the distribution's.
        code = 0 if self.stopped and code == 143 else code
        self.outcome.set_result(tools.Outcome(code, written(self.out), LOG_LINE.sub(r"[main] \1 \3 - \2", written(self.err))))

    def stop(self, until: str) -> None:
        deadline = time.monotonic() + PRINT_SECONDS
        while not re.search(until, written(self.out)) and not self.outcome.done() and time.monotonic() < deadline:
            time.sleep(0.01)
        self.stopped = True
        self.process.terminate()


class NativeTools:
    """`jvms` has the idle JVMs. One is borrowed at the first use of Kafka's tools, until `close`."""

    def __init__(self, program: Path, native: frozenset[str], jvms: queue.LifoQueue[tools.ToolJvm]) -> None:
        self.program, self.native, self.jvms = program, native, jvms
        self.jvm: tools.ToolJvm | None = None
        self.started: list[Run] = []

    def close(self) -> None:
        for run in self.started:
            run.process.kill()
        if self.jvm:
            # A tool that is still running must not outlive its file.
            if self.jvm.pending:
                self.jvm.close()
            self.jvms.put(self.jvm)

    def official(self) -> tools.ToolJvm:
        self.jvm = self.jvm or self.jvms.get()
        if not self.jvm.process:
            self.jvm.launch()
        return self.jvm

    def start(self, tool: str, args: list[str], stdin: str = "") -> tuple[Run | int, Future[tools.Outcome]]:
        if tool not in self.native:
            return self.official().start(tool, args, stdin)
        self.started.append(Run([str(self.program), tool, *args], stdin))
        return self.started[-1], self.started[-1].outcome

    def stop(self, run: Run | int, until: str = "") -> None:
        if isinstance(run, Run):
            run.stop(until)
        else:
            self.official().stop(run, until)

    def run(self, tool: str, args: list[str], stdin: str = "", seconds: float = 120) -> tools.Outcome:
        if tool not in self.native:
            return self.official().run(tool, args, stdin, seconds)
        run = Run([str(self.program), tool, *args], stdin)
        try:
            return run.outcome.result(seconds)
        except tools.RunTimeout:
            return tools.Outcome("timeout", written(run.out), written(run.err))
        finally:
            run.process.kill()
