"""A container's file system, with the image's scripts in it."""

import re
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from compat import cache, nodes
from compat.runner import CannotRun, Case

APACHE, CONFLUENT = "/etc/kafka/docker/run", "/etc/confluent/docker/run"
VOLUME = "/var/lib/kafka/data"
OWN_ADDRESS = "192.0.2.1"
KRAFT = [
    "KAFKA_NODE_ID=1",
    "KAFKA_PROCESS_ROLES=broker,controller",
    "KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093",
    "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092",
    "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
    "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9093",
]
BITNAMI = [variable.replace("KAFKA_", "KAFKA_CFG_") for variable in KRAFT]
# With the last variable, the broker does not look for that ZooKeeper.
ZOOKEEPER = [
    "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
    "OTTLA_SINGLE_BROKER=true",
]

SOURCE = cache.ROOT / "src" / "packages" / "image"
IMAGE_PATH = re.compile(
    r"(?<![\w./}])(?=\{/opt,\}|/(usr/lib/ottla|etc/(kafka|confluent|redpanda|schema-registry)|opt/|var/lib/|mnt/|bitnami"
    r"|kafka\b|dev/shm|tmp/k|docker-entrypoint|proc/self/mountinfo))"
)
# scripts/image copies these from /etc/kafka/docker.
COPIES = ["/opt/kafka/config/server.properties", "/etc/kafka/server.properties", "/etc/confluent/docker/bash-config"]
DIRECTORIES = [VOLUME, "/dev/shm", "/tmp", "/opt/bitnami/kafka/config"]


@dataclass
class Startup:
    """The output has the paths of the image."""

    exit_code: int
    output: str

    def expect_rejection(self, text: str) -> None:
        assert self.exit_code == 1 and text in self.output, self.output

    def expect_success(self) -> None:
        assert self.exit_code == 0, self.output

    def setting(self, name: str) -> str:
        self.expect_success()
        found = re.search(rf"(?m)^{re.escape(name)}=(\S*)", self.output)
        assert found, f"{name} is missing from: {self.output}"
        return found[1]


class Container:
    def __init__(self, case: Case) -> None:
        if sys.platform != "linux":
            raise CannotRun("The image's scripts need bash 5 and /proc. Run this suite on Linux.")
        self.root = case.directory()
        for source in filter(Path.is_file, SOURCE.rglob("*")):
            self.write(f"/{source.relative_to(SOURCE)}", self.relocated(source.read_text()))
        for directory in DIRECTORIES:
            self.path(directory).mkdir(parents=True, exist_ok=True)
        for copy in COPIES:
            self.write(copy, self.path(f"/etc/kafka/docker/{Path(copy).name}").read_text())
        self.path("/etc/kafka/kafka.properties").symlink_to(self.path("/opt/kafka/config/server.properties"))
        self.write("/proc/self/mountinfo", "")
        self.mount(VOLUME)
        binary = nodes.ottla_binary().absolute()
        self.path("/usr/bin/kafka-storage").symlink_to(binary)
        # Like `kafka-server-start`, it must not see the KAFKA_* variables.
        self.program("/usr/lib/ottla/java", f'unset "${{!KAFKA_@}}"; exec {shlex.quote(str(binary))} config "$1"')
        steps = f'[[ $1 != entrypoint ]] || exec {shlex.quote(str(binary))} "$@"'
        self.program("/usr/bin/ottla", f'{steps}; echo "ottla $*"')
        self.program("/usr/bin/hostname", f"echo {OWN_ADDRESS}")
        self.resolve_names_to()

    def relocated(self, text: str) -> str:
        return IMAGE_PATH.sub(str(self.root), text)

    def path(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    def write(self, path: str, text: str) -> None:
        file = self.path(path)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)

    def program(self, path: str, script: str) -> None:
        self.write(path, f"#!/bin/bash\n{script}\n")

    def resolve_names_to(self, *addresses: str) -> None:
        self.program("/usr/bin/getent", "\n".join(f"echo {address} STREAM" for address in addresses))

    def mount(self, path: str) -> None:
        """Makes a file or a directory a mount point. A missing one becomes a directory."""
        if not self.path(path).exists():
            self.path(path).mkdir(parents=True)
        with self.path("/proc/self/mountinfo").open("a") as table:
            table.write(f"2 1 8:1 /volume {self.path(path)} rw - ext4 /dev/sda1 rw\n")

    def run(self, *variables: str, command: str = APACHE) -> Startup:
        with self.start(*variables, command=command) as process:
            output, _ = process.communicate()
        return Startup(process.returncode, output.replace(str(self.root), ""))

    def start(self, *variables: str, command: str = APACHE) -> subprocess.Popen[str]:
        environment = {
            "PATH": f"{self.root}/usr/bin:/usr/bin:/bin",
            "HOSTNAME": "0a1b2c3d4e5f",
            "OTTLA_READY_FILE": f"{self.root}/dev/shm/ottla.ready",
            **dict(self.relocated(variable).split("=", 1) for variable in variables),
        }
        return subprocess.Popen(
            ["/bin/bash", "-ec", self.relocated(command)],
            env=environment,
            cwd=self.root,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        )
