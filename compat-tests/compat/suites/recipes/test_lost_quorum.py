"""Two controllers of three lose their disks, and the quorum is recovered as docs/run/operate.md prints it.

The surviving controller has been down for a while, so its metadata and records are older than those of a broker.
"""

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from compat.scripts import PATIENCE, STARTED
from compat.waiting import eventually

from .stage import BLOCKS, HOSTS, VOTERS, Machine, roles, write

FIXED_LIST = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093"
# Nodes must not time out while they wait for a quorum.
TIMING = "echo initial.broker.registration.timeout.ms=600000 >>server.properties"
WAITING = {"dynamic": "knows of no voters yet", "fixed": "is waiting for controllers [1]"}
CHECKSUMS = "find /var/lib/ottla -type f -exec cksum {} + | sort"


@contextlib.contextmanager
def launched(*machines: Machine) -> Iterator[None]:
    """Launches the nodes without waiting for them to be ready, and kills them when the `with` block ends."""
    nodes: list[subprocess.Popen[bytes]] = []
    try:
        nodes.extend(machine.spawn("exec ottla server.properties", "node.log") for machine in machines)
        yield
    finally:
        for node in nodes:
            node.kill()
        for node in nodes:
            node.wait(PATIENCE)


def wait_until_served(*machines: Machine) -> None:
    for machine in machines:
        machine.wait_for(STARTED)


def listens(host: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


def create(topic: str, replicas: str) -> str:
    return (
        f"kafka-topics --bootstrap-server d:9092 --create --topic {topic} --replica-assignment {replicas}"
        " --config min.insync.replicas=1\n"
    )


def describe(machine: Machine, topic: str) -> str:
    return machine.run(f"kafka-topics --bootstrap-server d:9092 --describe --topic {topic}")


def recover(home: Path, name: str, set_up: str) -> None:
    cluster, controllers = Machine(home / f"{name}-desk").run(f"{BLOCKS['ids']}echo $ID $CONTROLLERS").split()
    a, b, c, d = (
        Machine(home / f"{name}-{host}", ID=cluster, CONTROLLERS=controllers, NODE=str(node), HOST=host)
        for node, host in enumerate(HOSTS, 1)
    )
    for machine in (a, b, c):
        machine.run(set_up + TIMING)
    d.run(BLOCKS["add"] + TIMING)
    with launched(b, c, d):
        with launched(a):
            wait_until_served(a, b, c, d)
            d.run(create("orders", "1:4") + write("d:9092", "orders", "first"))
            assert eventually(lambda: "orders" in a.run("kafka-topics --bootstrap-server a:9092 --list"))
        assert eventually(lambda: "Leader: 4" in describe(d, "orders")), d.read("out")
        d.run(write("d:9092", "orders", "second") + create("later", "4") + write("d:9092", "later", "kept"))

    for machine in (b, c):
        machine.run(f"rm -r /var/lib/ottla\n{set_up}{TIMING}")
    with launched(a):
        assert eventually(lambda: listens("a", 9093))
        assert a.spawn(BLOCKS["recover"], "out").wait(PATIENCE) == 1
        assert "is in use" in a.read("out.errors")
        with launched(b, c):
            for machine in (b, c):
                machine.wait_for("run `ottla recover-quorum` for controller 1")

    before = a.run(CHECKSUMS)
    found = a.run(BLOCKS["survey"])
    assert f"voters ({name}" in found and "topics: 1," in found and "Nothing was changed" in found, found
    assert a.run(CHECKSUMS) == before
    assert "topics: 2," in d.run(BLOCKS["survey"])
    assert b.spawn(BLOCKS["recover"], "out").wait(PATIENCE) == 1
    assert "has no metadata" in b.read("out.errors")

    told = a.run(BLOCKS["recover"])
    assert BLOCKS["rejoin"].splitlines()[-1].replace('"$ID"', cluster) + "\n" in told, told
    assert a.run("ls /var/lib/ottla/__cluster_metadata-0.*-stray/quorum-state")
    # One controller rejoins with an empty disk, and the other with a formatted one.
    c.run("rm -r /var/lib/ottla")
    for machine in (b, c):
        machine.run(BLOCKS["rejoin"])
    with contextlib.ExitStack() as nodes:
        # The empty controllers start first, and must wait although the recovered one refuses connections.
        nodes.enter_context(launched(b, c))
        for machine in (b, c):
            machine.wait_for(WAITING[name])
        nodes.enter_context(launched(a, d))
        wait_until_served(a, b, c, d)
        for machine in (b, c) if name == "dynamic" else ():
            appoint(machine)
        assert eventually(lambda: roles(a.run(BLOCKS["check"])) == [*VOTERS, "Observer"]), a.read("out")
        records = d.run(
            f"{write('d:9092', 'orders', 'third')}kafka-console-consumer --bootstrap-server d:9092 --topic orders"
            f" --partition 0 --offset 0 --max-messages 3 --timeout-ms {PATIENCE * 1000}"
        )
        assert records.split() == ["first", "second", "third"], records
        assert d.run("grep -l kept /var/lib/ottla/later-0.*-stray/*.log")


def appoint(machine: Machine) -> None:
    assert eventually(lambda: machine.spawn(BLOCKS["appoint"], "out").wait(PATIENCE) == 0), machine.read("out.errors")


def test_a_dynamic_quorum_is_recovered_from_one_controller(home: Path) -> None:
    recover(home, "dynamic", BLOCKS["node"])


def test_a_fixed_list_is_recovered_from_one_controller(home: Path) -> None:
    set_up = BLOCKS["node"].replace("controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093", FIXED_LIST)
    recover(home, "fixed", set_up.replace(' -I "$CONTROLLERS"', ""))
