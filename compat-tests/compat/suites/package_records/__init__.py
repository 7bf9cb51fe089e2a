"""Tests `records` and `produce` of the test packages from their sources, with compat-tests/package-records.

- `calls/LANGUAGE` runs the edge cases of the two calls. Those of Python are in the suite `packages`.
- `checkout/LANGUAGE/…` tests one transactional franz-go service from each of the five languages: on a default broker,
  and under `--strict --chaos` for each seed, where it must get a fault.
- `figures` prints the lines and the time of one Python test with a consumer and with `records`, and the time from a
  write to the return of `records`. No time fails it. Use an optimised binary in $OTTLA_BIN, on an idle machine.
"""

from argparse import ArgumentParser

from compat.runner import Suite
from compat.runner.commands import positive


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--seeds", type=positive, default=20, help="how many chaos seeds; default: %(default)s")


# A case spends most of its time in Kafka's initial rebalance delay.
COMMAND = Suite("`records` and `produce` of the five test packages, also under --strict --chaos", options, jobs=4)
