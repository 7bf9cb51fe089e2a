"""The procedures for a single node: security, backups, and a full disk."""

import re
import socket
import ssl
import subprocess
from pathlib import Path

from compat import cache
from compat.scripts import PATIENCE, STARTED
from compat.waiting import eventually

from .stage import BLOCKS, Machine, Running, read_next, write

FORMAT = "ottla format -c server.properties --standalone"


def served_certificate(authority: Path, port: int) -> bytes | None:
    """Returns the port's certificate. Like Go's client, this does not accept the common name as the host name."""
    context = ssl.create_default_context(cafile=authority)
    context.hostname_checks_common_name = False
    with (
        socket.create_connection(("localhost", port), PATIENCE) as plain,
        context.wrap_socket(plain, server_hostname="localhost") as tls,
    ):
        return tls.getpeercert(binary_form=True)


def test_a_secured_node_takes_transactions_and_a_new_certificate(home: Path) -> None:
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


def test_a_single_node_serves_groups_and_transactions(home: Path) -> None:
    machine = Machine(home / "alone", HOST="a")
    machine.run(f"{BLOCKS['single']}echo group.initial.rebalance.delay.ms=0 >>server.properties")
    with Running(machine):
        assert machine.run(write("a:9092", "orders", "first") + read_next("a:9092", "orders")) == "first"
        assert "3 records sent" in machine.run(
            "kafka-producer-perf-test --bootstrap-server a:9092"
            " --topic orders --num-records 3 --record-size 1 --throughput -1 --transactional-id one"
        )


def test_a_copy_leaves_the_original_alone_and_can_be_restored(home: Path) -> None:
    machine, address = Machine(home / "single", DIRS="/var/lib/ottla /var/lib/ottla-metadata"), "localhost:9092"
    packaged = (cache.ROOT / "src/packages/debian/server.properties").read_text()
    (machine.path / "server.properties").write_text(f"{packaged}metadata.log.dir=/var/lib/ottla-metadata\n")
    machine.run(FORMAT)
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


def test_a_node_starts_again_and_again_on_a_disk_that_is_full(home: Path) -> None:
    machine = Machine(home / "full")
    (machine.path / "data").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "none", machine.path / "data"], check=True)
    (machine.path / "server.properties").write_text(
        f"process.roles=broker,controller\nnode.id=1\nlog.dirs={machine.path}/data\ncontroller.listener.names=CONTROLLER\n"
        "listeners=PLAINTEXT://b:9192,CONTROLLER://b:9193\ncontroller.quorum.bootstrap.servers=b:9193\n"
    )
    machine.run(FORMAT)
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
