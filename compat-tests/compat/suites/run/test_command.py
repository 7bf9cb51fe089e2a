"""The command's variables, signals and exit code, and what `ottla` prints."""

import contextlib
import os
import pty
import re
import select
import signal
from http import HTTPStatus
from http.client import HTTPConnection

from compat import cache, nodes
from compat.scripts import PATIENCE
from compat.waiting import eventually

from .stage import TOPICS, WAITS, Job


def test_the_command_has_a_broker_and_its_own_input_output_and_exit_code(job: Job) -> None:
    done = job.shell(f"echo in | ottla run -- sh -c 'cat; {TOPICS} --create --topic t; echo err >&2; exit 7'")
    # Compare only the start of stderr, because broker warnings may follow on a slow machine.
    assert (done.returncode, done.stdout, done.stderr[:4]) == (7, "in\nCreated topic t.\n", "err\n"), done
    assert job.shell("ottla run -- sh -c 'kill -KILL $$'").returncode == 128 + signal.SIGKILL
    assert job.shell("ottla run printf '[%s]' --nodes 'a b' ''").stdout == "[--nodes][a b][]"


def test_variables_of_the_job_reach_the_command_and_not_the_broker(job: Job) -> None:
    script = f"{TOPICS} --create --topic t && {TOPICS} --describe && echo $KAFKA_COMPRESSION_TYPE"
    variables = {"KAFKA_COMPRESSION_TYPE": "none", "KAFKA_BOOTSTRAP_SERVERS": "localhost:1", "CLUSTER_ID": "staging"}
    for count in (1, 3):
        done = job.shell(f"ottla run --nodes {count} --override num.partitions=2 -- sh -c '{script}'", **variables)
        assert re.search(rf"PartitionCount: 2\sReplicationFactor: {count}.*\nnone\n$", done.stdout, re.DOTALL), done


def test_spring_boot_and_quarkus_find_the_broker_and_the_registry(job: Job) -> None:
    own = {"SPRING_KAFKA_BOOTSTRAPSERVERS": "shared:9092", "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS": "other:9092"}
    done = job.shell("ottla run --schema-registry 0 -- env", **own)
    seen = dict(line.split("=", 1) for line in done.stdout.splitlines())
    for name, like in {
        "SPRING_KAFKA_BOOTSTRAP_SERVERS": "KAFKA_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_BOOTSTRAPSERVERS": "KAFKA_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS": "KAFKA_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_PROPERTIES_SCHEMA_REGISTRY_URL": "SCHEMA_REGISTRY_URL",
        "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_SCHEMA_REGISTRY_URL": "SCHEMA_REGISTRY_URL",
    }.items():
        assert seen.get(name) == seen[like], (name, done)
    assert sorted(re.findall(r"^ottla: (\w+)", done.stderr, re.MULTILINE)) == list(own), done
    assert "REGISTRY" not in job.shell("ottla run -- env").stdout


def test_no_inherited_address_reaches_the_command_unless_env_sets_it(job: Job) -> None:
    shared = {
        "SPRING_KAFKA_BOOTSTRAP_SERVERS": "shared:9092",
        "SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS": "shared",
        "MP_MESSAGING_OUTGOING_ORDERS_BOOTSTRAP_SERVERS": "shared:9092",
        "KAFKA_HOST": "shared",
        "KAFKA_BROKER_HOSTS": "shared:9092",
        "KAFKA_ADDR": "shared:9092",
        "SCHEMA_REGISTRY_URL": "http://shared",
        "KAFKA_SCHEMA_REGISTRY_URL": "http://shared",
        "OTTLA_ADMIN_URL": "http://shared",
        "SPRING_APPLICATION_JSON": '{"spring": {"kafka.bootstrap-servers": "shared:9092"}}',
        "JAVA_TOOL_OPTIONS": "-Dkafka.bootstrap.servers=shared:9092",
    }
    port, registry = nodes.free_ports(2)
    for options in ("", f"--port {port} --schema-registry {registry}", "--override listeners=PLAINTEXT://127.0.0.1:0"):
        done = job.shell(f"ottla run {options} -- env", **shared)
        seen = dict(line.split("=", 1) for line in done.stdout.splitlines())
        assert done.returncode == 0 and not [name for name in shared if "shared" in seen.get(name, "")], done
    assert job.shell("ottla run -- env KAFKA_BROKERS=proxy:9092 printenv KAFKA_BROKERS").stdout == "proxy:9092\n"


def test_a_failed_command_is_followed_by_warnings_and_failed_requests(job: Job) -> None:
    fails = f"{TOPICS} --create --topic t --replication-factor 9"
    for count in (1, 2):
        done = job.shell(f"ottla run --nodes {count} --override num.partitons=3 -- sh -c '{fails}'")
        shown = r"warnings:.* WARN [^\n]*num\.partitons.*requests:.*CreateTopics failed with INVALID_REPLICATION_FACTOR"
        assert done.returncode == 1 and re.search(shown, done.stderr, re.DOTALL), done
    assert "ottla: " not in job.shell(f"ottla run -- sh -c '{fails}; true'").stderr


def test_the_page_stays_open_after_a_failure_until_enter_or_its_time(job: Job) -> None:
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


def test_what_goes_wrong_is_said_and_has_an_exit_code_of_its_own(job: Job) -> None:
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


def test_the_log_is_kept_on_request(job: Job) -> None:
    for count in (1, 3):
        assert job.shell(f"ottla run --nodes {count} --log log -- true").returncode == 0
        assert (job.path / "log").read_text().count("Kafka Server started") == count
    assert job.shell("ottla run --nodes 2 --log log -- ottla cluster stop").returncode == 0
    assert (job.path / "log").read_text().count("Kafka Server started") == 2


def test_a_signal_is_passed_on_and_the_broker_serves_until_the_command_has_ended(job: Job) -> None:
    for number in (signal.SIGTERM, signal.SIGINT):
        (job.path / "address").unlink(missing_ok=True)
        script = f"trap '{TOPICS} --list && exit 9' TERM INT; {WAITS}"
        with job.started("run", "--", "sh", "-c", script) as process:
            job.wait_for("address")
            process.send_signal(number)
            assert process.wait(PATIENCE) == 9, number


def test_ctrl_c_reaches_the_command_and_not_the_broker(job: Job) -> None:
    keyboard, terminal = pty.openpty()
    script = f"trap '{TOPICS} --list && exit 9' INT; {WAITS}"
    with job.started("run", "--", "sh", "-c", script, terminal=terminal) as process:
        job.wait_for("address")
        os.write(keyboard, b"\x03")
        assert process.wait(PATIENCE) == 9
    os.close(keyboard)
    os.close(terminal)


def test_brokers_end_when_the_job_is_killed(job: Job) -> None:
    for count in ("1", "3"):
        (job.path / "address").unlink(missing_ok=True)
        with job.started("run", "--nodes", count, "--", "sh", "-c", WAITS):
            job.wait_for("address")
            assert job.left()
        assert eventually(lambda: not job.left()), job.left()


def test_the_doctor_prints_no_password_of_a_rejected_address(job: Job) -> None:
    (job.path / "client.properties").write_text("bootstrap.servers=SASL_SSL://u:hunter2@localhost:1\n")
    done = job.shell("ottla doctor --command-config client.properties")
    assert "[hidden]@localhost:1" in done.stderr and "hunter2" not in done.stdout + done.stderr, done


def test_the_version_names_the_commit_as_the_metrics_do(job: Job) -> None:
    port = nodes.free_ports(1)[0]
    scrape = f"import http.client as h; c = h.HTTPConnection('127.0.0.1', {port}); c.request('GET', '/metrics'); "
    scrape += "print(c.getresponse().read().decode())"
    done = job.shell(f'ottla --version; ottla run --admin-listener {port} -- python3 -c "{scrape}"')
    found = re.match(r"ottla (\S+) \(([0-9a-f]{12}|unknown)\)\n", done.stdout)
    assert found, done
    assert f'\nottla_build_info{{commit="{found[2]}",version="{found[1]}"}} 1' in done.stdout, done
    assert found[2] != "unknown" or not (cache.ROOT / ".git").exists()


def test_a_port_in_listeners_is_taken_unless_it_is_the_default(job: Job) -> None:
    chosen = nodes.free_ports(1)[0]
    for port in (chosen, 9092):
        done = job.shell(
            f"ottla run --override listeners=PLAINTEXT://127.0.0.1:{port} -- printenv KAFKA_BOOTSTRAP_SERVERS"
        )
        assert done.returncode == 0 and done.stdout.endswith(f":{port}\n") == (port == chosen), done


def test_seeded_records_with_a_fixed_date_do_not_expire(job: Job) -> None:
    seed = "topics: [{name: old, records: [{value: x, timestamp: 2020-01-01T00:00:00Z}]}]"
    (job.path / "seed.yaml").write_text(seed)
    for count in (1, 3):
        done = job.shell(f"ottla run --nodes {count} --seed seed.yaml -- sh -c '{TOPICS} --describe --topic old'")
        assert done.returncode == 0 and "retention.ms=-1" in done.stdout, done


def test_dropped_writes_get_one_warning_and_a_count(job: Job) -> None:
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
