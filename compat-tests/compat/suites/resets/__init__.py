"""An application keeps running through resets and restores, and each new record arrives once.

The application is a producer, a transactional producer, and listeners that start at the earliest and at the latest
offset. The clients have their default settings, except for the interval of heartbeats. Their programs take steps as
those of `controls/programs.py` do: `producer`, `send`, `listener`, `received` and `close`.

`--client` and `--only` select cases.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--client", action="append", choices=["java", "librdkafka", "franz-go", "kafkajs"], help="default: all"
    )


COMMAND = Suite("running producers and listeners of four libraries go on through resets", options, jobs=2)
