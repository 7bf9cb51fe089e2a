"""Checks that naive programs get the same verdict from `ottla run --strict` as from Apache Kafka.

The programs of compat-tests/verdicts are written as their clients' READMEs suggest, without added retries or sleeps.
Each run gets a new broker, and is compared with Kafka's recorded verdict:

- A program that always passes on Kafka must pass. If its name starts with `patient`, it sleeps for a second after a
  change, and must also pass with five seeds of `--chaos-only races`.
- A program that always fails must fail with one of the errors that it got from Kafka.
- A flaky program must fail with such an error within ten seeds of `--chaos-only races`.

Each program also runs once without `--strict`. That verdict is only counted, but the notice that suggests `--strict` is
checked. Times are printed, and never fail the suite. The gate runs only a sample without `--strict`, and leaves out the
known disagreements and the tables.

`--record --only CLIENT/NAME` adds runs on Kafka to a program's counts. If the program, its client or Kafka has changed,
delete its entry in kafka.json first. Do not remove a program because it disagrees: add it to `DISAGREEMENTS`.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--record", action="store_true", help="instead: run on Apache Kafka, and add to its recorded counts"
    )


COMMAND = Suite("naive programs of eight clients get Apache Kafka's verdict under --strict", options, jobs=4)
