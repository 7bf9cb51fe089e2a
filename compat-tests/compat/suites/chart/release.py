"""A Helm release in its own namespace, which enforces the `restricted` Pod Security Standard."""

import json
import shlex
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

from compat.containers.engine import attempt, run
from tooling import helm

from . import kubernetes
from .kubernetes import Json, until

RELEASE, NAME = "kafka", "kafka-ottla"


class Release:
    def __init__(self, namespace: str) -> None:
        self.namespace = namespace
        self.values: Json = {}
        self.bootstrap = f"{NAME}.{namespace}.svc.cluster.local:9092"
        self.kubectl("create", "namespace", namespace)
        self.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")

    def helm(self, *words: str, **changes: Any) -> subprocess.CompletedProcess[str]:
        # Lower the memory request, because five pods with the chart's default would not fit on a small machine.
        values = {"resources": {"requests": {"memory": "64Mi"}}, **self.values, **changes}
        options = ["--namespace", self.namespace, "--values", str(kubernetes.write("values.json", values))]
        return attempt("helm", *words, RELEASE, helm.CHART, *options)

    def render(self, *options: str, **changes: Any) -> Path:
        """Renders the manifests to a file without contacting the cluster."""
        done = self.helm("template", *options, **changes)
        assert done.returncode == 0, done.stdout
        return kubernetes.write("manifests.yaml", done.stdout)

    def begin_upgrade(self, **changes: Any) -> str:
        """Starts an install or upgrade with the previous values plus `changes`. Returns helm's output."""
        done = self.helm("upgrade", "--install", **changes)
        assert done.returncode == 0, done.stdout
        self.values.update(changes)
        return done.stdout

    def upgrade(self, **changes: Any) -> str:
        notes = self.begin_upgrade(**changes)
        self.settle()
        return notes

    def settle(self) -> None:
        def is_settled() -> bool:
            pods, found = self.pods(), self.get(f"statefulset/{NAME}")
            status = found["status"]
            return (
                status.get("observedGeneration") == found["metadata"]["generation"]
                and len(pods) == found["spec"]["replicas"]
                and all(
                    pod["metadata"]["labels"]["controller-revision-hash"] == status["updateRevision"] for pod in pods
                )
                and all(is_ready(pod) for pod in pods)
            )

        until("all pods to be up to date and ready", is_settled)

    def uninstall(self) -> None:
        run("helm", "uninstall", "--namespace", self.namespace, RELEASE)
        until("the pods to end", lambda: not self.pods())

    def remove(self) -> None:
        self.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def kubectl(self, *words: str) -> str:
        return kubernetes.kubectl("--namespace", self.namespace, *words)

    def get(self, what: str) -> Json:
        found: Json = json.loads(self.kubectl("get", what, "--output=json"))
        return found

    def pods(self) -> list[Json]:
        return list(self.get("pods")["items"])

    def pod(self, number: int) -> Json:
        return self.get(f"pod/{NAME}-{number}")

    def host(self, number: int) -> str:
        return f"{NAME}-{number}.{NAME}-pods.{self.namespace}.svc.cluster.local"

    def tool(self, name: str, *arguments: str) -> str:
        """Runs a Kafka tool in the first pod, as the chart's notes describe, and returns its output."""
        connection = "--bootstrap-server $BOOTSTRAP --command-config /etc/ottla/chart/client.properties"
        if name == "kafka-cluster":
            name, arguments = f"{name} {arguments[0]}", arguments[1:]
        return self.kubectl("exec", f"{NAME}-0", "--", "sh", "-c", f"{name} {connection} {shlex.join(arguments)}")

    def secret(self, name: str, content: dict[str, str]) -> None:
        metadata = {"name": name, "namespace": self.namespace}
        kubernetes.apply({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": content})

    def refusal(self, number: int) -> str:
        """Waits until the pod's container has failed, and returns its termination message."""
        message = "jsonpath={.status.containerStatuses[0].lastState.terminated.message}"
        words = ["get", f"pod/{NAME}-{number}", "--ignore-not-found", "--output", message]
        until("a refused start", lambda: self.kubectl(*words))
        return self.kubectl(*words)

    def last_lines(self) -> str:
        commands = [
            ["get", "pods"],
            ["events"],
            ["logs", "--prefix", "--tail=25", "-l", "app.kubernetes.io/name=ottla"],
        ]
        return "".join(attempt("kubectl", "-n", self.namespace, *words).stdout[-12000:] for words in commands)


def is_ready(pod: Json) -> bool:
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def admin_page(host: str, path: str, authorization: str = "") -> str | None:
    """Returns None unless the admin listener responds with 200."""
    headers = {"Authorization": authorization} if authorization else {}
    request = urllib.request.Request(f"http://{host}:9404{path}", headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=10) as answer:
            return str(answer.read().decode())
    except OSError:
        return None
