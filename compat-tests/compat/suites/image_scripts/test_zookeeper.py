"""Of the brokers that name one ZooKeeper, only one runs."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator

from compat.runner import Case

from .stage import APACHE, CONFLUENT, Container
from .zookeeper import ZooKeeper

ONE_REPLICA = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1"
TAKEN = "Another broker uses the ZooKeeper"


@contextlib.contextmanager
def running(container: Container, *variables: str) -> Iterator[subprocess.Popen[str]]:
    """Starts a broker whose node only waits for a signal, and stops it as `docker stop` does."""
    container.program("/usr/lib/ottla/java", 'echo localhost:9092 >"$OTTLA_READY_FILE"; exec sleep infinity')
    with container.start(ONE_REPLICA, *variables, command=f"exec {APACHE}") as broker:
        try:
            assert broker.stdout
            lines = []
            for line in broker.stdout:
                lines.append(line)
                if "] started" in line:
                    break
            else:
                raise AssertionError("".join(lines))
            yield broker
        finally:
            broker.terminate()
            broker.wait()


def test_a_second_broker_does_not_start_whatever_its_id(case: Case) -> None:
    with ZooKeeper() as zookeeper, zookeeper.serving(), running(Container(case), zookeeper.variable):
        bitnamis = zookeeper.variable.replace("KAFKA_", "KAFKA_CFG_")
        for command, variables in (
            (APACHE, [zookeeper.variable]),
            (CONFLUENT, [zookeeper.variable, "KAFKA_BROKER_ID=1"]),
            (APACHE, [bitnamis, "KAFKA_CFG_BROKER_ID=0"]),
        ):
            startup = Container(case).run(ONE_REPLICA, *variables, command=command)
            startup.expect_rejection(TAKEN)
            assert "node.id=" not in startup.output
        for other_cluster in ([f"{zookeeper.variable}/other"], [zookeeper.variable, "OTTLA_SINGLE_BROKER=true"]):
            assert Container(case).run(ONE_REPLICA, *other_cluster).setting("node.id") == "1001"


def test_a_single_broker_starts_whatever_its_id_and_name(case: Case) -> None:
    with ZooKeeper() as zookeeper, zookeeper.serving():
        for node_id in ("0", "2", "101"):
            variables = [zookeeper.variable, f"KAFKA_BROKER_ID={node_id}", "HOSTNAME=kafka-2"]
            assert Container(case).run(ONE_REPLICA, *variables).setting("node.id") == node_id
            assert zookeeper.owners == {}, "a broker that stops gives up its claim"


def test_a_killed_broker_restarts(case: Case) -> None:
    container = Container(case)
    with ZooKeeper() as zookeeper, zookeeper.serving():
        with running(container, zookeeper.variable) as broker:
            os.killpg(broker.pid, signal.SIGKILL)
        assert list(zookeeper.owners) == ["/ottla-broker"]
        with running(container, zookeeper.variable):
            assert zookeeper.owners["/ottla-broker"] not in zookeeper.abandoned
        assert zookeeper.owners == {}


def test_a_broker_of_kafka_counts_too(case: Case) -> None:
    with ZooKeeper() as zookeeper, zookeeper.serving():
        zookeeper.owners["/shop/brokers/ids/1"] = None
        Container(case).run(ONE_REPLICA, f"{zookeeper.variable}/shop").expect_rejection(TAKEN)
        Container(case).run(ONE_REPLICA, zookeeper.variable).expect_success()


def test_a_zookeeper_that_requires_a_login_leaves_the_decision_to_the_user(case: Case) -> None:
    with ZooKeeper() as zookeeper, zookeeper.serving():
        zookeeper.requires_login = True
        Container(case).run(ONE_REPLICA, zookeeper.variable).expect_rejection("set OTTLA_SINGLE_BROKER=true")


def test_a_broker_starts_without_zookeeper_and_stops_if_one_appears_with_another_broker(case: Case) -> None:
    with ZooKeeper() as zookeeper:
        startup = Container(case).run(ONE_REPLICA, zookeeper.variable, "KAFKA_BROKER_ID=2")
        assert startup.setting("node.id") == "2" and "There is no ZooKeeper" in startup.output
        zookeeper.owners["/ottla-broker"] = None
        with running(Container(case), zookeeper.variable) as broker, zookeeper.serving():
            output, _ = broker.communicate()
            assert broker.returncode == 1 and TAKEN in output, output
