"""`ottla can-stop` during a rolling restart, with a full disk, and without enough permissions."""

from compat.harness import KAFKA, OTTLA, Cluster, same
from compat.runner import Case

from .security import logged_in, secured
from .stage import DEADLINE, SMALL, User

CAN_STOP = "can-stop --timeout 30"
WAIT = f"{CAN_STOP} --wait 150"
REPLICATED = "--replication-factor 3 --config min.insync.replicas=2"


def check_rolling_restart(kind: str) -> None:
    with Cluster([kind] * 3, [], SMALL) as cluster:
        user = User(cluster.bootstrap)
        user.tool(f"kafka-topics --create --topic orders --partitions 3 {REPLICATED}")
        user.tool("kafka-topics --create --topic single --replica-assignment 2")
        same(user.tool(f"{WAIT} 1"), "Node 1 can stop.\n")
        DEADLINE.until("the reason", lambda: "would have no leader: single-0" in user.run(f"{CAN_STOP} 2").stdout)
        user.tool(f"{WAIT} 2 --allow-topic single")

        cluster.node(3).kill()
        # The first check begins while node 3 is still in the ISRs. An election may leave it without a verdict.
        done = user.run(f"{CAN_STOP} 1")
        assert done.returncode in (1, 3), done

        def has_both_reasons() -> bool:
            done = user.run(f"{CAN_STOP} 1")
            assert done.returncode != 0, done
            return done.returncode == 3 and "1 of 3 voters" in done.stdout and "orders-0, orders-1" in done.stdout

        DEADLINE.until("both reasons", has_both_reasons)
        cluster.node(3).launch()
        user.tool(f"{WAIT} 1")
        same(user.tool("kafka-topics --describe --under-replicated-partitions").strip(), "")
        cluster.node(3).wait_until_served()


def a_node_can_stop_only_when_the_previous_one_is_back(_: Case) -> None:
    check_rolling_restart(OTTLA)


def apache_kafka_gets_the_same_verdicts(_: Case) -> None:
    check_rolling_restart(KAFKA)


def a_replica_on_a_full_disk_does_not_count(_: Case) -> None:
    with Cluster([OTTLA] * 3, [], SMALL) as cluster:
        user, full = User(cluster.bootstrap), cluster.node(3)
        user.tool(f"kafka-topics --create --topic orders --partitions 3 {REPLICATED}")
        full.stop()
        # No volume has this much space. Nothing is written, so the broker does not notice.
        full.settings["log.dir.margin.bytes"] = "1000000000000000"
        cluster.start(full)

        def names_the_directory() -> bool:
            done = user.run(f"{CAN_STOP} 1")
            assert done.returncode != 0, done
            return done.returncode == 3 and f"{full.data} of broker 3 is full" in done.stdout

        DEADLINE.until("the reason", names_the_directory)
        same(user.tool(f"{WAIT} 3"), "Node 3 can stop.\n")


def a_hidden_topic_or_an_unknown_id_gives_no_verdict(_: Case) -> None:
    with secured() as cluster:
        admin, alice = logged_in(cluster, "admin"), logged_in(cluster, "alice")
        done = User(cluster.bootstrap).run(f"{CAN_STOP} 1")
        assert done.returncode == 1 and "--command-config" in done.stderr, done
        admin.tool("kafka-topics --create --topic orders")
        operations = "--operation Describe --operation DescribeConfigs"
        admin.tool(f"kafka-acls --add --allow-principal User:alice {operations} --cluster --topic *")
        DEADLINE.until("a verdict", lambda: alice.run(f"{CAN_STOP} 1").returncode == 3)
        admin.tool("kafka-acls --add --deny-principal User:alice --operation All --topic orders")
        for user, node, expected in [(alice, 1, "Describe on all topics"), (admin, 7, "no broker or controller")]:
            done = user.run(f"{WAIT} {node}")
            assert done.returncode == 1 and expected in done.stderr.splitlines()[-1], done
