"""The binary as a process: starting with and without a file, ready file, log lines, stopping, refusals, and its idle memory.

Sends single frames of its own (ApiVersions, Metadata, Produce) over a socket, so that no client's start-up is measured.
"""

import contextlib
import os
import re
import resource
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
from pathlib import Path

from tooling import probe
from tooling.probe import *

from . import cache, capabilities, command_line, documented, founding, nodes, summary
from .harness import IS_GATE
from .waiting import eventually

LINE = re.compile(r"^\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\] (TRACE|DEBUG|INFO|WARN|ERROR|FATAL) .* \(\S+\)$")


class Process:
    """`ottla ARGS…` with a ready file, in a scratch directory."""

    def __init__(self, *args, env=None, scratch=None, outlives_terminal=False):
        self.on_hang_up = signal.SIG_IGN if outlives_terminal else signal.SIG_DFL
        self.scratch = Path(scratch or tempfile.mkdtemp(prefix="ottla-process-"))
        self.ready = self.scratch / "ready"
        clean = {k: v for k, v in os.environ.items() if not k.startswith("KAFKA_")}
        self.environment = {**clean, "TMPDIR": str(self.scratch), **(env or {})}
        self.environment["XDG_STATE_HOME"] = self.environment["TMPDIR"]
        self.command = [str(nodes.ottla_binary()), *map(str, args), "--ready-file", str(self.ready)]
        self.start()

    def start(self):
        self.ready.unlink(missing_ok=True)
        self.begin = time.monotonic()
        before = signal.signal(signal.SIGHUP, self.on_hang_up)  # the child inherits it, as these tests may have from `nohup`
        with open(self.scratch / "log", "ab") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, env=self.environment)
        signal.signal(signal.SIGHUP, before)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self.scratch, ignore_errors=True)

    def address(self, seconds=60):
        while not self.ready.exists():
            if self.process.poll() is not None:
                raise RuntimeError(f"ended with {self.process.returncode}: {self.log()[-600:]}")
            if time.monotonic() > self.begin + seconds:
                raise RuntimeError(f"not ready: {self.log()[-600:]}")
            time.sleep(0.005 if IS_GATE else 0.0005)  # Benchmarks time the startup with this loop.
        return self.ready.read_text().strip()

    def log(self):
        return (self.scratch / "log").read_text(errors="replace")

    def end(self, number=signal.SIGTERM, seconds=60):
        begin = time.monotonic()
        self.process.send_signal(number)
        return self.process.wait(seconds), time.monotonic() - begin


def first_ack(*args):
    """Seconds from exec to the first acknowledged record of a topic that is created for it."""
    with Process(*args) as process:
        deadline = process.begin + 60
        sock = connect(process.address())
        probe.create_topic(sock, "first")
        while produce(sock, "first") != 0:
            assert time.monotonic() < deadline, "no acknowledgement"
        seconds = time.monotonic() - process.begin
        sock.close()
        return seconds


def refusal(report, name, args, wanted, env=None, prepare=None):
    with tempfile.TemporaryDirectory(prefix="ottla-refusal-") as scratch:
        if prepare:
            args = prepare(Path(scratch)) + args
        with Process(*args, env={"TMPDIR": scratch, **(env or {})}) as process:
            try:
                code = process.process.wait(60)
            except subprocess.TimeoutExpired:
                code = "none: it goes on"
            said = process.log()
            missing = [word for word in wanted if word not in said]
            report.check(f"refusal: {name}", code == 1 and not missing and not process.ready.exists(),
                         f"exit code {code}, missing {missing} in {said[-400:]!r}")


def any_port():
    return ["--override", "listeners=PLAINTEXT://127.0.0.1:0"]


def idle_memory() -> Memory:
    return probe.idle_memory(nodes.ottla_binary())


def crowds(report: summary.Report) -> None:
    """Clients that come at once while the node gets no processor, and go again."""
    most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    count = min(3000, int(Path("/proc/sys/net/core/somaxconn").read_text()), most_files // 2)
    with Process(*any_port()) as process:
        address, pid = process.address(), process.process.pid
        socks: list[socket.socket] = []
        with connect(address, 60) as sock:
            call(sock, 18, 0, b"")
        idle = memory(pid).anonymous_mib
        with contextlib.ExitStack() as held:
            os.kill(pid, signal.SIGSTOP)
            with contextlib.suppress(TimeoutError):
                while len(socks) < count:
                    socks.append(held.enter_context(connect(address, 20)))
            os.kill(pid, signal.SIGCONT)
            answered = sum(call(sock, 18, 0, b"")[:2] == b"\0\0" for sock in socks)
            report.check("the listen queue is as long as the system allows", answered == count, f"{answered} of {count}")
            peak = memory(pid).anonymous_mib
        bound, deadline = idle + 1 + (peak - idle) / 3, time.monotonic() + 60
        while memory(pid).anonymous_mib > bound and time.monotonic() < deadline:
            time.sleep(0.1)
        report.check("the memory of closed connections is given back", memory(pid).anonymous_mib <= bound, f"{idle:.1f}, {peak:.1f}, {memory(pid).anonymous_mib:.1f} MiB")


def main():
    report = summary.Report("process")

    with Process(*any_port()) as process:
        address = process.address()
        report.check("the ready file has the bound port", re.fullmatch(r"127\.0\.0\.1:[1-9]\d+", address), address)
        sock = connect(address)
        report.check("without a file it auto-creates and acknowledges",
                     auto_creates(sock, "t") and produce(sock, "t") == 0, process.log()[-500:])
        sock.close()
        # A thread of its own writes the log, so the ready file may be there first.
        eventually(lambda: "Kafka Server started" in process.log())
        log = process.log()
        for wanted in (r"\[KafkaRaftServer nodeId=1\] Kafka Server started \(kafka\.server\.KafkaRaftServer\)",
                       r"\[BrokerLifecycleManager id=1\] .*Transitioning from STARTING to RECOVERY",
                       r"\[BrokerLifecycleManager id=1\] .*Transitioning from RECOVERY to RUNNING", r"Kafka version: ",
                       r"Kafka commitId: ", r"Kafka startTimeMs: ", r"Ottla \d+\.\d+\.\d+, data in .*/ottla-logs ", r"Configured settings: listeners=PLAINTEXT://127"):
            report.check(f"log line {wanted}", re.search(wanted, log), log[-800:])
        odd = [line for line in log.splitlines() if not LINE.match(line)]
        report.check("every line has Kafka's layout", not odd, odd[:3])
        report.check("data is in ottla-logs under the state directory", (process.scratch / "ottla-logs" / "meta.properties").exists(),
                     list(process.scratch.iterdir()))
        if why := capabilities.why_no_proc():
            report.cannot_run("libraries and CPU time of an idle node", why)
        else:
            libraries = set(re.findall(r"/([^/\s]+)\.so\b", Path(f"/proc/{process.process.pid}/maps").read_text()))
            others = [name for name in libraries if not re.fullmatch(r"ld-linux.*|lib(c|m|dl|rt|pthread|gcc_s|nss_\w+|resolv)(-[\d.]+)?", name)]
            report.check("it uses no library of the machine but the C runtime", not others, others)
            # A static glibc would crash in the modules of nsswitch.conf. musl loads none.
            has_glibc = b"/etc/nsswitch.conf" in nodes.ottla_binary().read_bytes()
            report.check("glibc is not linked statically", not has_glibc, "the binary has glibc's name service")
            before = nodes.cpu_seconds(process.process.pid)
            time.sleep(3)
            used = (nodes.cpu_seconds(process.process.pid) - before) / 3
            # A thread that spins takes several times this much, however busy the machine is. The suite `restart` prints the figure.
            report.check("no thread of an idle node spins", used < 0.05, f"{used * 100:.2f} % of a core")
        code, _ = process.end()
        report.check("SIGTERM: exit code 0", code == 0, f"{code}: {process.log()[-300:]}")
        report.check("SIGTERM: .kafka_cleanshutdown", (process.scratch / "ottla-logs" / ".kafka_cleanshutdown").exists(), "missing")

    if why := capabilities.why_no_proc():
        report.cannot_run("the listen queue and memory use", why)
    else:
        crowds(report)

        idle = idle_memory()
        report.check(f"an idle node has at most {IDLE_ANONYMOUS_MIB_MAX} MiB of anonymous memory", idle.anonymous_mib <= IDLE_ANONYMOUS_MIB_MAX, idle)

    for number in (signal.SIGTERM, signal.SIGINT):
        with Process(*any_port()) as process:
            process.address()
            code, _ = process.end(number)
        report.check(f"{number.name} ends it with code 0", code == 0, code)

    with Process("--ephemeral", *any_port()) as process:
        process.address()
        process.end()
        left = [path.name for path in process.scratch.iterdir() if path.name not in ("log", "ready")]
        report.check("--ephemeral leaves nothing", not left, left)

    with Process("--port", "0", env={"KAFKA_AUTO_CREATE_TOPICS_ENABLE": "false", "KAFKA_HOME": "/opt/kafka",
                                     "KAFKA_PORT": "tcp://10.0.0.1:9092", "KAFKA_NUM_PARTITIONS": "4"}) as process:
        sock = connect(process.address())
        report.check("a KAFKA_ variable sets its key; KAFKA_HOME and KAFKA_PORT do not hurt", metadata(sock, "t") == 3, "created")
        sock.close()

    binary = nodes.ottla_binary()
    size = binary.stat().st_size / 1e6
    print(f"  {size:.1f} MB; idle {idle}; first acknowledgement after {first_ack(*any_port()) * 1000:.0f} ms")

    refusal(report, "a bad value names key, value and what is allowed", ["--override", "num.partitions=zero", *any_port()],
            ["num.partitions", "zero"])
    refusal(report, "a value out of range", ["--override", "num.partitions=0", *any_port()], ["num.partitions", "0"])
    refusal(report, "a file that is not there", ["/nonexistent/server.properties"], ["/nonexistent/server.properties"])
    refusal(report, "a log directory that is a file", any_port(), ["occupied"],
            prepare=lambda scratch: [(scratch / "occupied").write_text("x") and "--override", f"log.dirs={scratch / 'occupied'}"])
    refusal(report, "a directory of another node", any_port(), ["node id 77"],
            prepare=lambda scratch: [foreign(scratch) and "--override", f"log.dirs={scratch / 'data'}"])
    with Process(*any_port()) as process:
        process.address()
        refusal(report, "a directory that another process holds", [*any_port(), "--override", f"log.dirs={process.scratch / 'ottla-logs'}"],
                ["lock"])
        report.check("the holder lives on", process.process.poll() is None, "it ended")

    refusal(report, "an authorizer that cannot be obeyed",
            ["--override", "authorizer.class.name=com.example.Authorizer", *any_port()],
            ["authorizer.class.name", "cannot load its Java class"])
    refusal(report, "an override without a key", ["--override", "=x", *any_port()], ["=x"])
    refusal(report, "a default directory that cannot be used", any_port(), ["--override log.dirs="],
            prepare=lambda scratch: (scratch / "ottla-logs").touch() or [])

    with Process("--override", "no.such.key.at.all=1", *any_port()) as process:
        process.address()
        report.check("an unknown key is a warning", eventually(lambda: re.search(r" WARN .*no\.such\.key\.at\.all", process.log())), process.log()[-500:])
    command_line.check(report)
    ci_job(report)
    old_level(report)
    too_few_brokers(report)
    signals(report)
    one_output(report)
    unread_log(report)
    one_file(report)
    cluster(report)
    mistaken_clusters(report)
    founding.beside_a_running_one(report)
    documented.prove(report)
    return report.close()


def ci_job(report: summary.Report) -> None:
    """The lines that README had for a CI job before `ottla run`. Jobs that copied them go on working."""
    lines = """
dir=$(mktemp -d)
env -i PATH="$PATH" TMPDIR="$dir" ottla --ephemeral --port 0 --ready-file "$dir/ready" > "$dir/log" 2>&1 &
until [ -e "$dir/ready" ]; do kill -0 $! || { cat "$dir/log" >&2; exit 1; }; sleep 0.01; done
export BOOTSTRAP=$(cat "$dir/ready")
"""
    connects = 'trap "kill $!; wait" EXIT; exec 3<>"/dev/tcp/${BOOTSTRAP/://}" && echo connected'
    with tempfile.TemporaryDirectory(prefix="ottla-process-") as scratch:
        Path(scratch, "ottla").symlink_to(nodes.ottla_binary())

        def job(script: str, **variables: str) -> subprocess.CompletedProcess[str]:
            environment = {"PATH": f"{scratch}:{os.environ['PATH']}", "TMPDIR": scratch, **variables}
            return subprocess.run(["bash", "-c", script + connects], env=environment, capture_output=True, text=True, timeout=60, check=False)

        done = job(lines, KAFKA_COMPRESSION_TYPE="none")
        report.check("a CI job's loop gets an address that serves, and none of the log", done.stdout == "connected\n", done)
        done = job(lines.replace("--ephemeral", "--ephemeral --override num.partitions=zero"))
        report.check("a CI job's loop ends when the start is refused", done.returncode == 1 and "Invalid value zero" in done.stderr, done)


def old_level(report: summary.Report) -> None:
    """Below metadata.version 3.7 the controller cannot be told of directories."""
    node = nodes.Ottla(static_quorum=True)
    node.format = ["--release-version", "3.6"]
    with node, connect(node.bootstrap) as sock:
        served = auto_creates(sock, "t") and produce(sock, "t") == 0
        time.sleep(2.5)  # it would be tried every second
        report.check("a node of an old level does not warn of directories", served and "Cannot report the log directories" not in node.tail(100), node.tail())


def too_few_brokers(report: summary.Report) -> None:
    with nodes.Ottla(settings={"transaction.state.log.replication.factor": 3}) as node, connect(node.bootstrap, 60) as sock:
        # FindCoordinator of a transactional id.
        error = struct.unpack_from(">h", call(sock, 10, 1, string("id") + b"\x01"), 4)[0]
        # After two seconds the answer comes without the controller's refusal.
        eventually(lambda: "__transaction_state cannot be created" in node.tail(100))
        node.stop()
        report.check("the log says why transactions wait", error == 15 and "__transaction_state cannot be created" in node.tail(100),
                     f"error {error}: {node.tail(100)}")


def signals(report):
    """A terminal that is closed."""
    with Process("--ephemeral", *any_port()) as process:
        process.address()
        code, _ = process.end(signal.SIGHUP)
        left = [path.name for path in process.scratch.iterdir() if path.name != "log"]
        report.check("SIGHUP stops it cleanly", code == 0 and "shut down completed" in process.log() and not left, f"{code}, {left}")
    with Process(*any_port(), outlives_terminal=True) as process:
        address = process.address()
        process.process.send_signal(signal.SIGHUP)
        # Signals are handled in their order: this one would come too late.
        report.check("nohup keeps it", auto_creates(connect(address), "t"), process.log()[-300:])
        code, _ = process.end()
        report.check("nohup keeps it until SIGTERM", code == 0 and "signal SIGHUP" not in process.log(), process.log()[-600:])


    left = []
    for _ in range(5 if IS_GATE else 20):
        with Process("--ephemeral", *any_port()) as process:
            while process.process.poll() is None and not any(process.scratch.glob("ottla-*")):
                pass
            process.end()
            left += process.scratch.glob("ottla-*")
    report.check("a signal during the start of an ephemeral node leaves nothing", not left, left)


def one_output(report):
    """Standard output and error are the same one."""
    command = [nodes.ottla_binary(), "--override", "num.partitions=zero"]
    ours, theirs = os.openpty()
    with tempfile.TemporaryFile() as file:
        codes = [subprocess.run(command, stdin=subprocess.DEVNULL, stdout=place, stderr=place, timeout=20).returncode for place in (theirs, file)]
        os.close(theirs)
        file.seek(0)
        said = [os.read(ours, 1 << 16).decode(), file.read().decode()]
    os.close(ours)
    once = [text.count("Invalid value zero") == 1 for text in said]
    report.check("a terminal and a file have the reason of a refused start once", codes == [1, 1] and all(once), said)
    report.check("a terminal has it as a sentence, a file as a line of the log",
                 said[0].splitlines()[-1].startswith("ottla: ") and " ERROR Exiting Kafka due to fatal exception during startup: " in said[1], said)


def unread_log(report):
    """Standard output is a pipe that nobody empties."""
    with tempfile.TemporaryDirectory(prefix="ottla-process-") as scratch:
        ready = Path(scratch) / "ready"
        command = [nodes.ottla_binary(), "--ephemeral", *any_port(), "--ready-file", ready]
        environment = {**os.environ, "TMPDIR": scratch, "OTTLA_LOG": "trace"}
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=environment)
        try:
            deadline = time.monotonic() + 60
            while not ready.exists() and time.monotonic() < deadline:
                time.sleep(0.001)
            with connect(ready.read_text().strip()) as sock:
                try:
                    # Lines of more than the 64 KiB that a pipe holds.
                    for topic in range(600):
                        probe.create_topic(sock, f"t{topic}")
                    answered = auto_creates(sock, "last")
                except OSError as error:
                    answered = error
            report.check("it serves when nobody reads its log", answered is True, answered)
            process.send_signal(signal.SIGTERM)
            try:
                code = process.wait(60)
            except subprocess.TimeoutExpired:
                code = "none: it goes on"
            report.check("it stops when nobody reads its log", code == 0, code)
        finally:
            process.kill()
            process.wait()
            process.stdout.close()


def one_file(report):
    """Two nodes from Kafka's sample file, which names ports and advertises them."""
    port = documented.free_port()
    with tempfile.TemporaryDirectory(prefix="ottla-process-") as scratch:
        file = Path(scratch) / "server.properties"
        file.write_text(f"process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:{port + 1}\n"
                        f"listeners=PLAINTEXT://:{port},CONTROLLER://:{port + 1}\ninter.broker.listener.name=PLAINTEXT\n"
                        f"advertised.listeners=PLAINTEXT://localhost:{port},CONTROLLER://localhost:{port + 1}\n"
                        "controller.listener.names=CONTROLLER\noffsets.topic.replication.factor=1\n")
        with Process(file, "--port", "0", "--ephemeral") as first, Process(file, "--port", "0", "--ephemeral") as second:
            for process in (first, second):
                sock = connect(process.address())
                report.check("--port 0 with a file: the ready file has an address that serves",
                             auto_creates(sock, "t") and produce(sock, "t") == 0, process.log()[-500:])
                sock.close()


def mistaken_clusters(report):
    """What `ottla cluster` says when it cannot start."""
    def said(process):
        code = process.process.wait(30)
        return f"{code}: {process.log()}"

    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        with Process("cluster", "--nodes", "1", "--port", taken.getsockname()[1]) as process:
            text = said(process)
            report.check("cluster: a port that is taken is named", text.startswith("1: ") and "Address already in use" in text, text)
    with Process("cluster") as process:
        process.address()
        with Process("cluster", "--dir", process.scratch / "ottla-cluster") as second:
            text = said(second)
            report.check("cluster: a second one is refused", "already running in" in text, text)
        report.check("cluster: the first one has nothing to say to that", "there is no node" not in process.log(), process.log())
        process.end()
        with Process("cluster", "--nodes", "1", "--dir", process.scratch / "ottla-cluster") as less:
            text = said(less)
            report.check("cluster: a part of one is refused at once", "a cluster of 3 nodes" in text, text)
    with tempfile.TemporaryDirectory(prefix="ottla-process-") as scratch:
        ready, home = Path(scratch) / "ready", Path(scratch) / "nodes"
        ready.write_text("localhost:1\n")
        command = [nodes.ottla_binary(), "cluster", "--nodes", "1", "--dir", home, "--ready-file", ready, "--override"]
        done = subprocess.run([*command, "num.partitions=zero"], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30)
        report.check("cluster: a refused start says why, and leaves no address of an earlier one",
                     done.returncode == 1 and "Invalid value zero" in done.stderr and not ready.exists(), done)
        for wanted in ("num.partitions=2", "num.partitions=3"):
            with Process("cluster", "--nodes", "1", "--dir", home, "--override", wanted) as process:
                process.address()
                process.end()
                told = process.log()
            said = (home / "node-1" / "log").read_text().rsplit("Configured settings: ", 1)[1]
            report.check(f"cluster: a node that is there already gets {wanted}", f" {wanted}," in said, said[:600])
        report.check("cluster: it says that it goes on with what is there", "reusing the data" in told, told)
        done = subprocess.run([nodes.ottla_binary(), "cluster", "--dir", home / "node-1" / "log"], capture_output=True, text=True, timeout=30, check=False)
        report.check("cluster: a directory that cannot be used", done.returncode == 1 and "another --dir" in done.stderr, done)
    with nodes.Cluster("ottla") as stopped:
        codes = [node.stop()[0] for node in stopped.nodes]
        last = stopped.nodes[-1].tail(100)
        report.check("the last node of a cluster stops without a warning of it", codes == [0] * 3 and not re.search("WARN.*ontrolled shutdown", last), last)
    foreign = {"CLUSTER_ID": "of-another", "KAFKA_LISTENERS": "PLAINTEXT://localhost:0", "KAFKA_NODE_ID": "7"}
    with Process("cluster", "--ephemeral", env=foreign) as process:
        process.address()
        process.end()
        left = [path.name for path in process.scratch.iterdir() if path.name != "log"]
        report.check("cluster --ephemeral leaves nothing", not left, left)


def cluster(report):
    """`ottla cluster`, with the commands of a second terminal."""
    with Process("cluster", "--nodes", "3") as process:
        first, second, third = process.address().split(",")
        home = process.scratch / "ottla-cluster"
        acknowledged([first, second, third])

        def ask(action, node):
            done = subprocess.run([nodes.ottla_binary(), "cluster", action, str(node), "--dir", home], capture_output=True, text=True, timeout=60)
            return done.returncode, done.stdout + done.stderr

        for actions in (["kill", "restart"], ["pause", "resume"]):
            for action in actions:
                code, said = ask(action, 2)
                report.check(f"cluster {action} 2", code == 0 and "node 2" in said, said)
                acknowledged([first, third])
        for node in (1, 2, 3):
            ask("kill", node)
        answers = [ask("restart", node) for node in (1, 2, 3)]
        report.check("cluster: the first node after a whole outage says what it waits for",
                     answers[0] == (0, "node 1 has started, and will be ready when 2 of the 3 nodes are running\n"), answers)
        report.check("cluster: the others serve again", all(code == 0 and "again" in said for code, said in answers[1:]), answers)
        acknowledged([first, second, third])
        code, said = ask("kill", 4)
        report.check("cluster kill 4, of three nodes", code == 1 and "there is no node 4; there are 1 to 3" in said, said)
        # Its nodes do not outlive it: the next one finds their directories free.
        process.end(signal.SIGKILL)
        process.start()
        acknowledged(process.address().split(","))
        code, _ = process.end(signal.SIGINT)
        report.check("SIGINT ends the cluster with code 0", code == 0, f"{code}: {process.log()[-300:]}")
        for node in sorted(home.glob("node-*")):
            # Whoever waited for another to take over would have failed: the others are gone.
            log = (node / "log").read_text().rsplit("Kafka Server started", 1)[1]
            report.check(f"{node.name} stopped cleanly, and waited for nobody",
                         (node / "data" / ".kafka_cleanshutdown").exists() and "Controlled shutdown failed" not in log, log[-500:])


def acknowledged(addresses, seconds=60):
    """Returns when one of these brokers has acknowledged a record of a topic with three replicas: the one that leads, or comes to."""
    deadline = time.monotonic() + seconds
    socks = [connect(address, seconds) for address in addresses]
    while not any(metadata(sock, "shared") == 0 and produce(sock, "shared") == 0 for sock in socks):
        assert time.monotonic() < deadline, "no acknowledgement"
        time.sleep(0.01)
    for sock in socks:
        sock.close()


def foreign(scratch):
    data = scratch / "data"
    data.mkdir()
    return (data / "meta.properties").write_text("version=1\nnode.id=77\ncluster.id=b3R0bGEtY29tcGF0LXRlcw\n"
                                                 "directory.id=b3R0bGEtZGlyZWN0b3J5LQ\n")
