"""`ottla doctor` on running nodes: its findings and exit codes for real faults, on Ottla and once on Apache Kafka.

Ottla's console tools are the clients. The rules' borderline cases are unit tests in src/tools/src/doctor/rules.

The suite also checks that the command creates nothing in the cluster.
"""

import contextlib
import json
import shlex
import shutil
import socket
import subprocess
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import nodes, summary
from .harness import KAFKA, OTTLA, Cluster, Process, chosen, same
from .waiting import Timeout

# The consumers of this suite never commit, so a short interval is enough. A busy machine needs the long timeout.
QUICK = "--interval 1 --timeout 30"
SMALL = {"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2"}
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
# Each poll starts a tool, so long waits poll rarely.
DEADLINE = Timeout(pause_seconds_max=3)
# The cases mostly wait for the doctor's interval.
CASES_AT_ONCE = 3


@dataclass
class Result:
    code: int
    report: dict[str, Any]

    def outcome(self) -> tuple[int, list[str]]:
        """Returns the exit code and the distinct ids of the doctor's own findings, in report order."""
        return self.code, list(dict.fromkeys(it["id"] for it in self.report["findings"] if it["source"] == "doctor"))

    def finding(self, id: str) -> dict[str, Any]:
        found: list[dict[str, Any]] = [it for it in self.report["findings"] if it["id"] == id]
        assert found, f"no {id} in {self.report}"
        return found[0]

    def gaps(self) -> str:
        return "\n".join(f"{it['check']}: {it['reason']}" for it in self.report["not_checked"])


class User:
    """Runs commands against one cluster."""

    def __init__(self, bootstrap: str, config: Path | None = None) -> None:
        self.options = ["--bootstrap-server", bootstrap, *(["--command-config", str(config)] if config else [])]

    def command(self, line: str) -> list[str]:
        name, *words = shlex.split(line)
        return [str(nodes.ottla_binary()), name, *self.options, *words]

    def run(self, line: str, given: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(line), input=given, capture_output=True, text=True, timeout=200, check=False)

    def tool(self, line: str, given: str = "") -> str:
        done = self.run(line, given)
        assert done.returncode == 0, done
        return done.stdout

    @contextlib.contextmanager
    def running(self, line: str) -> Iterator[None]:
        null = subprocess.DEVNULL
        with subprocess.Popen(self.command(line), stdin=null, stdout=null, stderr=null) as process:
            try:
                yield
            finally:
                process.kill()

    def doctor(self, options: str = QUICK) -> Result:
        done = self.run(f"doctor --json {options}")
        assert done.stdout, done
        return Result(done.returncode, json.loads(done.stdout))

    def expect(self, code: int, ids: list[str], options: str = QUICK) -> Result:
        """Waits until the doctor has this outcome."""
        seen: list[Result] = []

        def matches() -> bool:
            seen[:] = [self.doctor(options)]
            return seen[0].outcome() == (code, ids)

        DEADLINE.until(f"exit code {code} with {ids}", matches, lambda: seen)
        return seen[0]

    def fill(self, topic: str, group: str, committed: int) -> None:
        """Creates a topic of one partition with ten records, and a group with an offset in it."""
        self.tool(f"kafka-topics --create --topic {topic} --partitions 1")
        self.tool(f"kafka-console-producer --topic {topic}", "record\n" * 10)
        self.tool(
            f"kafka-consumer-groups --group {group} --topic {topic} --reset-offsets --to-offset {committed} --execute"
        )

    def consumer(self, topic: str, group: str, options: str = "") -> contextlib.AbstractContextManager[None]:
        """Runs a group member that never commits, for the duration of a `with` block."""
        properties = "--command-property enable.auto.commit=false"
        return self.running(f"kafka-console-consumer --topic {topic} --group {group} {properties} {options}")

    def open_transaction(self, topic: str, id: str) -> contextlib.AbstractContextManager[None]:
        load = "--num-records 100000 --record-size 10 --throughput 5"
        transaction = f"--transactional-id {id} --transaction-duration-ms 800000"
        timeout = "--command-property transaction.timeout.ms=800000"
        return self.running(f"kafka-producer-perf-test --topic {topic} {load} {transaction} {timeout}")


@contextlib.contextmanager
def started(home: Path, line: str) -> Iterator[Process]:
    process = Process(home, line.split(), {})
    try:
        yield process.start()
    finally:
        process.stop()


def single(kind: str, settings: dict[str, str]) -> Cluster:
    return Cluster([kind], [], SMALL | settings)


def a_default_node_is_healthy_and_nothing_is_created(home: Path) -> None:
    with started(home, "--ephemeral --port 0") as node:
        user = User(node.bootstrap)
        result = user.doctor()
        same((result.outcome(), result.gaps()), ((0, []), ""))
        same(user.tool("kafka-topics --list").split(), [])
        user.fill("orders", "billing", 10)
        done = user.run(f"doctor {QUICK}")
        same((done.returncode, done.stdout.splitlines()[-1], done.stderr), (0, "Found no problems.", ""))
        same(user.tool("kafka-topics --list").split(), ["__consumer_offsets", "orders"])


def no_cluster_and_wrong_options_have_their_exit_codes(_: Path) -> None:
    user = User(f"127.0.0.1:{nodes.free_ports(1)[0]}")
    done = user.run("doctor")
    assert done.returncode == 1 and "cannot be reached from here" in done.stderr and not done.stdout, done
    same([user.run(f"doctor {wrong}").returncode for wrong in ("--interval 0", "--admin-url ftp://localhost")], [2, 2])


def a_wrong_advertised_address_is_found_through_the_bootstrap_address(_: Path) -> None:
    # The socket never accepts connections, so clients get no response.
    with socket.create_server(("127.0.0.1", 0)) as silent:
        for port in (nodes.free_ports(1)[0], silent.getsockname()[1]):
            with single(OTTLA, {"advertised.listeners": f"PLAINTEXT://127.0.0.1:{port}"}) as cluster:
                begin = time.monotonic()
                result = User(cluster.bootstrap).doctor("--timeout 3")
                assert time.monotonic() - begin < 30, "the doctor has waited like a client"
                same((result.outcome(), result.gaps()), ((3, ["unreachable-address"]), ""))
                assert f"broker 1 to {cluster.bootstrap}" in result.finding("unreachable-address")["advice"], result


def an_address_that_leads_to_another_broker_is_found(_: Path) -> None:
    cluster = Cluster([OTTLA, OTTLA], [], SMALL)
    cluster.node(2).settings["advertised.listeners"] = f"PLAINTEXT://{cluster.node(1).bootstrap}"
    with cluster:
        finding = User(cluster.bootstrap).expect(3, ["wrong-broker-at-address"]).finding("wrong-broker-at-address")
        assert finding["subject"]["brokers"] == [2] and "leads to broker 1" in finding["evidence"], finding


def a_default_cluster_is_healthy_until_it_has_unsafe_topics_and_loses_a_broker(home: Path) -> None:
    with started(home, "cluster --dir cluster --override offsets.topic.num.partitions=3") as cluster:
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

        cluster.ottla("cluster", "kill", "3", "--dir", home / "cluster")
        result = user.expect(3, ["offline-partition", "under-min-isr", "broker-down", "under-replicated", *warnings])
        same(result.finding("broker-down")["subject"]["brokers"], [3])
        offline = [it["subject"]["partitions"] for it in result.report["findings"] if it["id"] == "offline-partition"]
        same(offline, [[{"topic": "single", "partition": index}] for index in range(5)])
        text = user.run(f"doctor {QUICK}").stdout
        assert text.splitlines()[2] == "PROBLEM offline-partition (5)" and "And 2 more, for topic single" in text, text


def leaders_and_coordinators_may_move_during_the_interval(home: Path) -> None:
    with started(home, "cluster --dir cluster --override offsets.topic.num.partitions=1") as cluster:
        user = User(cluster.bootstrap)
        user.fill("orders", "billing", 4)
        replicas = [1, 2, 3]

        def prefer_next_broker() -> None:
            replicas.append(replicas.pop(0))
            moves = [{"topic": it, "partition": 0, "replicas": replicas} for it in ("orders", "__consumer_offsets")]
            plan = home / "plan.json"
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


def follow(finding: dict[str, Any]) -> None:
    """Runs the command in a finding's advice."""
    _, *words = shlex.split(finding["advice"].split("`")[1])
    done = subprocess.run([nodes.ottla_binary(), *words], capture_output=True, text=True, timeout=200, check=False)
    assert done.returncode == 0, done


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


def lag_idle_members_and_open_transactions_are_found(_: Path) -> None:
    check_groups_and_transactions(OTTLA)


def apache_kafka_gets_the_same_findings(_: Path) -> None:
    check_groups_and_transactions(KAFKA)


def a_hanging_transaction_is_ended_by_the_advised_command(_: Path) -> None:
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


def a_coordinator_that_cannot_be_loaded_is_reported_and_no_abort_is_advised(_: Path) -> None:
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


def a_cluster_without_its_controller_is_not_healthy(_: Path) -> None:
    with Cluster([OTTLA], [OTTLA], SMALL) as cluster:
        user = User(cluster.bootstrap)
        user.expect(0, [])
        cluster.node(2).kill()
        user.expect(3, ["no-controller"])
        cluster.start(cluster.node(2))
        user.expect(0, [])


@contextlib.contextmanager
def spoiled(spoil: Callable[[Path], None]) -> Iterator[User]:
    """Runs a node with the four partitions of `orders` in two log directories, after `spoil` has changed the second."""
    with single(OTTLA, {"log.dirs": "$DATA,$DATA-spare"}) as cluster:
        user, node = User(cluster.bootstrap), cluster.node(1)
        user.tool("kafka-topics --create --topic orders --partitions 4")
        DEADLINE.until("all logs", lambda: user.run("kafka-get-offsets --topic orders").stdout.count("\n") == 4)
        user.expect(0, [])
        node.stop()
        spoil(Path(f"{node.data}-spare"))
        cluster.start(node)
        yield user


def an_offline_log_directory_is_reported_once_with_its_partitions(_: Path) -> None:
    def replace_with_file(directory: Path) -> None:
        shutil.rmtree(directory)
        directory.write_text("a file")

    with spoiled(replace_with_file) as user:
        result = user.expect(3, ["offline-partition", "offline-disk"])
        same(([len(it["subject"]["partitions"]) for it in result.report["findings"]], result.gaps()), ([2, 2], ""))
        assert "data-spare of broker 1 is offline" in result.finding("offline-disk")["evidence"], result


def a_log_that_cannot_be_opened_is_a_problem_and_not_a_gap(_: Path) -> None:
    def spoil_one_log(directory: Path) -> None:
        file = min(directory.glob("orders-*")) / "partition.metadata"
        file.unlink()
        file.mkdir()

    with spoiled(spoil_one_log) as user:
        result = user.doctor()
        subject = result.finding("offline-replica")["subject"]
        same((result.code, subject["brokers"], len(subject["partitions"]), result.gaps()), (3, [1], 1, ""))
        assert "offline-disk" not in result.outcome()[1], result


def connections_outlast_an_interval_above_the_idle_timeout(_: Path) -> None:
    with single(OTTLA, {"connections.max.idle.ms": "5000"}) as cluster:
        user = User(cluster.bootstrap)
        user.fill("payments", "waiting", 10)
        with user.open_transaction("payments", "checkout"):
            DEADLINE.until("a record", lambda: user.tool("kafka-get-offsets --topic payments") != "payments:0:10\n")
        same(user.doctor("--interval 10 --timeout 30").gaps(), "")


def secured() -> Cluster:
    return single(
        OTTLA,
        {
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT",
            "inter.broker.listener.name": "PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN",
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            "listener.name.plaintext.plain.sasl.jaas.config": f'{PLAIN} username="admin" password="admin-secret" '
            'user_admin="admin-secret" user_alice="alice-secret";',
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:admin;User:ANONYMOUS",
        },
    )


def logged_in(cluster: Cluster, name: str) -> User:
    config = cluster.directory / f"{name}.properties"
    login = f'{PLAIN} username="{name}" password="{name}-secret";'
    config.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n")
    return User(cluster.bootstrap, config)


def missing_permissions_are_named_and_the_documented_ones_are_enough(_: Path) -> None:
    with secured() as cluster:
        admin, alice = logged_in(cluster, "admin"), logged_in(cluster, "alice")
        done = User(cluster.bootstrap).run(f"doctor {QUICK}")
        assert done.returncode == 1 and "--command-config" in done.stderr, done
        admin.fill("orders", "billing", 10)
        result = alice.doctor()
        same(result.outcome(), (1, []))
        for missing in ("Describe on the cluster", "DescribeConfigs on the cluster", "Describe on all topics"):
            assert f"is missing the permission {missing}" in result.gaps(), result
        allow = "kafka-acls --add --allow-principal User:alice --operation Describe"
        admin.tool(f"{allow} --operation DescribeConfigs --cluster --topic *")
        admin.tool(f"{allow} --group * --transactional-id *")
        same(alice.expect(0, []).gaps(), "")
        admin.tool("kafka-acls --add --deny-principal User:alice --operation All --topic orders")
        assert "Describe on all topics" in alice.expect(1, []).gaps()
        same(admin.tool("kafka-topics --list").split(), ["__consumer_offsets", "orders"])


def the_admin_url_adds_diagnoses_with_the_users_login(_: Path) -> None:
    cluster = secured()
    node = cluster.node(1)
    node.variables = {"OTTLA_DIAGNOSES": "1"}
    with cluster:
        admin, options = logged_in(cluster, "admin"), f"{QUICK} --admin-url http://{node.admin}"
        host, _colon, port = cluster.bootstrap.partition(":")
        with socket.create_connection((host, int(port))) as browser, contextlib.suppress(ConnectionError):
            browser.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
            browser.recv(1)

        def diagnosed() -> list[tuple[str, str]]:
            findings = admin.doctor(options).report["findings"]
            return [(it["severity"], it["source"]) for it in findings if it["id"] == "wrong-protocol"]

        same(DEADLINE.until("the diagnosis", diagnosed, lambda: admin.doctor(options))[0], ("warning", "broker"))
        same(admin.doctor(options).outcome(), (0, []))
    with single(OTTLA, {}) as cluster:
        result = User(cluster.bootstrap).doctor(f"{QUICK} --admin-url {cluster.node(1).admin}")
        assert result.code == 1 and "diagnoses: the response has the status 404" in result.gaps(), result


CASES: dict[str, Callable[[Path], None]] = {
    "healthy": a_default_node_is_healthy_and_nothing_is_created,
    "usage": no_cluster_and_wrong_options_have_their_exit_codes,
    "address": a_wrong_advertised_address_is_found_through_the_bootstrap_address,
    "other-broker": an_address_that_leads_to_another_broker_is_found,
    "cluster": a_default_cluster_is_healthy_until_it_has_unsafe_topics_and_loses_a_broker,
    "moves": leaders_and_coordinators_may_move_during_the_interval,
    "groups": lag_idle_members_and_open_transactions_are_found,
    "hanging": a_hanging_transaction_is_ended_by_the_advised_command,
    "coordinator": a_coordinator_that_cannot_be_loaded_is_reported_and_no_abort_is_advised,
    "controller": a_cluster_without_its_controller_is_not_healthy,
    "offline-disk": an_offline_log_directory_is_reported_once_with_its_partitions,
    "offline-replica": a_log_that_cannot_be_opened_is_a_problem_and_not_a_gap,
    "idle": connections_outlast_an_interval_above_the_idle_timeout,
    "permissions": missing_permissions_are_named_and_the_documented_ones_are_enough,
    "admin-url": the_admin_url_adds_diagnoses_with_the_users_login,
    "kafka": apache_kafka_gets_the_same_findings,
}


def main(only: list[str] | None) -> int:
    report = summary.Report("doctor")
    names = chosen(only or list(CASES), CASES)
    with ThreadPoolExecutor(CASES_AT_ONCE) as pool:
        for name, failure in zip(names, pool.map(failure_of, names), strict=True):
            report.check(f"{name}: {CASES[name].__name__.replace('_', ' ')}", not failure, failure)
    return report.close()


def failure_of(name: str) -> str | None:
    with tempfile.TemporaryDirectory(prefix="doctor-") as home:
        try:
            CASES[name](Path(home))
        except (AssertionError, RuntimeError, subprocess.TimeoutExpired):
            return traceback.format_exc()
    return None
