"""Healthy clusters, wrong addresses, unsafe topics, and nodes that are down."""

import json
import shlex
import shutil
import socket
import subprocess
import time

from compat import nodes
from compat.harness import OTTLA, Cluster, same
from compat.runner import Case

from .stage import DEADLINE, QUICK, SMALL, User, follow, single, started


def a_default_node_is_healthy_and_nothing_is_created(case: Case) -> None:
    node = started(case, "--ephemeral --port 0")
    user = User(node.bootstrap)
    result = user.doctor()
    same((result.outcome(), result.gaps()), ((0, []), ""))
    same(user.tool("kafka-topics --list").split(), [])
    user.fill("orders", "billing", 10)
    done = user.run(f"doctor {QUICK}")
    same((done.returncode, done.stdout.splitlines()[-1], done.stderr), (0, "Found no problems.", ""))
    same(user.tool("kafka-topics --list").split(), ["__consumer_offsets", "orders"])


def no_cluster_and_wrong_options_have_their_exit_codes(case: Case) -> None:
    user = User(f"127.0.0.1:{nodes.free_ports(1)[0]}")
    done = user.run("doctor")
    assert done.returncode == 1 and "cannot be reached from here" in done.stderr and not done.stdout, done
    for line in ("balance", "accept-loss --topic t --partition 0", f"copy --topic t --to {case.directory()}"):
        done = user.run(line)
        assert done.returncode == 1 and "cannot be reached from here (Connection refused" in done.stderr, done
    same([user.run(f"doctor {wrong}").returncode for wrong in ("--interval 0", "--admin-url ftp://localhost")], [2, 2])


def a_wrong_advertised_address_is_found_through_the_bootstrap_address(_: Case) -> None:
    # The socket never accepts connections, so clients get no response.
    with socket.create_server(("127.0.0.1", 0)) as silent:
        for port in (nodes.free_ports(1)[0], silent.getsockname()[1]):
            with single(OTTLA, {"advertised.listeners": f"PLAINTEXT://127.0.0.1:{port}"}) as cluster:
                begin = time.monotonic()
                result = User(cluster.bootstrap).doctor("--timeout 3")
                assert time.monotonic() - begin < 30, "the doctor has waited like a client"
                same((result.outcome(), result.gaps()), ((3, ["unreachable-address"]), ""))
                assert f"broker 1 to {cluster.bootstrap}" in result.finding("unreachable-address")["advice"], result


def an_address_that_leads_to_another_broker_is_found(_: Case) -> None:
    cluster = Cluster([OTTLA, OTTLA], [], SMALL)
    cluster.node(2).settings["advertised.listeners"] = f"PLAINTEXT://{cluster.node(1).bootstrap}"
    with cluster:
        finding = User(cluster.bootstrap).expect(3, ["wrong-broker-at-address"]).finding("wrong-broker-at-address")
        assert finding["subject"]["brokers"] == [2] and "leads to broker 1" in finding["evidence"], finding


def a_default_cluster_is_healthy_until_it_has_unsafe_topics_and_loses_a_broker(case: Case) -> None:
    cluster = started(case, "cluster --dir cluster --override offsets.topic.num.partitions=3")
    user = User(cluster.bootstrap)
    user.fill("orders", "billing", 10)
    same(user.expect(0, []).gaps(), "")
    user.tool("kafka-topics --create --topic single --replica-assignment 3,3,3,3,3 --config min.insync.replicas=1")
    user.tool("kafka-topics --create --topic strict --config min.insync.replicas=3")
    user.tool("kafka-topics --create --topic loose --config min.insync.replicas=1")
    user.tool("kafka-topics --create --topic unclean --config unclean.leader.election.enable=true")
    result = user.expect(0, ["single-replica", "min-isr-too-high", "min-isr-too-low", "unclean-election"])
    for id in ("min-isr-too-low", "unclean-election"):
        follow(result.finding(id))
    warnings = ["single-replica", "min-isr-too-high"]
    user.expect(0, warnings)

    cluster.ottla("cluster", "kill", "3", "--dir", cluster.home / "cluster")
    result = user.expect(3, ["offline-partition", "under-min-isr", "broker-down", "under-replicated", *warnings])
    same(result.finding("broker-down")["subject"]["brokers"], [3])
    offline = [it["subject"]["partitions"] for it in result.report["findings"] if it["id"] == "offline-partition"]
    same(offline, [[{"topic": "single", "partition": index}] for index in range(5)])
    text = user.run(f"doctor {QUICK}").stdout
    assert text.splitlines()[2] == "PROBLEM offline-partition (5)" and "And 2 more, for topic single" in text, text


def leaders_and_coordinators_may_move_during_the_interval(case: Case) -> None:
    cluster = started(case, "cluster --dir cluster --override offsets.topic.num.partitions=1")
    user = User(cluster.bootstrap)
    user.fill("orders", "billing", 4)
    replicas = [1, 2, 3]

    def prefer_next_broker() -> None:
        replicas.append(replicas.pop(0))
        moves = [{"topic": it, "partition": 0, "replicas": replicas} for it in ("orders", "__consumer_offsets")]
        plan = cluster.home / "plan.json"
        plan.write_text(json.dumps({"version": 1, "partitions": moves}))
        user.tool(f"kafka-reassign-partitions --execute --reassignment-json-file {shlex.quote(str(plan))}")

    def elect() -> None:
        user.tool("kafka-leader-election --election-type preferred --all-topic-partitions")

    def is_complete_despite_a_move() -> bool:
        prefer_next_broker()
        command = user.command("doctor --interval 3 --timeout 30")
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as doctor:
            assert doctor.stdout
            is_watching = doctor.stdout.readline().startswith("Watching")
            elect()
            is_watching &= doctor.poll() is None
            report = doctor.stdout.read()
        return is_watching and doctor.returncode == 0 and "WARNING stuck-group" in report

    prefer_next_broker()
    elect()
    with user.consumer("orders", "billing"):
        user.expect(0, ["stuck-group"])
        DEADLINE.until("a complete report despite a move", is_complete_despite_a_move)


def a_cluster_without_its_controller_is_not_healthy(_: Case) -> None:
    with Cluster([OTTLA], [OTTLA], SMALL) as cluster:
        user = User(cluster.bootstrap)
        user.expect(0, [])
        cluster.node(2).kill()
        user.expect(3, ["no-controller"])
        cluster.start(cluster.node(2))
        user.expect(0, [])


def each_dedicated_controller_is_missed(_: Case) -> None:
    with Cluster([OTTLA], [OTTLA] * 3, SMALL) as cluster:
        user = User(cluster.bootstrap)
        # The active controller is among them, and its successor has never heard from it.
        for id in (2, 3, 4):
            user.expect(0, [])
            cluster.node(id).kill()
            finding = user.expect(3, ["controller-down"]).finding("controller-down")
            assert f"Controller {id} " in finding["evidence"], finding
            cluster.start(cluster.node(id))


def the_advised_command_replicates_the_committed_offsets(case: Case) -> None:
    with Cluster([OTTLA, OTTLA], [], SMALL | {"offsets.topic.replication.factor": "1"}) as cluster:
        user = User(cluster.bootstrap)
        user.fill("orders", "billing", 10)
        user.tool("kafka-topics --delete --topic orders")
        finding = user.expect(0, ["internal-topic-replicas"]).finding("internal-topic-replicas")
        plan = case.directory() / "replicas.json"
        plan.write_text(finding["advice"].rpartition("replicas.json: ")[2])
        follow({"advice": finding["advice"].replace("replicas.json", shlex.quote(str(plan)), 1)})
        user.expect(0, [])
        assert "ReplicationFactor: 2" in user.tool("kafka-topics --describe --topic __consumer_offsets")


def connections_outlast_an_interval_above_the_idle_timeout(_: Case) -> None:
    with single(OTTLA, {"connections.max.idle.ms": "5000"}) as cluster:
        user = User(cluster.bootstrap)
        user.fill("payments", "waiting", 10)
        with user.open_transaction("payments", "checkout"):
            DEADLINE.until("a record", lambda: user.tool("kafka-get-offsets --topic payments") != "payments:0:10\n")
        same(user.doctor("--interval 10 --timeout 30").gaps(), "")


def a_controller_on_a_new_disk_has_lost_its_vote(_: Case) -> None:
    with Cluster([OTTLA] * 3, [], SMALL, static_quorum=False) as cluster:
        user, replaced = User(cluster.bootstrap), cluster.node(3)
        user.expect(0, [])
        replaced.stop()
        shutil.rmtree(replaced.data)
        replaced.format = ["--no-initial-controllers"]
        cluster.start(replaced)
        follow(user.expect(3, ["lost-voter"]).finding("lost-voter"))
        assert "Node 3 is a controller" in user.expect(0, ["not-a-voter"]).finding("not-a-voter")["evidence"]


def a_frequent_key_makes_a_hot_partition_and_records_without_keys_do_not(_: Case) -> None:
    with single(OTTLA, {}) as cluster:
        user, value = User(cluster.bootstrap), "v" * 1000
        for topic in ("keyed", "sticky"):
            user.tool(f"kafka-topics --create --topic {topic} --partitions 6")
        user.tool("kafka-console-producer --topic sticky", f"{value}\n" * 3000)
        keyed = "".join(f"{'frequent' if number % 4 else number}\t{value}\n" for number in range(3000))
        user.tool("kafka-console-producer --topic keyed --reader-property parse.key=true", keyed)
        result = user.expect(0, ["hot-partition"])
        same(([it["subject"]["topics"] for it in result.report["findings"]], result.gaps()), ([["keyed"]], ""))
