"""Services log to one topic through Python's `logging`. A collector writes one file for each service."""

import json
import logging
import os
import sys
from pathlib import Path
from urllib.parse import quote

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from confluent_kafka.admin import AdminClient, NewTopic

CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
TOPIC = "logs"


def create_topic() -> None:
    admin = AdminClient(CLUSTER)
    # Each partition keeps three days or 1 GiB, whichever is less.
    retention = {"retention.ms": str(3 * 24 * 3600 * 1000), "retention.bytes": str(2**30)}
    try:
        admin.create_topics([NewTopic(TOPIC, 3, config=retention)])[TOPIC].result()
    except KafkaException as error:
        if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
            raise


class KafkaHandler(logging.Handler):
    """Sends in the background, so that logging never makes the service wait."""

    def __init__(self) -> None:
        super().__init__()
        batching = {"linger.ms": 100, "compression.type": "zstd"}
        self.producer = Producer({**CLUSTER, **batching, "acks": "all", "enable.idempotence": True})

    def emit(self, record: logging.LogRecord) -> None:
        line = {"time": record.created, "level": record.levelname, "message": self.format(record)}
        self.producer.poll(0)  # Runs the callbacks of earlier lines.
        try:
            # The key keeps the lines of a service in one partition, and so in order.
            self.producer.produce(TOPIC, key=record.name, value=json.dumps(line), on_delivery=self.delivered)
        except BufferError, KafkaException:
            self.handleError(record)

    def delivered(self, error: KafkaError | None, line: Message) -> None:
        if error:
            print(f"not logged ({error}): {line.value()!r}", file=sys.stderr)

    def close(self) -> None:
        if unsent := self.producer.flush(30):
            print(f"{unsent} lines were not logged", file=sys.stderr)
        super().close()


def run_services() -> None:
    handler = KafkaHandler()
    logging.basicConfig(level=logging.INFO, format="%(message)s", handlers=[handler])
    checkout, payments = logging.getLogger("checkout"), logging.getLogger("payments")
    checkout.info("order 17 received")
    payments.warning("the bank is slow")
    payments.error("order 17: card declined")
    checkout.info("order 17 cancelled")
    handler.close()


def collect(directory: Path, count: int) -> None:
    """A real collector loops for ever. Several with the same group.id divide the partitions among them."""
    directory.mkdir(exist_ok=True)
    settings = {"group.id": "collector", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with Consumer(CLUSTER | settings) as consumer:
        consumer.subscribe([TOPIC])
        while count > 0:
            batch = consumer.consume(500, timeout=0.5)
            by_service: dict[str, list[str]] = {}
            for record in batch:
                if record.error():
                    raise KafkaException(record.error())
                line = json.loads(record.value())
                by_service.setdefault(record.key().decode(), []).append(f"{line['level']} {line['message']}\n")
            for service, lines in by_service.items():
                # Quoted, because a key with a slash could name a file elsewhere.
                with open(directory / f"{quote(service, safe='')}.log", "a") as file:
                    file.writelines(lines)
                    file.flush()
                    os.fsync(file.fileno())
            if batch:
                # Commit once the lines are on disk: a crash may then repeat lines, but loses none.
                consumer.commit(asynchronous=False)
            count -= len(batch)


if __name__ == "__main__":
    create_topic()
    run_services()
    collect(Path("logs"), count=4)
    for path in sorted(Path("logs").iterdir()):
        print(f"== {path}\n{path.read_text()}", end="")
