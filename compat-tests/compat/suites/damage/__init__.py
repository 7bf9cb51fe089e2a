"""Corrupts replicas of real brokers. While one replica is intact, no data may be lost and all must recover.

The suite imports confluent-kafka, so it runs in that client's virtual environment.

librdkafka writes to three brokers: numbered records, a compacted topic with deletes, and transactions with offsets that
commit, abort or stay open. Each round spares one broker. The others get an empty or older disk, or a fault from
`faults.py` in any partition, including internal ones: a lost directory, segment or `.txnindex`, a truncated segment, a
flipped bit or a zeroed page. The seed selects the faults and the order of stops, kills and restarts. Each cluster is
used for four rounds. Two in three clusters have a dedicated controller, and only those lose two disks at once.

- At all times, a `read_committed` consumer gets only committed records, with their original offsets and bytes, and
  skips none.
- After a round, all replicas return to the ISR without intervention. They have valid, identical batches without gaps,
  and their indexes list the aborted transactions. Compacted replicas have the same last record for each key.
- The consumer then gets every record, and every group still has its committed offset.

`sequences.py` adds fixed event sequences, and `test_losses.py` has partitions without an intact replica. Tombstones do
not expire in the rounds. Base offsets in compacted logs are corrupted only in ways that a gap cannot explain.

The gate runs the fixed cases and 4 rounds. The full size runs 200 rounds and adds a tiered topic. To choose the rounds,
run `scripts/compat damage --rounds 200 --seed 7`. A failure prints its steps, the nodes' last warnings and a replay
command. A replay has the same steps, but segment boundaries depend on timing.

The rounds of one cluster are one case, but `--only` also selects single ones: `round 3`, or the name of a sequence.
`--only round` leaves out the fixed cases.
"""

import os
from argparse import ArgumentParser

from compat import cache
from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--seed", type=int, default=os.environ.get("OTTLA_SEED", "1"))
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--first", type=int, default=1, metavar="ROUND", help="the number of the first round")
    parser.add_argument("--tiered", action="store_true", help="with a tiered topic too")


COMMAND = Suite(
    "up to two replicas of three are corrupted: nothing is lost, and all recover",
    options,
    # The clusters spend most of their time waiting, so several can run at once.
    jobs=3,
    python=lambda: cache.virtual_environment(
        "librdkafka", cache.COMPAT / "clients" / "librdkafka" / "requirements.txt"
    ),
)
