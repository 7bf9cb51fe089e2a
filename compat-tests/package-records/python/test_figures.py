"""One check written in two ways, and the latency of `records`. The suite reads their times from pytest's report."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer

# For its fixtures.
pytest_plugins = ["test_checkout"]

RUNS, WRITES = 5, 200
# Lets `records` begin its wait before the write. If it has not, the measured time is only longer.
HEAD_START_SECONDS = 0.02


@pytest.mark.parametrize("run", range(RUNS))
def test_with_a_consumer(ottla_broker, service, run):
    servers = {"bootstrap.servers": ottla_broker.bootstrap_servers}
    producer = Producer(servers)
    producer.produce("carts", key="c1", value=json.dumps({"id": 1, "cents": 1999}))
    producer.flush()
    consumer = Consumer({**servers, "group.id": "test", "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe(["orders"])
        order = consumer.poll(60)
    finally:
        consumer.close()
    assert order is not None and order.error() is None
    assert json.loads(order.value())["total"] == "19.99"


@pytest.mark.parametrize("run", range(RUNS))
def test_with_records(ottla_broker, service, run):
    ottla_broker.produce("carts", key="c1", value={"id": 1, "cents": 1999})
    [order] = ottla_broker.records("orders", count=1)
    assert order.value["total"] == "19.99"


def test_latency(ottla_broker, record_property):
    producer = Producer({"bootstrap.servers": ottla_broker.bootstrap_servers, "linger.ms": 0})

    def write(key):
        time.sleep(HEAD_START_SECONDS)
        begin = time.perf_counter()
        producer.produce("orders", key=key, value="paid")
        producer.flush()
        return begin

    # The first write connects the producer.
    write("first")
    with ThreadPoolExecutor(1) as writer:
        for key in map(str, range(WRITES)):
            begin = writer.submit(write, key)
            [order] = ottla_broker.records("orders", count=1, key=key)
            record_property("seconds", time.perf_counter() - begin.result())
            assert order.value == "paid"
