"""A cluster is restored from a backup, loses a node permanently, and gets a new controller."""

import re
from pathlib import Path

from compat.scripts import PATIENCE
from compat.waiting import eventually

from .stage import BLOCKS, HOSTS, VOTERS, Machine, Running, read_next, roles, write


def test_a_cluster_is_restored_and_loses_a_node_for_good(home: Path) -> None:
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
