"""Takes a snapshot right after a transaction's commit, restores it, and prints the offsets that the groups have."""

import http.client
import json
import os
from urllib.parse import urlsplit

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

SETTINGS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
TIMEOUT_SECONDS = 120
# Their coordinators are on different nodes, so at least one is not the transaction's.
GROUPS = ["a", "b", "c"]


def control(route: str, **body: str) -> None:
    connection = http.client.HTTPConnection(urlsplit(os.environ["OTTLA_ADMIN_URL"]).netloc, timeout=TIMEOUT_SECONDS)
    connection.request("POST", f"/control/{route}", json.dumps(body))
    response = connection.getresponse()
    assert response.status == 200, response.read()


def consumers() -> list[Consumer]:
    return [Consumer({**SETTINGS, "group.id": group}) for group in GROUPS]


admin = AdminClient({**SETTINGS})
admin.create_topics([NewTopic("orders", 1)], operation_timeout=TIMEOUT_SECONDS)["orders"].result()
producer = Producer({**SETTINGS, "transactional.id": "billing"})
producer.init_transactions(TIMEOUT_SECONDS)
producer.begin_transaction()
for consumer in consumers():
    offsets = [TopicPartition("orders", 0, 7)]
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_SECONDS)
producer.commit_transaction(TIMEOUT_SECONDS)
control("snapshots", name="committed")
control("reset", snapshot="committed")
print(*(it.committed([TopicPartition("orders", 0)], TIMEOUT_SECONDS)[0].offset for it in consumers()))
