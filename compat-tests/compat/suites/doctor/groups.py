"""Findings about groups, transactions and their coordinators."""

import contextlib
import json
import shlex
import subprocess
from pathlib import Path

from compat.harness import KAFKA, OTTLA, same
from compat.runner import Case

from .stage import DEADLINE, User, follow, single


def check_groups_and_transactions(kind: str) -> None:
    with single(kind, {}) as cluster, contextlib.ExitStack() as clients:
        user = User(cluster.bootstrap)
        result = user.expect(0, [])
        same((result.gaps(), user.tool("kafka-topics --list").split()), ("", []))
        for topic, group, committed in (("jobs", "stuck", 4), ("events", "crowded", 10), ("payments", "waiting", 10)):
            user.fill(topic, group, committed)
        clients.enter_context(user.consumer("jobs", "stuck", "--command-property group.protocol=consumer"))
        clients.enter_context(user.consumer("events", "crowded"))
        clients.enter_context(user.consumer("events", "crowded"))
        clients.enter_context(user.consumer("payments", "waiting", "--isolation-level read_committed"))
        with user.open_transaction("payments", "checkout"):
            result = user.expect(0, ["stuck-group", "open-transaction", "idle-member"])
        same(result.gaps(), "")
        found = [(it["subject"]["groups"], it["subject"]["transactional_ids"]) for it in result.report["findings"]]
        same(found, [(["stuck"], []), (["waiting"], ["checkout"]), (["crowded"], [])])
        assert "jobs-0 at offset 4, with a lag of 6" in result.finding("stuck-group")["evidence"], result
        age = "The oldest unread record has waited" if kind == OTTLA else "By its timestamp, the oldest unread record"
        assert age in result.finding("stuck-group")["evidence"], result
        follow(result.finding("open-transaction"))
        ended = DEADLINE.eventually(lambda: "open-transaction" not in user.doctor().outcome()[1])
        assert ended, "the advised command has not ended the transaction"
        clients.close()
        check_lag(user, cluster.directory)


def check_lag(user: User, directory: Path) -> None:
    user.fill("audit", "overtaken", 2)
    deletion = directory / "deletion.json"
    deletion.write_text(json.dumps({"version": 1, "partitions": [{"topic": "audit", "partition": 0, "offset": 8}]}))
    user.tool(f"kafka-delete-records --offset-json-file {shlex.quote(str(deletion))}")
    user.fill("orders", "slow", 0)
    user.tool("kafka-console-consumer --topic orders --group stopped --from-beginning --max-messages 1")
    expected = {("unread-records-deleted", "overtaken"), ("stopped-group", "stopped"), ("lagging-group", "slow")}

    def found() -> set[tuple[str, str]]:
        command = user.command("doctor --json --interval 2 --timeout 30")
        with subprocess.Popen(command, stdout=subprocess.PIPE) as doctor:
            for _ in DEADLINE.attempts():
                if doctor.poll() is not None:
                    break
                user.tool("kafka-console-producer --topic orders", "record\n" * 100)
                user.tool("kafka-consumer-groups --group slow --topic orders --reset-offsets --shift-by 1 --execute")
            findings = json.loads(doctor.communicate()[0])["findings"]
        return {(it["id"], group) for it in findings for group in it["subject"]["groups"]}

    DEADLINE.until(f"the findings {expected}", lambda: expected <= found(), found)


def lag_idle_members_and_open_transactions_are_found(_: Case) -> None:
    check_groups_and_transactions(OTTLA)


def apache_kafka_gets_the_same_findings(_: Case) -> None:
    check_groups_and_transactions(KAFKA)


def a_hanging_transaction_is_ended_by_the_advised_command(_: Case) -> None:
    with single(OTTLA, {}) as cluster:
        user = User(cluster.bootstrap)
        user.fill("payments", "waiting", 10)
        with user.open_transaction("payments", "checkout"):
            DEADLINE.until("a record", lambda: user.tool("kafka-get-offsets --topic payments") != "payments:0:10\n")
        # This makes the coordinator forget the transaction.
        user.tool("kafka-topics --delete --topic __transaction_state")
        finding = user.expect(3, ["hanging-transaction"]).finding("hanging-transaction")
        same(finding["subject"]["groups"], ["waiting"])
        follow(finding)
        user.expect(0, [])


def a_coordinator_that_cannot_be_loaded_is_reported_and_no_abort_is_advised(_: Case) -> None:
    with single(OTTLA, {}) as cluster:
        user = User(cluster.bootstrap)
        user.fill("payments", "waiting", 10)
        with user.open_transaction("payments", "checkout"):
            DEADLINE.until("a record", lambda: user.tool("kafka-get-offsets --topic payments") != "payments:0:10\n")
        options = "--command-property client.id=__admin_client --reader-property parse.key=true"
        truncated_keys = "".join(f"\0\0\x7f{letter}\t\0\0x\n" for letter in "abcdef")
        for topic in ("__consumer_offsets", "__transaction_state"):
            user.tool(f"kafka-console-producer --topic {topic} {options}", truncated_keys)
        cluster.node(1).stop()
        cluster.start(cluster.node(1))
        user.expect(1, ["open-transaction"])
        DEADLINE.until("both gaps", lambda: user.doctor().gaps().count("returned NOT_COORDINATOR") == 2, user.doctor)
