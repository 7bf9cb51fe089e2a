"""Tests that fail on purpose: see compat/failed_tests.py."""

import ottla
import pytest
from confluent_kafka import Producer

SETTINGS = {"nonsense": 1}


def be_refused(kafka, name):
    client_id = f"client-{name}"
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, "client.id": client_id, "acks": 1})
    producer.produce("orders", b"placed")
    producer.flush(120)
    kafka.fault("Produce", error="TOPIC_AUTHORIZATION_FAILED")
    producer.produce("orders", b"paid")
    producer.flush(120)


@pytest.fixture
def ottla_settings():
    return SETTINGS


@pytest.fixture(scope="session")
def shared():
    with ottla.Broker(SETTINGS) as broker:
        yield broker


def test_passes(ottla_broker):
    be_refused(ottla_broker, "passes")
    assert "client-passes" in ottla_broker.report()


@pytest.mark.xfail(strict=True)
def test_is_expected_to_fail(ottla_broker):
    be_refused(ottla_broker, "passes")
    pytest.fail("as expected")


def test_own(ottla_broker):
    be_refused(ottla_broker, "own")
    pytest.fail("on purpose")


def test_stopped():
    with ottla.Broker(SETTINGS) as broker:
        be_refused(broker, "stopped")
    pytest.fail("on purpose")


def test_cluster():
    with ottla.Cluster(1, SETTINGS) as cluster:
        be_refused(cluster, "cluster")
        pytest.fail("on purpose")


def test_earlier(shared):
    producer = Producer({"bootstrap.servers": shared.bootstrap_servers, "client.id": "earlier-client"})
    producer.produce("orders", b"old")
    assert producer.flush(120) == 0


def test_shared(shared):
    be_refused(shared, "shared")
    pytest.fail("on purpose")
