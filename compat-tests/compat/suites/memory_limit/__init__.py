"""Runs three nodes in real cgroups, under steady traffic and all the inputs that need the most memory at once.

No node may be killed, no acknowledged record may be lost, and each input must get its result or a clear error. There
is one case for each codec. The suite prints each node's peak memory and the steady clients' p99, without judging them.

- `cgroups.py` makes and removes the cgroups. That needs root, or a delegated cgroup.
- `batches.py` builds the batches, including those that no stock producer would.
- `stage.py` has the cluster, the raw requests and the steady clients.
- `inputs.py` has the inputs.

The suite imports a client and the codecs, so it runs in a virtual environment. A case writes about 2 GB, and is slow
without a release build.
"""

from argparse import ArgumentParser

from compat import cache
from compat.runner import Suite


def options(parser: ArgumentParser) -> None:
    parser.add_argument("--without", default="", metavar="REGEX", help="leave out the inputs whose names match")
    parser.add_argument("--limit-mib", type=int, default=128, metavar="MIB", help="each node's limit; default: 128")


COMMAND = Suite(
    "three nodes in small cgroups get the inputs that need the most memory, all at once",
    options,
    python=lambda: cache.virtual_environment("memory-limit", cache.COMPAT / "memory-limit" / "requirements.txt"),
)
