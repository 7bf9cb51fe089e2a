"""A planted bug: the producer retries without idempotence, which is librdkafka's default."""

import sys
from collections import Counter

import pipeline
from confluent_kafka import Producer

pipeline.prepare(Producer(pipeline.BROKER))
copies = Counter(number for numbers in pipeline.read(pipeline.INPUT) for number in numbers)
if len(copies) != pipeline.RECORDS:
    sys.exit(f"The topic has {len(copies)} different orders instead of {pipeline.RECORDS}.")
if repeated := sorted(number for number, count in copies.items() if count > 1):
    sys.exit(f"These orders are in the topic more than once: {repeated}.")
