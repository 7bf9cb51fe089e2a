"""The command line of the Python programs of `scripts/compat verdicts`."""

import os
import sys
import time
from collections.abc import Callable, Coroutine

BOOTSTRAP = os.environ.get("KAFKA_BOOTSTRAP_SERVERS", "")
NAME = os.environ.get("UNIQUE_NAME", "")
STARTED = time.monotonic()
PROGRAMS: dict[str, Callable[[], object]] = {}


def program(function: Callable[[], object]) -> None:
    PROGRAMS[function.__name__.replace("_", "-")] = function


def received(value: object) -> None:
    assert value == b"hello", f"received {value!r}"
    print(f"first record after {(time.monotonic() - STARTED) * 1000:.0f} ms", flush=True)


def main() -> None:
    if len(sys.argv) == 1:
        print(*PROGRAMS)
        return
    try:
        if isinstance(result := PROGRAMS[sys.argv[1]](), Coroutine):
            import asyncio

            asyncio.run(result)
    except Exception as error:
        print(f"FAILED: {type(error).__name__}: {error}", flush=True)
        # A client that was left open can keep the interpreter from exiting.
        os._exit(1)
