"""A planted bug: the consumer commits before it does the work.

It skips a record whose commit failed, and expects the partition's next owner to process it. That loses the record if
the commit was stored after all.
"""

import sys
from contextlib import closing

import pipeline
from confluent_kafka import Producer

pipeline.prepare(Producer(pipeline.IDEMPOTENT))
shipped = set()
with closing(pipeline.new_consumer("shipping", "classic")) as consumer:
    consumer.subscribe([pipeline.INPUT])
    while not pipeline.caught_up(consumer):
        record = pipeline.poll(consumer)
        if pipeline.commit(consumer) and record:
            shipped.add(int(record.value()))
if missing := set(range(pipeline.RECORDS)) - shipped:
    sys.exit(f"These orders were committed but never shipped: {sorted(missing)}.")
