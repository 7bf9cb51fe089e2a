"""The soak suite: three nodes under mixed load, with every record checked and their resources sampled.

- `suite` runs a form, prints its tables and decides the verdict.
- `forms` has the load and the steps of the short run, the long run and the sizing run.
- `stage` controls the cluster and the clients, which are in compat-tests/clients/franz-go/soak.
- `alarms` finds repairs and reports of lost records, none of which a run may cause.
- `samples` reads what the operating system reports about each node.
- `tables` formats the samples.

Expiry and retention are shortened to minutes, so that whatever still grows late in a long run is a leak.
The steady consumers assign their partitions themselves. Share groups, TLS and tiered storage are not covered.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    add = parser.add_mutually_exclusive_group().add_argument
    add("--minutes", type=float, help="run this long, to find slow growth; default: a short, fixed amount of work")
    add("--sizing", action="store_true", help="1,000 partitions, 500 clients and 20 MB/s within 128 MiB per node")


COMMAND = Suite(
    "three nodes under churn and restarts: checks every record, and samples memory, descriptors and disk", options
)
