"""Runs the manual's procedures as printed, followed by the steps that a reader would take next.

A page names a block after its language: ```sh back-up. The cases run in private network, mount and PID namespaces, so
the manual's hosts, ports and paths are available, and leftover processes are killed at the end.

The blocks come from deploy.md, operate.md and security.md. The cases also cover:

- a transaction, a certificate renewal and a restart;
- taking, copying and restoring a backup;
- a cluster that is restored, loses a node permanently and gets a new controller;
- startup on a full disk;
- recovering a dynamic and a static quorum from one controller.
"""

import fcntl
import os
import re
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

from . import cache, capabilities, nodes, summary
from .scripts import PATIENCE, STARTED
from .waiting import eventually

HOSTS = "abcd"
VOTERS = ["Follower", "Follower", "Leader"]
BLOCKS = {
    name: text
    for page in ("deploy.md", "operate.md", "security.md")
    for name, text in re.findall(
        r"^```sh (\S+)\n(.*?)^```", (cache.ROOT / "docs" / page).read_text(), re.MULTILINE | re.DOTALL
    )
}


def main() -> int:
    if why := capabilities.why_no_namespaces():
        raise SystemExit(why)
    apart = capabilities.in_namespaces("--net")
    environment = {**os.environ, "OTTLA_BIN": str(nodes.ottla_binary().resolve())}
    with tempfile.TemporaryDirectory(prefix="ottla-recipes-") as home:
        command = [*apart, sys.executable, "-B", "-m", "compat.recipes", home]
        return subprocess.run(command, cwd=cache.COMPAT, env=environment, check=False).returncode


class Machine:
    """A simulated host, with a working directory, a private /var/lib, and the variables that the manual requires."""

    def __init__(self, path: Path, **variables: str) -> None:
        (path / "disk").mkdir(parents=True)
        self.path = path
        self.environment = {"PATH": f"{path.parent}/bin:{os.environ['PATH']}", **variables}

    def spawn(self, script: str, log: str) -> subprocess.Popen[bytes]:
        command = ["unshare", "--mount", "bash", "-o", "pipefail", "-ec", f"mount --bind disk /var/lib\n{script}"]
        with open(self.path / log, "wb") as out, open(self.path / f"{log}.errors", "wb") as errors:
            return subprocess.Popen(
                command, cwd=self.path, env=self.environment, stdin=subprocess.DEVNULL, stdout=out, stderr=errors
            )

    def run(self, script: str) -> str:
        code = self.spawn(script, "out").wait(2 * PATIENCE)
        assert code == 0, f"exit code {code} of {script}\n{self.read('out')[-2000:]}{self.read('out.errors')[-2000:]}"
        return self.read("out").strip()

    def read(self, file: str) -> str:
        return (self.path / file).read_text()

    def wait_for(self, text: str, log: str = "node.log") -> None:
        assert eventually(lambda: text in self.read(log) or "Exiting Kafka" in self.read(log)) and text in self.read(
            log
        ), self.read(log)[-2000:]


class Running:
    """Runs the nodes of these machines for the duration of a `with` block."""

    def __init__(self, *machines: Machine) -> None:
        self.machines = machines

    def __enter__(self) -> None:
        self.nodes = [machine.spawn("exec ottla server.properties", "node.log") for machine in self.machines]
        for machine in self.machines:
            machine.wait_for(STARTED)

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.terminate()
        assert [node.wait(PATIENCE) for node in self.nodes] == [0] * len(self.nodes)


def write(address: str, topic: str, value: str) -> str:
    return f"echo {value} | kafka-console-producer --bootstrap-server {address} --topic {topic}\n"


def read_next(address: str, topic: str) -> str:
    """Consumes one record in a group, and commits its offset."""
    return (
        f"kafka-console-consumer --bootstrap-server {address} --topic {topic} --group readers "
        "--from-beginning --max-messages 1"
        f" --timeout-ms {PATIENCE * 1000}\n"
    )


def served_certificate(authority: Path, port: int) -> bytes | None:
    """Returns the port's certificate. Like Go's client, this does not accept the common name as the host name."""
    context = ssl.create_default_context(cafile=authority)
    context.hostname_checks_common_name = False
    with (
        socket.create_connection(("localhost", port), PATIENCE) as plain,
        context.wrap_socket(plain, server_hostname="localhost") as tls,
    ):
        return tls.getpeercert(binary_form=True)


def a_secured_node_takes_transactions_and_a_new_certificate(home: Path) -> None:
    machine = Machine(home / "secured")
    assert machine.run(f"umask 022\n{BLOCKS['secure']}").endswith("\nhello")
    authority = machine.path / "ca.pem"
    first = served_certificate(authority, 9092)
    assert not re.findall(".* WARN .*KafkaConfig.*", machine.read("server.log")), machine.read("server.log")
    assert "3 records sent" in machine.run(
        "kafka-producer-perf-test --bootstrap-server localhost:9092 --command-config admin.properties"
        " --topic orders --num-records 3 --record-size 1 --throughput -1 --transactional-id one"
    )
    machine.run(f"umask 022\n{BLOCKS['renew']}")
    renewed = served_certificate(authority, 9092)
    assert first != renewed == served_certificate(authority, 9093)
    assert machine.run(r"find *.key store*.pem *.properties data -maxdepth 0 -perm /077") == ""
    machine.run("kafka-server-stop.sh; rm store.pem")
    machine.wait_for("shut down completed", "server.log")
    assert eventually(lambda: machine.spawn("kafka-server-stop.sh", "out").wait(PATIENCE) == 1)
    with Running(machine):
        assert served_certificate(authority, 9092) == renewed
        assert "orders" in machine.run(
            "kafka-topics --bootstrap-server localhost:9092 --command-config alice.properties --list"
        )


def a_single_node_serves_groups_and_transactions(home: Path) -> None:
    machine = Machine(home / "alone", HOST="a")
    machine.run(f"{BLOCKS['single']}echo group.initial.rebalance.delay.ms=0 >>server.properties")
    with Running(machine):
        assert machine.run(write("a:9092", "orders", "first") + read_next("a:9092", "orders")) == "first"
        assert "3 records sent" in machine.run(
            "kafka-producer-perf-test --bootstrap-server a:9092"
            " --topic orders --num-records 3 --record-size 1 --throughput -1 --transactional-id one"
        )


def a_copy_leaves_the_original_alone_and_can_be_restored(home: Path) -> None:
    machine, address = Machine(home / "single", DIRS="/var/lib/ottla /var/lib/ottla-metadata"), "localhost:9092"
    packaged = (cache.ROOT / "src/packages/debian/server.properties").read_text()
    (machine.path / "server.properties").write_text(f"{packaged}metadata.log.dir=/var/lib/ottla-metadata\n")
    topics = "kafka-topics --exclude-internal --bootstrap-server"
    with Running(machine):
        machine.run(write(address, "kept", "first"))
    machine.run(BLOCKS["back-up"])
    with Running(machine):
        machine.run(write(address, "later", "second"))
    copy = machine.spawn(BLOCKS["look"].replace("\nottla ", "\nexec ottla "), "copy.log")
    machine.wait_for(STARTED, "copy.log")
    assert eventually((machine.path / "copy.ready").exists)
    assert (
        machine.run(
            f"{topics} $(cat copy.ready) --list; "
            "kafka-topics --bootstrap-server $(cat copy.ready) --delete --topic kept"
        )
        == "kept"
    )
    copy.terminate()
    copy.wait(PATIENCE)
    with Running(machine):
        assert machine.run(f"{topics} {address} --list\n{read_next(address, 'kept')}").split() == [
            "kept",
            "later",
            "first",
        ]
    machine.run(BLOCKS["restore"])
    with Running(machine):
        assert machine.run(f"{topics} {address} --list\n{read_next(address, 'kept')}").split() == ["kept", "first"]
    assert machine.run("ls -d before-restore-*/var/lib/ottla/later-0").endswith("later-0")


def roles(replication: str) -> list[str]:
    """Returns the sorted roles in `describe --replication` output. Stray lines count as rows, so they fail a check."""
    return sorted(line.split()[-1] for line in replication.splitlines() if not line.startswith("NodeId"))


def a_cluster_is_restored_and_loses_a_node_for_good(home: Path) -> None:
    cluster, controllers = Machine(home / "desk").run(f"{BLOCKS['ids']}echo $ID $CONTROLLERS").split()
    a, b, c, d = (
        Machine(home / host, ID=cluster, CONTROLLERS=controllers, NODE=str(node), HOST=host, DIRS="/var/lib/ottla")
        for node, host in enumerate(HOSTS, 1)
    )
    for machine in (a, b, c):
        # Speed up the suite with three offsets partitions instead of fifty, and no initial rebalance delay.
        machine.run(
            f"{BLOCKS['node']}printf '%s\\n' offsets.topic.num.partitions=3 "
            "group.initial.rebalance.delay.ms=0 >>server.properties"
        )
    with Running(a, b, c):
        assert (
            a.run(
                write("a:9092", "orders", "first") + write("a:9092", "orders", "second") + read_next("a:9092", "orders")
            )
            == "first"
        )
        assert eventually(lambda: roles(a.run(BLOCKS["check"])) == VOTERS), a.read("out")
    for machine in (a, b, c):
        machine.run(BLOCKS["back-up"])
    with Running(a, b, c):
        assert a.run(write("a:9092", "later", "third") + read_next("a:9092", "orders")) == "second"
    for machine in (a, b, c):
        machine.run(BLOCKS["restore"])
    d.run(BLOCKS["add"])
    with Running(a, b), Running(d):
        with Running(c):
            assert (
                a.run(
                    f"kafka-topics --bootstrap-server a:9092 --list --exclude-internal\n{read_next('a:9092', 'orders')}"
                )
                == "orders\nsecond"
            )
            # Retry, because a machine stall may fence a broker, which then cannot receive replicas.
            assert eventually(lambda: a.spawn(BLOCKS["balance"], "out").wait(2 * PATIENCE) == 0), a.read("out")
            assert a.read("out").endswith("Done.\n")
            assert eventually(lambda: a.spawn(BLOCKS["move"], "out").wait(2 * PATIENCE) == 0), a.read("out")
            assert "Broker 3 has 0 replicas." in a.read("out")
            a.run(BLOCKS["dismiss"])
        a.run(BLOCKS["unregister"])
        # No partition may stay under-replicated, because that would block the next rolling upgrade.
        assert eventually(
            lambda: a.run("kafka-topics --bootstrap-server a:9092 --describe --under-replicated-partitions") == ""
        )
        voters = a.run("kafka-metadata-quorum --bootstrap-server a:9092 describe --status | grep CurrentVoters")
        assert sorted(re.findall(r'"id": (\d+)', voters)) == ["1", "2"], voters
        assert a.run(write("d:9092", "orders", "last") + read_next("d:9092", "orders")) == "last"
        # The machine returns with an empty disk, and becomes a voter again.
        c.run('rm -r /var/lib/ottla; ottla format -c server.properties -t "$ID" --no-initial-controllers')
        with Running(c):
            assert eventually(lambda: c.spawn(BLOCKS["appoint"], "out").wait(PATIENCE) == 0), c.read("out.errors")
            assert eventually(lambda: roles(a.run(BLOCKS["healthy"])) == [*VOTERS, "Observer"]), a.read("out")


def a_node_starts_again_and_again_on_a_disk_that_is_full(home: Path) -> None:
    machine = Machine(home / "full")
    (machine.path / "data").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "none", machine.path / "data"], check=True)
    (machine.path / "server.properties").write_text(
        f"process.roles=broker,controller\nnode.id=1\nlog.dirs={machine.path}/data\ncontroller.listener.names=CONTROLLER\n"
        "listeners=PLAINTEXT://b:9192,CONTROLLER://b:9193\ncontroller.quorum.bootstrap.servers=b:9193\n"
    )
    fill = "if cat /dev/zero >>data/ballast; then exit 1; fi\n"
    with Running(machine):
        machine.run(write("b:9192", "orders", "kept") + fill)
    for _ in range(2):
        machine.run(fill)
        with Running(machine):
            read = (
                "kafka-console-consumer --bootstrap-server b:9192 --topic orders "
                "--partition 0 --offset 0 --max-messages 1"
            )
            assert machine.run(f"{read} --timeout-ms {PATIENCE * 1000}") == "kept"


def bring_up_loopback() -> None:
    """Brings up the loopback interface with an ioctl, because not every machine has the `ip` command."""
    set_flags, up = 0x8914, 1
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, set_flags, struct.pack("16sH22x", b"lo", up))


def inside(home: Path) -> int:
    if os.readlink("/proc/self") != "1":
        raise SystemExit(
            "these cases mount over /etc/hosts and stop every node that they see: run them by `scripts/compat recipes`"
        )
    bring_up_loopback()
    (home / "hosts").write_text(
        "127.0.0.1 localhost\n" + "".join(f"127.0.1.{node} {host}\n" for node, host in enumerate(HOSTS, 1))
    )
    subprocess.run(["mount", "--bind", home / "hosts", "/etc/hosts"], check=True)
    subprocess.run([nodes.ottla_binary(), "tools", "--link", home / "bin"], check=True)
    (home / "bin" / "ottla").symlink_to(nodes.ottla_binary())
    from . import lost_quorum  # It imports this module.

    report = summary.Report("recipes")
    for case in (
        a_cluster_is_restored_and_loses_a_node_for_good,
        a_single_node_serves_groups_and_transactions,
        a_copy_leaves_the_original_alone_and_can_be_restored,
        a_secured_node_takes_transactions_and_a_new_certificate,
        a_node_starts_again_and_again_on_a_disk_that_is_full,
        lost_quorum.a_dynamic_quorum_is_recovered_from_one_controller,
        lost_quorum.a_fixed_list_is_recovered_from_one_controller,
    ):
        try:
            case(home)
            report.check(case.__name__, True)
        except (AssertionError, OSError, subprocess.SubprocessError):
            report.check(case.__name__, False, traceback.format_exc())
    return report.close()


if __name__ == "__main__":
    sys.exit(inside(Path(sys.argv[1])))
