"""OTTLA_STRICT reaches the node on every entry path, and the image's defaults do not undo it."""

from . import bitnami, engine
from .contract import APACHE, CONFLUENT, ZOOKEEPER, start

DESCRIBE = "kafka-configs --bootstrap-server localhost:9092 --describe --all --entity-type brokers"
DELAY = "group.initial.rebalance.delay.ms"


def delay_ms(command: str, *env: str) -> int:
    """Returns the initial rebalance delay of a new container."""
    described = start(command, env=env).shell(DESCRIBE)
    engine.remove_containers()
    return int(described.partition(f" {DELAY}=")[2].split()[0])


def the_defaults_have_kafkas_delay() -> None:
    assert delay_ms(APACHE, "OTTLA_STRICT=0") == 0
    assert delay_ms(APACHE, "OTTLA_STRICT=1") == 3000
    assert delay_ms(CONFLUENT, "OTTLA_STRICT=True", "KAFKA_PROCESS_ROLES=broker,controller") == 3000
    assert delay_ms("redpanda start", "OTTLA_STRICT=1") == 3000


def a_configured_delay_stays() -> None:
    assert delay_ms(APACHE, "OTTLA_STRICT=1", *bitnami.OPEN) == 0
    assert delay_ms(CONFLUENT, "OTTLA_STRICT=1", *ZOOKEEPER) == 0


CASES = [the_defaults_have_kafkas_delay, a_configured_delay_stays]
