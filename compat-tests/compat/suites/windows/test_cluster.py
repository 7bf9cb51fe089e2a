"""`ottla cluster` with three nodes."""

import signal

from compat import holders
from compat.harness import overrides

from .client import Client, Load
from .stage import SMALL_INTERNAL_TOPICS, TIMEOUT, ServingProgram, WineSandbox, wait_until_down, with_parent


def start_cluster(stage: WineSandbox) -> ServingProgram:
    # The generated properties files must escape the backslash before `n`, and the letters outside ASCII.
    stage.variables["OTTLA_CLUSTER_DIR"] = stage.wine.path(stage.home / "nodes é 数据")
    return stage.serve(stage.exe, "cluster", "--stop-with-stdin", *overrides(SMALL_INTERNAL_TOPICS))


def leader_when_in_sync(client: Client) -> int:
    def leader() -> int | None:
        partition = client.admin.list_topics("orders", TIMEOUT.seconds).topics["orders"].partitions[0]
        return partition.leader if len(partition.isrs) == 3 else None

    return TIMEOUT.until("three replicas are in sync", leader)


def test_records_survive_kill_pause_and_restart(stage: WineSandbox) -> None:
    cluster = start_cluster(stage)
    client, addresses = cluster.client(), dict(enumerate(cluster.bootstrap.split(","), 1))
    client.create("orders", {"min.insync.replicas": 2}, replicas=3)
    with Load(client, "orders") as load:
        load.wait_for_progress()
        leader = leader_when_in_sync(client)
        stage.ottla("cluster", "kill", str(leader))
        wait_until_down(addresses[leader])
        load.wait_for_progress()
        stage.ottla("cluster", "restart", str(leader))

        leader = leader_when_in_sync(client)
        stage.ottla("cluster", "pause", str(leader))
        assert "paused" in stage.ottla("cluster", "status")
        assert not holders.answers(addresses[leader], seconds=1)
        stage.ottla("cluster", "resume", str(leader))
        assert holders.answers(addresses[leader])
        load.wait_for_progress()

        stage.ottla("cluster", "restart", str(leader_when_in_sync(client)))
        load.wait_for_progress()
    load.verify()
    leader_when_in_sync(client)
    stage.ottla("cluster", "stop")
    assert cluster.ended() == 0
    assert len(list(stage.home.rglob(".kafka_cleanshutdown"))) == 3

    cluster = start_cluster(stage)
    load.client = cluster.client()
    leader_when_in_sync(load.client)
    load.verify()
    cluster.stop()
    stage.wait_for_no_programs()


def test_ctrl_c_removes_an_ephemeral_cluster(stage: WineSandbox) -> None:
    cluster = stage.serve(stage.exe, "cluster", "--ephemeral")
    assert any(stage.temp.rglob("meta.properties"))
    cluster.process.send_signal(signal.SIGINT)
    assert cluster.ended() == 0
    stage.wait_for_no_leftovers()


def test_no_node_outlives_a_killed_cluster(stage: WineSandbox) -> None:
    stage.variables["OTTLA_CLUSTER_DIR"] = stage.wine.path(stage.data)
    cluster = stage.serve(*with_parent(stage.exe, "cluster"))
    stage.ottla("cluster", "pause", "2")
    cluster.tell("terminate")
    stage.wait_for_no_programs()
    wait_until_down(cluster.bootstrap)
