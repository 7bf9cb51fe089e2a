"""What a row is, and what it works with: one server, one size, seeded inputs, and ways to time checked requests."""

import contextlib
import json
import random
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, TypeVar, cast

from compat import waiting
from compat.waiting import StepFailed

from . import inputs
from .clients import Connection, Http, Request, items
from .clock import Clock
from .codec import Fields
from .servers import Server, Setup

# Performs at least one timed operation, and leaves the server ready for the next.
Step = Callable[[], object]
Prepare = TypeVar("Prepare", bound=Callable[..., Step])


@dataclass(frozen=True)
class Row:
    # The subjects, a colon, and the operation, in which N stands for the size. Subjects are APIs or interfaces.
    name: str
    usual_size: int
    setup: Setup
    prepare: Callable[[Stage], Step]

    @property
    def subjects(self) -> list[str]:
        return self.name.partition(":")[0].split(", ")

    @property
    def is_constant(self) -> bool:
        """Whether N only counts what else the server holds, so that the work does not grow with it."""
        return bool(re.search(r"\b(beside|among) N\b", self.name))


class Rows(list[Row]):
    """The rows of one module."""

    def __init__(self, setup: Setup) -> None:
        self.setup = setup

    def add(
        self, name: str, usual: int, setup: Setup | None = None, /, **arguments: Any
    ) -> Callable[[Prepare], Prepare]:
        """Decorates a function that takes a stage and the `arguments`, prepares the server, and returns the step."""

        def register(prepare: Prepare) -> Prepare:
            self.append(Row(name, usual, setup or self.setup, partial(prepare, **arguments)))
            return prepare

        return register


class Stage(contextlib.ExitStack):
    """On exit, it closes its connections and runs the row's callbacks, which remove what would disturb other rows."""

    def __init__(self, server: Server, clock: Clock, size: int, seed: int, name: str) -> None:
        super().__init__()
        self.server, self.clock, self.size, self.seed = server, clock, size, seed
        self.dice = random.Random(f"{seed} {size} {name}")
        self.timed_apis: set[str] = set()

    def name(self) -> str:
        return inputs.name(self.dice)

    def names(self) -> list[str]:
        return [self.name() for _ in range(self.size)]

    def connect(self, address: str = "") -> Connection:
        return self.enter_context(self.server.connect(address))

    @cached_property
    def connection(self) -> Connection:
        return self.connect()

    def http(self, url: str, **headers: str) -> Http:
        return self.enter_context(contextlib.closing(Http(url, headers)))

    @cached_property
    def admin(self) -> Http:
        return self.http(self.server.process.file("admin").split(",")[0])

    def call(self, api: str, **values: Any) -> Fields:
        """Sends a request that is not timed."""
        return self.connection.call(Request(api, **values))

    def call_each(self, requests: Sequence[Request]) -> None:
        for request in requests:
            self.connection.call(request)

    def call_until(self, request: Request, holds: Callable[[Fields], object]) -> Fields:
        """Waits for a change, which a broker applies after the controller has responded."""
        response: Fields = {}

        def attempt() -> object:
            response.update(self.connection.call(request))
            return holds(response)

        waiting.until(f"{request.api} shows the expected state, and not", attempt, lambda: f"{response!r:.600}")
        return response

    def timed(self, *requests: Request, is_done: Callable[[], object] = lambda: True) -> Fields:
        """Times the requests, one after another, as one operation. Returns the last response."""
        responses: list[bytes] = []
        checked: list[Fields] = []

        def has_succeeded() -> object:
            # A rejected request has no effect to wait for.
            checked[:] = checked or map(self.checked, requests, responses, strict=False)
            return is_done()

        with self.clock.operation(has_succeeded):
            responses += map(self.connection.exchange, requests)
        return checked[-1]

    def checked(self, request: Request, data: bytes) -> Fields:
        """Decodes the response to a timed request, which must have no error."""
        self.timed_apis.add(request.api)
        return request.checked(request.decode(data))

    def repeated(self, request: Request, lists: str = "") -> Step:
        """Returns a step that repeats the request. Each response must have at least N items at the path `lists`."""
        return self.repeated_if(request, lambda response: not lists or len(items(response, lists)) >= self.size)

    def repeated_after(self, restoring: Request, request: Request) -> Step:
        """Returns a step for a request that removes what `restoring` creates."""

        def step() -> None:
            self.connection.call(restoring)
            self.timed(request)

        return step

    def repeated_if(self, request: Request, is_complete: Callable[[Fields], object]) -> Step:
        self.call_until(request, is_complete)
        exchange = partial(self.connection.exchange, request)
        return self.repeated_work(exchange, lambda data: is_complete(self.checked(request, data)))

    def repeated_http(self, client: Http, line: str, body: object, is_complete: Callable[[Any], object]) -> Step:
        return self.repeated_work(partial(client.exchange, line, body), lambda data: is_complete(json.loads(data)))

    def repeated_work(self, work: Callable[[], bytes], is_complete: Callable[[bytes], object]) -> Step:
        last_checked = b""

        def step() -> None:
            nonlocal last_checked
            for data in self.clock.repeat(work):
                require(data == last_checked or is_complete(data), data)
                last_checked = data

        return step

    def repeated_call(self, apis: set[str], work: Callable[[], object]) -> Step:
        """Returns a step for work that checks its own responses. Its wall time includes that."""
        self.timed_apis |= apis
        return lambda: self.clock.repeat(work)

    def require_all(self, found: Sequence[object]) -> None:
        require(len(found) == self.size, f"{len(found)} items instead of {self.size}")


def require(holds: object, found: object) -> None:
    if not holds:
        raise StepFailed(f"the result is not the expected one: {found!r:.600}")


def shared[T](create: Callable[[Stage], T]) -> Callable[[Stage], T]:
    """Decorates a fixture that is created once for each server and size. Its inputs do not depend on the row."""

    def get(stage: Stage) -> T:
        key, fixtures = (f"{create.__module__}.{create.__name__}", stage.size), stage.server.fixtures
        if key not in fixtures:
            with Stage(stage.server, stage.clock, stage.size, stage.seed, key[0]) as own:
                fixtures[key] = create(own)
        return cast(T, fixtures[key])

    return get
