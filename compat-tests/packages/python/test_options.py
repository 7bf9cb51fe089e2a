"""The package's options `topics`, `seed` and `ui`, and what a reset or restore keeps."""

import json
from contextlib import closing
from datetime import timedelta
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

import ottla
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

SEED = "topics: [{name: seeded, records: [{key: a, value: b}]}]\n"
DATED_SEED = "topics: [{name: seeded, records: [{value: b, timestamp: 1000}]}]\n"


def get(url, path):
    with closing(HTTPConnection(url.removeprefix("http://"), timeout=120)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read()


def send(kafka, topic):
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers})
    producer.produce(topic, b"paid", partition=0)
    assert producer.flush(120) == 0


def counts(kafka):
    """Returns the number of records in each partition, by topic."""
    with closing(Consumer({"bootstrap.servers": kafka.bootstrap_servers, "group.id": "counter"})) as consumer:

        def count(topic, partition):
            start, end = consumer.get_watermark_offsets(TopicPartition(topic, partition), 120)
            return end - start

        topics = consumer.list_topics(timeout=120).topics.items()
        return {name: [count(name, at) for at in sorted(it.partitions)] for name, it in topics if name[0] != "_"}


@pytest.fixture
def ottla_seed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("a seed.yaml").write_text(SEED)
    return Path("a seed.yaml")


@pytest.mark.parametrize(("ottla_topics", "ottla_ui"), [(["orders:2", "audit"], True)])
@pytest.mark.parametrize("fixture", ["ottla_broker", "ottla_cluster"])
def test_the_fixtures_declare_state_and_serve_the_ui(request, monkeypatch, fixture, ottla_topics, ottla_ui):
    kafka = request.getfixturevalue(fixture)
    declared = {"orders": [0, 0], "audit": [0], "seeded": [1]}
    assert counts(kafka) == declared
    send(kafka, "orders")
    kafka.reset()
    assert counts(kafka) == declared
    if fixture == "ottla_broker":
        monkeypatch.chdir("/")
        kafka.restart()
        assert counts(kafka) == declared
    assert get(kafka.admin_url if fixture == "ottla_broker" else kafka.admin_urls[2], "/")[0] == 200


@pytest.mark.parametrize("topics", ["orders:2", {"orders": 2}, ("orders:2",)])
def test_topics_are_one_or_several_or_a_mapping(topics):
    with ottla.Broker(topics=topics) as broker:
        assert counts(broker) == {"orders": [0, 0]}


def test_a_mistake_in_a_declaration_refuses_the_start():
    with pytest.raises(ottla.StartError, match="many"):
        ottla.Broker(topics=["orders:many"])
    with pytest.raises(ottla.StartError, match="absent.yaml"):
        ottla.Broker(seed="absent.yaml")


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("server", [ottla.Broker, partial(ottla.Cluster, 1)], ids=["broker", "cluster"])
def test_seeded_records_with_a_fixed_date_do_not_expire(ottla_seed, server):
    ottla_seed.write_text(DATED_SEED)
    with server(seed=ottla_seed) as kafka:
        kafka.advance(timedelta(days=30))
        assert [record.value_bytes for record in kafka.records("seeded", from_beginning=True)] == [b"b"]


@pytest.mark.filterwarnings("error")
def test_an_unknown_setting_fails_if_warnings_are_errors():
    with pytest.raises(UserWarning, match="num.partitons"):
        ottla.Broker({"num.partitons": 3}).stop()


@pytest.mark.parametrize(("value", "is_on"), [("1", True), ("0", False), ("", False)])
def test_a_variable_switches_the_ui_on(monkeypatch, value, is_on):
    monkeypatch.setenv("OTTLA_UI", value)
    with ottla.Broker() as broker:
        assert (get(broker.admin_url, "/")[0] == 200) == is_on


def test_a_reset_and_a_restore_can_keep_topics_and_a_snapshot_survives_a_restart():
    with ottla.Broker() as broker:
        send(broker, "orders")
        broker.snapshot("one")
        broker.restart()
        send(broker, "later")
        broker.reset(keep_topics=True)
        assert counts(broker) == {"orders": [0], "later": [0]}
        broker.restore("one", keep_topics=True)
        assert counts(broker) == {"orders": [1], "later": [0]}
        broker.restore("one")
        assert counts(broker) == {"orders": [1]}


def test_a_fault_selects_a_node():
    with ottla.Broker() as broker:
        broker.fault("Produce", node=1, disconnect=True)
        assert json.loads(get(broker.admin_url, "/control/faults")[1])["faults"][0]["node"] == 1


def test_a_report_says_when_it_has_nothing_and_when_it_knows_nothing():
    with ottla.Broker() as broker:
        assert broker.report() == "No warnings and no failed requests."
        broker.kill()
        assert "there is no report (no broker runs" in broker.report()
        assert broker.log().splitlines()[-1] in broker.report()


def test_a_report_keeps_the_warnings_from_before_a_restart():
    with pytest.warns(UserWarning, match="nonsense"), ottla.Broker({"nonsense": 1}) as broker:
        assert broker.report().count("nonsense") == 1
        broker.restart()
        assert broker.report().count("nonsense") == 2


def test_a_report_has_the_warnings_of_a_killed_node():
    with pytest.warns(UserWarning, match="nonsense"), ottla.Cluster(3, {"nonsense": 1}) as cluster:
        cluster.kill(3)
        assert "] node 3: WARN These configurations '[nonsense]'" in cluster.report()
