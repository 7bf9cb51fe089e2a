"""Process 1 of a test's namespaces: it starts the nodes, and runs ducktape. Everything ends with this process.

It runs in the test's directory. Its arguments are the number of nodes, ducktape's symbol for the test, and a NAME=PATH
for each folder that the nodes see in /opt. The nodes also get its environment variables that start with BROKER_.
"""

import functools
import json
import os
import socket
import subprocess
import sys
from pathlib import Path

from compat import cache, capabilities
from compat.waiting import until

from . import FILES
from .installation import JVM_FLAGS

NETWORK = "10.78.0"
DRIVER = f"{NETWORK}.254"
# Ducktape ends a test after this time, and still collects its logs.
TEST_SECONDS_MAX = 1800
NODE_VARIABLES = {
    "PATH": "/opt/commands:/opt/java/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "LOG_DIR": "/tmp",
    "KAFKA_JVM_PERFORMANCE_OPTS": f"{JVM_FLAGS} -XX:SharedArchiveFile=/opt/classes/classes.jsa",
    "OTTLA_TEST_CGROUP_ROOT": os.devnull,
}


def main(count: str, symbol: str, *folders: str) -> int:
    if os.getpid() != 1:
        raise SystemExit("This program mounts over system directories. Run it with `scripts/compat kafka-system`")
    home = Path.cwd()
    addresses = {f"node{number}": f"{NETWORK}.{number}" for number in range(1, int(count) + 1)}
    for name, _, path in (folder.partition("=") for folder in folders):
        (home / "opt" / name).mkdir(parents=True)
        cache.command(["mount", "--bind", "-o", "ro", path, home / "opt" / name])
    create_network(home, addresses)
    key = configure_ssh(home / "opt" / "ssh")
    for name in addresses:
        subprocess.Popen(["ip", "netns", "exec", name, *capabilities.in_namespaces("--uts"), FILES / "node.sh", name])
    for name, address in addresses.items():
        until(f"sshd listens on {name}", functools.partial(accepts_ssh, address))
    login = {"user": "root", "identityfile": str(key)}
    nodes = [{"externally_routable_ip": it, "ssh_config": {"host": it, "hostname": it, **login}} for it in addresses]
    (home / "cluster.json").write_text(json.dumps({"nodes": nodes}))
    options = ["--cluster", "ducktape.cluster.json.JsonCluster", "--cluster-file", "cluster.json"]
    options += ["--results-root", "results", "--test-runner-timeout", str(1000 * TEST_SECONDS_MAX)]
    # Ducktape runs keytool ten times for each client with TLS, which some tests expect to start in 20 seconds.
    environment = os.environ | {"JAVA_TOOL_OPTIONS": JVM_FLAGS}
    return subprocess.call([sys.executable, "-m", "ducktape", *options, symbol], env=environment)


def create_network(home: Path, addresses: dict[str, str]) -> None:
    # With a private /run, the names of the network namespaces are private too.
    cache.command(["mount", "-t", "tmpfs", "-o", "mode=755", "none", "/run"])
    socket.sethostname("driver")
    names = {"localhost": "127.0.0.1", "driver": DRIVER, **addresses}
    hosts = "".join(f"{address} {name}\n" for name, address in names.items())
    for file, text in {"hosts": hosts, "nsswitch.conf": "hosts: files\n"}.items():
        (home / file).write_text(text)
        cache.command(["mount", "--bind", home / file, f"/etc/{file}"])
    lines = ["link set lo up", "link add switch up type bridge", f"addr add {DRIVER}/24 dev switch"]
    for name, address in addresses.items():
        lines += [f"netns add {name}", f"link add {name} up master switch type veth peer name eth0 netns {name}"]
        lines += [f"-n {name} {it}" for it in (f"addr add {address}/24 dev eth0", "link set eth0 up", "link set lo up")]
    for line in lines:
        cache.command(["ip", *line.split()])


def configure_ssh(folder: Path) -> Path:
    """Writes the files of the nodes' sshd, and returns the key that logs in."""
    folder.mkdir()
    Path("/run/sshd").mkdir(0o755)
    cache.command(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"])
    (folder / "passwd").write_text("root:*:0:0::/tmp:/bin/bash\nsshd:*:65534:65534::/run/sshd:/bin/false\n")
    variables = NODE_VARIABLES | {name: value for name, value in os.environ.items() if name.startswith("BROKER_")}
    settings = {
        "HostKey": "/opt/ssh/key",
        "AuthorizedKeysFile": "/opt/ssh/key.pub",
        "AuthenticationMethods": "publickey",
        "StrictModes": "no",
        "PidFile": "none",
        "LogLevel": "FATAL",
        "MaxSessions": "100",
        "Subsystem": "sftp internal-sftp",
        "SetEnv": " ".join(f'"{name}={value}"' for name, value in variables.items()),
    }
    # Since version 9.8, sshd is several programs.
    for part in ("session", "auth"):
        if (folder.parent / (program := f"openssh/usr/lib/openssh/sshd-{part}")).exists():
            settings[f"Sshd{part.title()}Path"] = f"/opt/{program}"
    (folder / "sshd_config").write_text("".join(f"{name} {value}\n" for name, value in settings.items()))
    return folder / "key"


def accepts_ssh(address: str) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex((address, 22)) == 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
