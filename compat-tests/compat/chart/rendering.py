"""What needs only helm: its lint, the same manifests every time, and the refusals."""

import json
import re
import shlex
import subprocess
import tomllib
from typing import Any

from .. import cache, helm

SECURED = {"tls": {"secretName": "tls"}, "sasl": {"secretName": "users"}}
EVERYTHING = {
    **SECURED,
    "replicas": 5,
    "controllers": 5,
    "image": {"repository": "registry.invalid/ottla", "tag": "1", "pullSecrets": ["registry"]},
    "persistence": {"size": "1Ti", "storageClass": "fast"},
    "acls": {"enabled": True, "superUsers": ["User:admin"]},
    "external": {
        "type": "LoadBalancer",
        "pods": [{"host": f"kafka-{pod}.invalid", "annotations": {"own": str(pod)}} for pod in range(5)],
        "annotations": {"common": "true"},
        "sourceRanges": ["192.0.2.0/24"],
    },
    "antiAffinity": "required",
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "dedicated", "operator": "Exists"}],
    "priorityClassName": "high",
    "podAnnotations": {"note": 'a "quoted" {{ text }}'},
    "podLabels": {"team": "1"},
    "extraEnv": [{"name": "OTTLA_LOG", "value": "debug"}],
    "extraVolumes": [{"name": "more", "secret": {"secretName": "more"}}],
    "extraVolumeMounts": [{"name": "more", "mountPath": "/etc/ottla/more"}],
}
MONITORED = {"metrics": {"serviceMonitor": {"enabled": True}, "prometheusRule": {"enabled": True}}}
WITH_REGISTRY = {"schemaRegistry": {"enabled": True}}
# Values, and what the refusal has to name.
REFUSED: list[tuple[dict[str, Any], str]] = [
    ({"replicas": 0}, "replicas"),
    ({"replicaCount": 3}, "replicaCount"),
    # YAML reads an unquoted 1.0 as the number 1, which would name another image.
    ({"image": {"tag": 1.0}}, "tag"),
    ({"controllers": 2}, "controllers"),
    ({"controllers": 5}, "controllers is 5, and must be at most replicas, which is 3"),
    ({"clusterId": "production"}, "clusterId"),
    ({"fullnameOverride": "x" * 46}, "fullnameOverride"),
    ({"persistence": {"size": "10"}}, "size"),
    ({"tls": {"enabled": True}}, "enabled"),
    ({"tls": {"clientAuth": "required"}}, "tls.secretName"),
    ({"sasl": {"mechanisms": ["GSSAPI"]}}, "mechanisms"),
    ({"acls": {"enabled": True}}, "sasl.secretName"),
    ({"acls": {"superUsers": ["User:admin"]}}, "acls.enabled"),
    ({"schemaRegistry": True}, "schemaRegistry"),
    ({"external": {"type": "NodePort"}}, "external.allowAnonymous"),
    ({**SECURED, "external": {"type": "LoadBalancer", "pods": [{"host": "a"}]}}, "external.pods has 1"),
    ({**SECURED, "external": {"type": "NodePort", "sourceRanges": ["192.0.2.0/24"]}}, "external.sourceRanges"),
    ({"config": {"log.dirs": "/tmp"}}, "config has log.dirs"),
    ({"config": {"node": {"id": 1}}}, "config has node.id"),
    ({**SECURED, "config": {"ssl.client.auth": "required"}}, "config has ssl.client.auth"),
    ({"config": {"delegation.token.secret.key": "hunter2"}}, "config has delegation.token.secret.key"),
    ({"config": {"sasl.jaas.config": 'Module required password="hunter2";'}}, "config has sasl.jaas.config"),
    ({"config": {"default.replication.factor": 4}}, "default.replication.factor=4"),
    ({"replicas": 1, "config": {"min.insync.replicas": "2"}}, "min.insync.replicas=2"),
    ({"config": {"log.retention.ms": 2**63 - 1}}, "in quotes"),
    ({"config": {"a\nb": 1}}, "config has the key"),
]


def attempt(values: dict[str, Any], *words: str) -> subprocess.CompletedProcess[str]:
    command = [str(helm.program()), *words, str(helm.CHART), "--values", "-"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def render(values: dict[str, Any], name: str = "kafka") -> str:
    done = attempt(values, "template", name)
    assert done.returncode == 0, done.stderr
    return done.stdout


def lint_finds_nothing() -> None:
    for values in ({}, {"replicas": 1}, {**EVERYTHING, **MONITORED, **WITH_REGISTRY}):
        done = attempt(values, "lint", "--strict")
        # A template's `fail` is only a line of the log to the linter.
        assert done.returncode == 0 and "Fail" not in done.stderr, done.stdout + done.stderr


def the_version_is_that_of_the_workspace() -> None:
    version = tomllib.loads((cache.ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    found = re.findall(r"^(?:version|appVersion): (.*)", (helm.CHART / "Chart.yaml").read_text(), re.MULTILINE)
    assert found == [version, version], f"Chart.yaml has {found}, and Cargo.toml {version}"


def the_cluster_id_depends_on_the_release_alone() -> None:
    assert render(EVERYTHING) == render(EVERYTHING), "two renderings differ"
    # Volumes have this id. If it changes, no installed release starts again.
    line = 'ottla/cluster-id: "4b7d08d07e54b43dddea0A"'
    assert line in render({}) and line in render(EVERYTHING), f"no {line}"
    assert line not in render({}, "other"), "two releases have one id"


def an_image_without_a_registry_is_not_pulled() -> None:
    assert "imagePullPolicy: Never" in render({}), "the default image would be pulled"
    assert "imagePullPolicy: IfNotPresent" in render(EVERYTHING), "an image of a registry would not be pulled"


def the_documented_command_takes_any_tag() -> None:
    page = (cache.ROOT / "docs" / "kubernetes.md").read_text()
    [options] = re.findall(r"(?m)^helm install kafka src/packages/chart (.*\$TAG.*)", page)
    for tag in ("1234", "0", "0123", "20260101120000", "1.10", "12e4567", "true", "v1"):
        words = shlex.split(options.replace("$REGISTRY", "registry.invalid").replace("$TAG", tag))
        done = attempt({}, "template", "kafka", *words)
        assert f'image: "registry.invalid/ottla:{tag}"' in done.stdout, f"TAG={tag}: {done.stderr}"


def one_value_adds_the_schema_registry_to_the_pods_and_the_service() -> None:
    # `helm upgrade --reuse-values` of an older release has no such key.
    assert "8081" not in render({}) + render({"schemaRegistry": None}), "the registry is on by default"
    _, *manifests = render({**EVERYTHING, **WITH_REGISTRY}).split("# Source: ")
    service, pods = (manifest for manifest in manifests if "8081" in manifest)
    assert "\n  name: kafka-ottla\n" in service and "port: 8081, targetPort: schema-registry}" in service, service
    assert "{name: schema-registry, containerPort: 8081}" in pods, pods
    assert re.search(r'name: OTTLA_SCHEMA_REGISTRY\s+value: "8081"', pods), pods


def bad_values_are_refused_by_name() -> None:
    for values, named in REFUSED:
        done = attempt(values, "template")
        assert done.returncode and named in done.stderr and "hunter2" not in done.stderr, f"{values}: {done.stderr}"


CASES = [
    lint_finds_nothing,
    the_version_is_that_of_the_workspace,
    the_cluster_id_depends_on_the_release_alone,
    an_image_without_a_registry_is_not_pulled,
    the_documented_command_takes_any_tag,
    one_value_adds_the_schema_registry_to_the_pods_and_the_service,
    bad_values_are_refused_by_name,
]
