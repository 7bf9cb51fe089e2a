"""`ottla run`, `ottla cluster status` and `stop`, and `ottla --version`, from scripts and at a terminal.

The cases cover exit codes, variables and signals, and check that nothing is left behind.
"""

import contextlib
import errno
import os
import pty
import re
import select
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import traceback
from collections.abc import Iterator
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

from . import cache, nodes, summary
from .scripts import PATIENCE
from .waiting import eventually

TOPICS = 'ottla kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"'
PRODUCES = 'seq 50 | ottla kafka-console-producer --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic t --sync'
# A script that waits for a signal. Its sleeps are short because the shell runs traps only between commands.
WAITS = f"echo $KAFKA_BOOTSTRAP_SERVERS > address; for _ in $(seq {PATIENCE * 20}); do sleep 0.05; done"


class Job:
    """A working directory, and a temporary directory in which nothing may be left."""

    def __init__(self, path: Path) -> None:
        self.path, self.temporary = path, path / "tmp"
        self.temporary.mkdir()
        (path / "ottla").symlink_to(nodes.ottla_binary().resolve())
        self.environment = {"PATH": f"{path}:{os.environ['PATH']}", "TMPDIR": str(self.temporary)}

    def shell(self, script: str, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ["sh", "-c", script],
            cwd=self.path,
            env={**self.environment, **variables},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=2 * PATIENCE,
            check=False,
        )

    @contextlib.contextmanager
    def started(self, *arguments: str, terminal: int | None = None) -> Iterator[subprocess.Popen[bytes]]:
        """Runs `ottla ARGUMENTS` in its own session, and kills its process group when the `with` block ends."""

        def prepare() -> None:
            # This process may have inherited a disposition that ignores the signal.
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            if terminal is None:
                os.setsid()
            else:
                os.login_tty(terminal)

        quiet = subprocess.DEVNULL
        process = subprocess.Popen(
            ["ottla", *arguments],
            cwd=self.path,
            env=self.environment,
            stdin=quiet,
            stdout=quiet,
            stderr=quiet,
            preexec_fn=prepare,  # noqa: PLW1509 (the suite has one thread)
        )
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def wait_for(self, file: str) -> None:
        assert eventually((self.path / file).exists), f"no file {file}"

    def left(self) -> list[Path]:
        return list(self.temporary.iterdir())


def the_command_has_a_broker_and_its_own_input_output_and_exit_code(job: Job) -> None:
    done = job.shell(f"echo in | ottla run -- sh -c 'cat; {TOPICS} --create --topic t; echo err >&2; exit 7'")
    # Compare only the start of stderr, because broker warnings may follow on a slow machine.
    assert (done.returncode, done.stdout, done.stderr[:4]) == (7, "in\nCreated topic t.\n", "err\n"), done
    assert job.shell("ottla run -- sh -c 'kill -KILL $$'").returncode == 128 + signal.SIGKILL
    assert job.shell("ottla run printf '[%s]' --nodes 'a b' ''").stdout == "[--nodes][a b][]"


def variables_of_the_job_reach_the_command_and_not_the_broker(job: Job) -> None:
    script = f"{TOPICS} --create --topic t && {TOPICS} --describe && echo $KAFKA_COMPRESSION_TYPE"
    variables = {"KAFKA_COMPRESSION_TYPE": "none", "KAFKA_BOOTSTRAP_SERVERS": "localhost:1", "CLUSTER_ID": "staging"}
    for count in (1, 3):
        done = job.shell(f"ottla run --nodes {count} --override num.partitions=2 -- sh -c '{script}'", **variables)
        assert re.search(rf"PartitionCount: 2\sReplicationFactor: {count}.*\nnone\n$", done.stdout, re.DOTALL), done


def spring_boot_and_quarkus_find_the_broker_and_the_registry(job: Job) -> None:
    own = {"SPRING_KAFKA_BOOTSTRAPSERVERS": "shared:9092", "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS": "other:9092"}
    done = job.shell("ottla run --schema-registry 0 -- env", **own)
    seen = dict(line.split("=", 1) for line in done.stdout.splitlines())
    for name, like in {
        "SPRING_KAFKA_BOOTSTRAP_SERVERS": "KAFKA_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_BOOTSTRAPSERVERS": "KAFKA_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_PROPERTIES_SCHEMA_REGISTRY_URL": "SCHEMA_REGISTRY_URL",
        "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_SCHEMA_REGISTRY_URL": "SCHEMA_REGISTRY_URL",
    }.items():
        assert seen.get(name) == seen[like], (name, done)
    assert seen["SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS"] == "other:9092", done
    assert re.findall(r"^ottla: (\w+)", done.stderr, re.MULTILINE) == list(own), done
    assert "REGISTRY" not in job.shell("ottla run -- env").stdout


def a_way_of_the_user_to_a_listener_of_their_own_stays(job: Job) -> None:
    run = "ottla run --override listeners=PLAINTEXT://127.0.0.1:0 -- printenv SPRING_KAFKA_BOOTSTRAP_SERVERS"
    done = job.shell(run, SPRING_KAFKA_BOOTSTRAP_SERVERS="proxy:9092")
    assert (done.stdout, "keeps your value" in done.stderr) == ("proxy:9092\n", True), done
    outer, inner = job.shell(f"ottla run -- sh -c 'echo $KAFKA_BOOTSTRAP_SERVERS; {run}'").stdout.split()
    assert outer != inner


def a_failed_command_is_followed_by_warnings_and_failed_requests(job: Job) -> None:
    fails = f"{TOPICS} --create --topic t --replication-factor 9"
    for count in (1, 2):
        done = job.shell(f"ottla run --nodes {count} --override num.partitons=3 -- sh -c '{fails}'")
        shown = r"warnings:.* WARN [^\n]*num\.partitons.*requests:.*CreateTopics failed with INVALID_REPLICATION_FACTOR"
        assert done.returncode == 1 and re.search(shown, done.stderr, re.DOTALL), done
    assert "ottla: " not in job.shell(f"ottla run -- sh -c '{fails}; true'").stderr


def the_page_stays_open_after_a_failure_until_enter_or_its_time(job: Job) -> None:
    keyboard, terminal = pty.openpty()
    script = "echo $OTTLA_ADMIN_URL > url; exit 3"
    with job.started("run", "--ui-on-failure", "--", "sh", "-c", script, terminal=terminal) as process:
        shown = b""
        while b"the web UI stays at" not in shown:
            assert select.select([keyboard], [], [], PATIENCE)[0], shown
            shown += os.read(keyboard, 4096)
        address = (job.path / "url").read_text().strip().removeprefix("http://")
        with contextlib.closing(HTTPConnection(address, timeout=PATIENCE)) as connection:
            connection.request("GET", "/")
            assert connection.getresponse().status == HTTPStatus.OK
        os.write(keyboard, b"\n")
        assert process.wait(PATIENCE) == 3
    os.close(keyboard)
    os.close(terminal)
    done = job.shell("ottla run -- false", OTTLA_UI_ON_FAILURE="0s")
    assert (done.returncode, "the web UI stays at" in done.stderr) == (1, True), done
    assert job.shell("ottla run --ui-on-failure=1h -- true").returncode == 0


def what_goes_wrong_is_said_and_has_an_exit_code_of_its_own(job: Job) -> None:
    (job.path / "text").touch()
    for arguments, code, said in [
        ("--override num.partitions=zero -- touch ran", 125, "did not start: Invalid value zero"),
        ("--nodes 3 --override num.partitions=zero -- touch ran", 125, "did not start: Invalid value zero"),
        ("--log missing/log -- touch ran", 125, "--log missing/log cannot be written"),
        ("-- ./text", 126, "./text cannot be run"),
        ("-- no-such-command", 127, "no-such-command cannot be run"),
        ("--override num.partitons=3 -- true", 0, "did you mean num.partitions?"),
        ("--nodes 0 -- touch ran", 2, "1..=9"),
        ("--ui-on-failure=soon -- touch ran", 125, "a time such as 30s or 5m"),
    ]:
        done = job.shell(f"ottla run {arguments}")
        assert (done.returncode, said in done.stderr, (job.path / "ran").exists()) == (code, True, False), done


def share_groups_work_with_fewer_than_three_nodes(job: Job) -> None:
    server = '--bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"'
    (job.path / "queue").write_text(
        f"echo work | ottla kafka-console-producer {server} --topic t\n"
        f"ottla kafka-configs {server} --alter --group g --add-config share.auto.offset.reset=earliest\n"
        f"ottla kafka-console-share-consumer {server} --topic t --group g --max-messages 1 --timeout-ms {PATIENCE}000\n"
    )
    done = job.shell("ottla run --nodes 2 -- sh -e queue")
    assert done.stdout.endswith("\nwork\n"), done


def a_cluster_stays_in_a_directory_whose_name_is_not_ascii(job: Job) -> None:
    assert job.shell('mkdir -p above/ü && TMPDIR="$PWD/above/ü" ottla run --nodes 2 -- true').returncode == 0
    assert len(list((job.path / "above").rglob("*"))) == 1


def a_cluster_runs_in_a_directory_too_long_for_the_path_of_a_socket(job: Job) -> None:
    deep = "d" * 200
    done = job.shell(f'mkdir {deep} && TMPDIR="$PWD/{deep}" ottla run --nodes 2 -- ottla cluster status')
    assert (done.returncode, done.stdout.count(" serving ")) == (0, 2), done


def the_log_is_kept_on_request(job: Job) -> None:
    for count in (1, 3):
        assert job.shell(f"ottla run --nodes {count} --log log -- true").returncode == 0
        assert (job.path / "log").read_text().count("Kafka Server started") == count
    assert job.shell("ottla run --nodes 2 --log log -- ottla cluster stop").returncode == 0
    assert (job.path / "log").read_text().count("Kafka Server started") == 2


def a_signal_is_passed_on_and_the_broker_serves_until_the_command_has_ended(job: Job) -> None:
    for number in (signal.SIGTERM, signal.SIGINT):
        (job.path / "address").unlink(missing_ok=True)
        script = f"trap '{TOPICS} --list && exit 9' TERM INT; {WAITS}"
        with job.started("run", "--", "sh", "-c", script) as process:
            job.wait_for("address")
            process.send_signal(number)
            assert process.wait(PATIENCE) == 9, number


def ctrl_c_reaches_the_command_and_not_the_broker(job: Job) -> None:
    keyboard, terminal = pty.openpty()
    script = f"trap '{TOPICS} --list && exit 9' INT; {WAITS}"
    with job.started("run", "--", "sh", "-c", script, terminal=terminal) as process:
        job.wait_for("address")
        os.write(keyboard, b"\x03")
        assert process.wait(PATIENCE) == 9
    os.close(keyboard)
    os.close(terminal)


def brokers_end_when_the_job_is_killed(job: Job) -> None:
    for count in ("1", "3"):
        (job.path / "address").unlink(missing_ok=True)
        with job.started("run", "--nodes", count, "--", "sh", "-c", WAITS):
            job.wait_for("address")
            assert job.left()
        assert eventually(lambda: not job.left()), job.left()


def the_command_controls_its_cluster(job: Job) -> None:
    steps = ["kill 2", "pause 3", "status", "resume 3", "restart 2", "status"]
    done = job.shell(f"ottla run --nodes 3 -- sh -ec '{'; '.join(f'ottla cluster {step}' for step in steps)}'")
    states = re.findall(r"^\d +(\w+) +localhost:\d+ +[-\d]+ +/\S+/node-\d/log$", done.stdout, re.MULTILINE)
    assert (done.returncode, states) == (0, ["serving", "down", "paused", *["serving"] * 3]), done


def the_port_of_a_killed_node_stays_reserved_and_refuses_connections(job: Job) -> None:
    with job.started("cluster", "--nodes", "1", "--dir", "data", "--ready-file", "ready"):
        job.wait_for("ready")
        address = ("127.0.0.1", int((job.path / "ready").read_text().rpartition(":")[2]))
        assert job.shell("ottla cluster kill 1 --dir data").returncode == 0
        with socket.socket() as client, socket.socket() as rival:
            assert client.connect_ex(address) == errno.ECONNREFUSED
            with contextlib.suppress(OSError):
                rival.bind(address)
            assert rival.getsockname() != address
        assert job.shell("ottla cluster restart 1 --dir data && ottla cluster stop --dir data").returncode == 0


def stop_returns_when_the_cluster_has_stopped_and_keeps_its_data(job: Job) -> None:
    with job.started("cluster", "--dir", "data", "--ready-file", "ready") as process:
        job.wait_for("ready")
        done = job.shell("ottla cluster pause 1 --dir data && ottla cluster stop", OTTLA_CLUSTER_DIR="data")
        assert (done.returncode, done.stdout) == (0, "node 1 is held\nthe cluster has stopped\n"), done
        assert len(list(job.path.glob("data/node-*/data/.kafka_cleanshutdown"))) == 3
        assert process.wait(PATIENCE) == 0
    for action in ("status", "stop"):
        done = job.shell(f"ottla cluster {action} --dir data")
        assert done.returncode == 1 and "no cluster is running in data" in done.stderr, done


def a_second_ephemeral_cluster_with_the_same_id_leaves_the_first_alone(job: Job) -> None:
    arguments = ["cluster", "--nodes", "1", "--ephemeral", "--ephemeral-id", "the-same-id"]
    with job.started(*arguments, "--ready-file", "ready"):
        job.wait_for("ready")
        assert "already" in job.shell(f"ottla {' '.join(arguments)}").stderr
        assert job.shell("ottla cluster stop --dir $TMPDIR/ottla-the-same-id").returncode == 0


def a_second_ephemeral_node_with_the_same_id_leaves_the_first_alone(job: Job) -> None:
    arguments = ["--port", "0", "--ephemeral", "--ephemeral-id", "the-same-id"]
    with job.started(*arguments, "--ready-file", "ready") as first:
        job.wait_for("ready")
        assert "Failed to acquire lock" in job.shell(f"ottla {' '.join(arguments)}").stderr
        assert (job.temporary / "ottla-the-same-id" / "meta.properties").exists()
        first.terminate()
        assert first.wait(PATIENCE) == 0


def temporary_data_is_private_and_a_configured_directory_follows_the_umask(job: Job) -> None:
    for count in (1, 3):
        done = job.shell(f"umask 022; ottla run --nodes {count} -- sh -c 'ls -ld $TMPDIR/ottla-*'")
        assert {line[:10] for line in done.stdout.splitlines()} == {"drwx------"}, done
    for arguments, directory, permissions in (
        ("--port 0", job.temporary / "ottla-logs", 0o700),
        ("cluster --nodes 1 --port 0", job.temporary / "ottla-cluster", 0o700),
        ("--port 0 --override log.dirs=data", job.path / "data", 0o755),
    ):
        waits = "until [ -e ready ]; do sleep 0.05; echo || exit; done"
        done = job.shell(f"umask 022; rm -f ready; {waits} | ottla {arguments} --stop-with-stdin --ready-file ready")
        assert (done.returncode, directory.stat().st_mode & 0o777) == (0, permissions), done
        shutil.rmtree(directory)


def the_doctor_prints_no_password_of_a_rejected_address(job: Job) -> None:
    (job.path / "client.properties").write_text("bootstrap.servers=SASL_SSL://u:hunter2@localhost:1\n")
    done = job.shell("ottla doctor --command-config client.properties")
    assert "[hidden]@localhost:1" in done.stderr and "hunter2" not in done.stdout + done.stderr, done


def the_version_names_the_commit_as_the_metrics_do(job: Job) -> None:
    port = nodes.free_ports(1)[0]
    scrape = f"import http.client as h; c = h.HTTPConnection('127.0.0.1', {port}); c.request('GET', '/metrics'); "
    scrape += "print(c.getresponse().read().decode())"
    done = job.shell(f'ottla --version; ottla run --admin-listener {port} -- python3 -c "{scrape}"')
    found = re.match(r"ottla (\S+) \(([0-9a-f]{12}|unknown)\)\n", done.stdout)
    assert found, done
    assert f'\nottla_build_info{{commit="{found[2]}",version="{found[1]}"}} 1' in done.stdout, done
    assert found[2] != "unknown" or not (cache.ROOT / ".git").exists()


def a_port_in_listeners_is_taken_unless_it_is_the_default(job: Job) -> None:
    chosen = nodes.free_ports(1)[0]
    for port in (chosen, 9092):
        done = job.shell(
            f"ottla run --override listeners=PLAINTEXT://127.0.0.1:{port} -- printenv KAFKA_BOOTSTRAP_SERVERS"
        )
        assert done.returncode == 0 and done.stdout.endswith(f":{port}\n") == (port == chosen), done


def seeded_records_that_will_expire_are_announced_also_after_a_success(job: Job) -> None:
    seed = "topics: [{name: old, records: [{value: x, timestamp: 2020-01-01T00:00:00Z}]}]"
    (job.path / "seed.yaml").write_text(seed)
    for count in (1, 3):
        done = job.shell(f"ottla run --nodes {count} --seed seed.yaml -- true")
        assert done.returncode == 0 and done.stderr.count("Seeded records will be deleted from topic old") == 1, done


def dropped_writes_get_one_warning_and_a_count(job: Job) -> None:
    producer = 'ottla kafka-console-producer --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic users'
    command = f"for _ in 1 2 3; do echo no key | {producer} --request-required-acks 0; done"
    # The writes get no response, so only the log shows when the broker has seen them.
    wait = (
        f"for _ in $(seq {PATIENCE * 20}); do [ $(grep -c DEBUG.*INVALID_RECORD log) = 3 ] && break; sleep 0.05; done"
    )
    done = job.shell(f"ottla run --log log --topic users:1:1:compact -- sh -c '{command}; {wait}'")
    log = (job.path / "log").read_text()
    assert len(re.findall(r"WARN Produce failed .*without key.*The records were dropped", log)) == 1, (done, log)
    assert re.search(r"This happened 2 more times .*without key", log), log


def chaos_prints_its_seed_first_and_its_report_last(job: Job) -> None:
    done = job.shell(f"ottla run --chaos=7 --topic t -- sh -c 'echo started >&2; {PRODUCES}'")
    assert done.returncode == 0 and done.stderr.startswith("ottla: chaos with seed 7\nstarted\n"), done
    assert re.search(r"Chaos with seed 7 injected [1-9]", done.stderr) and "to repeat this" not in done.stderr, done
    done = job.shell("ottla run --chaos -- true")
    assert done.returncode == 0 and "ottla: warning: " in done.stderr and "cannot get" not in done.stderr, done


def injected_failures_are_printed_once(job: Job) -> None:
    options = "--chaos=7 --chaos-only error --topic t --ui-on-failure=0s"
    done = job.shell(f"ottla run {options} -- sh -c '{PRODUCES} 2>/dev/null; exit 3'")
    before, *reports = re.split(r"Chaos with seed 7 injected [1-9]", done.stderr)
    assert (done.returncode, len(reports)) == (3, 1) and "the web UI stays" in reports[0], done
    assert not re.search(r"\(chaos\)|\(fault |WARN Chaos", before), done


def repeat_stops_at_the_first_failure_and_prints_a_command_that_repeats_it(job: Job) -> None:
    # Creating the topic would fail on a reused broker.
    script = f'{TOPICS} --create --topic t >&2; printf "[%s]" $OTTLA_CHAOS $OTTLA_CHAOS_ONLY "$@"; echo'
    command = ["sh", "-ec", f"{script}; [ $OTTLA_CHAOS != 8 ]", "sh", "it's $a", "", "--", "--chaos", "1"]
    options = f"--repeat 5 --chaos-only=evict --log log --port {nodes.free_ports(1)[0]}"
    done = job.shell(f"ottla run {options} {shlex.join(command)}", OTTLA_CHAOS="7")
    first, second = (f"[{seed}][evict][it's $a][][--][--chaos][1]\n" for seed in (7, 8))
    assert (done.returncode, done.stdout) == (1, first + second), done
    assert "failed at seed 8, after 1 of 5 had passed" in done.stderr, done
    assert re.findall(r"pass --chaos=(\d+)", (job.path / "log").read_text()) == ["8"]
    line = done.stderr.splitlines()[-1]
    assert "--repeat" not in line and "--log log" in line, line
    again = job.shell(line)
    assert (again.returncode, again.stdout, again.stderr.splitlines()[-1]) == (1, second, line), again


def repeat_counts_faults_and_wraps_around_after_the_highest_seed(job: Job) -> None:
    script = f"[ $OTTLA_CHAOS != 1 ] || {PRODUCES}"
    done = job.shell(f"ottla run --chaos=4294967295 --repeat 2 --topic t -- sh -c '{script}'")
    closing = r"seed 1 passed with (\d+ faults?)\nottla: 2 seeds \(4294967295 to 1\) passed with \1; warning: 1 of"
    assert done.returncode == 0 and re.search(closing, done.stderr), done


def a_signal_or_a_diagnosis_stops_repeat(job: Job) -> None:
    script = f"trap 'exit 0' TERM; echo $OTTLA_CHAOS >> seeds; {WAITS}"
    with job.started("run", "--chaos=7", "--repeat=3", "--", "sh", "-c", script) as process:
        job.wait_for("address")
        process.terminate()
        assert (process.wait(PATIENCE), (job.path / "seeds").read_text()) == (128 + signal.SIGTERM, "7\n")
    options = "--chaos=7 --chaos-only evict --repeat 3 --topic t --fail-on unsafe-producer"
    done = job.shell(f"ottla run {options} -- sh -c '{PRODUCES} --request-required-acks 1'")
    assert done.returncode == 124 and "--chaos=7" in done.stderr.splitlines()[-1], done


def an_interrupted_run_prints_its_report_even_if_the_command_continues(job: Job) -> None:
    for number, trap in ((signal.SIGTERM, "-"), (signal.SIGTERM, '""'), (signal.SIGINT, '""')):
        (job.path / "address").unlink(missing_ok=True)
        fails = f"{TOPICS} --create --topic u --replication-factor 9"
        script = f"trap {trap} TERM INT; trap 'exit 9' USR1; echo $$ > pid; {PRODUCES}; {fails}; {WAITS}"
        keyboard, terminal = pty.openpty()
        with job.started("run", "--chaos=7", "--topic=t", "--", "sh", "-c", script, terminal=terminal) as process:
            job.wait_for("address")
            process.send_signal(number)
            shown = read_until(keyboard, b"Chaos with seed 7 injected")
            assert b"CreateTopics failed with" in shown and b"what happened to the records" in shown, shown
            if trap != "-":
                assert b"is still running after the signal" in shown, shown
                os.kill(int((job.path / "pid").read_text()), signal.SIGUSR1)
            assert process.wait(PATIENCE) == (128 + number if trap == "-" else 9)
        os.close(keyboard)
        os.close(terminal)


def the_chaos_report_needs_only_one_running_node(job: Job) -> None:
    done = job.shell("ottla run --chaos --nodes 3 -- ottla cluster kill 1")
    assert done.returncode == 0 and "missing from this report" in done.stderr, done
    done = job.shell("ottla run --chaos --nodes 2 -- ottla cluster stop")
    assert done.returncode == 0 and "cannot get the chaos report" in done.stderr, done


def a_signal_ends_the_wait_for_the_report_of_paused_nodes(job: Job) -> None:
    script = "ottla cluster pause 1 && ottla cluster pause 2 && kill $PPID"
    done = job.shell(f"ottla run --repeat 2 --nodes 2 -- sh -c '{script}'")
    assert done.returncode == 128 + signal.SIGTERM and "interrupted before a node responded" in done.stderr, done


def an_interrupted_run_says_that_a_paused_node_leaves_its_report_incomplete(job: Job) -> None:
    keyboard, terminal = pty.openpty()
    script = "trap '' TERM; ottla cluster pause 1 && kill $PPID; read line; ottla cluster resume 1"
    with job.started("run", "--chaos", "--nodes=2", "--", "sh", "-c", script, terminal=terminal) as process:
        assert b"is still running after the signal" in read_until(keyboard, b"the report is incomplete")
        os.write(keyboard, b"\n")
        process.wait(PATIENCE)
    os.close(keyboard)
    os.close(terminal)


def read_until(keyboard: int, text: bytes) -> bytes:
    shown = b""
    while text not in shown:
        assert select.select([keyboard], [], [], PATIENCE)[0], shown
        shown += os.read(keyboard, 4096)
    return shown


def all_nodes_share_a_random_seed_also_after_a_restart(job: Job) -> None:
    with job.started("cluster", "--chaos", "--dir", "data", "--ready-file", "ready"):
        job.wait_for("ready")
        assert job.shell("ottla cluster restart 2 && ottla cluster stop", OTTLA_CLUSTER_DIR="data").returncode == 0
    seeds = re.findall(r"pass --chaos=(\d+)", "".join(log.read_text() for log in job.path.glob("data/node-*/log")))
    assert (len(seeds), len(set(seeds))) == (4, 1), seeds


def invalid_chaos_options_are_explained(job: Job) -> None:
    for line, code, said in [
        ("ottla run --chaos 7 -- true", 2, "write --chaos=7"),
        ("ottla cluster --chaos 7", 2, "write --chaos=7"),
        ("ottla --chaos 7", 2, "write --chaos=7"),
        ("ottla run --chaos=0 -- true", 2, "from 1 to 4294967295"),
        ("ottla run --repeat 0 -- true", 2, "--repeat"),
        ("OTTLA_CHAOS=maybe ottla run -- true", 125, 'OTTLA_CHAOS is "maybe"'),
        ("ottla run --chaos-only flood -- true", 125, "lost-response"),
        ("ottla run --chaos-only leader -- true", 125, "--nodes 3"),
        ("ottla cluster --nodes 1 --chaos-only leader", 1, "--nodes 3"),
    ]:
        done = job.shell(line)
        assert (done.returncode, said in done.stderr) == (code, True), done


def strict_mode_is_suggested_once_and_only_to_a_client_that_fails_on_kafka(job: Job) -> None:
    for options, client_id, code, notices in [
        ("--fail-on all", "kafkajs", 0, 1),
        ("--nodes 3", "kafkajs", 3, 1),
        ("--repeat 2 --chaos-only evict", "kafkajs", 0, 1),
        ("--strict", "kafkajs", 0, 0),
        ("--as-version 2.8", "kafkajs", 0, 0),
        ("", "shop", 0, 0),
    ]:
        script = f"{PRODUCES} --command-property client.id={client_id} && exit {code}"
        done = job.shell(f"ottla run {options} -- sh -c '{script}'", OTTLA_LOG="warn")
        assert (done.returncode, done.stderr.count("Use --strict")) == (code, notices), done


def a_strict_cluster_has_kafkas_rebalance_delay_unless_it_is_set(job: Job) -> None:
    key = "group.initial.rebalance.delay.ms"
    script = 'ottla kafka-configs --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --describe --all --broker 1'
    for options, wanted in [("", 0), ("--strict", 3000), (f"--strict --override {key}=0", 0)]:
        done = job.shell(f"ottla run --nodes 2 {options} -- sh -c '{script}'")
        assert f" {key}={wanted} " in done.stdout, done


def main() -> int:
    report = summary.Report("run")
    for case in (
        the_command_has_a_broker_and_its_own_input_output_and_exit_code,
        variables_of_the_job_reach_the_command_and_not_the_broker,
        spring_boot_and_quarkus_find_the_broker_and_the_registry,
        a_way_of_the_user_to_a_listener_of_their_own_stays,
        a_failed_command_is_followed_by_warnings_and_failed_requests,
        the_page_stays_open_after_a_failure_until_enter_or_its_time,
        what_goes_wrong_is_said_and_has_an_exit_code_of_its_own,
        share_groups_work_with_fewer_than_three_nodes,
        a_cluster_stays_in_a_directory_whose_name_is_not_ascii,
        a_cluster_runs_in_a_directory_too_long_for_the_path_of_a_socket,
        the_log_is_kept_on_request,
        a_signal_is_passed_on_and_the_broker_serves_until_the_command_has_ended,
        ctrl_c_reaches_the_command_and_not_the_broker,
        brokers_end_when_the_job_is_killed,
        the_command_controls_its_cluster,
        the_port_of_a_killed_node_stays_reserved_and_refuses_connections,
        stop_returns_when_the_cluster_has_stopped_and_keeps_its_data,
        a_second_ephemeral_cluster_with_the_same_id_leaves_the_first_alone,
        a_second_ephemeral_node_with_the_same_id_leaves_the_first_alone,
        temporary_data_is_private_and_a_configured_directory_follows_the_umask,
        the_doctor_prints_no_password_of_a_rejected_address,
        the_version_names_the_commit_as_the_metrics_do,
        a_port_in_listeners_is_taken_unless_it_is_the_default,
        seeded_records_that_will_expire_are_announced_also_after_a_success,
        dropped_writes_get_one_warning_and_a_count,
        chaos_prints_its_seed_first_and_its_report_last,
        injected_failures_are_printed_once,
        repeat_stops_at_the_first_failure_and_prints_a_command_that_repeats_it,
        repeat_counts_faults_and_wraps_around_after_the_highest_seed,
        a_signal_or_a_diagnosis_stops_repeat,
        an_interrupted_run_prints_its_report_even_if_the_command_continues,
        the_chaos_report_needs_only_one_running_node,
        a_signal_ends_the_wait_for_the_report_of_paused_nodes,
        an_interrupted_run_says_that_a_paused_node_leaves_its_report_incomplete,
        all_nodes_share_a_random_seed_also_after_a_restart,
        invalid_chaos_options_are_explained,
        strict_mode_is_suggested_once_and_only_to_a_client_that_fails_on_kafka,
        a_strict_cluster_has_kafkas_rebalance_delay_unless_it_is_set,
    ):
        with tempfile.TemporaryDirectory(prefix="ottla-run-") as path:
            job = Job(Path(path))
            try:
                case(job)
                report.check(case.__name__, not job.left(), f"it has left {job.left()}")
            except (AssertionError, OSError, subprocess.SubprocessError):
                report.check(case.__name__, False, traceback.format_exc())
    return report.close()
