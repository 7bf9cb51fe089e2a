"""Renders docs/reference/metrics.md from /metrics of a node that has every feature with metrics of its own."""

import re
import urllib.request
from collections import defaultdict
from pathlib import Path

from compat.runner import CannotRun, Case

HEAD = """\
# Metrics

<!-- Written by scripts/configuration-page from the output of /metrics. Do not edit. -->

A node serves these metrics at `/metrics` of its [admin listener](../run/monitoring.md). The help text there also gives
each metric's name in Kafka.

Names that end in `_total` are counters, and all others are gauges. Labels are in braces. If a metric has the label
`topic?`, its series without that label is the sum for the broker.

Metrics of remote storage need tiered storage, and those of authentication need a listener with TLS or SASL. Some
metrics of the process exist only on Linux. While a disk is hung, those of disk space, groups and transactions are
omitted. On a secured node, series with a topic or a group [need a login](../run/monitoring.md#secured-nodes).
"""
# The heading of each section, and a pattern for the start of its metrics' names.
SECTIONS = {
    "Topics": "kafka_server_brokertopicmetrics_(?!.*remote)",
    "Requests and connections": "kafka_network_|kafka_server_(socket|fetchsession|kafkarequesthandler)",
    "Replicas and logs": "kafka_(cluster|log)_|kafka_server_replica",
    "Consumer lag": "(kafka|ottla)_consumergroup_",
    "Groups": "kafka_coordinator_|kafka_server_(group|share)",
    "Controllers and metadata": "kafka_controller_|kafka_server_(raft|metadataloader|broker_metadata)",
    "Tiered storage": ".*remote",
    "The process": "process_|kafka_server_(kafkaserver|app_info)_",
    "Ottla's own metrics": "ottla_",
}
# The labels of the metrics that have no series without a group, an open transaction or a corrupt log.
LABELS_WITHOUT_SERIES = {
    "kafka_consumergroup_current_offset": ["consumergroup", "partition", "topic"],
    "kafka_consumergroup_lag": ["consumergroup", "partition", "topic"],
    "kafka_server_sharepartitionmetrics_inflightmessagecount": ["group", "partition", "topic"],
    "ottla_consumergroup_lag_seconds": ["consumergroup", "partition", "topic"],
    "ottla_partition_lost_offsets": ["partition", "topic"],
    "ottla_partition_open_transaction_offset": ["partition", "topic"],
}
# The listener with SASL makes the node a secured one, whose topics only a login reveals.
TOKEN = "the-token-of-the-scraper"
# The page says this once, instead of for each metric.
SUM_OF_TOPICS = " The series without a topic is the sum for this broker."


def scrape(case: Case) -> str:
    if not Path("/proc/self/io").exists():
        raise CannotRun("some metrics need Linux with /proc/self/io")
    home = case.directory()
    settings = {
        "listeners": "PLAINTEXT://localhost:0,SASL_PLAINTEXT://localhost:0",
        "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": (
            "org.apache.kafka.common.security.scram.ScramLoginModule required;"
        ),
        "rsm.config.storage.url": (home / "store").as_uri(),
        "memory.limit.bytes": str(1 << 30),
    }
    words = [f"--override={key}={value}" for key, value in settings.items()]
    words += ["--ephemeral", "--port=0", "--topic=orders", f"--admin-file={home / 'admin'}"]
    (home / "token").write_text(TOKEN)
    node = case.process(*words, OTTLA_METRICS_TOKEN_FILE=str(home / "token"))
    node.tool("kafka-get-offsets --topic orders")
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    direct.addheaders = [("Authorization", f"Bearer {TOKEN}")]
    with direct.open(f"{(home / 'admin').read_text().strip()}/metrics", timeout=60) as response:
        return str(response.read().decode())


def render(scraped: str) -> str:
    # Names that share a help text are aliases, and share a line.
    sections: dict[str, dict[str, list[str]]] = {heading: defaultdict(list) for heading in SECTIONS}
    for name, help_text, kind in re.findall(r"(?m)^# HELP (\S+) (.*)\n# TYPE \1 (\w+)", scraped):
        assert kind == ("counter" if name.endswith("_total") else "gauge"), f"the page has no notation for {name}"
        heading = next((heading for heading, start in SECTIONS.items() if re.match(start, name)), None)
        assert heading, f"add {name} to SECTIONS"
        labels = ["topic?"] if SUM_OF_TOPICS in help_text else labels_of(name, scraped)
        description = help_text.partition(" In Kafka: ")[0].replace(SUM_OF_TOPICS, "")
        sections[heading][description].append(f"`{name}{{{','.join(labels)}}}`" if labels else f"`{name}`")
    page = HEAD
    for heading, metrics in sections.items():
        assert metrics, f"the node has no metrics for the section {heading}"
        page += f"\n## {heading}\n\n" + "".join(f"- {', '.join(names)}: {text}\n" for text, names in metrics.items())
    return page


def labels_of(name: str, scraped: str) -> list[str]:
    series = re.findall(rf"(?m)^{name}(\{{.*\}})? ", scraped)
    if not series:
        assert name in LABELS_WITHOUT_SERIES, f"{name} has no series, so add it to LABELS_WITHOUT_SERIES"
        return LABELS_WITHOUT_SERIES[name]
    return sorted(set(re.findall(r'[{,](\w+)="', "".join(series))))
