"""The order service with confluent-kafka. Its transactions are in ../pipeline.py."""

from confluent_kafka import Consumer, KafkaException, Producer
from service import BATCHES, BOOTSTRAP, POLL_MS, Handler, main


def write() -> None:
    producer = Producer({"bootstrap.servers": BOOTSTRAP})
    for batch in BATCHES:
        for order in batch:
            producer.produce("orders", str(order), str(order))
        producer.flush()


def consume(handler: Handler) -> None:
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": handler.group, "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    while not handler.is_done():
        if (record := consumer.poll(POLL_MS / 1000)) is None:
            continue
        if not record.error():
            handler.process(record.partition(), record.offset(), record.value())
        elif record.error().fatal():
            raise KafkaException(record.error())
    consumer.close()


main(consume, write=write)
