"""Checks that naive programs get the same verdict from `ottla run` as from Apache Kafka.

The programs of compat-tests/verdicts are written as their clients' READMEs suggest, without added retries.
Each run gets a new broker, and is compared with Kafka's recorded verdict, by default and with `--strict`:

- A program that always passes on Kafka must pass. If its name starts with `patient`, it sleeps for a second after a
  change, and must also pass with five seeds of `--chaos-only races`.
- A program that fails on Kafka must fail with one of the errors that it got there.
- A program of `WAITS` must agree only with `--strict`.
- A program of `RACES` must pass by default, and fail within ten seeds of `--strict --chaos-only races`.

Times are printed, and never fail the suite. With `--strict`, the gate runs only `WAITS`, `RACES` and two clients.

`--record --only CLIENT/NAME` adds runs on Kafka to a program's counts. If the program, its client or Kafka has changed,
delete its entry in kafka.json first. Do not remove a program because it disagrees: list it in suite.py with the reason.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--record", action="store_true", help="instead: run on Apache Kafka, and add to its recorded counts"
    )


COMMAND = Suite("naive programs of eight clients get Apache Kafka's verdict", options, jobs=4)
