"""A private single-node Kubernetes with the real control plane, kubelet, kube-proxy, CoreDNS and containerd.

It needs root. As the engine of the suite `containers` does, it runs with its clients in new namespaces: no image can be
pulled, nothing outside can connect, and when the first process ends, the kernel ends the others. The files that it
writes are in memory.
"""

import contextlib
import hashlib
import io
import json
import os
import subprocess
import sys
import tarfile
import time
from pathlib import Path
from typing import Any

from compat import cache
from compat.containers import engine
from compat.containers.engine import attempt, run
from compat.waiting import Timeout
from tooling import helm

VERSION = "1.34.3"
CONDA = [f"kubernetes-server={VERSION}", f"kubernetes-client={VERSION}", "etcd=3.4.16", "coredns=1.8.4"]
DEBIAN = ["containerd", "containernetworking-plugins"]
NODE, NODE_IP = "node", "10.88.0.1"
STATE = Path("/run/kubernetes")
KUBECONFIG = STATE / "kubeconfig"
TIMEOUT_SECONDS = 400
until = Timeout(TIMEOUT_SECONDS, 0.5).until
PAUSE_IMAGE = "localhost/pause:1"
VOLUMES_PER_CASE = 10
# The kubelet would set these for the whole machine, so it gets substitute files that already have its values.
KERNEL_SETTINGS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
CONTAINERD_CONF = f"""
version = 2
root = "{STATE}/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{ bin_dir = "{STATE}/debian/usr/lib/cni", conf_dir = "{STATE}/cni" }}
"""
COREFILE = f"""
cluster.local:53 {{
    bind {NODE_IP}
    kubernetes {{
        kubeconfig {KUBECONFIG} all
    }}
}}
"""

Json = dict[str, Any]


def isolated(command: list[str], directory: Path) -> int:
    """Runs the command in new namespaces. `directory` has the image's archive."""
    programs = helm.from_conda_forge("kubernetes", *CONDA)
    debs = cache.debian_packages("kubernetes-debs", DEBIAN, run("dpkg", "--print-architecture"))
    for deb in debs.glob("*.deb"):
        run("dpkg-deb", "-x", deb, directory / "debian")
    # The caller's environment must not point to another cluster or a proxy.
    environment = {
        "PATH": f"{programs}:{helm.program().parent}:{STATE}/debian/usr/bin:{os.environ['PATH']}",
        "PYTHONPATH": str(cache.COMPAT),
        "PYTHONDONTWRITEBYTECODE": "1",
        "HOME": str(STATE),
        "KUBECONFIG": str(KUBECONFIG),
    }
    before = control_groups()
    process = subprocess.Popen([*engine.UNSHARE, "catatonit", "--", *command], cwd=directory, env=environment)
    try:
        return process.wait()
    finally:
        process.kill()
        process.wait()
        time.sleep(1)  # A control group cannot be removed while its processes still die.
        for path in sorted(control_groups() - before, reverse=True):
            with contextlib.suppress(OSError):
                path.rmdir()


def control_groups() -> set[Path]:
    return {path for pattern in ("k8s.io/**", "*/k8s.io/**") for path in Path("/sys/fs/cgroup").glob(pattern)}


def is_isolated() -> bool:
    return os.getppid() == 1 and os.environ.get("KUBECONFIG") == str(KUBECONFIG)


def start(authorization: str) -> None:
    """Returns when pods can run, with the image `ottla` on the node."""
    if not is_isolated():
        sys.exit("this mounts over /run, so it runs only in the namespaces that `scripts/compat chart` makes")
    prepare_machine()
    start_control_plane(authorization)
    start_node()
    until("the node", lambda: succeeds("wait", "--for=condition=Ready", "--timeout=5s", f"node/{NODE}"))


def prepare_machine() -> None:
    for path in ("/run", "/var/lib", "/var/log"):
        run("mount", "-t", "tmpfs", "tmpfs", path)
    run("mount", "--make-rshared", "/")
    os.umask(0o022)
    (STATE / "cni").mkdir(parents=True)
    (STATE / "debian").symlink_to(Path("debian").absolute())
    for name, value in KERNEL_SETTINGS.items():
        run("mount", "--bind", write(name.replace("/", "-"), str(value)), f"/proc/sys/{name}")
    resolver = write("resolv.conf", f"nameserver {NODE_IP}\nsearch cluster.local\n")
    run("mount", "--bind", resolver, "/etc/resolv.conf")
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "pods", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{NODE_IP}/24", "dev", "pods")
    # Addresses of Services need a route before kube-proxy's rules see them.
    run("ip", "route", "add", "default", "dev", "pods")


def start_control_plane(authorization: str) -> None:
    key = STATE / "accounts.key"
    run("openssl", "genrsa", "-out", key, "2048")
    token = os.urandom(16).hex()
    cluster = {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "all", "cluster": cluster}],
        "users": [{"name": "all", "user": {"token": token}}],
        "contexts": [{"name": "all", "context": {"cluster": "all", "user": "all"}}],
        "current-context": "all",
    }
    write(KUBECONFIG.name, config).chmod(0o600)
    spawn("etcd", f"--data-dir={STATE}/etcd")
    spawn(
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--authorization-mode={authorization}",
        f"--cert-dir={STATE}/apiserver",
        f"--advertise-address={NODE_IP}",
        f"--token-auth-file={write('tokens', f'{token},admin,admin,system:masters')}",
        f"--service-account-key-file={key}",
        f"--service-account-signing-key-file={key}",
        "--service-account-issuer=https://kubernetes.default.svc",
        "--service-cluster-ip-range=10.96.0.0/24",
        "--kubelet-preferred-address-types=InternalIP",
    )
    until("the API server", lambda: succeeds("get", "--raw", "/readyz"))
    alone = [f"--kubeconfig={KUBECONFIG}", "--leader-elect=false", "--secure-port=0"]
    plugins = f"--flex-volume-plugin-dir={STATE}/plugins"
    # Pods receive this CA certificate, and use it to verify the API server.
    authority = f"--root-ca-file={STATE}/apiserver/apiserver.crt"
    periods = ["--node-monitor-grace-period=1h", "--pvclaimbinder-sync-period=2s"]
    spawn("kube-controller-manager", *alone, plugins, authority, *periods)
    spawn("kube-scheduler", *alone)
    spawn("coredns", "-conf", write("Corefile", COREFILE))


def start_node() -> None:
    addresses = {"type": "host-local", "subnet": "10.88.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "bridge": "pods", "isGateway": True, "hairpinMode": True, "ipam": addresses}
    write("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]})
    spawn("containerd", "--config", write("containerd.toml", CONTAINERD_CONF))
    until("containerd", lambda: attempt("ctr", "version").returncode == 0)
    for archive in (Path(engine.ARCHIVE), pause_image()):
        run("ctr", "--namespace=k8s.io", "images", "import", archive)
    kubelet = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [NODE_IP],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "volumePluginDir": f"{STATE}/plugins",
        # The kubelet must not manage the host.
        "protectKernelDefaults": True,
        "cgroupsPerQOS": False,
        "enforceNodeAllocatable": [],
        "failSwapOn": False,
        "evictionHard": {"memory.available": "0%"},
        "imageGCHighThresholdPercent": 100,
        "localStorageCapacityIsolation": False,
    }
    common = [f"--kubeconfig={KUBECONFIG}", f"--hostname-override={NODE}"]
    spawn("kubelet", *common, f"--node-ip={NODE_IP}", f"--config={write('kubelet.json', kubelet)}")
    # With 0, kube-proxy leaves these settings of the kernel as they are.
    conntrack = ["max-per-core", "tcp-timeout-established", "tcp-timeout-close-wait"]
    spawn("kube-proxy", *common, "--masquerade-all", *(f"--conntrack-{setting}=0" for setting in conntrack))


def pause_image() -> Path:
    """Builds the pause image. No registry is reachable, so it is Ottla's image with another command."""
    with tarfile.open(engine.ARCHIVE) as archive:
        files = {member.name: file.read() for member in archive if (file := archive.extractfile(member))}
    [manifest] = json.loads(files["manifest.json"])
    config = json.loads(files.pop(manifest["Config"]))
    content = json.dumps({**config, "config": {"Cmd": ["/usr/bin/sleep", "1000000"], "User": "65534"}}).encode()
    name = f"{hashlib.sha256(content).hexdigest()}.json"
    files[name] = content
    files["manifest.json"] = json.dumps([{**manifest, "Config": name, "RepoTags": [PAUSE_IMAGE]}]).encode()
    with tarfile.open(STATE / "pause.tar", "w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return STATE / "pause.tar"


def provide_volumes() -> None:
    """Replaces the volumes that earlier cases have claimed."""
    volumes = json.loads(kubectl("get", "persistentvolumes", "--output=json"))["items"]
    claimed = sum("claimRef" in volume["spec"] for volume in volumes)
    for number in range(len(volumes), claimed + VOLUMES_PER_CASE):
        add_volume(f"volume-{number}")


def add_volume(name: str) -> None:
    """Adds a single-use volume that looks like a new ext4 file system: owned by root, with a lost+found."""
    (STATE / name / "lost+found").mkdir(mode=0o700, parents=True)
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE]}
    spec = {
        "capacity": {"storage": "10Gi"},
        "accessModes": ["ReadWriteOnce"],
        "local": {"path": str(STATE / name)},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
    }
    apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec})


def write(name: str, content: str | Json) -> Path:
    (STATE / name).write_text(content if isinstance(content, str) else json.dumps(content))
    return STATE / name


def spawn(program: str, *arguments: str | Path) -> None:
    with (STATE / f"{program}.log").open("w") as log:
        subprocess.Popen([program, *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def last_lines() -> str:
    """Returns the last log lines of the Kubernetes components."""
    return "".join(f"--- {log.name}\n{log.read_text()[-1500:]}" for log in STATE.glob("*.log"))


def kubectl(*words: str | Path) -> str:
    return run("kubectl", *words)


def succeeds(*words: str) -> bool:
    return attempt("kubectl", *words).returncode == 0


def apply(resource: Json) -> None:
    kubectl("apply", "--server-side", "-f", write("resource.json", resource))
