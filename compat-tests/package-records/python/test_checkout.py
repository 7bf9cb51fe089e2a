"""The test of the service in Python. The other languages have the same test."""

import os
import subprocess

import pytest


@pytest.fixture
def ottla_topics():
    return ["carts", "orders", "orders.dlq"]


@pytest.fixture
def service(ottla_broker):
    """The service, once it has joined its group, so that its startup is not part of a test's time."""
    with subprocess.Popen([os.environ["CHECKOUT"], ottla_broker.bootstrap_servers], stdin=subprocess.PIPE):
        ottla_broker.wait("checkout")
        yield


def test_checkout(ottla_broker, service):
    ottla_broker.produce("carts", key="c1", value={"id": 2**53 + 1, "cents": 1999})
    [order] = ottla_broker.records("orders", count=1)
    assert (order.key, order.value) == ("c1", {"cart": 2**53 + 1, "total": "19.99"})
    ottla_broker.wait("checkout", caught_up=True)
    assert len(ottla_broker.records("orders")) == 1
    assert ottla_broker.records("orders.dlq") == []
