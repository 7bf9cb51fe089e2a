"""Runs older Apache Kafka releases from Maven's jars, and records their ApiVersions responses and topic settings.

`scripts/generate` builds the table of `--as-version` from that recording. The brokers are queried, and their message
schemas are not read, because a broker hides APIs and versions by rules that differ from release to release.

Each release from 2.8 to 4.3 must match compat-tests/releases/recorded.json, and must close the connection on a newer
request version. The table of topic settings must match the jars, and some releases must also give the recorded results
to the operations of `topic_rules`. `--record` updates the three files.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--record", action="store_true", help="record their responses again, for scripts/generate")


COMMAND = Suite("real brokers of Apache Kafka 2.8 to 4.3 respond to ApiVersions as recorded", options)
