"""Runs the manual's procedures as printed, followed by the steps that a reader would take next.

A page names a block after its language: ```sh back-up. Each case runs in private network, mount and PID namespaces, so
the manual's hosts, ports and paths are available, and leftover processes are killed at the end.

The blocks come from deploy.md, operate.md and security.md. The cases also cover:

- a transaction, a certificate renewal and a restart;
- taking, copying and restoring a backup;
- a cluster that is restored, loses a node permanently and gets a new controller;
- startup on a full disk;
- recovering a dynamic and a static quorum from one controller;
- the procedures of operate.md again with TLS, SCRAM and ACLs, and a rotation of the nodes' password.
"""

from compat.runner import Suite

COMMAND = Suite("the commands of docs/run/deploy.md, operate.md and security.md, and what people do next")
