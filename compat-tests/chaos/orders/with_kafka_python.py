"""The order service with kafka-python."""

import select
import signal
import sys
import threading
from contextlib import suppress

from kafka.consumer import KafkaConsumer
from kafka.producer import KafkaProducer
from kafka.structs import OffsetAndMetadata, TopicPartition
from service import BATCHES, BOOTSTRAP, PARTITIONS, Glance, Handler, main


def write() -> None:
    producer = KafkaProducer(bootstrap_servers=BOOTSTRAP)
    for batch in BATCHES:
        for sent in [producer.send("orders", b"%d" % order, b"%d" % order) for order in batch]:
            sent.get()
    producer.close()


def consume(handler: Handler) -> None:
    consumer = KafkaConsumer(
        "orders", bootstrap_servers=BOOTSTRAP, group_id=handler.group, auto_offset_reset="earliest"
    )
    # The iterator has no timeout. A poll that times out during a join can lose the assignment
    # (docs/reference/differences.md).
    with suppress(KeyboardInterrupt):
        for record in consumer:
            handler.process(record.partition, record.offset, record.value)
            if isinstance(handler, Glance) and handler.is_done():
                break
    consumer.close()


def interrupt_at_end_of_input(thread: int) -> None:
    select.select([sys.stdin], [], [])
    signal.pthread_kill(thread, signal.SIGUSR1)


def transact() -> None:
    producer = KafkaProducer(bootstrap_servers=BOOTSTRAP, transactional_id="copier")
    producer.init_transactions()
    for batch in BATCHES:
        producer.begin_transaction()
        for order in batch:
            producer.send("results", b"%d" % order, partition=order % PARTITIONS)
        offsets = {TopicPartition("orders", 0): OffsetAndMetadata(batch.stop, "", -1)}
        producer.send_offsets_to_transaction(offsets, "copier")
        producer.commit_transaction()
    producer.close()


signal.signal(signal.SIGUSR1, signal.default_int_handler)
threading.Thread(target=interrupt_at_end_of_input, args=[threading.get_ident()], daemon=True).start()
main(consume, write=write, transact=transact)
