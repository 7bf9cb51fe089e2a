"""A container engine of the suite's own: podman with runc, and Docker's API on a socket. Needs root.

It runs with its clients in new namespaces for network, mounts and processes. So every port is free, no image can be pulled, the
machine's firewall and engine are not touched, and when the first process ends, the kernel ends the others.
"""

import contextlib
import fcntl
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from tooling import publication

from .. import cache, nodes, shipped

IMAGE = "ottla"
# In the working directory of the isolated process.
ARCHIVE = "image.tar"
PATIENCE_SECONDS = 120
FAILURES = (AssertionError, LookupError, OSError, ValueError, subprocess.SubprocessError)
# Debian's packages, and a program of each.
PACKAGES = {"podman": "podman", "runc": "runc", "netavark": "/usr/lib/podman/netavark", "aardvark-dns": "/usr/lib/podman/aardvark-dns",
            "catatonit": "catatonit", "iptables": "iptables", "iproute2": "ip", "docker-compose": "docker-compose"}
SOCKET = Path("/run/docker.sock")
CONTAINERS_CONF = """
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
helper_binaries_dir = ["/run/helpers", "/usr/lib/podman", "/usr/libexec/podman"]
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
"""
# With the netavark of Debian 12, a bridge takes the lowest MAC address of its ports, which changes as containers come and go.
# The others then lose DNS for a minute, until their ARP entry expires. Later versions give the bridge a fixed address, as this does.
NETAVARK = Path("/run/helpers/netavark")
NETAVARK_SCRIPT = f"""#!/bin/sh
{PACKAGES["netavark"]} "$@" || exit
for bridge in $(ip -brief link show type bridge | cut -d ' ' -f 1); do
    # Another container's teardown may have removed the bridge.
    ip link set "$bridge" address 02:00:00:00:00:01 2>/dev/null || true
done
"""
# In memory, because overlays do not stack on every file system, and because it then goes with the namespace.
STORAGE_CONF = """
[storage]
driver = "overlay"
runroot = "/run/containers/storage"
graphroot = "/run/containers/images"
"""
ENVIRONMENT = {"CONTAINERS_CONF": "/run/containers.conf", "CONTAINERS_STORAGE_CONF": "/run/storage.conf",
               "DOCKER_HOST": f"unix://{SOCKET}", "DOCKER_CONFIG": "/run", "COMPOSE_HTTP_TIMEOUT": str(PATIENCE_SECONDS),
               # Ryuk and the checks are images from a registry.
               "TESTCONTAINERS_RYUK_DISABLED": "true", "TESTCONTAINERS_CHECKS_DISABLE": "true",
               # Where this machine is a container itself, the modules would look for the engine beyond it.
               "TESTCONTAINERS_CONNECTION_MODE": "docker_host", "TESTCONTAINERS_HOST_OVERRIDE": "localhost"}
UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def missing() -> str | None:
    """Installs the engine where it can. Why there can be none here, or None."""
    if os.geteuid() != 0:
        return "a container engine in namespaces of its own needs root"
    if absent := [package for package, program in PACKAGES.items() if not shutil.which(program)]:
        if not shutil.which("apt-get"):
            return f"not installed, and there is no apt-get: {', '.join(absent)}"
        # A source that fails may be one that has none of these packages.
        script = 'apt-get -q update; apt-get -q -o DPkg::Lock::Timeout=300 install -y --no-install-recommends "$@"'
        cache.command(["sh", "-c", script, "sh", *absent], tries=3, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"})
    tried = attempt(*UNSHARE, "true")
    return tried.stdout if tried.returncode else None


def build_image(path: Path) -> None:
    cache.command([cache.ROOT / "scripts" / "image", "--binary", shipped.binary(), "--output", path])


@contextlib.contextmanager
def one_engine_at_a_time() -> Iterator[None]:
    """A suite that ends would remove the control groups and the mount point of another suite's engine."""
    with open(cache.directory() / "engine.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@one_engine_at_a_time()
def isolated(directory: Path, *arguments: str, module: str = __package__) -> int:
    """Runs a module, by default this package's __main__, in new namespaces."""
    # Nothing of the caller's may name another engine, or a way out.
    inherited = {name: value for name, value in os.environ.items()
                 if not name.startswith(("DOCKER_", "CONTAINER", "COMPOSE_", "TESTCONTAINERS_", "TC_", "KAFKA_"))
                 and not name.lower().endswith("_proxy")}
    environment = {**inherited, **ENVIRONMENT, "OTTLA_BIN": str(nodes.ottla_binary().absolute()), "OTTLA_CACHE": str(cache.directory())}
    before = traces()
    process = subprocess.Popen([*UNSHARE, "catatonit", "--", sys.executable, "-m", module, *arguments], cwd=directory, env=environment)
    try:
        return process.wait()
    finally:
        if process.poll() is None:
            process.kill()
            process.wait()
            time.sleep(1)  # A control group cannot be removed while its processes still die.
        for path in sorted(traces() - before, reverse=True):
            with contextlib.suppress(OSError):
                path.rmdir()


def traces() -> set[Path]:
    """The empty directories that podman leaves outside of the namespaces: control groups, and a mount point."""
    patterns = ["sys/fs/cgroup/libpod_parent/**", "sys/fs/cgroup/*/libpod_parent/**", "var/lib/containers"]
    return {path for pattern in patterns for path in Path("/").glob(pattern)}


@contextlib.contextmanager
def running(archive: str | None = ARCHIVE) -> Iterator[None]:
    """The engine, with the image of `archive` loaded."""
    if os.getppid() != 1 or os.environ.get("CONTAINERS_CONF") != ENVIRONMENT["CONTAINERS_CONF"]:
        raise SystemExit("this mounts over /run, so it runs only in the namespaces that `scripts/compat containers` makes")
    for path in ("/run", "/dev/shm", "/var/lib/containers"):
        run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", path)
    run("ip", "link", "set", "lo", "up")
    # Compose files publish ports up to 49092, which no connection may have taken by chance.
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("50000 65000")
    # Containers have to read what the cases write for them.
    os.umask(0o022)
    Path(ENVIRONMENT["CONTAINERS_CONF"]).write_text(CONTAINERS_CONF)
    Path(ENVIRONMENT["CONTAINERS_STORAGE_CONF"]).write_text(STORAGE_CONF)
    NETAVARK.parent.mkdir()
    NETAVARK.write_text(NETAVARK_SCRIPT)
    NETAVARK.chmod(0o755)
    Path(ENVIRONMENT["DOCKER_CONFIG"], "config.json").write_text("{}")
    if archive:
        podman("load", "--input", archive)
        # Once a release has been prepared, the manual's Compose files name the published image.
        if (release := publication.read()).repository:
            podman("tag", IMAGE, f"{release.image}:{release.version}")
    with subprocess.Popen(["podman", "system", "service", "--time=0", ENVIRONMENT["DOCKER_HOST"]], stderr=subprocess.DEVNULL) as service:
        try:
            until("the engine's socket", SOCKET.exists)
            yield
        finally:
            service.kill()


def attempt(*words: str | Path) -> subprocess.CompletedProcess[str]:
    """Both outputs are in `stdout`."""
    return subprocess.run(words, input="", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                          timeout=2 * PATIENCE_SECONDS, check=False)


def run(*words: str | Path) -> str:
    """The standard output of a command that has to succeed."""
    done = subprocess.run(words, input="", capture_output=True, text=True, timeout=2 * PATIENCE_SECONDS, check=False)
    assert done.returncode == 0, f"exit code {done.returncode} of {words}:\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def podman(*words: str) -> str:
    return run("podman", *words)


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"waited {PATIENCE_SECONDS} s for {what}"
        time.sleep(0.05)


class Container:
    def __init__(self, name: str) -> None:
        self.name = name

    def shell(self, script: str) -> str:
        return podman("exec", self.name, "sh", "-ec", script)

    def log(self) -> str:
        return attempt("podman", "logs", self.name).stdout

    def inspect(self, field: str) -> str:
        return podman("inspect", "--format", "{{" + field + "}}", self.name)

    def is_healthy(self) -> bool:
        """Runs the health check. Podman leaves that to systemd's timers, and there are none here."""
        return attempt("podman", "healthcheck", "run", self.name).returncode == 0

    def wait_for(self, what: str, holds: Callable[[], bool]) -> None:
        def holds_while_running() -> bool:
            held = holds()
            assert held or self.inspect(".State.Running") == "true", f"the container ended before {what}"
            return held

        until(what, holds_while_running)

    def wait_for_line(self, text: str, times: int = 1) -> None:
        self.wait_for(f"the line {text!r}", lambda: self.log().count(text) >= times)

    def stop(self) -> int:
        """The exit code, which is 137 if the signal was not heard."""
        podman("stop", "--time", str(PATIENCE_SECONDS), self.name)
        return int(self.inspect(".State.ExitCode"))


def containers(*options: str) -> list[Container]:
    return [Container(name) for name in podman("ps", "--format", "{{.Names}}", *options).split()]


def last_lines() -> str:
    return "".join(f"--- {container.name}\n{container.log()[-2000:]}" for container in containers("--all"))


def remove_containers() -> None:
    """Podman's own cleaning after a container that has just ended can get in the way."""
    until("the removal of all containers", lambda: attempt("podman", "rm", "--all", "--force", "--volumes", "--time=0").returncode == 0)
