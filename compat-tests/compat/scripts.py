"""The binary under the names of Kafka's scripts: links, kafka-storage, kafka-server-start and kafka-server-stop.

kafka-server-stop signals every node that it can see, so the cases run as the first process of a PID namespace of their own.
Whatever they leave running ends with it. Where namespaces are denied, the cases that call kafka-server-stop are skipped.
"""

import atexit
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from http.client import HTTPConnection
from pathlib import Path

from . import cache, capabilities, nodes, summary

PATIENCE = 120
STARTED = "Kafka Server started"
CLUSTER_ID = "b3R0bGEtY29tcGF0LXRlcw"
Ran = subprocess.CompletedProcess[str]
Running = subprocess.Popen[bytes]


def main() -> int:
    apart = capabilities.in_namespaces()
    environment = {**os.environ, "OTTLA_BIN": str(nodes.ottla_binary().resolve())}
    with tempfile.TemporaryDirectory(prefix="ottla-scripts-") as home:
        if why := capabilities.why_no_namespaces():
            return without_namespaces(Path(home), why)
        command = [*apart, sys.executable, "-B", "-m", "compat.scripts", home]
        return subprocess.run(command, cwd=cache.COMPAT, env=environment, check=False).returncode


def eventually(holds: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.02)
    return True


class Home:
    """A directory like an unpacked Kafka, with its `bin` on the path."""

    def __init__(self, path: Path) -> None:
        self.path, self.report, self.ottla = path, summary.Report("scripts"), str(nodes.ottla_binary().resolve())
        self.environment = {"PATH": f"{path}/bin:{os.environ['PATH']}", "TMPDIR": str(path), "XDG_STATE_HOME": str(path)}

    def run(self, *command: str, **variables: str) -> Ran:
        return subprocess.run(command, cwd=self.path, env=self.environment | variables, capture_output=True, text=True,
                              stdin=subprocess.DEVNULL, timeout=PATIENCE, check=False)

    def expect(self, case: str, ran: Ran, code: int, pattern: str = r"\A\Z") -> None:
        self.report.check(case, ran.returncode == code and re.search(pattern, ran.stdout + ran.stderr), repr(ran))

    def properties(self, name: str, node_id: int, roles: str = "broker,controller") -> str:
        broker, controller = nodes.free_ports(2)
        clients = f"PLAINTEXT://127.0.0.1:{broker}," if "broker" in roles else ""
        (self.path / f"{name}.properties").write_text(
            f"node.id={node_id}\nprocess.roles={roles}\nlisteners={clients}CONTROLLER://127.0.0.1:{controller}\n"
            f"controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:{controller}\n"
            f"log.dirs={self.path}/{name}\n")
        return f"{name}.properties"

    def formatted(self, name: str, node_id: int, roles: str = "broker,controller") -> str:
        file = self.properties(name, node_id, roles)
        self.run("kafka-storage", "format", "-s", "-t", CLUSTER_ID, "-c", file).check_returncode()
        return file

    def start(self, name: str, *command: str, **variables: str) -> Running:
        with open(self.path / f"{name}.log", "wb") as log:
            node = subprocess.Popen(command, cwd=self.path, env=self.environment | variables, stdout=log, stderr=log)
        atexit.register(node.kill)
        self.logs(f"{name} starts", f"{name}.log", STARTED)
        return node

    def logs(self, case: str, file: str, text: str) -> None:
        log = self.path / file
        self.report.check(case, eventually(lambda: text in log.read_text()), log.read_text()[-600:])


def links(home: Home) -> None:
    names = home.run(home.ottla, "tools").stdout.split()
    # Earlier releases made links of the names with .sh too.
    (home.path / "bin").mkdir()
    (home.path / "bin" / "kafka-storage.sh").symlink_to(home.path / "earlier")
    (home.path / "earlier").write_text("an earlier release")
    for case in ("links are made", "links are made again"):
        home.expect(case, home.run(home.ottla, "tools", "--link", "bin"), 0)
    made = {path.name for path in (home.path / "bin").iterdir()}
    home.report.check("every tool has both names", "kafka-storage" in names and made == {*names, *(f"{n}.sh" for n in names)}, str(made))
    for command in (["kafka-storage"], ["bin/kafka-storage.sh"], [home.ottla, "kafka-storage"], [home.ottla, "kafka-storage.sh"]):
        home.expect(f"called as {' '.join(command)}", home.run(*command, "random-uuid"), 0, r"\A[\w-]{22}\n\Z")
    home.report.check("what an old link led to is unchanged", (home.path / "earlier").read_text() == "an earlier release")
    (home.path / "elsewhere").mkdir()
    (home.path / "elsewhere" / "kafka-storage").symlink_to(home.path / "bin" / "kafka-storage.sh")
    for words in ("bash bin/kafka-storage.sh", "sh bin/kafka-storage.sh", "cd bin; sh kafka-storage.sh", "elsewhere/kafka-storage"):
        home.expect(f"called by {words}", home.run("sh", "-c", f"{words} random-uuid"), 0, r"\A[\w-]{22}\n\Z")
    theirs = home.path / "theirs" / "kafka-storage.sh"
    theirs.parent.mkdir()
    theirs.write_text("Kafka's")
    home.expect("a script is not replaced", home.run(home.ottla, "tools", "--link", "theirs"), 1, "already exists")
    home.report.check("nor is a link made beside it", list(theirs.parent.iterdir()) == [theirs] and not theirs.is_symlink())


def storage(home: Home) -> None:
    for program, node_id in (("kafka-storage", 1), (home.ottla, 9)):
        file = home.properties(f"stored-{node_id}", 1)
        home.run(program, "format", "-s", "-t", CLUSTER_ID, "-c", file, KAFKA_NODE_ID="9")
        home.expect(f"{program} format with KAFKA_NODE_ID", home.run(program, "info", "-c", file), 0, f"node.id={node_id},")
    home.expect("kafka-storage has its own name", home.run("kafka-storage.sh"), 1, "kafka-storage: error: too few arguments")
    home.expect("ottla format has its own note", home.run(home.ottla, "format", "-h"), 0,
                r"default is \S+ With a release before 4.4, that\n +release can start the directory.\n  --feature")
    home.expect("ottla info has its own name", home.run(home.ottla, "info"), 1, r"\Ausage: ottla info .*\nottla: error: ")


def refusals(home: Home) -> None:
    for arguments, pattern in (
        ([], r"\AUSAGE: \S*kafka-server-start \[-daemon\] server.properties"),
        (["--help"], "--override <String>"),
        (["-daemon"], "--override <String>"),
        (["missing.properties"], "missing.properties cannot be read"),
        (["a", "b", "c"], "Found non argument parameters: b,c"),
        (["a", "--port", "1"], "port is not a recognized option"),
    ):
        home.expect(f"kafka-server-start {arguments}", home.run("kafka-server-start.sh", *arguments), 1, pattern)
    home.expect("no place for the log", home.run("kafka-server-start", "-daemon", "a", LOG_DIR="theirs/kafka-storage.sh"), 1, "LOG_DIR")


def stopping(home: Home) -> None:
    home.expect("no such signal", home.run("kafka-server-stop", SIGNAL="PLEASE"), 1, 'SIGNAL is "PLEASE"; expected TERM')
    own = home.start("own", home.ottla, home.formatted("own", 1))
    (home.path / "kafka-server-start.sh").write_text("read line\n")
    shell = subprocess.Popen(["sh", "kafka-server-start.sh", "own.properties"], cwd=home.path, stdin=subprocess.PIPE)
    home.expect("neither ottla nor a shell is a server", home.run("kafka-server-stop.sh"), 1, r"\ANo kafka server to stop\n\Z")

    first = home.start("first", "bash", "bin/kafka-server-start.sh", home.formatted("first", 1), KAFKA_NODE_ID="9")
    home.logs("variables are no configuration", "first.log", f"nodeId=1] {STARTED}")
    home.formatted("second", 2)
    second = home.start("second", home.ottla, "kafka-server-start", home.properties("second", 1), "--override", "node.id=2")
    third = home.start("third", "kafka-server-start", str(home.path / home.formatted("third", 3, "controller")))

    home.expect("no node has the id", home.run("kafka-server-stop", "--node-id", "7"), 0)
    both = home.run("kafka-server-stop", "--node-id=2", "--process-role=controller")
    home.expect("the id wins over the role", both, 0, "node-id will take precedence")
    home.report.check("the id of an override counts", second.wait(PATIENCE) == 0)
    home.expect("by role, with $SIGNAL", home.run("kafka-server-stop", "--process-role=controller", SIGNAL="KILL"), 0)
    home.report.check("the controller is killed", third.wait(PATIENCE) == -signal.SIGKILL)
    home.expect("all that are left", home.run("kafka-server-stop"), 0)
    home.report.check("a node stops cleanly", first.wait(PATIENCE) == 0 and (home.path / "first/.kafka_cleanshutdown").exists())
    home.report.check("other processes go on", own.poll() is None and shell.poll() is None)


def environment(home: Home) -> None:
    provided = ["config.providers=env", "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
                "node.id=${env:KAFKA_NODE_ID}"]
    home.formatted("provided", 5)
    ready, (port,) = home.path / "ready", nodes.free_ports(1)
    node = home.start("provided", "kafka-server-start", home.properties("provided", 1), *(f"--override={it}" for it in provided),
                      KAFKA_NODE_ID="5", OTTLA_READY_FILE=str(ready), OTTLA_ADMIN_LISTENER=str(port))
    home.logs("a provider finds variables", "provided.log", f"nodeId=5] {STARTED}")
    home.report.check("OTTLA_READY_FILE is written", eventually(ready.exists))
    admin = HTTPConnection("127.0.0.1", port, timeout=PATIENCE)
    admin.request("GET", "/health")
    home.report.check("OTTLA_ADMIN_LISTENER answers", admin.getresponse().status == 200)
    (home.path / "patient").write_text(f"request.timeout.ms={PATIENCE * 1000}")
    check = ["kafka-broker-api-versions.sh", "--command-config", "patient", "--bootstrap-server", ready.read_text().strip()]
    home.expect("a health check passes", home.run(*check), 0, r"\(id: 5 rack: null")
    node.terminate()
    node.wait(PATIENCE)
    home.expect("and fails without the node", home.run(*check), 1, "Request METADATA failed on brokers")


def daemons(home: Home) -> None:
    for directory, variables in (("logs", {}), ("else where", {"LOG_DIR": "else where"})):
        file, log = home.formatted(f"daemon of {directory}", 1), f"{directory}/kafkaServer.out"
        home.expect(f"-daemon returns ({directory})", home.run("kafka-server-start.sh", "-daemon", file, **variables), 0)
        home.logs(f"a daemon logs into {directory}", log, STARTED)
        home.expect(f"a daemon is found ({directory})", home.run("kafka-server-stop.sh"), 0)
        home.logs(f"a daemon stops ({directory})", log, "shut down completed")


def without_namespaces(path: Path, why: str) -> int:
    home = Home(path)
    for cases in (links, storage, refusals, environment):
        cases(home)
    for case in ("kafka-server-stop", "kafka-server-start -daemon"):
        home.report.cannot_run(case, why)
    return home.report.close()


def inside(path: Path) -> int:
    if os.readlink("/proc/self") != "1":
        raise SystemExit("these cases stop every node that they see: run them by `scripts/compat scripts`")
    home = Home(path)
    for cases in (links, storage, refusals, stopping, environment, daemons):
        cases(home)
    return home.report.close()


if __name__ == "__main__":
    sys.exit(inside(Path(sys.argv[1])))
