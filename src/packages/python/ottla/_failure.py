"""What a test run shows of its brokers: failure reports and the web UI."""

import os
import re
import sys
import time
import warnings
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from ._chaos import Chaos, NoFaultWarning
from ._controls import Controls
from ._system import system

_WARNINGS_MAX = 20
_OUTPUT_LINES_MAX = 10
_HOLD_SECONDS = 600


@dataclass
class Watch:
    """What the pytest plugin shares with the brokers of this process."""

    # The running brokers and, under pytest, those that the current test has stopped.
    servers: list[Server] = field(default_factory=list)
    is_under_pytest: bool = False
    # Whether a test is running, including its setup and teardown.
    is_in_test: bool = False
    # A descriptor of standard error that pytest does not capture.
    stderr: int = 2
    is_interrupted: bool = False


WATCH = Watch()


class Server(Controls):
    """The base class that gives `Broker` and `Cluster` their failure report."""

    bootstrap_servers: str
    _directory: Path

    def __init__(self, urls: list[str], chaos: Chaos | None) -> None:
        super().__init__(urls)
        self._chaos = chaos
        # False once a node was killed, paused or restarted, because its count of faults is then lost or out of reach.
        self._is_fault_count_complete = True
        self._no_fault_warning = ""
        self._is_stopped = False
        self._report_at_stop: dict[str, str] | None = None
        self._warnings_at_stop: list[str] = []
        self._startup_warnings = self._read_lines("startup-warnings")
        # The broker's mark for the start of the current test, if the broker is older than the test.
        self._mark: int | None = None
        WATCH.servers.append(self)

    def report(self) -> str:
        """Returns the diagnoses, warnings, failed requests and chaos report as text. Call this before `stop`."""
        # Tests compare this text to check that nothing went wrong, so it omits the activity, which is never empty.
        return self._finish(self._ask_report(None)["problems"])

    def _failure_report(self) -> str:
        return self._finish(self._ask_report(self._mark)["text"])

    def _mark_test_start(self) -> None:
        self._mark = None
        # A paused node would delay every test by seconds.
        if not self._silent_nodes:
            # A login may be missing, or sockets may be mocked. The report then includes earlier tests.
            with suppress(Exception):
                self._mark = self._post("mark")["mark"]
        self._skip_existing_records()

    def _finish(self, text: str) -> str:
        text += self._chaos.how_to_repeat() if self._chaos else ""
        return text.rstrip() or "No warnings and no failed requests."

    def _output(self) -> str:
        raise NotImplementedError

    def _ask_report(self, mark: int | None) -> dict[str, str]:
        try:
            return self._report_at_stop or self._call("GET", "report" if mark is None else f"report/{mark}")
        except Exception as error:  # A test may have mocked or forbidden sockets, and its own failure matters more.
            last_warnings = (self._read_lines("warnings") or self._warnings_at_stop)[-_WARNINGS_MAX:]
            lines = [*last_warnings, *self._output().splitlines()[-_OUTPUT_LINES_MAX:]]
            heading = f"ottla: there is no report ({error}). The last warnings, and the end of the output:"
            return dict.fromkeys(("text", "problems"), "\n  ".join([heading, *lines]) + "\n")

    def _read_lines(self, name: str) -> list[str]:
        try:
            return (self._directory / name).read_text(encoding="utf-8", errors="replace").splitlines()
        except OSError:
            return []

    def _before_stop(self) -> None:
        if self._is_stopped:
            return
        # Skip the report if a node is down or paused, because waiting for it would delay even a passing test.
        if WATCH.is_in_test and not self._silent_nodes:
            self._report_at_stop = self._ask_report(self._mark)
        self._warnings_at_stop = self._read_lines("warnings")
        if self._chaos and self._is_fault_count_complete:
            # The broker must stop even if it requires a login, or if the test has mocked sockets.
            with suppress(Exception):
                response = self._call("GET", "chaos")
                self._no_fault_warning = "" if response["count"] else response["text"].strip()
        if not WATCH.is_under_pytest:
            with suppress(ValueError):
                WATCH.servers.remove(self)

    def _show_warnings(self) -> None:
        """Call this after the broker has stopped, because a warnings filter may turn them into exceptions."""
        while self._startup_warnings:
            warnings.warn(f"ottla: {self._startup_warnings.pop(0)}", stacklevel=3)
        text, self._no_fault_warning = self._no_fault_warning, ""
        if text:
            warnings.warn(f"ottla: {text}", NoFaultWarning, stacklevel=3)

    def _before_exit(self, error: object = None) -> None:
        """Captures a failure that leaves a `with` block, because the broker stops before the test runner sees it."""
        # pytest.fail raises something that is not an Exception. So do a skip and Ctrl-C, but those are not failures.
        if self._is_stopped or not (isinstance(error, Exception) or type(error).__name__ == "Failed"):
            return
        self._report_at_stop = self._ask_report(self._mark)
        if not WATCH.is_under_pytest:
            print(f"ottla at {self.bootstrap_servers}\n{self._failure_report()}", file=sys.stderr)
        hold([self], f"{type(error).__name__}: {error}")


def hold_seconds() -> int:
    """Returns how long brokers keep running after a failed test. Raises ValueError for an invalid setting."""
    value = os.environ.get("OTTLA_UI_ON_FAILURE", "")
    word = value.strip().lower()
    if word in ("", "0", "false", "no", "off"):
        return 0
    if word in ("1", "true", "yes", "on"):
        return _HOLD_SECONDS
    if given := re.fullmatch(r"([0-9]{1,6})([smh])", word):
        return int(given[1]) * {"s": 1, "m": 60, "h": 3600}[given[2]]
    raise ValueError(f"OTTLA_UI_ON_FAILURE is {value!r}: expected 1, 0, or a time such as 30s or 5m")


def hold(servers: list[Server], failure: str) -> None:
    """If $OTTLA_UI_ON_FAILURE is set, prints the web UI URLs and waits for Enter, Ctrl-C or the timeout."""
    urls = [url for server in servers if (url := server._running_url())]
    if not urls or WATCH.is_interrupted or not (seconds := hold_seconds()):
        return

    def text(until: str) -> str:
        return f"\nottla: {failure}\n" + "".join(f"ottla: the web UI stays at {url}/ {until}\n" for url in urls)

    try:
        if not system.prompt(text(f"until Enter, for at most {seconds} s"), seconds, WATCH.stderr):
            os.write(WATCH.stderr, text(f"for {seconds} s").encode(errors="replace"))
            time.sleep(seconds)
    except KeyboardInterrupt:
        # Do not raise the interrupt here, because it would hide the test's own failure.
        WATCH.is_interrupted = True
