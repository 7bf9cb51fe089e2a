"""The procedures of docs/run/operate.md on clusters with the TLS, SCRAM and ACL settings of docs/run/security.md."""

import re
import subprocess
from pathlib import Path

from compat.scripts import PATIENCE, STARTED
from compat.waiting import eventually

from .stage import BLOCKS, HOSTS, VOTERS, Machine, Running, read_next, roles, write

SETTINGS = "".join(
    re.findall(
        r"^(?:ssl\.|sasl\.|listener\.|inter\.broker\.|authorizer\.|super\.users).*\n",
        BLOCKS["secure"].split("# 4.")[0],
        re.MULTILINE,
    )
)
FASTER = "offsets.topic.num.partitions=3\ngroup.initial.rebalance.delay.ms=0\n"
ADD_SCRAM = "--add-scram 'SCRAM-SHA-512=[name=admin,password=admin-secret]'"
NEW_KEY = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
CLIENT = """cat >admin.properties <<END
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=$PWD/ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
username="admin" password="admin-secret";
END
"""
EMPTY_DISK = 'rm -r /var/lib/ottla; ottla format -c server.properties -t "$ID"'
FIXED_LIST = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093"
BOOTSTRAP_LIST = "controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093"


class Secured(Machine):
    """A host on which each command gets the `--command-config` that the manual asks for."""

    def spawn(self, script: str, log: str) -> subprocess.Popen[bytes]:
        return super().spawn(
            script.replace("--bootstrap-server ", "--command-config admin.properties --bootstrap-server "), log
        )

    def set_up(self, block: str, format_options: str = "") -> None:
        """Runs a block that writes server.properties and formats the node, with the security settings added."""
        secured = block.replace("PLAINTEXT://", "SASL_SSL://").replace("\nEND\n", f"\n{SETTINGS}{FASTER}END\n")
        self.run(f"{secured.rstrip()} {format_options}")

    def repeat(self, script: str) -> None:
        """Runs a command that fails while a node is catching up."""
        assert eventually(lambda: self.spawn(script, "out").wait(2 * PATIENCE) == 0), self.read("out.errors")

    def wait_until_healthy(self, *observers: str) -> None:
        assert eventually(lambda: roles(self.run(BLOCKS["healthy"])) == [*VOTERS, *observers]), self.read("out")


def machines(home: Path, dirs: str = "/var/lib/ottla") -> list[Secured]:
    """Returns the four hosts, each with a certificate and the administrator's client settings."""
    authority = f"{NEW_KEY} -subj /CN=kafka-ca -keyout ca.key -out ca.pem\n"
    cluster, controllers = Machine(home / "desk").run(f"{authority}{BLOCKS['ids']}echo $ID $CONTROLLERS").split()
    hosts = [
        Secured(home / host, ID=cluster, CONTROLLERS=controllers, NODE=str(node), HOST=host, DIRS=dirs)
        for node, host in enumerate(HOSTS, 1)
    ]
    for machine in hosts:
        machine.run(
            f"cp ../desk/ca.pem .\n{NEW_KEY} -subj /CN=$HOST -CA ca.pem -CAkey ../desk/ca.key -keyout store.pem"
            " -addext subjectAltName=DNS:$HOST,DNS:localhost -addext basicConstraints=CA:FALSE"
            f" -out store.pem\n{CLIENT}"
        )
    return hosts


def test_a_cluster_is_upgraded_restored_and_moved_to_another_broker(home: Path) -> None:
    a, b, c, d = machines(home)
    for machine in (a, b, c):
        machine.set_up(BLOCKS["node"], ADD_SCRAM)
    with Running(a, b):
        with Running(c):
            a.run(write("a:9092", "orders", "first"))
            c.run(BLOCKS["can-stop"])
        with Running(c):
            a.wait_until_healthy()
            a.run(BLOCKS["features"])
    for machine in (a, b, c):
        machine.run(BLOCKS["back-up"] + BLOCKS["restore"])
    d.set_up(BLOCKS["add"])
    with Running(a, b), Running(d):
        with Running(c):
            a.repeat(BLOCKS["balance"])
            a.repeat(BLOCKS["move"])
            assert "Broker 3 has 0 replicas." in a.read("out")
            a.run(BLOCKS["dismiss"])
        a.run(BLOCKS["unregister"])
        assert d.run(read_next("d:9092", "orders")) == "first"


def test_a_node_is_replaced_and_the_password_rotated_while_a_node_is_down(home: Path) -> None:
    a, b, c, _ = machines(home)
    for machine in (a, b, c):
        machine.set_up(BLOCKS["node"], ADD_SCRAM)
    with Running(a, b):
        with Running(c):
            a.run(write("a:9092", "orders", "first"))
        c.run(f"{EMPTY_DISK} --no-initial-controllers")
        with Running(c):
            c.wait_for("is an observer until it is added to the voters")
            assert "can now vote" not in c.read("node.log")
            a.run(BLOCKS["dismiss"])
            c.repeat(BLOCKS["appoint"])
            a.wait_until_healthy()
        for machine in (a, b, c):
            machine.run("sed -i s/admin-secret/second-secret/ server.properties")
        a.run(f"PASSWORD=second-secret\n{BLOCKS['rotate']}")
        for machine in (a, b, c):
            machine.run("cp admin.properties old.properties; sed -i s/admin-secret/second-secret/ admin.properties")
        a.repeat(write("a:9092", "orders", "second"))
        with Running(c):
            # The nodes that were not restarted must log in to the one that was.
            a.run("kafka-topics --bootstrap-server c:9092 --create --topic later --replica-assignment 3:1:2")
            a.run(write("c:9092", "later", "third"))
            a.wait_until_healthy()
            revoked = "kafka-topics --bootstrap-server=c:9092 --command-config old.properties --list"
            assert a.spawn(revoked, "out").wait(PATIENCE) == 1
            assert "invalid credentials" in a.read("out") + a.read("out.errors")
    with Running(a, b, c):
        assert a.run(read_next("a:9092", "orders") + read_next("a:9092", "orders")).split() == ["first", "second"]


def test_a_static_quorum_replaces_a_node_becomes_dynamic_and_is_recovered(home: Path) -> None:
    a, b, c, _ = machines(home)
    for machine in (a, b, c):
        machine.set_up(BLOCKS["node"].replace(BOOTSTRAP_LIST, FIXED_LIST).replace(' -I "$CONTROLLERS"', ""), ADD_SCRAM)
    # A new static quorum waits for its third voter.
    with Running(a, b, c):
        pass
    with Running(a, b):
        with Running(c):
            a.run(write("a:9092", "orders", "first"))
        c.run(EMPTY_DISK)
        with Running(c):
            c.wait_for("can now vote")
            a.wait_until_healthy()
            a.repeat("kafka-features --bootstrap-server a:9092 upgrade --feature kraft.version=1")
    for machine in (a, b, c):
        machine.run(f"sed -i 's/{FIXED_LIST}/{BOOTSTRAP_LIST}/' server.properties")
    assert "Nothing was changed" in a.run(BLOCKS["survey"])
    a.run(BLOCKS["recover"])
    for machine in (b, c):
        machine.run(BLOCKS["rejoin"])
    with Running(a, b, c):
        for machine in (b, c):
            machine.repeat(BLOCKS["appoint"])
        a.wait_until_healthy()
        assert a.run(read_next("a:9092", "orders")) == "first"


def test_the_backup_of_a_single_node_is_checked(home: Path) -> None:
    machine = machines(home, "/var/lib/ottla /var/lib/ottla-metadata")[0]
    machine.set_up(BLOCKS["single"].replace("\nEND\n", "\nmetadata.log.dir=/var/lib/ottla-metadata\nEND\n"), ADD_SCRAM)
    with Running(machine):
        machine.run(write("a:9092", "orders", "first"))
    machine.run(BLOCKS["back-up"])
    copy = machine.spawn(BLOCKS["look"].replace("\nottla ", "\nexec ottla "), "copy.log")
    machine.wait_for(STARTED, "copy.log")
    assert eventually((machine.path / "copy.ready").exists)
    assert machine.run(read_next("$(cat copy.ready)", "orders")) == "first"
    copy.terminate()
    assert copy.wait(PATIENCE) == 0
