"""A plug-in for pytest: the setting that docs/reference/differences.md recommends for this client's consumers.

One that subscribes while its first Metadata request is under way does not ask for its topics until the metadata are too old.
"""

from kafka import KafkaConsumer

KafkaConsumer.DEFAULT_CONFIG["metadata_max_age_ms"] = 1000
