"""Changes a topic, and polls until each change is visible. Prints the steps at which a single attempt would fail."""

import contextlib
import os
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic

TOPIC, TIMEOUT_SECONDS = "orders", 120


def poll(step: str, is_visible: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(KafkaException):
            if is_visible():
                return
        print(f"too early: {step}", flush=True)
        time.sleep(0.1)
    raise SystemExit(f"{step} did not take effect within {TIMEOUT_SECONDS} seconds")


def partition_count() -> int:
    topic = admin.list_topics(timeout=TIMEOUT_SECONDS).topics.get(TOPIC)
    return len(topic.partitions) if topic else 0


def has_offsets() -> bool:
    consumer.list_topics(TOPIC, TIMEOUT_SECONDS)
    return bool(consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), TIMEOUT_SECONDS) == (0, 0))


servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
admin = AdminClient({"bootstrap.servers": servers})
consumer = Consumer({"bootstrap.servers": servers, "group.id": "offsets"})

admin.create_topics([NewTopic(TOPIC, 1)])[TOPIC].result()
poll("create", has_offsets)
consumer.close()

admin.create_partitions([NewPartitions(TOPIC, 2)])[TOPIC].result()
poll("grow", lambda: partition_count() == 2)

entry = ConfigEntry("retention.ms", "1000", incremental_operation=AlterConfigOpType.SET)
resource = ConfigResource("topic", TOPIC, incremental_configs=[entry])
admin.incremental_alter_configs([resource])[resource].result()
poll("alter", lambda: admin.describe_configs([resource])[resource].result()[entry.name].value == entry.value)

admin.delete_topics([TOPIC])[TOPIC].result()
poll("delete", lambda: partition_count() == 0)
