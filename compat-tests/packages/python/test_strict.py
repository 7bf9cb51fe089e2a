"""The fixture `ottla_strict`, and the notice that recommends strict mode."""

import subprocess
import sys

import pytest
from strict_probe import is_strict

TIMEOUT_SECONDS = 120
LENIENT_TESTS = """
import pytest
from confluent_kafka import Producer

@pytest.mark.parametrize("topic", ["orders", "payments"])
def test_auto_creation(ottla_broker, topic):
    producer = Producer({"bootstrap.servers": ottla_broker.bootstrap_servers, "client.id": "kafkajs"})
    assert producer.list_topics(topic, 120).topics[topic].error is None
"""


@pytest.mark.parametrize(
    ("fixture", "ottla_strict", "variable"),
    [("ottla_broker", True, "0"), ("ottla_broker", None, "1"), ("ottla_cluster", True, "")],
)
def test_auto_creation_returns_kafkas_error(request, monkeypatch, fixture, ottla_strict, variable):
    monkeypatch.setenv("OTTLA_STRICT", variable)
    assert all(map(is_strict, request.getfixturevalue(fixture).bootstrap_servers.split(",")))


def test_a_passing_run_shows_one_notice_and_no_warning(monkeypatch, tmp_path):
    monkeypatch.delenv("OTTLA_STRICT", raising=False)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "test_lenient.py").write_text(LENIENT_TESTS)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "ottla.fixtures", "-W", "error"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    assert done.returncode == 0 and "2 passed in" in done.stdout, done
    assert done.stdout.count("--strict") == 1 and "--strict" not in done.stderr, done
