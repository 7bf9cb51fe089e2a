"""OTTLA_STRICT reaches the node on every entry path, and the image's defaults do not undo it."""

from .. import strict_probe
from . import bitnami, engine
from .contract import APACHE, CONFLUENT, ZOOKEEPER, start

DESCRIBE = "kafka-configs --bootstrap-server localhost:9092 --describe --all --entity-type brokers"
DELAY = "group.initial.rebalance.delay.ms"


def observe(command: str, *env: str) -> tuple[bool, int]:
    """Returns whether a new container responds strictly, and its initial rebalance delay."""
    node = start(command, env=env, options=["-p", "9092:9092"])
    delay_ms = int(node.shell(DESCRIBE).partition(f" {DELAY}=")[2].split()[0])
    is_strict = strict_probe.is_strict("localhost:9092")
    engine.remove_containers()
    return is_strict, delay_ms


def the_defaults_have_kafkas_delay() -> None:
    assert observe(APACHE, "OTTLA_STRICT=0") == (False, 0)
    assert observe(APACHE, "OTTLA_STRICT=1") == (True, 3000)
    assert observe(CONFLUENT, "OTTLA_STRICT=True", "KAFKA_PROCESS_ROLES=broker,controller") == (True, 3000)
    assert observe("redpanda start", "OTTLA_STRICT=1") == (True, 3000)


def a_configured_delay_stays() -> None:
    assert observe(APACHE, "OTTLA_STRICT=1", *bitnami.OPEN) == (True, 0)
    assert observe(CONFLUENT, "OTTLA_STRICT=1", *ZOOKEEPER) == (True, 0)


CASES = [the_defaults_have_kafkas_delay, a_configured_delay_stays]
