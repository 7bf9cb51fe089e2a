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

import os
import subprocess

from .. import cache, nodes


def main(only: str, without: str, limit_mib: int) -> int:
    python = cache.virtual_environment("memory-limit", cache.COMPAT / "memory-limit" / "requirements.txt")
    command = [str(python), "-B", "-m", "compat.memory_limit.suite", only, without, str(limit_mib)]
    with subprocess.Popen(command, env=os.environ | {"OTTLA_BIN": str(nodes.ottla_binary())}) as suite:
        try:
            return suite.wait()
        except KeyboardInterrupt:
            # The suite has got the signal too, and needs time to remove its cgroups.
            return suite.wait()
