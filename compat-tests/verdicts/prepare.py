"""Creates the topics of seed.yaml on Apache Kafka, without using a coordinator unless `--load-coordinator` is given."""

import sys

from confluent_kafka import Consumer, Producer
from naive import BOOTSTRAP

errors = []
producer = Producer({"bootstrap.servers": BOOTSTRAP})
for topic in ("orders", "events"):
    producer.produce(topic, b"hello", on_delivery=lambda error, _: errors.append(error))
producer.flush()
assert errors == [None, None], errors

if "--load-coordinator" in sys.argv:
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": "prepare", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    assert consumer.poll(180)
    consumer.close()
