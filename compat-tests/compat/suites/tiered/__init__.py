"""Tests tiered storage in MinIO and in a directory, and its interoperability with Kafka and Aiven's plugin.

Each case has its own nodes and store. With the target `kafka`, every node is Kafka and every store is a directory,
which validates the case's expectations. Checks of guarantees that only Ottla gives are then skipped.

librdkafka writes plain records and transactions with acks=all, and aborts every other transaction
(compat-tests/tiered/load.py). Two consumers with `auto.offset.reset=error` read from the beginning. Each record must
arrive once, in order and unchanged, and `read_committed` must see no aborted record. Timestamp lookups must agree with
what was read. The gate runs the first five cases, `--full` runs all, and `--only CASE` runs one:

- `refusals`: Other plugin classes, encryption, Iceberg and an invalid URL fail startup, and the error names the
  setting.
- `one-setting`: A directory URL is the only setting needed. This covers the metadata topic, object names, metrics,
  restarts and retention. Starting without the setting loses no record.
- `wrong-store`: Objects are missing, truncated, swapped or corrupt. Fetch returns no records and no error, the log and
  a metric report the cause, and consumers resume when the object is restored. Failed uploads are cleaned up.
- `quotas`: Copy and fetch quotas throttle transfers, and are lifted while the broker runs.
- `minio`: With three nodes, the leader, a follower and MinIO are killed, and MinIO is paused. No local segment is
  deleted meanwhile. A wiped follower and one that was offline bootstrap from the store and then lead. A topic that is
  deleted while its leader is down leaves no object.
- `last-tiered`: With `follower.fetch.last.tiered.offset.enable`, a new replica skips the tiered records.
- `replies`: Kafka and Ottla are compared on compat-tests/tiered/tiered.cases, `kafka-get-offsets` and a share consumer.
  `differences.toml` in that folder lists the intentional differences.
- `turns`, `turns-compressed`: Kafka and Ottla alternate on one directory and store. Each reads and expires the other's
  uploads. Kafka's classes decode Ottla's metadata records and re-encode them identically. The second case adds
  compression, a prefix and custom metadata.
- `mixed`: A Kafka and an Ottla broker share a cluster. Each bootstraps from the other's segments and follows it.
- `azure`, `gcs`: One node copies, reads and deletes objects in Azurite, and through Google's XML API. MinIO substitutes
  for the latter, without tokens.

MinIO comes from conda-forge, or from the `PATH` without micromamba. Azurite comes from npm. Both listen on loopback,
and nodes use static credentials. Kafka runs Aiven's plugin 1.0.0, plus one class that Kafka 4.4.0 has moved.

With `--target kafka`, `minio` fails when a follower bootstraps from the store, because Kafka 4.4.0 deletes the producer
snapshot that it fetched. Once that follower leads, `read_committed` returns the aborted records of a transaction that
began in the store. In the other cases, Kafka therefore joins only during a transaction that commits.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--full", action="store_true", help="all cases")


COMMAND = Suite(
    "tiered storage: MinIO under three nodes that fail, a wrong store, and by turns with Apache Kafka",
    options,
    has_target=True,
)
