"""The resources that Strimzi 1.2's operator creates for a `Kafka` named c with a node pool p, in their own namespace.

The namespace admits only pods of the standard `restricted`, and their root file systems are read-only.
"""

import json
from dataclasses import dataclass, field
from pathlib import Path

from compat.containers.engine import attempt, run
from compat.suites.chart import kubernetes
from compat.suites.chart.kubernetes import STATE, Json, until
from compat.suites.chart.release import is_ready

IMAGE = "docker.io/library/ottla:latest"
BROKER, CONTROLLER = "broker", "controller"
PROVIDERS = "org.apache.kafka.common.config.provider"
CONFINED = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "readOnlyRootFilesystem": True,
    "runAsNonRoot": True,
    "seccompProfile": {"type": "RuntimeDefault"},
}
# This replaces Strimzi's init container, which reads the rack and external address from the Kubernetes node.
INIT = "printf zone-a > rack.id; echo nodeport.default.address=192.0.2.7 > external.address"


@dataclass
class Pool:
    """The pod settings that come from the `Kafka` and `KafkaNodePool` resources."""

    # The ids of the data volumes. The first volume holds the metadata log.
    volumes: list[int] = field(default_factory=lambda: [0])
    security: Json = field(default_factory=lambda: {"fsGroup": 0})
    config: dict[str, str] = field(default_factory=dict)
    has_jmx_exporter: bool = False
    request_level: str = "WARN"


class Kafka:
    def __init__(self, namespace: str) -> None:
        self.namespace = namespace
        self.roles: list[set[str]] = []
        self.kubectl("create", "namespace", namespace)
        self.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")

    def create(self, *roles: set[str]) -> None:
        """Creates everything except the pods, their volumes, and the permission to read the Secrets."""
        self.roles = list(roles)
        names = [f"c-p-{node}" for node in range(len(roles))]
        self.apply("v1", "ServiceAccount", "c-kafka")
        ports = [{"name": "tcp-replication", "port": 9091}]
        spec = {"clusterIP": "None", "publishNotReadyAddresses": True, "selector": {"cluster": "c"}, "ports": ports}
        self.apply("v1", "Service", "c-kafka-brokers", spec=spec)
        bundle = {f"{name}.crt": authority(name)[0].read_text() for name in ("cluster-ca", "clients-ca")}
        self.apply("v1", "Secret", "c-trustbundle", stringData=bundle)
        for node, name in enumerate(names):
            public, private = certificate("cluster-ca", "c-kafka", self.host(node), f"{self.host(node)}.cluster.local")
            content = {f"{name}.crt": public.read_text(), f"{name}.key": private.read_text()}
            self.apply("v1", "Secret", name, stringData=content)
        secrets = ["c-trustbundle", *names]
        rule = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"], "resourceNames": secrets}
        self.apply("rbac.authorization.k8s.io/v1", "Role", "c-kafka", rules=[rule])

    def bind_role(self) -> None:
        account = f"--serviceaccount={self.namespace}:c-kafka"
        self.kubectl("create", "rolebinding", "c-kafka", "--role=c-kafka", account)

    def host(self, node: int) -> str:
        return f"c-p-{node}.c-kafka-brokers.{self.namespace}.svc"

    def server_config(self, node: int, pool: Pool) -> str:
        roles, host = self.roles[node], self.host(node)
        dirs = {volume: f"/var/lib/kafka/data-{volume}/kafka-log{node}" for volume in pool.volumes}
        voters = [f"{other}@{self.host(other)}:9090" for other, its in enumerate(self.roles) if CONTROLLER in its]
        advertised = {"CONTROLPLANE-9090": f"{host}:9090"} if CONTROLLER in roles else {}
        protocols = "CONTROLPLANE-9090:SSL"
        users = ("c-kafka", "cluster-operator", "app")
        lines = {
            "node.id": str(node),
            "process.roles": ",".join(sorted(roles)),
            "controller.listener.names": "CONTROLPLANE-9090",
            "controller.quorum.voters": ",".join(voters),
            "metadata.log.dir": dirs[pool.volumes[0]],
            "log.dirs": ",".join(dirs[volume] for volume in sorted(dirs)),
            **self.mutual_tls(node, "controlplane-9090", "cluster-ca"),
            "sasl.enabled.mechanisms": "",
            "ssl.endpoint.identification.algorithm": "HTTPS",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": ";".join([*(f"User:CN={user},O=io.strimzi" for user in users), "User:ANONYMOUS"]),
            "config.providers": "strimzienv,strimzisecrets",
            "config.providers.strimzienv.class": f"{PROVIDERS}.EnvVarConfigProvider",
            "config.providers.strimzienv.param.allowlist.pattern": ".*",
            "config.providers.strimzisecrets.class": "io.strimzi.kafka.KubernetesSecretConfigProvider",
        }
        if BROKER in roles:
            outside = "${strimzifile:/opt/kafka/init/external.address:nodeport.default.address}"
            advertised |= {"REPLICATION-9091": f"{host}:9091", "PLAIN-9092": f"{host}:9092"}
            advertised["TLS-9093"] = f"{host}:9093"
            advertised["EXTERNAL-9094"] = f"{outside}:{30000 + node}"
            protocols += ",REPLICATION-9091:SSL,PLAIN-9092:PLAINTEXT,TLS-9093:SSL,EXTERNAL-9094:PLAINTEXT"
            lines |= {
                "broker.rack": "${strimzidir:/opt/kafka/init:rack.id}",
                **self.mutual_tls(node, "replication-9091", "cluster-ca"),
                **self.mutual_tls(node, "tls-9093", "clients-ca"),
                "inter.broker.listener.name": "REPLICATION-9091",
                "config.providers": "strimzienv,strimzisecrets,strimzifile,strimzidir",
                "config.providers.strimzifile.class": f"{PROVIDERS}.FileConfigProvider",
                "config.providers.strimzifile.param.allowed.paths": "/opt/kafka",
                "config.providers.strimzidir.class": f"{PROVIDERS}.DirectoryConfigProvider",
                "config.providers.strimzidir.param.allowed.paths": "/opt/kafka",
            }
        lines["listener.security.protocol.map"] = protocols
        lines["listeners"] = ",".join(f"{name}://0.0.0.0:{name[-4:]}" for name in advertised)
        lines["advertised.listeners"] = ",".join(f"{name}://{address}" for name, address in advertised.items())
        return "".join(f"{key}={value}\n" for key, value in (lines | pool.config).items())

    def mutual_tls(self, node: int, listener: str, clients: str) -> dict[str, str]:
        pod, secrets = f"c-p-{node}", f"strimzisecrets:{self.namespace}"
        keys = {
            "keystore.certificate.chain": f"${{{secrets}/{pod}:{pod}.crt}}",
            "keystore.key": f"${{{secrets}/{pod}:{pod}.key}}",
            "keystore.type": "PEM",
            "truststore.certificates": f"${{{secrets}/c-trustbundle:{clients}.crt}}",
            "truststore.type": "PEM",
            "client.auth": "required",
        }
        return {f"listener.name.{listener}.ssl.{key}": value for key, value in keys.items()}

    def configure(self, node: int, pool: Pool) -> None:
        logging = ["rootLogger.level = INFO", "logger.requests.name = kafka.request.logger", "monitorInterval=1"]
        data = {
            "server.config": self.server_config(node, pool),
            "cluster.id": "-3R0bGEtY29tcGF0LXRlcw",
            "metadata.version": "4.3-IV0",
            "log4j2.properties": "\n".join([*logging, f"logger.requests.level = {pool.request_level}"]),
        }
        self.apply("v1", "ConfigMap", f"c-p-{node}", data=data)

    def launch(self, node: int, pool: Pool) -> None:
        name = f"c-p-{node}"
        self.configure(node, pool)
        # For each mount, the name and the source of its volume.
        mounts: dict[str, tuple[str, Json]] = {
            "/tmp": ("strimzi-tmp", {"emptyDir": {"medium": "Memory", "sizeLimit": "5Mi"}}),
            "/opt/kafka/custom-config/": ("kafka-metrics-and-logging", {"configMap": {"name": name}}),
            "/var/opt/kafka": ("ready-files", {"emptyDir": {"medium": "Memory", "sizeLimit": "1Ki"}}),
            "/opt/kafka/init": ("rack-volume", {"emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}),
        }
        for volume in pool.volumes:
            claim = f"data-{volume}-{name}"
            wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
            self.apply("v1", "PersistentVolumeClaim", claim, spec=wanted)
            mounts[f"/var/lib/kafka/data-{volume}"] = (
                f"data-{volume}",
                {"persistentVolumeClaim": {"claimName": claim}},
            )
        variables = {
            "KAFKA_JMX_EXPORTER_ENABLED": str(pool.has_jmx_exporter).lower(),
            "STRIMZI_KAFKA_GC_LOG_ENABLED": "false",
            "KAFKA_CLUSTER_NAME": "c",
            "KAFKA_HEAP_OPTS": "-Xms128M",
        }
        common = {
            "image": IMAGE,
            "imagePullPolicy": "Never",
            "securityContext": CONFINED,
            "volumeMounts": [{"name": volume, "mountPath": path} for path, (volume, _) in mounts.items()],
        }
        container = {
            "name": "kafka",
            "args": ["/opt/kafka/kafka_run.sh"],
            "env": [{"name": name, "value": value} for name, value in variables.items()],
            # The real operator sets an initial delay of 15 s and a timeout of 5 s, which a busy machine could exceed.
            "livenessProbe": {"exec": {"command": ["/opt/kafka/kafka_liveness.sh"]}, "timeoutSeconds": 60},
            "readinessProbe": {"exec": {"command": ["/opt/kafka/kafka_readiness.sh"]}, "timeoutSeconds": 60},
        }
        init = {"name": "kafka-init", "workingDir": "/opt/kafka/init", "args": ["sh", "-c", INIT]}
        spec = {
            "hostname": name,
            "subdomain": "c-kafka-brokers",
            "serviceAccountName": "c-kafka",
            "securityContext": pool.security,
            "terminationGracePeriodSeconds": kubernetes.TIMEOUT_SECONDS,
            "initContainers": [{**common, **init}] if BROKER in self.roles[node] else [],
            "containers": [{**common, **container}],
            "volumes": [{"name": volume, **source} for volume, source in mounts.values()],
        }
        self.apply("v1", "Pod", name, spec=spec)

    def await_ready(self, *nodes: int) -> None:
        for node in nodes:
            until(f"pod {node} to be ready", lambda: is_ready(self.get(f"pod/c-p-{node}")))  # noqa: B023

    def delete(self, node: int) -> None:
        self.kubectl("delete", f"pod/c-p-{node}")

    def await_refusal(self, node: int, sentence: str) -> None:
        """Waits until `kubectl describe` shows that startup has failed with this message."""
        states = "jsonpath={.status.containerStatuses[0]['state','lastState'].terminated.message}"
        until(f"the refusal {sentence!r}", lambda: sentence in self.kubectl("get", f"pod/c-p-{node}", "-o", states))

    def directory(self, node: int, volume: int) -> Path:
        """A log directory as the Kubernetes node sees it."""
        name = self.get(f"persistentvolumeclaim/data-{volume}-c-p-{node}")["spec"]["volumeName"]
        return STATE / str(name) / f"kafka-log{node}"

    def apply(self, version: str, kind: str, name: str, **content: object) -> None:
        metadata = {"name": name, "namespace": self.namespace, "labels": {"cluster": "c"}}
        kubernetes.apply({"apiVersion": version, "kind": kind, "metadata": metadata, **content})

    def kubectl(self, *words: str) -> str:
        return kubernetes.kubectl("--namespace", self.namespace, *words)

    def get(self, what: str) -> Json:
        found: Json = json.loads(self.kubectl("get", what, "--output=json"))
        return found

    def remove(self) -> None:
        self.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def last_lines(self) -> str:
        commands = [["get", "pods"], ["events"], ["logs", "--prefix", "--tail=25", "-l", "cluster=c"]]
        return "".join(attempt("kubectl", "-n", self.namespace, *words).stdout[-12000:] for words in commands)


def authority(name: str) -> tuple[Path, Path]:
    """Returns the certificate and key files of the named CA, which is created on first use."""
    public, private = STATE / f"{name}.crt", STATE / f"{name}.key"
    if not public.exists():
        key = ["-newkey", "rsa:2048", "-nodes", "-keyout", str(private)]
        # Python's strict verification rejects a CA without a key usage.
        usage = "-addext=keyUsage=critical,keyCertSign,cRLSign"
        run("openssl", "req", "-x509", *key, "-subj", f"/O=io.strimzi/CN={name} v0", usage, "-out", public)
    return public, private


def certificate(signer: str, name: str, *hosts: str) -> tuple[Path, Path]:
    """Issues a certificate, and returns its file and key file. Earlier files of this name are overwritten."""
    public, private = STATE / f"{name}.crt", STATE / f"{name}.key"
    signer_public, signer_private = authority(signer)
    options = ["-CA", str(signer_public), "-CAkey", str(signer_private), "-addext=basicConstraints=CA:FALSE"]
    if hosts:
        options.append(f"-addext=subjectAltName={','.join(f'DNS:{host}' for host in hosts)}")
    key = ["-newkey", "rsa:2048", "-nodes", "-keyout", str(private)]
    run("openssl", "req", "-x509", *key, "-subj", f"/O=io.strimzi/CN={name}", *options, "-out", public)
    return public, private
