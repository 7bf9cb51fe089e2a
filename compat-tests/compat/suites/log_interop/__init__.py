"""Checks that Kafka and the storage crate read each other's logs (src/storage/src/log/tests/interop.rs)."""

from compat.runner import Suite

COMMAND = Suite("the log without a broker: kafka-dump-log reads what it wrote, and it opens a partition of Kafka's")
