"""The copies that the command plans, with racks, a lost broker and missing permissions."""

import json
from collections import Counter

from compat import cache, nodes
from compat.harness import KAFKA, Settings
from compat.runner import Case

from .stage import BULK, INCOMPLETE, NO_FENCING, QUICK_FENCING, SMALL_FETCHES, BalanceCluster, on_three


def test_copies(case: Case) -> None:
    """Checks that balancing moves 60 of 240 replicas to a fourth broker, and that draining it moves them back."""
    stage = case.enter(BalanceCluster(case, 4, NO_FENCING))
    for number in range(4):
        stage.place(f"topic-{number}", on_three(20, number))
    stage.configure("brokers --entity-default", "leader.replication.throttled.rate=987654321")
    users = {("brokers in the cluster", "leader", "987654321")}
    stage.expect_equal("the user's default rate is set", stage.throttles, users)
    stage.catch_up()
    before = stage.partitions()
    stage.expect_output("a new broker takes 60 copies", "", 0, "Plan: 60 copies")
    case.check("without --execute nothing changes", (stage.partitions(), stage.throttles()) == (before, users))
    stage.balance("--execute makes the copies", "--execute", 0, "60 of 60 moves done", "Done.")
    stage.expect_equal("replicas and leaders are even", lambda: stage.replicas() + stage.leaders(), [60] * 4 + [20] * 4)
    stage.catch_up()
    stage.expect_equal("only the user's rate is left", stage.throttles, users)
    stage.expect_output("a balanced cluster needs no copies", "", 0, "Plan: 0 copies (0 B) in 0 moves, 0 new leaders.")
    stage.expect_output(
        "a drain that cannot be complete says so", "--drain 3 --drain 4", INCOMPLETE, "cannot be drained"
    )
    stage.expect_output("a broker that does not exist is refused", "--drain 9 --execute", 1, "names no broker")
    plan = stage.directory / "plan.json"
    stage.expect_output("a drain takes 60 copies", f"--drain 4 --reassignment-json-file {plan}", 0, "Plan: 60 copies")
    words = ["--bootstrap-server", stage.bootstrap, "--execute", "--reassignment-json-file", str(plan)]
    java = stage.node(1).java("org.apache.kafka.tools.reassign.ReassignPartitionsCommand")
    cache.command([*(java if case.target == KAFKA else [nodes.ottla_binary(), "kafka-reassign-partitions"]), *words])
    stage.catch_up()
    stage.balance("someone else's moves are waited for", "--drain 4 --execute", 0, "Broker 4 has 0 replicas.")
    stage.expect_equal("the file drains the broker", stage.replicas, [80, 80, 80, 0])


def in_two_racks(case: Case, settings: Settings) -> BalanceCluster:
    """Brokers 1 and 2 share one rack, and brokers 3 and 4 the other."""
    stage = BalanceCluster(case, 4, settings)
    for node, rack in zip(stage.brokers, "aabb", strict=True):
        node.settings = {**node.settings, "broker.rack": rack}
    return stage


def test_placement(case: Case) -> None:
    """A new broker gets data. A drain moves nothing else, and reduces racks only if it is allowed to."""
    stage = case.enter(in_two_racks(case, QUICK_FENCING))
    for topic in ("busy-a", "busy-b", "idle-a", "idle-b"):
        stage.place(topic, [[1, 3]])
    for topic in ("busy-a", "busy-b"):
        stage.tool(f"kafka-producer-perf-test --topic {topic} {BULK}")
    stage.catch_up()
    plan = stage.directory / "plan.json"
    stage.expect_output("two new brokers take 4 copies", f"--reassignment-json-file {plan}", 0, "Plan: 4 copies")
    moves = json.loads(plan.read_text())["partitions"]
    busy = Counter(id for it in moves if it["topic"].startswith("busy") for id in it["replicas"])
    case.check("each gets one of the two partitions with data", (busy[2], busy[4]) == (1, 1), moves)
    stage.expect_output("a drain copies only the broker's replicas", "--drain 3", 0, "Plan: 4 copies")
    stage.expect_output("--rebalance also balances the other rack", "--drain 3 --rebalance", 0, "Plan: 6 copies")

    stage.node(4).kill()
    stage.expect_output("a drain that would lose a rack says so", "--drain 3", INCOMPLETE, "it would span fewer racks")
    stage.catch_up()
    stage.balance("that drain is not executed", "--drain 3 --execute", INCOMPLETE, "fewer racks", "Not complete.")
    case.check("nothing has moved", stage.replicas() == [4, 0, 4, 0], stage.replicas())
    stage.balance(
        "--allow-fewer-racks allows that drain",
        "--drain 3 --execute --allow-fewer-racks",
        0,
        "Too few racks",
        "Done.",
    )
    stage.expect_equal("the broker is empty", stage.replicas, [4, 4, 0, 0])


def test_lost_target(case: Case) -> None:
    """The only other broker of a rack dies in the middle of a drain. The partition stays in both racks."""
    stage = case.enter(in_two_racks(case, QUICK_FENCING | SMALL_FETCHES))
    stage.place("bulk", [[1, 3]])
    stage.tool(f"kafka-producer-perf-test --topic bulk {BULK}")
    stage.catch_up()
    run = stage.begin("--drain", "3", "--execute", "--throttle", "1024", "--stall-timeout", "20")
    stage.wait("a copy to broker 4", lambda: stage.replicas() == [1, 0, 1, 1], run.output)
    stage.node(4).kill()
    # A copy into the wrong rack would take an hour at this rate, so the case does not wait for its end.
    stage.wait("the next plan", lambda: run.process.poll() is not None or stage.replicas()[1] > 0, run.output)
    run.kill()
    stage.expect_exit("the drain stops", run, INCOMPLETE, "1 running move cancelled", "cannot be drained of bulk-0")
    stage.catch_up()
    case.check("the partition keeps its replicas", stage.replicas() == [1, 0, 1, 0], stage.replicas())
    case.check("no throttle is left", not stage.throttles(), stage.throttles())

    stage.start(stage.node(4))
    stage.expect_output("the drain is possible when the broker is back", "--drain 3", 0, "Plan: 1 copy")
    stage.catch_up()
    stage.balance("a second run completes it", "--drain 3 --execute --no-throttle", 0, "Done.")
    stage.expect_equal("the partition is in both racks", stage.replicas, [1, 0, 0, 1])


def test_permissions(case: Case) -> None:
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    settings = {
        "authorizer.class.name": authorizer,
        "allow.everyone.if.no.acl.found": "true",
        "min.insync.replicas": "1",
    }
    # Without a super user, a quorum of several Kafka controllers could not elect a leader.
    stage = case.enter(BalanceCluster(case, 2, NO_FENCING | settings, controllers=int(case.target == KAFKA)))
    # This topic has more partitions than the command describes in one request.
    stage.place("large", [[2]] * 6 + [[1]] * 198 + [[2]] * 6)
    stage.place("secret", [[2]])
    stage.tool("kafka-acls --add --allow-principal User:ANONYMOUS --operation All --topic large")
    stage.tool("kafka-acls --add --deny-principal User:ANONYMOUS --operation AlterConfigs --topic large")
    stage.tool("kafka-acls --add --allow-principal User:other --operation All --topic secret")
    stage.expect_output(
        "a drain is rejected if ACLs hide a topic",
        "--drain 2",
        1,
        "is missing the permission Describe on all topics: it cannot see 1 topic",
    )
    stage.tool("kafka-acls --add --allow-principal User:ANONYMOUS --operation All --topic secret")
    stage.catch_up()
    stage.expect_output("with Describe there is a plan", "--drain 2", 0, "Plan: 13 copies")
    stage.expect_output(
        "a missing permission is named", "--drain 2 --execute", 1, "permission AlterConfigs on the topics large"
    )
    case.check("nothing has moved", stage.replicas() == [198, 13], stage.replicas())
    stage.balance("--no-throttle needs no AlterConfigs", "--drain 2 --execute --no-throttle", 0, "13 of 13 moves")
    stage.expect_equal("the broker is empty", stage.replicas, [211, 0])
    stage.configure("brokers --entity-name 2", "cordoned.log.dirs=*")
    stage.expect_output("a cordoned broker gets nothing", "", 0, "Plan: 0 copies")
