"""What users of apache/kafka and confluentinc/cp-kafka rely on, case by case."""

import json
import tempfile
import urllib.request
from collections.abc import Callable, Sequence
from pathlib import Path

from .. import cache, nodes, shipped
from . import engine, usage
from .engine import IMAGE, Container, podman

CASES: list[Callable[[], None]] = []
APACHE, CONFLUENT = "/etc/kafka/docker/run", "/etc/confluent/docker/run"
STARTED = "Kafka Server started"
ALONE = ["KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
         "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0"]
KRAFT = [*ALONE, "KAFKA_NODE_ID=1", "KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093",
         "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093"]
ZOOKEEPER = [*ALONE, "KAFKA_BROKER_ID=1", "KAFKA_ZOOKEEPER_CONNECT=localhost:2181"]
TOPICS = "kafka-topics --bootstrap-server localhost:9092"


def case(function: Callable[[], None]) -> Callable[[], None]:
    CASES.append(function)
    return function


def create(*command: str, env: Sequence[str] = (), options: Sequence[str] = ()) -> Container:
    """A network takes most of the engine's time, so only those have one that publish a port."""
    network = [] if "-p" in options else ["--network=none"]
    return Container(podman("run", "--detach", *network, *(f"--env={pair}" for pair in env), *options, IMAGE, *command))


def start(*command: str, env: Sequence[str] = (), options: Sequence[str] = ()) -> Container:
    container = create(*command, env=env, options=options)
    container.wait_for_line(STARTED)
    return container


def expect_refusal(container: Container, sentence: str) -> None:
    assert podman("wait", container.name) == "1"
    assert sentence in container.log(), sentence


def properties(container: Container, path: str = "/opt/kafka/config/server.properties") -> dict[str, str]:
    return dict(line.split("=", 1) for line in container.shell(f"grep ^[a-z] {path}").splitlines())


def mounted(target: str, files: dict[str, str]) -> list[str]:
    directory = Path(tempfile.mkdtemp(dir=Path.cwd()))
    directory.chmod(0o755)
    for name, text in files.items():
        (directory / name).write_text(text)
    return ["-v", f"{directory}:{target}:ro"]


@case
def a_second_build_has_the_same_bytes() -> None:
    engine.build_image(Path("again.tar"))
    assert Path("again.tar").read_bytes() == Path(engine.ARCHIVE).read_bytes()


@case
def a_binary_that_cannot_run_in_the_image_is_refused() -> None:
    Path("needy").write_bytes(Path("/bin/ls").read_bytes().replace(b"libc.so.6", b"libq.so.6"))
    for binary, reason in (("needy", "needs libq.so.6"), ("/dev/null", "is not a Linux program")):
        done = engine.attempt(cache.ROOT / "scripts" / "image", "--binary", binary, "--output", "refused.tar")
        assert done.returncode == 1 and reason in done.stdout, done.stdout


@case
def without_settings_it_serves_on_9092_and_logs_what_others_wait_for() -> None:
    node = start(options=["-p", "9092:9092"])
    usage.write_and_read("localhost:9092")
    usage.write_and_read("localhost:9092", node)
    lines = ["===> User", "uid=1000(appuser)", "===> Setting default values", "===> Configuring ...", "===> Launching ... ",
             "===> Using provided cluster id 5L6g3nShT-eMCtK--X86sw ...", "Transitioning from RECOVERY to RUNNING", STARTED]
    log = podman("logs", node.name)
    assert sorted(lines, key=log.index) == lines
    assert node.shell("id -un; hostname -i").split() == ["appuser", node.inspect(".NetworkSettings.IPAddress")]
    declared = podman("image", "inspect", "--format", "{{.Config.ExposedPorts}} {{.Config.Volumes}}", IMAGE)
    assert declared == "map[9092/tcp:{}] map[/etc/kafka/secrets:{} /mnt/shared/config:{} /var/lib/kafka/data:{}]", declared


@case
def kafkas_console_tools_pass_a_file_of_records() -> None:
    start(options=["-p", "9092:9092"])
    shipped.pass_file_of_records("localhost:9092")


@case
def it_has_the_notices_of_the_binary_and_of_debians_packages() -> None:
    shell = create("sleep", "1000").shell
    assert not (missing := shipped.missing_phrases(shell(f"cat /{shipped.IN_IMAGE}"))), missing
    sources = shell("sed -n 's/^Package: //p' /usr/share/doc/SOURCES").split()
    assert {"bash", "busybox-static", "ca-certificates", "curl", "libc6", "libcurl4"} <= {name.removesuffix("t64") for name in sources}, sources
    shell(f"for name in {' '.join(sources)}; do test -s /usr/share/doc/$name/copyright; done; test -s /usr/share/common-licenses/GPL-3")


@case
def every_tool_has_its_four_names_and_every_link_of_busybox_is_a_command() -> None:
    shell = create("sleep", "1000").shell
    tools = {name + ending for name in [*shell("ottla tools").split(), "kafka-run-class"] for ending in ("", ".sh")}
    for folder in ("/opt/kafka/bin", "/usr/bin"):
        found = set(shell(f"cd {folder}; ls -L kafka-*").split())
        assert found == tools, f"TOOLS in scripts/image and `ottla tools` differ in {found ^ tools}"
    linked = set(shell('cd /bin; for name in *; do if [ "$name" -ef busybox ]; then echo "$name"; fi; done').split())
    assert {"vi", "less", "ping"} < linked <= (known := set(shell("busybox --list").split())), linked - known


@case
def the_node_is_the_child_of_an_init_and_stops_cleanly() -> None:
    for command in (APACHE, CONFLUENT):
        node = start(command, env=KRAFT)
        assert node.shell("readlink /proc/1/exe /proc/$(pgrep -P 1)/exe").split() == ["/usr/bin/tini", "/usr/bin/ottla"]
        assert node.stop() == 0
        assert "shut down completed" in node.log()


@case
def variables_become_keys_and_their_values_stay_text() -> None:
    text = "$(exit 1) `id` 'a' \"b\" * %s & é=1"
    env = [*KRAFT, "KAFKA_A_B__C___D=1", "KAFKA_X-Y_Z.W=2", "KAFKA_KAFKA_X=3", f"KAFKA_BROKER_RACK={text}", "KAFKA_HEAP_OPTS=-Xmx1G",
           "KAFKA_NUM_PARTITIONS=2"]
    for command, path in ((APACHE, "/opt/kafka/config/server.properties"), (CONFLUENT, "/etc/kafka/kafka.properties")):
        node = start(command, "KAFKA_NUM_PARTITIONS=7", env=env)
        written = properties(node, path)
        assert [written.get(key) for key in ("a.b_c-d", "x-y.z.w", "kafka.x", "broker.rack", "heap.opts")] == ["1", "2", "3", text, None]
        assert "PartitionCount: 7" in node.shell(f"{TOPICS} --create --topic t; {TOPICS} --describe --topic t")


@case
def variables_without_roles_change_the_single_node() -> None:
    node = start(env=["KAFKA_NUM_PARTITIONS=3", "KAFKA_NODE_ID=5", "KAFKA_JMX_PORT=9999", "KAFKA_PORT=tcp://10.0.0.1:9092"])
    assert "PartitionCount: 3" in node.shell(f"{TOPICS} --create --topic t; {TOPICS} --describe --topic t")
    start(env=["KAFKA_ADVERTISED_LISTENERS=HOST://localhost:9093", "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=HOST:PLAINTEXT"],
          options=["-p", "9093:9093"])
    usage.write_and_read("localhost:9093")
    expect_refusal(create(env=["KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=localhost:9"]), "KAFKA_PROCESS_ROLES is missing")


@case
def the_command_ottla_is_reached_through_a_published_port() -> None:
    assert "num.partitions=3" in start("ottla", env=["KAFKA_NUM_PARTITIONS=3"], options=["-p", "9092:9092"]).log()
    usage.write_and_read("localhost:9092")


@case
def variables_win_over_a_mounted_file() -> None:
    default = (cache.ROOT / "src/packages/image/etc/kafka/docker/server.properties").read_text()
    options = mounted("/mnt/shared/config", {"server.properties": f"{default}broker.rack=file\nlog.retention.hours=5"})
    log = start(env=["KAFKA_BROKER_RACK=variable"], options=options).log()
    assert all(pair in log for pair in ("broker.rack=variable", "log.retention.hours=5,", "log.dirs=/tmp/kraft-combined-logs"))


@case
def a_volume_keeps_the_data_and_belongs_to_one_cluster_id() -> None:
    env, volume = [*KRAFT, f"CLUSTER_ID={nodes.CLUSTER_ID}"], ["-v", "kept:/var/lib/kafka/data"]
    first = start(env=env, options=volume)
    first.shell(f"{TOPICS} --create --topic kept")
    podman("rm", "--force", "--time=0", first.name)
    expect_refusal(create(env=KRAFT, options=volume), f"but read {nodes.CLUSTER_ID}")
    assert start(CONFLUENT, env=env, options=volume).shell(f"{TOPICS} --list") == "kept"


@case
def the_data_are_in_the_volume_unless_something_is_mounted_at_the_usual_place() -> None:
    default = (cache.ROOT / "src/packages/image/etc/kafka/docker/server.properties").read_text()
    file = mounted("/mnt/shared/config", {"server.properties": default.replace("\nlog.dirs", "\n#log.dirs")})
    found = "find /tmp /var/lib/kafka -name meta.properties"
    for command, env, options, usual in (([], KRAFT, [], "kafka-logs"), ([], [], [], "kraft-combined-logs"), ([], [], file, "kafka-logs"),
                                         (["ottla"], [], [], "ottla-logs")):
        assert start(*command, env=env, options=[*options, "--tmpfs=/tmp"]).shell(found) == "/var/lib/kafka/data/meta.properties", usual
        directory = Path(tempfile.mkdtemp(dir=Path.cwd()))
        directory.chmod(0o777)
        kept = start(*command, env=env, options=[*options, f"--volume={directory}:/tmp/{usual}"])
        assert kept.shell(found) == f"/tmp/{usual}/meta.properties"
    for command in ([], ["ottla"]):
        assert start(*command, options=["--volume=/tmp"]).shell(found) == "/var/lib/kafka/data/meta.properties"


@case
def a_node_does_not_leave_the_data_of_its_volume() -> None:
    volume, elsewhere = ["-v", "left:/var/lib/kafka/data"], "/var/log/kafka"
    first = start(env=KRAFT, options=volume)
    first.shell(f"{TOPICS} --create --topic kept")
    first.stop()
    moved = [*KRAFT, f"KAFKA_LOG_DIRS={elsewhere}"]
    expect_refusal(create(env=moved, options=volume), f"this node would start without data in {elsewhere}")
    assert f"{elsewhere} is in no volume" in start(env=moved).log()
    assert start(env=[*KRAFT, f"KAFKA_LOG_DIR={elsewhere}"], options=volume).shell(f"{TOPICS} --list") == "kept"


@case
def a_volume_from_the_time_of_zookeeper_is_refused_whatever_the_cluster_id() -> None:
    old = f"printf 'version=0\\nbroker.id=1\\ncluster.id={nodes.CLUSTER_ID}\\n' >/var/lib/kafka/data/meta.properties; exec $0"
    for command, env in ((CONFLUENT, ZOOKEEPER), (APACHE, [*KRAFT, f"CLUSTER_ID={nodes.CLUSTER_ID}"])):
        expect_refusal(create("sh", "-c", old, command, env=env), "was written by a broker with ZooKeeper")


@case
def the_quick_starts_of_kafka_3_and_4_work_through_a_shell() -> None:
    for option, file in (("--standalone", "server"), ("", "kraft/server")):
        node = start("/__cacert_entrypoint.sh", "sh", "-ec", f"""cd /opt/kafka
            bash bin/kafka-storage.sh format {option} -t "$(sh bin/kafka-storage.sh random-uuid)" -c config/{file}.properties
            exec bash bin/kafka-server-start.sh config/{file}.properties""")
        # The container ends with the node, which may kill the script. Only the node's exit code counts.
        engine.attempt("podman", "exec", node.name, "sh", "-c", "kafka-server-stop.sh")
        assert podman("wait", node.name) == "0"


@case
def scripts_find_their_commands_and_files() -> None:
    node = start("/__cacert_entrypoint.sh", APACHE)
    count = "kafka-run-class.sh org.apache.kafka.tools.GetOffsetShell --bootstrap-server localhost:9092 --topic t"
    write = "kafka-console-producer.sh --command-config /opt/kafka/config/producer.properties --bootstrap-server localhost:9092 --topic t"
    for script, expected in (
        (f"{TOPICS} --create --topic t >&2; echo one | {write}; {count}", "t:0:1"),
        ("kafka-run-class kafka.tools.JmxTool 2>&1 | grep -o 'has no JVM'", "has no JVM"),
        ("for role in broker controller; do ottla config /opt/kafka/config/$role.properties | grep -c ^process.roles=$role; done", "1\n1"),
        ("pgrep -cf 'kafka[.]Kafka'; pgrep -cx java; pgrep -c absent || echo none", "1\n1\n0\nnone"),
        ("trap 'echo heard' USR1; pkill -USR1 -nx sh; true", "heard"),
        ("nohup sh -c 'kill -HUP $$; echo survived'", "survived"),
        ("[ $(grep -c BEGIN.CERTIFICATE /etc/ssl/certs/ca-certificates.crt) -gt 100 ] && echo trusts", "trusts"),
    ):
        assert (said := node.shell(script)) == expected, f"{script}: {said}"


@case
def it_runs_as_any_user_and_on_a_read_only_root() -> None:
    for options in (["--user=4711", "--cap-drop=all"], ["--read-only", "--volume=/opt/kafka/config"]):
        node = start(env=KRAFT, options=options)
        assert node.shell(f"{TOPICS} --create --topic t") == "Created topic t."


@case
def what_cannot_work_is_refused_with_a_sentence() -> None:
    secure = [*KRAFT, "KAFKA_ADVERTISED_LISTENERS=SSL://localhost:9092", "KAFKA_LISTENERS=SSL://:9092,CONTROLLER://:9093",
              "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=SSL:SSL,CONTROLLER:PLAINTEXT", "KAFKA_INTER_BROKER_LISTENER_NAME=SSL"]
    for arguments, sentence in (
        (["--help"], "is not NAME=VALUE"),
        ([*KRAFT, "KAFKA_PROCESS_ROLES=controller"], "KAFKA_ADVERTISED_LISTENERS is not supported on a KRaft controller."),
        ([*KRAFT, "KAFKA_NUM_PARTITIONS=many"], "num.partitions"),
        ([*ZOOKEEPER, "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3"], "must be 1, not 3"),
        ([*ZOOKEEPER, "OTTLA_ADMIN_LISTENER=9092"], " in use"),
        ([*secure, "KAFKA_SSL_KEYSTORE_FILENAME=absent"], "names /etc/kafka/secrets/absent"),
        (secure, "SSL"),
    ):
        expect_refusal(create(APACHE, *arguments), sentence)


@case
def secrets_become_locations_and_passwords() -> None:
    env = ["KAFKA_ADVERTISED_LISTENERS=SSL://kafka:9092, B://[::1]:9094\n", "KAFKA_SSL_KEYSTORE_FILENAME=store", "KAFKA_SSL_KEY_CREDENTIALS=key"]
    container = create("sleep", "1000", env=[*env, "KAFKA_PROCESS_ROLES=broker"], options=mounted("/etc/kafka/secrets", {"store": "", "key": "a $word\n"}))
    assert "$word" not in container.shell("/etc/confluent/docker/configure 2>&1")
    written = properties(container)
    assert (written["ssl.keystore.location"], written["ssl.key.password"]) == ("/etc/kafka/secrets/store", "a $word")
    assert written["listeners"] == "SSL://0.0.0.0:9092,B://0.0.0.0:9094"


@case
def log4j_variables_set_levels() -> None:
    log = start(env=["KAFKA_LOG4J_ROOT_LOGLEVEL=WARN", "KAFKA_LOG4J_LOGGERS=kafka.network=WARN"]).log()
    assert "RECOVERY to RUNNING" in log and "Awaiting socket connections" not in log


@case
def healthy_means_that_the_node_serves_or_that_there_is_none() -> None:
    node = create("sh", "-c", f"until [ -e go ]; do sleep 0.1; done; {APACHE}; echo ended; sleep 1000; exit")
    assert not node.is_healthy()
    node.shell("touch go")
    node.wait_for("its health", node.is_healthy)
    node.shell("nc -z localhost 9092; kafka-server-stop.sh")
    node.wait_for_line("\nended\n")
    assert not node.is_healthy()
    assert create("sleep", "1000").is_healthy()


@case
def the_admin_listener_can_be_published() -> None:
    node = start(env=["OTTLA_ADMIN_LISTENER=0.0.0.0:9644"], options=["-p", "9644:9644"])
    node.wait_for("its health", node.is_healthy)
    with urllib.request.urlopen("http://127.0.0.1:9644/metrics", timeout=engine.PATIENCE_SECONDS) as answer:
        assert b"kafka_server_" in answer.read()


@case
def variables_enable_chaos() -> None:
    env = ["OTTLA_CHAOS=7", "OTTLA_CHAOS_ONLY=error", "OTTLA_ADMIN_LISTENER=0.0.0.0:9645"]
    node = start(env=env, options=["-p", "9645:9645"])
    node.shell("seq 50 | kafka-console-producer --bootstrap-server localhost:9092 --topic orders --sync")
    with urllib.request.urlopen("http://127.0.0.1:9645/control/chaos", timeout=engine.PATIENCE_SECONDS) as response:
        report = json.load(response)
    assert (report["seed"], report["kinds"]) == (7, ["error"]) and report["count"] > 0, report


@case
def the_probes_of_compose_files_tell_the_truth() -> None:
    good = ["nc -z localhost 9092", "nc -vz -w 60 127.0.0.1 9092", "nc localhost 9092 -z", "timeout 60 nc -z localhost 9092",
            "nc localhost 9092 </dev/null", ": </dev/tcp/localhost/9092", "cub kafka-ready -b localhost:9092 1 60",
            "ub kafka-ready 1 60 --bootstrap-servers=localhost:9092", "dub wait localhost 9092 60", "dub ensure PATH",
            "dub path /etc/kafka writable", "./opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092"]
    bad = ["nc -z localhost 9", "nc -z localhost", "cub kafka-ready -b localhost:9092 2 0",
           "cub kafka-ready -b localhost:9 1 0", "cub kafka-ready -b", "cub zk-ready localhost:2181 1", "dub wait localhost 9 0",
           "dub ensure ABSENT", "dub path /usr writable"]
    script = 'for probe; do if sh -c "$probe" >&2; then echo "$probe"; fi; done'
    passed = podman("exec", start().name, "sh", "-c", script, "sh", *good, *bad).splitlines()
    assert passed == good, set(passed) ^ set(good)


@case
def a_harness_may_edit_the_scripts_and_format_with_an_id_of_its_own() -> None:
    script = f"""cd /etc/confluent/docker; . bash-config; sed -i /KAFKA_ZOOKEEPER_CONNECT/d configure; echo >ensure
        echo kafka-storage format --ignore-formatted -t {nodes.CLUSTER_ID} -c /etc/kafka/kafka.properties >>configure
        touch /opt/kafka/start.sh; ./configure; /etc/confluent/docker/launch; exit"""
    for command, options in ((["bash"], []), ([], ["--entrypoint=bash"])):
        node = start(*command, "-c", script, env=[*KRAFT, "CLUSTER_ID=another"], options=options)
        assert nodes.CLUSTER_ID in node.shell("kafka-cluster cluster-id --bootstrap-server localhost:9092")
        assert node.stop() == 0


@case
def a_broker_that_expects_zookeeper_starts_takes_new_listeners_and_stops() -> None:
    node = start(CONFLUENT, env=ZOOKEEPER, options=["-p", "19092:9092"])
    node.wait_for_line("Creating new log file")
    alter = "kafka-configs --alter --bootstrap-server localhost:9092 --entity-type brokers --entity-name 1 --add-config"
    assert "refused" in node.shell(f"{TOPICS} --create --topic kept; {alter} 'advertised.listeners=[nonsense]' || echo refused")
    node.shell(f"{alter} 'advertised.listeners=[PLAINTEXT://localhost:19092]'")
    node.wait_for_line("Checking need to trigger auto leader balancing")
    usage.write_and_read("localhost:19092")
    assert node.stop() == 0
    podman("start", node.name)
    node.wait_for_line("[KafkaServer id=1] started", times=3)
    assert "kept" in node.shell(f"{TOPICS} --list").split()


@case
def a_broker_that_expects_zookeeper_knows_listeners_that_are_named_after_their_protocol() -> None:
    jaas = 'KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_a="b"; };'
    env = [*ZOOKEEPER, "KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://localhost:9092", "KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SASL_PLAINTEXT",
           "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN",
           "KAFKA_OPTS=-Djava.security.auth.login.config=/etc/kafka/secrets/jaas"]
    node = start(CONFLUENT, env=env, options=mounted("/etc/kafka/secrets", {"jaas": jaas}))
    assert "SASL_PLAINTEXT:SASL_PLAINTEXT" in properties(node)["listener.security.protocol.map"]
