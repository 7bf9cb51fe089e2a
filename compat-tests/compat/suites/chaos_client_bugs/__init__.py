"""Confirms on Apache Kafka the client bugs because of which chaos leaves out a fault (src/chaos/src/clients.rs).

Kafka advertises a proxy on the loopback interface, which injects one fault. Each program must pass without the fault,
and show its bug with it. If a new version of a client no longer does, chaos can inject that fault again.
"""

from compat.runner import Suite

COMMAND = Suite("confirms on Apache Kafka the client bugs because of which chaos leaves out a fault")
