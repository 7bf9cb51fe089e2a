"""Four groups with one client id and automatic commits: `four_groups.py classic|consumer`.

Two start at the earliest offset of the topic `earliest`, and two at the end of the topic `latest`. Each must receive
exactly the records that it would receive without chaos, some of them twice. The last partition gets no new record.
"""

import faulthandler
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from threading import Event

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

BROKER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": "0"}
POLICIES = ["earliest", "latest"]
PARTITIONS = 3
# The partition and offset of each record.
OLD = [(partition, offset) for partition in range(PARTITIONS) for offset in range(2)]
NEW = [(partition, offset) for partition in range(PARTITIONS - 1) for offset in range(2, 27)]


def main(protocol: str) -> None:
    faulthandler.dump_traceback_later(240, exit=True)
    write(OLD)
    started = {(f"{name}-{policy}", policy): Event() for name in ("billing", "mail") for policy in POLICIES}
    with ThreadPoolExecutor(len(started)) as pool:
        results = [pool.submit(consume, group, policy, protocol, event) for (group, policy), event in started.items()]
        for event in started.values():
            event.wait()
        write(NEW)
        for result in results:
            result.result()


def write(records: list[tuple[int, int]]) -> None:
    producer = Producer({**BROKER, "enable.idempotence": True})
    for topic in POLICIES:
        for partition, _ in records:
            producer.produce(topic, "book", partition=partition)
    producer.flush()


def consume(group: str, policy: str, protocol: str, started: Event) -> None:
    settings = {"group.id": group, "group.protocol": protocol, "auto.offset.reset": policy}
    received, at_end = [], set()
    with closing(Consumer({**BROKER, **settings, "enable.partition.eof": True})) as consumer:
        consumer.subscribe([policy])
        while (record := consumer.poll(0.5)) is not None or not caught_up(consumer, policy):
            if record is None:
                continue
            if (error := record.error()) is None:
                received.append((record.partition(), record.offset()))
            elif error.name() == "_PARTITION_EOF":
                at_end.add(record.partition())
                if len(at_end) == PARTITIONS:
                    started.set()
    expected = NEW if policy == "latest" else OLD + NEW
    assert set(received) == set(expected), f"group {group} received {received}"
    print(f"Group {group} received {len(received) - len(expected)} duplicates.")


def caught_up(consumer: Consumer, topic: str) -> bool:
    last = dict(NEW)
    try:
        committed = consumer.committed([TopicPartition(topic, partition) for partition in last])
    except KafkaException:
        return False
    return all(it.offset > last[it.partition] for it in committed)


if __name__ == "__main__":
    main(sys.argv[1])
