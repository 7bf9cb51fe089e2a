"""Faults during a run must lose no acknowledged record, and leave only the user's own throttles."""

import contextlib
import json
import re
import signal
from collections.abc import Iterator

from compat import cache, clients
from compat.harness import IS_GATE, Node
from compat.runner import Case
from compat.support.client_process import ClientProcess
from compat.transactions import programs
from compat.waiting import until

from .stage import BULK, QUICK_FENCING, SMALL_FETCHES, TAKEN_OVER, BalanceCluster, on_three

SLOWLY = ["--execute", "--stall-timeout", "3600", "--max-moves-per-broker", "20"]
COMPACTION = "--config cleanup.policy=compact --config segment.ms=3000 --config min.cleanable.dirty.ratio=0.01"


def test_faults(case: Case) -> None:
    """Under load, the command is interrupted, superseded and killed, and brokers are killed."""
    stage = case.enter(BalanceCluster(case, 4, QUICK_FENCING | SMALL_FETCHES))
    for topic, count, options in [
        ("bulk", 6, ""),
        ("doomed", 4, ""),
        ("plain", 3, ""),
        ("compacted", 3, COMPACTION),
    ]:
        stage.place(topic, on_three(count), options)
    stage.place("starred", on_three(4))
    # New partitions get as many replicas as partition 0 has, which is one more while it moves.
    stage.place("growing", [[1, 2]])
    for topic in ("bulk", "doomed"):
        stage.tool(f"kafka-producer-perf-test --topic {topic} {BULK}")
    stage.configure("brokers --entity-name 1", "leader.replication.throttled.rate=123456789")
    stage.configure("topics --entity-name bulk", "follower.replication.throttled.replicas=[0:1,0:4]")
    stage.configure("topics --entity-name starred", "follower.replication.throttled.replicas=*")
    users = {
        ("broker 1", "leader", "123456789"),
        ("topic bulk", "follower", "0:1,0:4"),
        ("topic starred", "follower", "*"),
    }
    stage.expect_equal("the user's throttles are set", stage.throttles, users)
    counter = case.enter(counting(stage))

    interrupt(stage, counter, users, signal.SIGINT)
    interrupt(stage, counter, users, signal.SIGTERM)
    supersede_and_kill(stage, counter)
    # With this setting, the killed run's rate would throttle the copies even though they are no longer listed.
    stage.configure("topics --entity-name bulk", "leader.replication.throttled.replicas=*")
    users.add(("topic bulk", "leader", "*"))
    stage.catch_up()
    with full_load(stage, counter):
        stage.balance("a run after kill -9 finishes", "--execute --no-throttle", 0, "Taking over", "Done.")
    stage.expect_equal("it leaves only the user's throttles", stage.throttles, users)
    stage.expect_equal("replicas and leaders are even", lambda: is_even_or_balanced_again(stage), True)

    stage.wait_until_in_sync()
    with full_load(stage, counter):
        stage.node(4).kill()
    stage.balance("a killed broker is drained", "--drain 4 --execute", 0, "Broker 4 has 0 replicas.")
    stage.expect_equal("the killed broker has no replicas", lambda: stage.replicas()[3], 0)
    stage.start(stage.node(4))
    stage.expect_equal("the broker restarts without a leftover throttle", stage.throttles, users)

    verdict = json.loads(" ".join(counter.ask("judge", seconds=600)))
    for rule in ("every record is acknowledged, with its offset", "no record is lost, there twice or out of order"):
        case.check(rule, not verdict[rule], verdict[rule][:5])


@contextlib.contextmanager
def counting(stage: BalanceCluster) -> Iterator[programs.Client]:
    """Writes numbers to `plain` and `compacted`, with acks=all."""
    python = clients.python("librdkafka")[0]
    command = [python, cache.COMPAT / "live-move" / "counter.py", json.dumps({"bootstrap.servers": stage.bootstrap})]
    with open(stage.directory / "clients.log", "a", buffering=1) as log:
        counter = programs.Client("counter", command, log)
        try:
            with full_load(stage, counter):
                stage.wait("records are acknowledged", lambda: min(map(int, counter.ask("progress"))) > 20)
            stage.wait("the topic of offsets", lambda: ("__consumer_offsets", "0") in stage.partitions())
            yield counter
        finally:
            counter.kill()


@contextlib.contextmanager
def full_load(stage: BalanceCluster, counter: programs.Client) -> Iterator[None]:
    """Writes at the full rate during the block. Afterwards the gate writes slowly, to save CPU time."""

    def acknowledged() -> int:
        return sum(map(int, counter.ask("progress")))

    counter.ask("pause")
    before = acknowledged()
    stage.wait("the load speeds up", lambda: acknowledged() > before + 30)
    yield
    if IS_GATE:
        counter.ask("pause", 0.4)


def begin_slowly(stage: BalanceCluster, rate: int = 1024) -> ClientProcess:
    """Returns once the run has taken over the reassignment and a partition of `bulk` is being copied."""
    stage.catch_up()
    run = stage.begin(*SLOWLY, "--throttle", str(rate))
    stage.wait(
        "a copy of bulk",
        lambda: " running, " in run.output() and any(name.startswith("bulk-") for name in stage.moving()),
        run.output,
    )
    rates = {("brokers in the cluster", side, f"00{rate}") for side in ("leader", "follower")}
    stage.expect_equal("the rate is set", lambda: rates - stage.throttles(), set())
    return run


def interrupt(
    stage: BalanceCluster, counter: programs.Client, users: set[tuple[str, str, str]], sent: signal.Signals
) -> None:
    def bulk() -> dict[str, set[str]]:
        return {index: set(it.replicas) for (topic, index), it in stage.partitions().items() if topic == "bulk"}

    before = bulk()
    run = begin_slowly(stage)
    stage.catch_up()
    lists = [value for owner, side, value in stage.throttles() if (owner, side) == ("topic bulk", "follower")]
    is_new_only = lists and re.fullmatch(r"0:1,0:4(,00\d:004)+", lists[0])
    stage.case.check("only new replicas are added to the user's list", is_new_only, lists)
    with full_load(stage, counter):
        run.process.send_signal(sent)
        if sent == signal.SIGTERM:
            # Send the signal a second time, as the `timeout` command does.
            until("the signal arrives", lambda: "Stopping" in run.output(), run.output)
            run.process.send_signal(sent)
        stage.expect_exit(f"{sent.name} ends it", run, 128 + sent, "moves cancelled", "Interrupted.")
    stage.catch_up()
    stage.expect_equal("the interrupted run's moves are cancelled", lambda: (stage.moving(), bulk()), ([], before))
    stage.expect_equal("its throttles are gone", stage.throttles, users)


def supersede_and_kill(stage: BalanceCluster, counter: programs.Client) -> None:
    first = begin_slowly(stage)
    second = begin_slowly(stage, 2048)
    stage.expect_exit("the earlier of two runs gives way", first, TAKEN_OVER, "has taken over")
    stage.tool("kafka-topics --delete --if-exists --topic doomed")

    def has_grown() -> bool:
        # The tool fails if an earlier attempt succeeded but its response was lost.
        stage.attempt("kafka-topics --alter --topic growing --partitions 4")
        return ("growing", "3") in stage.partitions()

    stage.wait("more partitions", has_grown)
    target = stage.node(4)
    with full_load(stage, counter):
        target.kill()
    stage.wait(
        "the reason for a wait", lambda: "broker 4, which is to get a copy, is down" in second.output(), second.output
    )
    stage.start(target)
    controller = active_controller(stage)
    with full_load(stage, counter):
        controller.kill()
    stage.wait("another controller", lambda: active_controller(stage) is not controller)
    stage.start(controller)
    stage.case.check("the run survives node kills and a topic deletion", second.process.poll() is None, second.output())
    second.kill()
    stage.expect_equal(
        "after kill -9 its moves go on", lambda: any(name.startswith("bulk-") for name in stage.moving()), True
    )


def active_controller(stage: BalanceCluster) -> Node:
    def leader() -> re.Match[str] | None:
        return re.search(r"LeaderId:\s+(\d+)", stage.tool("kafka-metadata-quorum describe --status"))

    return stage.node(int(stage.wait("an active controller", leader)[1]))


def is_even_or_balanced_again(stage: BalanceCluster) -> bool:
    """Whether the cluster is balanced. If not, balances again, because a stall may have fenced a broker last time."""
    if all(max(counts) - min(counts) <= 1 for counts in (stage.replicas(), stage.leaders())):
        return True
    stage.attempt("balance --execute")
    return False
