"""/metrics beside Apache Kafka's JMX exporter, and under a real Prometheus with the queries of a dashboard."""

import contextlib
import json
import re
import subprocess
import tempfile
import time
import tomllib
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

from . import cache, jdk, nodes, summary, tools

FOLDER = cache.COMPAT / "metrics"
RECORDED = FOLDER / "kafka.txt"
TABLE = tomllib.loads((FOLDER / "metrics.toml").read_text())
ALERTS = cache.ROOT / "src/packages/chart/alerts.yml"
EXPORTER = "io.prometheus.jmx:jmx_prometheus_javaagent:1.0.1"
SETTINGS = {"offsets.topic.num.partitions": "1"}
SECONDS_MAX = 120


def prometheus() -> Path:
    """Debian's server, unpacked: installing it would start a service."""
    arch = cache.command(["dpkg", "--print-architecture"]).strip()
    (deb,) = cache.debian_packages("prometheus-deb", ["prometheus"], arch).glob("*.deb")
    unpacked = cache.ensure("prometheus", [deb.name], lambda folder: cache.command(["dpkg-deb", "-x", deb, folder]))
    return unpacked / "usr/bin/prometheus"


def get(url: str) -> str:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=SECONDS_MAX) as answer:
        return str(answer.read().decode())


def samples(text: str) -> dict[str, float]:
    lines = (line.rpartition(" ") for line in text.splitlines() if not line.startswith("#"))
    return {series: float(value) for series, _, value in lines}


def name_of(series: str) -> str:
    return series.partition("{")[0]


def shape_of(series: str) -> str:
    """Name and labels, without their values."""
    return re.sub(r'="[^"]*"', "", series)


def eventually(holds: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + SECONDS_MAX
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if holds():
                return True
        time.sleep(0.1)
    return False


def watched(node: nodes.Node) -> str:
    """Gives a node that has not started an admin listener; its address."""
    address = f"127.0.0.1:{nodes.free_ports(1)[0]}"
    node.host = ["env", f"OTTLA_ADMIN_LISTENER={address}"]
    return address


def use(jvm: tools.ToolJvm, bootstrap: str) -> None:
    """Two records in and out, one that is too large, one that is refused, and a topic that goes away."""
    for line, stdin, is_refused in [
        ("topics --create --topic gone", "", False),
        ("topics --delete --topic gone", "", False),
        ("topics --create --topic t --config max.message.bytes=200", "", False),
        ("topics --create --topic keyed --config cleanup.policy=compact", "", False),
        ("console-producer --sync --topic t", "one\ntwo\n", False),
        ("console-producer --sync --topic t", "x" * 300 + "\n", True),
        ("console-producer --sync --topic keyed", "no key\n", True),
        ("console-consumer --topic t --group g --from-beginning --max-messages 2", "", False),
    ]:
        tool, *args = line.split()
        ran = jvm.run(f"kafka-{tool}", ["--bootstrap-server", bootstrap, *args], stdin)
        assert (ran.exit != 0) == is_refused, (line, ran)


def after_use(jvm: tools.ToolJvm, node: nodes.Node, address: str) -> dict[str, float]:
    with node:
        use(jvm, node.bootstrap)
        # Kafka counts its groups once a minute.
        eventually(lambda: "groupmetadatamanager_numgroupsempty 1" in get(f"http://{address}/metrics"))
        return samples(get(f"http://{address}/metrics"))


def of_ottla(jvm: tools.ToolJvm) -> dict[str, float]:
    node = nodes.Ottla(SETTINGS)
    return after_use(jvm, node, watched(node))


def record(rules: str) -> int:
    """Keeps the series of Kafka's that Ottla has too, and one of each other shape that has one of Ottla's names."""
    def fetch(folder: Path) -> None:
        cache.command(["mvn", "-q", "-B", "dependency:copy", f"-Dartifact={EXPORTER}", f"-DoutputDirectory={folder}"], tries=3)

    (agent,) = cache.ensure("jmx-exporter", [EXPORTER], fetch).glob("*.jar")
    address = f"127.0.0.1:{nodes.free_ports(1)[0]}"
    kafka = nodes.Kafka(SETTINGS, flags=[*jdk.FLAGS, f"-javaagent:{agent}={address}:{Path(rules).absolute()}"])
    with tools.ToolJvm() as jvm:
        ours, theirs = of_ottla(jvm), after_use(jvm, kafka, address)
    names = set(map(name_of, ours))
    kept = {*{shape_of(series): series for series in theirs if name_of(series) in names}.values(), *ours.keys() & theirs}
    RECORDED.write_text("".join(f"{series} {theirs[series]:g}\n" for series in sorted(kept)))
    return 0


def compare(report: summary.Report, ours: dict[str, float]) -> None:
    theirs = samples(RECORDED.read_text())
    missing = set(map(shape_of, theirs)) - set(map(shape_of, ours))
    report.check("every recorded metric is there", not missing, missing)
    for series, value in ours.items():
        if name_of(series) in TABLE["of_strimzi"] or series.startswith(tuple(TABLE["not_of_kafka"])):
            continue
        if any(re.search(varying["series"], series) for varying in TABLE["varying"]):
            is_right = shape_of(series) in map(shape_of, theirs)
        else:
            # Kafka makes the meters of a topic when it first counts into them.
            is_meter = series.startswith("kafka_server_brokertopicmetrics") and name_of(series) in theirs and "gone" not in series
            is_right = value == theirs.get(series, 0 if is_meter else None)
        report.check(f"{series} is as Kafka's", is_right, f"{value}, Kafka: {theirs.get(series)}")


@contextlib.contextmanager
def scraping(targets: list[str], logins: dict[str, dict[str, object]] | None = None) -> Iterator[Callable[[str], list[float]]]:
    """A Prometheus that scrapes the targets, with a job for each of `logins`; yields the way to ask it."""
    address = f"127.0.0.1:{nodes.free_ports(1)[0]}"

    def query(text: str) -> list[float]:
        answer = json.loads(get(f"http://{address}/api/v1/query?query={urllib.parse.quote(text)}"))
        return [float(series["value"][1]) for series in answer["data"]["result"]]

    job = {"scrape_interval": "1s", "static_configs": [{"targets": targets}]}
    jobs = [{"job_name": name, **job, **login} for name, login in (logins or {"kafka": {}}).items()]
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "prometheus.yml").write_text(json.dumps({"global": {"evaluation_interval": "1s"}, "rule_files": [str(ALERTS)], "scrape_configs": jobs}))
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={address}", "--log.level=error"]
        with subprocess.Popen([prometheus(), *options], cwd=scratch) as server:
            try:
                yield query
            finally:
                server.kill()


def watch_a_cluster(report: summary.Report, jvm: tools.ToolJvm) -> None:
    cluster = nodes.Cluster("ottla", controllers=1, settings=SETTINGS)
    targets = [watched(node) for node in cluster.nodes]
    with cluster, scraping(targets) as query:
        def expect(when: str) -> None:
            left = list(TABLE["queries"][when])

            def all_found() -> bool:
                left[:] = [text for text in left if not query(text)]
                return not left

            eventually(all_found)
            for text in TABLE["queries"][when]:
                report.check(f"{when}: {text}", text not in left, "finds no series")

        assert eventually(lambda: query("sum(kafka_controller_kafkacontroller_activebrokercount)") == [3]), "nothing is scraped"
        use(jvm, cluster.bootstrap)
        for line, stdin in [
            ("topics --create --topic spread --partitions 3", ""),
            ("console-producer --topic spread --reader-property parse.key=true", "".join(f"{key}\tv\n" for key in range(30))),
            ("consumer-groups --group behind --topic spread --reset-offsets --to-offset 1 --execute", ""),
        ]:
            tool, *args = line.split()
            ran = jvm.run(f"kafka-{tool}", ["--bootstrap-server", cluster.bootstrap, *args], stdin)
            assert ran.exit == 0, ran
        expect("with_lag")
        assert jvm.run("kafka-topics", ["--bootstrap-server", cluster.bootstrap, "--delete", "--topic", "spread"]).exit == 0
        expect("healthy")
        report.check("a query that is not true finds nothing", not query("sum(up) == 5"))
        cluster.node(3).stop()
        expect("one_is_down")
        cluster.node(2).stop()
        expect("two_are_down")
        cluster.node(1).stop()
        expect("all_are_down")
        cluster.node(3).start()
        jvm.run("kafka-leader-election", ["--bootstrap-server", cluster.node(3).bootstrap, "--election-type", "unclean", "--all-topic-partitions"])
        cluster.node(2).start()
        expect("after_an_unclean_election")
        report.check("a broker that has caught up says so", eventually(lambda: get(f"http://{targets[cluster.nodes.index(cluster.node(2))]}/in-sync") == "in sync\n"))
        (controller,) = (node for node in cluster.nodes if node.id > 3)
        controller.stop()
        expect("without_a_controller")
        controller.start()


def watch_a_secured_cluster(report: summary.Report, jvm: tools.ToolJvm) -> None:
    """One job scrapes all nodes, so the dedicated controller gets the credentials too."""
    cluster = nodes.Cluster("ottla", controllers=1, settings=SETTINGS)
    targets = [watched(node) for node in cluster.nodes]
    token = "the-token-of-prometheus"
    logins: dict[str, dict[str, object]] = {
        "anonymous": {},
        "token": {"authorization": {"credentials": token}},
        "user": {"basic_auth": {"username": "prometheus", "password": "secret"}},
        "wrong": {"basic_auth": {"username": "prometheus", "password": "wrong"}},
    }
    for node in cluster.nodes:
        (node.directory / "token").write_text(token)
        node.host.append(f"OTTLA_METRICS_TOKEN_FILE={node.directory / 'token'}")
        if "broker" in node.roles:
            node.settings |= {
                "listeners": f"PLAINTEXT://$BROKER,USERS://127.0.0.1:{nodes.free_ports(1)[0]}",
                "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
                "sasl.enabled.mechanisms": "PLAIN",
                "listener.name.users.plain.sasl.jaas.config":
                    'org.apache.kafka.common.security.plain.PlainLoginModule required user_prometheus="secret";',
            }
    with cluster, scraping(targets, logins) as query:
        use(jvm, cluster.bootstrap)
        for text in [
            'sum(up{job!="wrong"}) == 12',
            'sum(up{job="wrong"}) == 1',
            'count(kafka_consumergroup_lag{job=~"token|user", consumergroup="g"}) == 2',
            'absent({job="anonymous", topic!=""})',
            'sum(kafka_server_replicamanager_leadercount{job="anonymous"}) == sum(kafka_server_replicamanager_leadercount{job="token"})',
            'count(ALERTS{alertname="OttlaMetricsHidden", job="anonymous"}) == 3',
            'absent(ALERTS{alertname="OttlaMetricsHidden", job!="anonymous"})',
        ]:
            report.check(f"secured: {text}", eventually(lambda: bool(query(text))), "finds no series")


def check_alerts(report: summary.Report, ours: dict[str, float]) -> None:
    tested = subprocess.run([prometheus().with_name("promtool"), "test", "rules", FOLDER / "alerts.yml"], capture_output=True, text=True, check=False)
    report.check("alerts that need time fire for their causes alone", tested.returncode == 0, tested.stdout + tested.stderr)
    # It has series only while a transaction is open. The Rust tests see it.
    shown = {*map(name_of, ours), "ottla_partition_open_transaction_offset"}
    # These exist only with tiered storage, whose suite sees them.
    shown |= {f"kafka_server_brokertopicmetrics_remotecopy{name}" for name in ("lagbytes", "errors_total")}
    unknown = set(re.findall(r"\b(?:kafka|ottla)_\w+", ALERTS.read_text())) - shown
    report.check("alerts name only metrics that exist", not unknown, unknown)


def main() -> int:
    report = summary.Report("metrics")
    with tools.ToolJvm() as jvm:
        ours = of_ottla(jvm)
        compare(report, ours)
        check_alerts(report, ours)
        watch_a_cluster(report, jvm)
        watch_a_secured_cluster(report, jvm)
    return report.close()
