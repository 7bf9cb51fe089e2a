"""One node on each emulated processor, and a cluster on the last."""

import contextlib
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from compat import cache, clients, nodes
from compat.harness import OTTLA, Cluster, Node
from compat.runner import CannotRun, Case, Run, Test
from compat.secured import stores
from compat.support import records

TARGET = "aarch64-unknown-linux-musl"
CODECS = ["gzip", "snappy", "lz4", "zstd"]
SCENARIOS = ["large-record", "idempotent-order", "group-resume", "consumer-group-resume", "transaction-offsets"]
# The oldest architecture (Armv8.0), and that of AWS's Graviton2, for which the libraries choose other instructions.
PROCESSORS = ["cortex-a53", "neoverse-n1"]
# The first case waits for a release build.
DEADLINE_SECONDS = 7200


def tests(_: Run) -> Iterator[Test]:
    for processor in PROCESSORS:
        yield Test(processor, partial(one_node, processor), deadline_seconds=DEADLINE_SECONDS)
    yield Test("three nodes", three_nodes, deadline_seconds=DEADLINE_SECONDS)


@contextlib.contextmanager
def build() -> Iterator[Path]:
    command = [sys.executable, str(cache.ROOT / "scripts" / "release"), "--target", TARGET, "--no-idle"]
    yield Path(subprocess.check_output(command, text=True).splitlines()[-1])


def under_qemu(case: Case, processor: str) -> Path:
    """Returns a wrapper script that runs the binary under qemu, so the kernel needs no binfmt handler."""
    if not shutil.which("qemu-aarch64"):
        raise CannotRun("there is no qemu-aarch64. On Debian: apt-get install --no-install-recommends qemu-user")
    binary = (case.options.program or case.run.shared(build)).absolute()
    script = case.directory() / processor
    script.write_text(f'#!/bin/sh\nexec qemu-aarch64 -cpu {processor} {shlex.quote(str(binary))} "$@"\n')
    script.chmod(0o755)
    return script


def one_node(processor: str, case: Case) -> None:
    binary, keys = under_qemu(case, processor), stores.usual()
    plain, controller, secure = (f"127.0.0.1:{port}" for port in nodes.free_ports(3))
    settings = {
        "listeners": f"PLAINTEXT://{plain},SSL://{secure},CONTROLLER://{controller}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
        "ssl.client.auth": "required",
    }
    node = Node(OTTLA, {**clients.SETTINGS, **keys.of_broker(), **settings}, directory=case.directory(), binary=binary)
    node.bootstrap, node.controller = plain, controller
    files = {"ssl.ca.location": "ca.crt", "ssl.certificate.location": "alice.crt", "ssl.key.location": "alice.key"}
    tls = {"security.protocol": "SSL", **{key: str(keys.folder / name) for key, name in files.items()}}
    client = records.Client({"bootstrap.servers": secure, **tls})
    with node:
        for name, answer in clients.answers_of("librdkafka", plain, SCENARIOS, 600).items():
            case.check(name, answer == "ok", answer)
        # The topic has another codec than the producer, so that the node both decompresses and compresses with each.
        for sent, stored in zip(CODECS, CODECS[1:] + CODECS[:1], strict=True):
            client.create(stored, f"compression.type={stored}")
            client.write(stored, records.numbered(stored), sent)
        ends: dict[str, Callable[[], object]] = {"kill -9": node.kill, "a stop": node.stop}
        for when, end in ends.items():
            end()
            node.start(seconds=300)
            for codec in CODECS:
                is_kept = client.read(codec) == records.numbered(codec)
                case.check(f"records in {codec} come back by TLS after {when}", is_kept, node.tail())
        case.check("it stops with exit code 0", node.stop()[0] == 0, node.tail())


def three_nodes(case: Case) -> None:
    """Kills each node in turn, which includes the leader."""
    with Cluster([OTTLA] * 3, [], nodes.CLUSTER_SETTINGS, binary=under_qemu(case, PROCESSORS[-1])) as cluster:
        client = records.Client({"bootstrap.servers": cluster.bootstrap})
        client.create("replicated")
        written: list[str] = []
        for node in cluster.nodes:
            node.kill()
            more = records.numbered(f"without node {node.id}")
            client.write("replicated", more, "zstd")
            written += more
            case.check(f"all records without node {node.id}", client.read("replicated") == written)
            node.start(seconds=300)
            client.wait_for_replicas("replicated")
