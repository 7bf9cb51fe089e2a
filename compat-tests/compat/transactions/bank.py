"""A cluster at work: a teller and a copier of each library, and an auditor (compat-tests/transactions/Auditor.java)."""

import random
import time
from collections.abc import Callable, Iterable
from typing import TextIO

from .. import nodes
from ..cluster import Stuck
from . import programs, rules
from .history import COPIES, PARTITIONS, History, Record
from .programs import LIBRARIES, Library, Refused
from .workers import Copier, Shared, Teller, Worker

SECONDS_MAX = 180


class Bank:
    def __init__(self, cluster: nodes.Cluster, log: TextIO, draw: random.Random, libraries: list[Library] = LIBRARIES) -> None:
        self.cluster, self.draw, self.libraries = cluster, draw, libraries
        self.history = History({library.name: library.source for library in libraries})
        self.shared = Shared(cluster.bootstrap, self.history, log)
        self.version = 2
        # All that ever were, and those that have no successor.
        self.hired: list[Worker] = []
        self.workers: list[Worker] = []
        topics = ",".join({COPIES, *self.history.sources.values()})
        arguments = [cluster.bootstrap, str(programs.REQUEST_MS), topics, str(PARTITIONS), ",".join(self.history.sources)]
        self.auditor = programs.Client("auditor", [*programs.auditor(), *arguments], log)

    def open(self) -> None:
        self.audit("create")
        self.audit("follow")
        for library in self.libraries:
            self.hire(Teller, library)
            self.hire(Copier, library)
        self.goes_on()
        self.is_in_sync()

    def close(self) -> None:
        self.auditor.kill()
        for worker in self.hired:
            worker.retire()
            worker.client.kill()
            worker.thread.join()

    def hire(self, kind: type[Worker], library: Library, transactional_id: str | None = None) -> None:
        name = f"{library.name}-{kind.__name__.lower()}-{len(self.hired)}"
        worker = kind(self.shared, library, name, transactional_id or name, self.draw.random())
        worker.thread.start()
        self.hired.append(worker)
        self.workers.append(worker)

    def wait(self, what: str, obstacles: Callable[[], Iterable[str]]) -> None:
        deadline = time.monotonic() + SECONDS_MAX
        while True:
            try:
                left = list(obstacles())
            except Refused as error:
                left = [str(error)]
            if not left:
                return
            for node in self.cluster.nodes:
                if node.process and node.process.poll() is not None:
                    raise Stuck(f"node {node.id} ended with code {node.process.returncode}:\n{node.tail()}")
            if time.monotonic() > deadline:
                raise Stuck(f"{what} after {SECONDS_MAX} s: {'; '.join(left[:10])}. The last errors: {self.history.errors[-3:]}")
            time.sleep(0.05)

    def audit(self, *words: object) -> list[str]:
        """Asks the auditor until it has an answer."""
        answer: list[str] = []

        def ask() -> list[str]:
            answer.extend(self.auditor.ask(*words))
            return []

        self.wait(f"no answer to `{words[0]}`", ask)
        return answer

    def goes_on(self, but_for: int = 0) -> None:
        """Waits until everybody, but for so many, has committed a transaction that began from now on."""
        now = self.shared.waiting_since = time.monotonic_ns()
        self.shared.wait_ended.clear()
        self.wait("no progress", lambda: [str(worker) for worker in self.workers if worker.progress < now][but_for:])
        self.shared.wait_ended.set()

    def is_in_sync(self) -> None:
        self.wait("not in sync", lambda: self.auditor.ask("under-replicated"))

    def have_ended(self, workers: list[Worker]) -> None:
        self.wait("still at work", lambda: (str(worker) for worker in workers if worker.thread.is_alive()))

    def settle(self) -> None:
        """Ends the work, and completes the history."""
        self.finish([worker for worker in self.hired if isinstance(worker, Teller)])
        self.wait("not copied", self.uncopied)
        self.finish(self.hired)
        self.read_offsets()
        self.wait("not followed to the end", lambda: self.auditor.ask("unfollowed"))
        self.history.followed = self.records("followed")
        self.history.offsets_seen = self.records("offsets-seen")

    def finish(self, workers: list[Worker]) -> None:
        for worker in workers:
            worker.retire()
        self.have_ended(workers)
        self.wait("transactions hang", lambda: self.auditor.ask("unfinished"))
        self.history.final = self.records("read")

    def uncopied(self) -> Iterable[str]:
        self.read_offsets()
        return rules.groups_behind(self.history)

    def read_offsets(self) -> None:
        self.history.final_offsets = {group: self.records("offsets", group) for group in self.history.sources}

    def records(self, *words: str) -> list[Record]:
        return [Record.parse(word) for word in self.audit(*words)]
