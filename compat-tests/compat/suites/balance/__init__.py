"""`ottla balance` on a cluster of Ottla or of Apache Kafka: the copies that it plans, faults, and permissions.

Each case has its own cluster. A broker may lag behind the controller, so cases poll for the state they expect.

The plans for 240 replicas must have 60, 0 and 60 copies. Under load, the command is interrupted, superseded and killed,
and brokers are killed. No acknowledged record may be lost, and only the user's own throttles may remain. The command
must name any missing permission.
"""

from argparse import ArgumentParser

from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--full", action="store_true", help="on Ottla, and then on Apache Kafka")


COMMAND = Suite(
    "`ottla balance`: the copies that it plans, faults under load, throttles, permissions", options, has_target=True
)
