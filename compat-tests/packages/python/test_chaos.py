"""The package's chaos options, and the controls `evict` and `wait`."""

import time
from contextlib import closing
from datetime import timedelta

import ottla
import pytest
from confluent_kafka import Consumer, Producer

TIMEOUT = timedelta(minutes=2)


@pytest.fixture(autouse=True)
def without_inherited_chaos(monkeypatch):
    monkeypatch.delenv("OTTLA_CHAOS", raising=False)
    monkeypatch.delenv("OTTLA_CHAOS_ONLY", raising=False)


@pytest.mark.parametrize("ottla_topics", [["orders"]])
def test_wait_and_evict_follow_a_group(ottla_broker):
    servers = {"bootstrap.servers": ottla_broker.bootstrap_servers}
    producer = Producer(servers)
    producer.produce("orders", b"paid")
    assert producer.flush(TIMEOUT.seconds) == 0
    config = {"group.id": "billing", "client.id": "till", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with closing(Consumer(servers | config)) as consumer:
        consumer.subscribe(["orders"])
        assert consumer.poll(TIMEOUT.seconds).value() == b"paid"
        ottla_broker.wait("billing")
        with pytest.raises(ottla.ControlError, match="orders"):
            ottla_broker.wait("billing", caught_up=True, timeout=timedelta(milliseconds=100))
        consumer.commit(asynchronous=False)
        ottla_broker.wait("billing", members=1, caught_up=True, topics=["orders"], timeout=TIMEOUT)
        with pytest.raises(ottla.ControlError, match="nobody"):
            ottla_broker.evict("billing", "nobody")
        assert len(ottla_broker.evict("billing", "till")) == 1


@pytest.mark.parametrize(("chaos", "seed"), [(None, 7), (True, 7), (1, 1)])
def test_only_a_fixed_seed_overrides_the_variable(monkeypatch, chaos, seed):
    monkeypatch.setenv("OTTLA_CHAOS", "7")
    with pytest.warns(ottla.NoFaultWarning), ottla.Broker(chaos=chaos) as broker:
        assert broker._call("GET", "chaos")["seed"] == seed
        assert broker.report().endswith(f"OTTLA_CHAOS={seed}")


def test_a_test_can_opt_out_and_an_invalid_variable_is_rejected(monkeypatch):
    monkeypatch.setenv("OTTLA_CHAOS", "7")
    with ottla.Broker(chaos=False) as broker:
        assert "Chaos" not in broker.report()
    monkeypatch.setenv("OTTLA_CHAOS", "4294967296")
    with pytest.raises(ValueError, match="OTTLA_CHAOS is '4294967296'"):
        ottla.Broker()


def test_a_kind_can_be_excluded():
    with pytest.warns(ottla.NoFaultWarning), ottla.Broker(chaos_only=["default", "-evict"]) as broker:
        kinds = broker._call("GET", "chaos")["kinds"]
        assert "delay" in kinds and "evict" not in kinds
        assert broker.report().endswith("OTTLA_CHAOS_ONLY=default,-evict")


@pytest.mark.parametrize("ottla_chaos", [True])
def test_a_random_seed_survives_a_restart(ottla_broker):
    seed = ottla_broker._call("GET", "chaos")["seed"]
    ottla_broker.kill()
    assert ottla_broker.report().endswith(f"OTTLA_CHAOS={seed}")
    ottla_broker.restart()
    assert ottla_broker._call("GET", "chaos")["seed"] == seed


@pytest.mark.filterwarnings("error")
def test_a_failure_prints_the_faults_of_a_cluster(monkeypatch, capsys):
    monkeypatch.setattr("ottla._failure.WATCH.is_under_pytest", False)
    with pytest.raises(LookupError), ottla.Cluster(1, topics=["orders"], chaos=7, chaos_only=["delay"]) as cluster:
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
        deadline = time.monotonic() + TIMEOUT.seconds
        while not cluster._call("GET", "chaos")["count"]:
            assert time.monotonic() < deadline
            producer.produce("orders", b"paid")
            producer.flush(TIMEOUT.seconds)
        raise LookupError
    report = capsys.readouterr().err
    assert "Chaos with seed 7 injected" in report
    assert "OTTLA_CHAOS=7 OTTLA_CHAOS_ONLY=delay" in report
