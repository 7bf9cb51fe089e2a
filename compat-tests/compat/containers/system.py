"""What the base images of other Kafka images supply: an init, GNU's programs, time zones."""

from ..waiting import until
from . import engine
from .contract import APACHE, CONFLUENT, KRAFT, create, start
from .engine import Container, podman

ZOMBIES = "ps -e -o stat= | grep -c ^Z || true"


def expect_reaping(container: Container) -> None:
    container.shell("for _ in 1 2 3; do timeout 60 bash -c ': </dev/tcp/localhost/9092'; done")
    # The orphan outlives the shell that started it, and then becomes a child of process 1.
    orphan = container.shell("sleep 1000 >/dev/null 2>&1 & echo $!")
    assert container.shell(f"ps -o ppid= -p {orphan}") == "1"
    container.shell(f"kill {orphan}")
    until("the orphan to be reaped", lambda: not container.shell(f"ps -o pid= -p {orphan} || true"))
    assert container.shell(ZOMBIES) == "0"


def orphans_are_reaped_and_the_node_stops_cleanly_whatever_the_entry_point() -> None:
    by_hand = "kafka-storage format -t AAAAAAAAAAAAAAAAAAAAAQ -c $0; exec kafka-server-start.sh $0"
    for command, env, options in (
        ([], KRAFT, []),
        (["ottla"], [], []),
        ([], KRAFT, [f"--entrypoint={APACHE}"]),
        ([], KRAFT, [f"--entrypoint={CONFLUENT}"]),
        (["-ec", by_hand, "/etc/kafka/kraft/server.properties"], [], ["--entrypoint=sh"]),
    ):
        node = start(*command, env=env, options=options)
        expect_reaping(node)
        assert node.stop() == 0 and "shut down completed" in node.log(), (command, options)


def the_exit_code_is_that_of_the_command() -> None:
    for script, code in (("exit 7", "7"), ("kill -KILL $$", "137")):
        assert podman("wait", create("sh", "-c", script).name) == code


def timeout_ends_a_pipeline_and_says_so() -> None:
    read = "kafka-console-consumer --bootstrap-server localhost:9092 --topic quiet"
    script = f"timeout 1 {read} || echo $?; found=$(timeout 1 sh -c '{read} | grep parcel') || echo $?"
    assert start().shell(script).split() == ["124", "124"]


def scripts_find_the_programs_of_a_linux_system() -> None:
    node = start(env=["OTTLA_SCHEMA_REGISTRY=8081"], options=["-p", "8081:8081"])
    node.wait_for("its health", node.is_healthy)
    for script, expected in (
        ("curl -f http://localhost:8081/subjects", "[]"),
        ("curl -f http://localhost:8081/subjects/absent/versions || echo $?", "22"),
        ("wget -q -O - http://localhost:8081/subjects", "[]"),
        ("printenv COMPONENT", "kafka"),
        (
            "getent passwd appuser | cut -d: -f3; getent ahostsv4 localhost | awk 'NR == 1 {print $1}'",
            "1000\n127.0.0.1",
        ),
        ("hostname -I | cut -d' ' -f1", node.inspect(".NetworkSettings.IPAddress")),
        ("netstat -ltnp | grep -c ':9092 .*/java'", "1"),
        ("date -u -d '2020-01-01 1 hour ago' +%F; seq -f %02g 1 1; echo a1 | grep -oP '\\d'", "2019-12-31\n01\n1"),
        ("nc -z -w 60s localhost 9092 && echo open", "open"),
        ("openssl x509 -noout -in /usr/lib/ssl/cert.pem && echo read", "read"),
        ("ldd /usr/bin/* /usr/sbin/* 2>/dev/null | grep 'not found' || echo complete", "complete"),
        ("find /usr/bin /usr/sbin /opt -xtype l", ""),
    ):
        assert (said := node.shell(script)) == expected, f"{script}: {said}"


def a_daemon_is_found_and_stopped_as_kafkas_is() -> None:
    box = create("sleep", "1000")
    box.shell("""file=/etc/kafka/server.properties; kafka-storage format -t AAAAAAAAAAAAAAAAAAAAAQ -c $file
        kafka-server-start.sh -daemon $file; cub kafka-ready -b localhost:9092 1 100""")
    assert box.shell("pgrep -cf 'kafka[.]Kafka'; kafka-server-stop.sh") == "1"
    until("the end of the node", lambda: box.shell("pgrep -c java || true") == "0")
    assert "shut down completed" in box.shell("cat /opt/kafka/logs/kafkaServer.out")


def the_log_has_the_time_of_the_zone() -> None:
    minute = "date -u -d '+5 hours 45 minutes' '+%F %H:%M'"
    before = engine.run("sh", "-c", minute)
    log = start(env=["TZ=Asia/Kathmandu"]).log()
    [line] = [line for line in log.splitlines() if "Kafka Server started" in line]
    assert before <= line[1 : len(before) + 1] <= engine.run("sh", "-c", minute), line


CASES = [
    orphans_are_reaped_and_the_node_stops_cleanly_whatever_the_entry_point,
    the_exit_code_is_that_of_the_command,
    timeout_ends_a_pipeline_and_says_so,
    scripts_find_the_programs_of_a_linux_system,
    a_daemon_is_found_and_stopped_as_kafkas_is,
    the_log_has_the_time_of_the_zone,
]
