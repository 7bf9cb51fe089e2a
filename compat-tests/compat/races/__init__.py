"""Measures what clients see just after a change. `--strict --chaos` injects only what this shows on Apache Kafka."""
