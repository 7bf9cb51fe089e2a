"""What the package of every language promises, shown with a small program in each: its holder (compat-tests/packages).

A holder takes settings as arguments (KEY VALUE …), starts a broker in a thread that then ends (but in Node.js), and prints the address.
With $NODES it starts a cluster. A line (`stop`, `log`, `kill 2`) calls that method: the holder prints the result, or `error: …`, and
then `idle`. `clear` is the test control that removes all faults, and $AS_VERSION is passed to the start.
$SCHEMA_REGISTRY switches the schema registry on, and `registry` prints its URL. $STRICT, `true` or `false`, is the strict option.
On the line `end` it ends without a word to the broker.
"""

import contextlib
import json
import os
import signal
import socket
import struct
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import capabilities, first_use, nodes
from .first_use import Program
from .strict_probe import is_strict

AWKWARD = """a b='c' "d" $HOME;--e"""


@dataclass
class Holder:
    command: first_use.Command
    env: dict[str, str]
    # Its $TMPDIR, which nothing else uses.
    temporary: Path
    users: dict[str, Program]

    @contextlib.contextmanager
    def serving(self, *settings: str, **env: str) -> Iterator[tuple[Program, str]]:
        with first_use.running([*self.command, *settings], {**self.env, **env, "KAFKA_NUM_PARTITIONS": "of the application"}) as program:
            bootstrap = program.line()
            assert not (failures := first_use.failures(self.users, bootstrap.split(",")[0])), failures
            assert brokers_in(self.temporary) and any(self.temporary.rglob("meta.properties")), "leftovers would not be seen"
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
    """The processes whose ready file is in a directory and, where /proc shows it, the janitors that use it as $TMPDIR."""
    mark = b"--ready-file=%b/" % bytes(directory)
    if capabilities.why_no_proc():
        lines = subprocess.check_output(["ps", "-A", "-ww", "-o", "pid=", "-o", "args="]).replace(b"=", b" ").splitlines()
        return [int(line.split()[0]) for line in lines if mark.replace(b"=", b" ") in line]
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            command = Path("/proc", pid, "cmdline").read_bytes().replace(b"\0", b"=")
            variables = Path("/proc", pid, "environ").read_bytes().replace(b"\0", b"/") if b"=janitor=" in command else b""
            if mark in command or b"TMPDIR=%b/" % bytes(directory) in variables:
                found.append(int(pid))
    return found


def kill_brokers_in(directory: Path) -> None:
    for pid in brokers_in(directory):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def ask(program: Program, line: str) -> str:
    program.tell(line)
    return "\n".join(program.until_idle()).strip()


def do(program: Program, *lines: str) -> None:
    for line in lines:
        assert not (said := ask(program, line)), f"{line}: {said}"


def answers(address: str, seconds: float = first_use.PATIENCE_SECONDS) -> bool:
    """Whether ApiVersions gets an answer there. Raises ConnectionRefusedError if nothing listens."""
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), seconds) as connection, contextlib.suppress(TimeoutError):
        connection.sendall(bytes.fromhex("0000000a 0012 0000 00000001 ffff"))
        return bool(connection.recv(1))
    return False


def is_down(address: str) -> bool:
    try:
        answers(address)
    except ConnectionRefusedError:
        return True
    return False


def newest_produce(address: str) -> int:
    """The highest version of Produce that ApiVersions names."""
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), first_use.PATIENCE_SECONDS) as connection, connection.makefile("rb") as reply:
        connection.sendall(bytes.fromhex("0000000a 0012 0000 00000001 ffff"))
        *_, count = struct.unpack(">iihi", reply.read(14))
        return next(newest for key, _, newest in struct.iter_unpack(">hhh", reply.read(6 * count)) if key == 0)


def settings_count_and_a_stop_leaves_nothing(holder: Holder) -> None:
    address = f"127.0.0.1:{nodes.free_ports(1)[0]}"
    with holder.serving("listeners", f"PLAINTEXT://{address}", "broker.rack", AWKWARD) as (program, bootstrap):
        assert bootstrap == address, bootstrap
        for _ in range(2):
            do(program, "stop")
            log = ask(program, "log")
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


def a_restart_keeps_address_data_and_log(holder: Holder) -> None:
    with holder.serving() as (program, bootstrap):
        [meta] = holder.temporary.rglob("meta.properties")
        before = meta.read_text()
        do(program, "kill", "kill")
        assert is_down(bootstrap)
        do(program, "restart", "restart")
        assert answers(bootstrap) and meta.read_text() == before and len(brokers_in(holder.temporary)) == 1
        do(program, "stop")
        assert (log := ask(program, "log")).count("Formatting") == 1 and "shut down completed" in log, log
        assert "the broker is stopped" in (said := ask(program, "restart")), said
        assert not holder.leftovers(), holder.leftovers()


def a_broker_that_is_down_leaves_nothing(holder: Holder) -> None:
    with holder.serving() as (program, _):
        do(program, "kill", "stop")
        assert not holder.leftovers(), holder.leftovers()
    with holder.serving() as (program, _):
        do(program, "kill")
        program.tell("end")
        assert program.process.wait(first_use.PATIENCE_SECONDS) == 0
        holder.wait_until_clean()
    with holder.serving() as (program, _):
        do(program, "restart", "kill")
        program.process.kill()
        holder.wait_until_clean()


def a_refused_restart_has_the_reason(holder: Holder) -> None:
    with holder.serving() as (program, bootstrap):
        do(program, "kill")
        with socket.create_server(("127.0.0.1", int(bootstrap.rpartition(":")[2]))):
            assert "in use" in (said := ask(program, "restart")), said
        assert "the broker is stopped" in (said := ask(program, "restart")), said
        assert not holder.leftovers(), holder.leftovers()


def nodes_are_killed_paused_and_restarted(holder: Holder) -> None:
    with holder.serving("broker.rack", "north", NODES="3") as (program, bootstrap):
        _, second, third = bootstrap.split(",")
        do(program, "kill 2")
        assert is_down(second)
        do(program, "restart 2", "pause 3")
        assert answers(second) and not answers(third, seconds=0.5)
        do(program, "resume 3")
        assert answers(third)
        assert "broker.rack=north" in (log := ask(program, "log 3")) and "nodeId=3" in log, log
        assert "there is no node 4" in (said := ask(program, "kill 4")), said
        do(program, "kill 1", "pause 2", "stop", "stop")
        assert not holder.leftovers(), holder.leftovers()


def a_killed_test_leaves_nothing_of_a_cluster(holder: Holder) -> None:
    with holder.serving(NODES="3") as (program, _):
        do(program, "kill 1", "pause 2")
        program.process.kill()
        holder.wait_until_clean()


def a_cluster_tells_of_wrong_settings(holder: Holder) -> None:
    assert "Invalid value many for configuration num.partitions" in (said := holder.refusal("num.partitions", "many", NODES="3")), said
    assert "--nodes" in (said := holder.refusal(NODES="0")), said
    done = subprocess.run([*holder.command, "num.partitons", "3"], env={**holder.env, "NODES": "1"}, input="stop\nend\n",
                          capture_output=True, text=True, timeout=first_use.PATIENCE_SECONDS, check=False)
    assert done.returncode == 0 and "did you mean num.partitions?" in done.stderr, done


def controls_reach_a_broker_while_it_runs(holder: Holder) -> None:
    with holder.serving() as (program, _):
        do(program, "clear", "kill")
        assert "no broker runs" in (said := ask(program, "clear")), said
        do(program, "restart", "clear", "stop")
        assert "no broker runs" in (said := ask(program, "clear")), said


def controls_go_to_a_node_that_runs(holder: Holder) -> None:
    with holder.serving(NODES="3") as (program, _):
        do(program, "kill 1", "clear", "restart 1", "pause 1", "clear", "resume 1", "kill 2", "kill 3", "clear", "kill 1")
        assert "no broker runs" in (said := ask(program, "clear")), said


def controls_warn_of_nothing_and_ignore_proxies_and_the_users_admin_listener(holder: Holder) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken, socket.socket() as proxy:
        # Bound, but not listening: a request through it is refused.
        proxy.bind(("127.0.0.1", 0))
        port = proxy.getsockname()[1]
        java = f"-Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort={port} -Dhttp.nonProxyHosts="
        env = {**holder.env, **dict.fromkeys(("http_proxy", "HTTP_PROXY"), f"http://127.0.0.1:{port}"), "no_proxy": "", "NO_PROXY": "",
               "JAVA_TOOL_OPTIONS": java, "OTTLA_ADMIN_LISTENER": str(taken.getsockname()[1]), "OTTLA_TEST_CONTROLS": "0"}
        for kind in ({}, {"NODES": "1"}):
            done = subprocess.run(holder.command, env=env | kind, input="clear\nstop\nend\n", capture_output=True, text=True,
                                  timeout=first_use.PATIENCE_SECONDS, check=False)
            assert done.returncode == 0 and done.stdout.split()[1:] == ["idle", "idle"], done
            assert done.stderr in ("", f"Picked up JAVA_TOOL_OPTIONS: {java}\n"), done


def an_older_version_holds_also_after_a_restart(holder: Holder) -> None:
    for kind, restart in (({}, "restart"), ({"NODES": "1"}, "restart 1")):
        with holder.serving(AS_VERSION="2.8", **kind) as (program, bootstrap):
            assert newest_produce(bootstrap) == 9
            do(program, restart)
            assert newest_produce(bootstrap) == 9
            do(program, "stop")


def strict_mode_follows_the_option_and_then_the_variable(holder: Holder) -> None:
    choices = [({"STRICT": "true", "OTTLA_STRICT": "0"}, True), ({"OTTLA_STRICT": "1"}, True),
               ({"STRICT": "false", "OTTLA_STRICT": "1"}, False)]
    for kind, restart in (({}, "restart"), ({"NODES": "1"}, "restart 1")):
        for env, expected in choices:
            with first_use.running(holder.command, holder.env | kind | env) as program:
                assert is_strict(bootstrap := program.line()) == expected, (kind, env)
                do(program, restart)
                assert is_strict(bootstrap) == expected, (kind, env)
                do(program, "stop")
    assert "OTTLA_STRICT is" in (said := holder.refusal(OTTLA_STRICT="very")) and "expected true, false" in said, said


def call_registry(url: str, body: dict[str, str] | None = None) -> dict[str, object]:
    data = json.dumps(body).encode() if body else None
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(request, timeout=first_use.PATIENCE_SECONDS) as answer:
        return dict(json.load(answer))


def the_schema_registry_keeps_its_url_and_schemas_through_a_restart(holder: Holder) -> None:
    with holder.serving() as (program, _):
        do(program, "registry", "stop")
    for kind, restart in (({}, "restart"), ({"NODES": "3"}, "restart 3")):
        with holder.serving(SCHEMA_REGISTRY="1", **kind) as (program, bootstrap):
            urls = ask(program, "registry").split(",")
            assert len(set(urls)) == len(bootstrap.split(",")), urls
            assert call_registry(f"{urls[0]}/subjects/orders-value/versions", {"schema": '"long"'})["id"] == 1
            do(program, restart)
            assert ask(program, "registry").split(",") == urls
            assert call_registry(f"{urls[-1]}/schemas/ids/1")["schema"] == '"long"'
            do(program, "stop")
            assert not holder.leftovers(), holder.leftovers()


CASES = [settings_count_and_a_stop_leaves_nothing, a_killed_test_leaves_nothing, a_forgotten_broker_ends_with_the_test,
         a_refused_start_has_the_reason, a_mistyped_key_is_shown, a_missing_binary_is_named, a_restart_keeps_address_data_and_log,
         a_broker_that_is_down_leaves_nothing, a_refused_restart_has_the_reason, nodes_are_killed_paused_and_restarted,
         a_killed_test_leaves_nothing_of_a_cluster, a_cluster_tells_of_wrong_settings, controls_reach_a_broker_while_it_runs,
         controls_go_to_a_node_that_runs, controls_warn_of_nothing_and_ignore_proxies_and_the_users_admin_listener,
         an_older_version_holds_also_after_a_restart,
         strict_mode_follows_the_option_and_then_the_variable,
         the_schema_registry_keeps_its_url_and_schemas_through_a_restart]
