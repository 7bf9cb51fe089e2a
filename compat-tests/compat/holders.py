"""What the package of every language promises, shown with a small program in each: its holder (compat-tests/packages).

A holder takes settings as arguments (KEY VALUE …), starts a broker in a thread that then ends (but in Node.js), and prints the address.
On the line `stop` it stops the broker, and prints its log and `idle`. On any other line it ends without a word to the broker.
"""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import first_use, nodes
from .first_use import Program

AWKWARD = """a b='c' "d" $HOME;--e"""


@dataclass
class Holder:
    command: first_use.Command
    env: dict[str, str]
    # Its $TMPDIR, which nothing else uses.
    temporary: Path
    users: dict[str, Program]

    @contextlib.contextmanager
    def serving(self, *settings: str) -> Iterator[tuple[Program, str]]:
        with first_use.running([*self.command, *settings], {**self.env, "KAFKA_NUM_PARTITIONS": "of the application"}) as program:
            bootstrap = program.line()
            assert not (failures := first_use.failures(self.users, bootstrap)), failures
            assert brokers_in(self.temporary) and any(self.temporary.glob("*/meta.properties")), "leftovers would not be seen"
            yield program, bootstrap

    def refusal(self, *settings: str, **env: str) -> str:
        done = subprocess.run([*self.command, *settings], env={**self.env, **env}, input="end\n", capture_output=True, text=True,
                              timeout=first_use.PATIENCE_SECONDS, check=False)
        assert done.returncode and not done.stdout, done
        assert not self.leftovers(), self.leftovers()
        return done.stderr

    def leftovers(self) -> list[int | Path]:
        return [*brokers_in(self.temporary), *self.temporary.iterdir()]

    def wait_until_clean(self) -> None:
        deadline = time.monotonic() + 60
        while left := self.leftovers():
            assert time.monotonic() < deadline, f"left behind: {left}"
            time.sleep(0.01)


def brokers_in(directory: Path) -> list[int]:
    """The processes whose ready file is in a directory."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if b"--ready-file=%b/" % bytes(directory) in Path("/proc", pid, "cmdline").read_bytes().replace(b"\0", b"="):
                found.append(int(pid))
    return found


def kill_brokers_in(directory: Path) -> None:
    for pid in brokers_in(directory):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def settings_count_and_a_stop_leaves_nothing(holder: Holder) -> None:
    address = f"127.0.0.1:{nodes.free_ports(1)[0]}"
    with holder.serving("listeners", f"PLAINTEXT://{address}", "broker.rack", AWKWARD) as (program, bootstrap):
        assert bootstrap == address, bootstrap
        for _ in range(2):
            program.tell("stop")
            log = "\n".join(program.until_idle())
            assert f"broker.rack={AWKWARD}" in log and "shut down completed" in log, log
            assert not holder.leftovers(), holder.leftovers()


def a_killed_test_leaves_nothing(holder: Holder) -> None:
    with holder.serving() as (program, _):
        program.process.kill()
        holder.wait_until_clean()


def a_forgotten_broker_ends_with_the_test(holder: Holder) -> None:
    with holder.serving() as (program, _):
        program.tell("end")
        assert program.process.wait(first_use.PATIENCE_SECONDS) == 0
        holder.wait_until_clean()


def a_refused_start_has_the_reason(holder: Holder) -> None:
    said = holder.refusal("num.partitions", "many")
    assert "ended with exit code 1" in said and "Invalid value many for configuration num.partitions" in said, said


def a_mistyped_key_is_shown(holder: Holder) -> None:
    done = subprocess.run([*holder.command, "num.partitons", "3", "nonsense", "1"], env=holder.env, input="stop\nend\n",
                          capture_output=True, text=True, timeout=first_use.PATIENCE_SECONDS, check=False)
    assert done.returncode == 0 and "did you mean num.partitions?" in done.stderr and "nonsense" in done.stderr, done


def a_missing_binary_is_named(holder: Holder) -> None:
    said = holder.refusal(OTTLA_BIN=f"{holder.temporary}/absent")
    assert f"{holder.temporary}/absent cannot be run (OTTLA_BIN" in said, said


CASES = [settings_count_and_a_stop_leaves_nothing, a_killed_test_leaves_nothing, a_forgotten_broker_ends_with_the_test,
         a_refused_start_has_the_reason, a_mistyped_key_is_shown, a_missing_binary_is_named]
