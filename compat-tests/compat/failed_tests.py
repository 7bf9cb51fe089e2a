"""What a failed test shows under each test runner, with the tests of compat-tests/packages/failing.

In each of those tests, the client `client-NAME` writes a record with acks=1, which is diagnosed, and has its next
Produce rejected. The broker has the unknown setting `nonsense`. The test named `passes` succeeds. The failing
tests are named after the broker that they use: `own`, `stopped`, `cluster` and `shared`. An earlier test has used
the shared broker, as the client `earlier-client`.
"""

import contextlib
import fcntl
import os
import re
import select
import signal
import subprocess
import tempfile
import termios
import urllib.request
from dataclasses import dataclass
from pathlib import Path

TIMEOUT_SECONDS = 600
FAILING = ["own", "stopped", "cluster", "shared"]
# The number of failures that keep the web UI open. The test that has stopped its broker has no web UI to show.
HOLDS = len(FAILING) - 1


@dataclass
class Runner:
    """A shell command that runs the failing tests."""

    script: str
    directory: Path
    env: dict[str, str]

    def output(self, ui_on_failure: str) -> str:
        """Runs the command in its own session, so that it has no terminal."""
        done = subprocess.run(
            ["bash", "-ec", self.script],
            cwd=self.directory,
            env=self.env | {"OTTLA_UI_ON_FAILURE": ui_on_failure, "NO_COLOR": "1"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_SECONDS,
            start_new_session=True,
        )
        assert done.returncode != 0, done.stdout
        return done.stdout


def a_failed_test_shows_diagnoses_warnings_and_failed_requests(runner: Runner) -> None:
    said = runner.output("")
    check_reports(said)
    assert "web UI" not in said, said


def without_a_terminal_the_web_ui_stays_for_its_time(runner: Runner) -> None:
    said = runner.output("1s")
    assert len(re.findall(r"the web UI stays at http://\S+ for 1 s", said)) == HOLDS, said


def a_bad_time_is_refused(runner: Runner) -> None:
    said = runner.output("soon")
    assert re.search("OTTLA_UI_ON_FAILURE is .soon.: expected", said), said


def the_web_ui_stays_until_enter(runner: Runner) -> None:
    keyboard, terminal = os.openpty()
    with open(keyboard, "r+b", buffering=0) as user, open(terminal, "rb"), tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen(
            ["bash", "-ec", runner.script],
            cwd=runner.directory,
            env=runner.env | {"OTTLA_UI_ON_FAILURE": "1", "NO_COLOR": "1"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            preexec_fn=lambda: fcntl.ioctl(terminal, termios.TIOCSCTTY, 0),
        )
        try:
            for _ in range(HOLDS):
                shown = b""
                while not (found := re.search(rb"the web UI stays at (\S+) until Enter", shown)):
                    assert select.select([user], [], [], TIMEOUT_SECONDS / 2)[0], f"the terminal shows {shown!r}"
                    shown += user.read(4096)
                opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
                with opener.open(found[1].decode(), timeout=TIMEOUT_SECONDS) as page:
                    assert b"<html" in page.read()
                user.write(b"\n")
            assert process.wait(TIMEOUT_SECONDS / 2) != 0
        finally:
            if process.poll() is None:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        output.seek(0)
        check_reports(output.read())


def check_reports(said: str) -> None:
    refused = [line for line in said.splitlines() if "TOPIC_AUTHORIZATION_FAILED" in line]
    assert {name for line in refused for name in re.findall(r"client-(\w+)", line)} == set(FAILING), said
    # A runner may put lines of its own between those of a report.
    assert said.count("ottla: diagnoses:") == said.count(" unsafe-producer: ") == len(FAILING), said
    activities = re.findall(r"what happened to the records:\n(.*?)last warnings:", said, re.DOTALL)
    writers = [name for activity in activities for name in re.findall(r"client-(\w+)\S+ wrote 1 record", activity)]
    assert sorted(writers) == sorted(FAILING), said
    assert not any("earlier-client" in activity for activity in activities), said
    assert said.count("the last failed requests:") == len(FAILING), said
    assert len(re.findall(r"last warnings:\n.* WARN .*nonsense", said)) == len(FAILING), said
    assert "] node 1: WARN" in said and "The test controls are on" not in said, said


CASES = [
    a_failed_test_shows_diagnoses_warnings_and_failed_requests,
    without_a_terminal_the_web_ui_stays_for_its_time,
    a_bad_time_is_refused,
    the_web_ui_stays_until_enter,
]
