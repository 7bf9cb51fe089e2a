"""A plug-in for pytest: calls that the tests expect to succeed get more time than a busy machine needs."""

from typing import Any

from kafka.producer.future import FutureRecordMetadata

from kafka import KafkaConsumer  # type: ignore[attr-defined]

SECONDS = 30
# Shorter polls are repeated by their tests, or are expected to return nothing.
EXPECTANT_POLL_MS_MIN = 2000

bootstrap, position, poll = KafkaConsumer.bootstrap, KafkaConsumer.position, KafkaConsumer.poll
get = FutureRecordMetadata.get


def patient_bootstrap(self: Any, timeout_ms: float | None = None, **options: Any) -> Any:
    return bootstrap(self, timeout_ms and max(timeout_ms, SECONDS * 1000), **options)


def patient_position(self: Any, partition: Any, timeout_ms: float | None = None) -> Any:
    return position(self, partition, timeout_ms and max(timeout_ms, SECONDS * 1000))


def patient_poll(self: Any, timeout_ms: float = 0, **options: Any) -> Any:
    return poll(self, max(timeout_ms, SECONDS * 1000) if timeout_ms >= EXPECTANT_POLL_MS_MIN else timeout_ms, **options)


def patient_get(self: Any, timeout: float | None = None) -> Any:
    return get(self, timeout and max(timeout, SECONDS))


KafkaConsumer.bootstrap, KafkaConsumer.position, KafkaConsumer.poll = patient_bootstrap, patient_position, patient_poll
FutureRecordMetadata.get = patient_get
