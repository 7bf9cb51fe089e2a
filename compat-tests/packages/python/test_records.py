"""`records` and `produce`. The broker's rules have their own tests in tests/node/controls/records.rs."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from threading import Event
from uuid import UUID

import ottla
import pytest
from confluent_kafka import Consumer, KafkaException, Producer

TIMEOUT = timedelta(minutes=2)
SASL = {
    "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
    "inter.broker.listener.name": "SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule"
    ' required username="ann" password="a" user_ann="a";',
}
ORDER = {
    "type": "record",
    "name": "Order",
    "fields": [
        {"name": "id", "type": "long"},
        {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
        {"name": "day", "type": {"type": "int", "logicalType": "date"}},
    ],
}


@dataclass
class Cart:
    items: int


def values(server, topic, **options):
    return [record.value for record in server.records(topic, **options)]


@contextmanager
def start_checkout_service(bootstrap_servers):
    """Writes an order for each cart, and commits afterwards."""
    servers = {"bootstrap.servers": bootstrap_servers}
    group = {"group.id": "checkout", "auto.offset.reset": "earliest", "enable.auto.offset.store": False}
    is_stopped = Event()

    def serve():
        producer = Producer(servers | {"enable.idempotence": True})
        with closing(Consumer(servers | group | {"auto.commit.interval.ms": 100})) as consumer:
            consumer.subscribe(["carts"])
            while not is_stopped.is_set():
                if (cart := consumer.poll(0.05)) and not cart.error():
                    total = json.loads(cart.value())["items"] * Decimal("9.995")
                    producer.produce("orders", json.dumps({"total": f"{total:.2f}"}), cart.key())
                    producer.flush(TIMEOUT.seconds)
                    try:
                        consumer.store_offsets(cart)
                    except KafkaException:
                        continue  # The partition was revoked, and the cart will be delivered again.

    with ThreadPoolExecutor() as pool:
        serving = pool.submit(serve)
        try:
            yield
        finally:
            is_stopped.set()
        serving.result()


@pytest.mark.parametrize("ottla_strict", [False, True])
@pytest.mark.parametrize("ottla_topics", [["carts"]])
def test_records_of_a_service(ottla_broker):
    with start_checkout_service(ottla_broker.bootstrap_servers):
        ottla_broker.produce("carts", key="c1", value={"items": 2})
        [order] = ottla_broker.records("orders", count=1, timeout=TIMEOUT)
        ottla_broker.wait("checkout", caught_up=True, timeout=TIMEOUT)
    assert (order.key, order.value["total"]) == ("c1", "19.99")
    assert ottla_broker.records("orders.dlq") == []


def test_values_come_back_as_they_were_produced(ottla_broker):
    exact = {"long": 2**63 - 1, "price": 19.99, "rate": Decimal("0.12345678901234567890"), "name": "größe", "no": None}
    same = [exact, [1, True], "123", "", b"\xff\x00", None]
    for value in [*same, Cart(2), UUID(int=1), 7]:
        ottla_broker.produce("things", value)
    assert values(ottla_broker, "things") == [*same, {"items": 2}, str(UUID(int=1)), "7"]


def test_every_field_of_a_record(ottla_broker):
    headers = [("trace", "a"), ("raw", b"\xff"), ("none", None), ("trace", "b")]
    assert ottla_broker.produce("orders", {"é": 1}, key=b"k\xff", headers=headers, partition=0) == (0, 0)
    [record] = ottla_broker.records("orders")
    assert (record.topic, record.partition, record.offset) == ("orders", 0, 0) and record.timestamp > 0
    assert (record.key, record.key_text, record.key_bytes) == (b"k\xff", "k\ufffd", b"k\xff")
    assert (record.value, record.value_text, record.value_bytes) == ({"é": 1}, '{"é":1}', '{"é":1}'.encode())
    assert record.headers == {"trace": "b", "raw": "\ufffd", "none": None}
    assert record.raw_headers == [("trace", b"a"), ("raw", b"\xff"), ("none", None), ("trace", b"b")]
    assert "orders-0@0" in repr(record) and "value={'é': 1}" in repr(record)


def test_records_are_filtered(ottla_broker):
    ottla_broker.produce("orders", "a", key="c1", headers={"kind": "new"})
    ottla_broker.produce("orders", "b", key={"id": 2}, headers={"kind": b"\xff"})
    assert values(ottla_broker, "orders", key="c1") == values(ottla_broker, "orders", headers={"kind": "new"}) == ["a"]
    assert values(ottla_broker, "orders", key={"id": 2}, headers={"kind": b"\xff"}) == ["b"]


def test_schemas_encode_and_decode_and_seeded_records_are_skipped(tmp_path):
    schemas = [
        {"subject": "orders-value", "schema": ORDER},
        {
            "subject": "carts-value",
            "type": "PROTOBUF",
            "schema": 'syntax = "proto3"; message Cart { int32 items = 1; }',
        },
        {"subject": "users-value", "type": "JSON", "schema": {"type": "object", "required": ["name"]}},
    ]
    topics = [{"name": "users", "records": [{"value": {"name": "Ann"}}]}]
    (tmp_path / "seed.json").write_text(json.dumps({"schemas": schemas, "topics": topics}))
    with ottla.Broker(seed=tmp_path / "seed.json", schema_registry=True) as broker:
        broker.produce("orders", {"id": 2**53 + 1, "total": Decimal("19.99"), "day": date(2026, 1, 31)})
        broker.produce("carts", Cart(2))
        broker.produce("users", {"name": "Bob"})
        assert values(broker, "orders") == [{"id": 2**53 + 1, "total": "19.99", "day": "2026-01-31"}]
        assert values(broker, "carts") == [{"items": 2}]
        assert values(broker, "users") == [{"name": "Bob"}]
        assert values(broker, "users", from_beginning=True) == [{"name": "Ann"}, {"name": "Bob"}]
        with pytest.raises(ottla.ControlError, match="name"):
            broker.produce("users", {})

        broker.produce("orders", broker.records("orders")[0].value_bytes[:5] + b"\xff")
        broken = broker.records("orders")[1]
        with pytest.raises(ValueError, match="orders-0@1 cannot be decoded"):
            _ = broken.value
        assert "\\xff" in repr(broken)

        broker.produce("orders", b'{"id":1}')
        good, _, plain = broker.records("orders")
        with pytest.raises(ValueError, match='it has no schema id, although the subject "orders-value" exists'):
            _ = plain.value
        assert (plain.value_text, plain.value_schema_id, good.key_schema_id) == ('{"id":1}', None, None)
        assert good.value_schema_id == int.from_bytes(good.value_bytes[1:5], "big")


@pytest.mark.parametrize("ottla_settings", [{"log.retention.ms": "-1"}])
def test_a_timestamp_is_milliseconds_or_a_datetime(ottla_broker):
    for timestamp in 0, datetime.fromisoformat("1970-01-01T01:00:01.001999+01:00"):
        ottla_broker.produce("events", timestamp=timestamp)
    assert [record.timestamp for record in ottla_broker.records("events")] == [0, 1001]


@pytest.fixture(scope="class")
def shared_broker():
    with ottla.Broker() as broker:
        yield broker


class TestSharedBroker:
    @pytest.mark.parametrize("value", ["first", "second"])
    def test_only_the_records_of_this_test_are_returned(self, shared_broker, value):
        shared_broker.produce("orders", value)
        assert values(shared_broker, "orders") == [value]

    def test_the_start_follows_resets_and_survives_a_restart(self, shared_broker):
        shared_broker.reset()
        shared_broker.produce("orders", "saved")
        assert values(shared_broker, "orders") == ["saved"]
        shared_broker.snapshot("saved")
        shared_broker.restore("saved")
        shared_broker.produce("orders", "new")
        shared_broker.restart()
        assert values(shared_broker, "orders") == ["new"]
        assert values(shared_broker, "orders", from_beginning=True) == ["saved", "new"]


@pytest.fixture(scope="class")
def shared_cluster():
    with ottla.Cluster(3, {"default.replication.factor": 3}) as cluster:
        yield cluster


class TestNodeDownAtTheStart:
    """Each test leaves a node down for the next one."""

    def test_the_first_test_writes(self, shared_cluster):
        shared_cluster.produce("orders", "first")
        assert values(shared_cluster, "orders") == ["first"]
        shared_cluster.kill(3)

    def test_the_start_is_taken_with_a_killed_node(self, shared_cluster):
        shared_cluster.restart(3)
        shared_cluster.produce("orders", "second")
        assert values(shared_cluster, "orders") == ["second"]
        shared_cluster.pause(3)

    def test_the_start_is_unknown_until_a_paused_node_resumes(self, shared_cluster):
        with pytest.raises(ottla.ControlError, match="the test's start is unknown"):
            shared_cluster.records("orders")
        shared_cluster.resume(3)
        shared_cluster.produce("orders", "third")
        assert values(shared_cluster, "orders") == ["third"]


def test_the_seed_is_skipped_after_a_login(tmp_path):
    (tmp_path / "seed.yaml").write_text("topics: [{name: orders, records: [{value: old}]}]")
    with ottla.Broker(SASL, seed=tmp_path / "seed.yaml") as broker:
        broker.login("ann", "a")
        broker.produce("orders", "new")
        assert values(broker, "orders") == ["new"]


def test_many_threads_can_produce(ottla_broker):
    with ThreadPoolExecutor(200) as pool:
        list(pool.map(lambda number: ottla_broker.produce("many", [number]), range(400)))
    assert sorted(values(ottla_broker, "many")) == [[number] for number in range(400)]


def test_an_enum_is_its_value_and_nested_bytes_are_explained(ottla_broker):
    paid = Enum("State", {"PAID": "paid"}).PAID
    ottla_broker.produce("orders", {paid: [paid]}, key=paid)
    assert values(ottla_broker, "orders", key="paid") == [{"paid": ["paid"]}]
    with pytest.raises(TypeError, match="the field raw has the type bytes"):
        ottla_broker.produce("orders", {"raw": [b"a"]})


def test_a_value_that_is_too_large_gets_the_brokers_message(ottla_broker):
    with pytest.raises(ottla.ControlError, match="a body may have at most"):
        ottla_broker.produce("large", b"v" * 5_000_000)


def test_a_time_is_truncated_to_its_avro_type(tmp_path):
    schema = {"subject": "times-value", "schema": {"type": "long", "logicalType": "timestamp-millis"}}
    (tmp_path / "seed.json").write_text(json.dumps({"schemas": [schema]}))
    with ottla.Broker(seed=tmp_path / "seed.json", schema_registry=True) as broker:
        broker.produce("times", datetime.fromisoformat("2026-01-31T00:00:00.123999+00:00"))
        assert values(broker, "times") == ["2026-01-31T00:00:00.123Z"]


def test_a_timeout_is_an_assertion_error_with_the_brokers_message(ottla_broker):
    ottla_broker.produce("orders", "paid")
    with pytest.raises(
        AssertionError, match=r'(?s)Expected 1 record in topic "order".*Did you mean "orders"'
    ) as raised:
        ottla_broker.records("order", count=1, timeout=timedelta(milliseconds=10))
    assert isinstance(raised.value, ottla.RecordsTimeout)


def test_a_truncated_response_is_an_error(ottla_broker):
    for _ in range(17):
        ottla_broker.produce("large", "v" * 1_000_000)
    with pytest.raises(ottla.ControlError, match="only the first"):
        ottla_broker.records("large")


@pytest.mark.filterwarnings("ignore::ottla.NoFaultWarning")
def test_a_cluster_with_strict_mode_chaos_and_a_killed_leader():
    with ottla.Cluster(3, {"default.replication.factor": 3}, strict=True, chaos=1) as cluster:
        cluster.produce("orders", "a", partition=0)
        leader = cluster.move_leader("orders", 0)
        cluster.produce("orders", "b", partition=0)
        cluster.kill(leader)
        assert values(cluster, "orders", timeout=TIMEOUT) == ["a", "b"]
