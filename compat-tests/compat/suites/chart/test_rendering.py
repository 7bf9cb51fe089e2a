"""Checks that need only helm: lint, reproducible manifests, and rejection of invalid values."""

import base64
import json
import re
import shlex
import subprocess
import tomllib
from typing import Any

from compat import cache
from compat.runner import Skipped
from tooling import helm, publication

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
    "serviceAccount": {"annotations": {"role": "tiered"}},
    "rack": {"enabled": True},
    "networkPolicy": {"enabled": True, "clients": [{"podSelector": {"matchLabels": {"app": "shop"}}}]},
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
# Invalid values, and the text that the error must contain.
REFUSED: list[tuple[dict[str, Any], str]] = [
    ({"replicas": 0}, "replicas"),
    ({"replicaCount": 3}, "replicaCount"),
    # YAML reads an unquoted 1.0 as the number 1, which would name another image.
    ({"image": {"tag": 1.0}}, "tag"),
    ({"image": {"tag": 1.5}}, "tag"),
    ({"serviceAccount": {"create": False, "annotations": {"a": "b"}}}, "serviceAccount.create=true"),
    ({"serviceAccount": {"create": False}, "rack": {"enabled": True}}, "rack.enabled is true, which needs an account"),
    ({"rack": {"enabled": True}, "config": {"broker.rack": "a"}}, "config has broker.rack"),
    ({"networkPolicy": {"clients": [{"podSelector": {}}]}}, "networkPolicy.enabled"),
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

SECRET_KEYS = [
    "sasl.oauthbearer.assertion.private.key.passphrase",
    "listener.name.client.ssl.keystore.key",
    "rlmm.config.remote.log.metadata.common.client.sasl.jaas.config",
    "rsm.config.storage.aws.secret.access.key",
    "rsm.config.storage.azure.connection.string",
    "rsm.config.storage.gcs.credentials.json",
    "rsm.config.storage.a.key.of.tomorrow",
    "a.plugin.password",
]
NO_SECRETS = {
    "rsm.config.chunk.size": "4194304",
    "rsm.config.storage.url": "s3://bucket/kafka",
    "rsm.config.storage.s3.endpoint.url": "https://shop:${env:PASSWORD}@store.test:9000",
    "rsm.config.storage.azure.endpoint.url": "https://store.test/?sig=${env:SIGNATURE}&sv=2024-11-04",
    "sasl.oauthbearer.jwks.endpoint.url": "https://login.test:8443/shop@eu/keys?appid=shop",
    "rsm.config.storage.aws.access.key.id": "an-id",
    "rsm.config.storage.ssl.truststore.location": "/etc/ottla/more/ca.crt",
    "rsm.config.storage.azure.connection.string": "AccountName=shop;AccountKey=${env:KEY}",
    "ssl.truststore.certificates": "-----BEGIN CERTIFICATE-----",
}


def attempt(values: dict[str, Any], *words: str) -> subprocess.CompletedProcess[str]:
    command = [str(helm.program()), *words, str(helm.CHART), "--values", "-"]
    return subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)


def render(values: dict[str, Any], name: str = "kafka") -> str:
    done = attempt(values, "template", name)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_lint_finds_nothing(_: object) -> None:
    for values in ({}, {"replicas": 1}, {**EVERYTHING, **MONITORED, **WITH_REGISTRY}):
        done = attempt(values, "lint", "--strict")
        # `helm lint` exits with 0 when a template calls `fail`, so its log is checked too.
        assert done.returncode == 0 and "Fail" not in done.stderr, done.stdout + done.stderr


def test_the_version_is_that_of_the_workspace(_: object) -> None:
    version = tomllib.loads((cache.ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    found = re.findall(r"^(?:version|appVersion): (.*)", (helm.CHART / "Chart.yaml").read_text(), re.MULTILINE)
    assert found == [version, version], f"Chart.yaml has {found}, and Cargo.toml {version}"


def test_the_cluster_id_depends_on_the_release_alone(_: object) -> None:
    assert render(EVERYTHING) == render(EVERYTHING), "two renderings differ"
    # Existing volumes store this cluster id. If the chart derived a different one, installed releases could not
    # restart.
    line = 'ottla/cluster-id: "4b7d08d07e54b43dddea0A"'
    assert line in render({}) and line in render(EVERYTHING), f"no {line}"
    assert line not in render({}, "other"), "two releases have one id"


def test_an_image_without_a_registry_is_not_pulled(_: object) -> None:
    assert "imagePullPolicy: Never" in render({}), "the default image would be pulled"
    assert "imagePullPolicy: IfNotPresent" in render(EVERYTHING), "an image of a registry would not be pulled"


def test_the_documented_command_takes_any_tag(_: object) -> None:
    if publication.read().repository:
        raise Skipped("the page now installs the published chart, which the suite `rehearsal` renders")
    page = (cache.ROOT / "docs" / "run" / "kubernetes.md").read_text()
    [options] = re.findall(r"(?m)^helm install kafka src/packages/chart (.*\$TAG.*)", page)
    for tag in ("1234", "0", "0123", "20260101120000", "1.10", "12e4567", "true", "v1"):
        words = shlex.split(options.replace("$REGISTRY", "registry.invalid").replace("$TAG", tag))
        done = attempt({}, "template", "kafka", *words)
        assert f'image: "registry.invalid/ottla:{tag}"' in done.stdout, f"TAG={tag}: {done.stderr}"


def test_one_value_adds_the_schema_registry_to_the_pods_and_the_service(_: object) -> None:
    # `helm upgrade --reuse-values` of an older release has no such key.
    assert "8081" not in render({}) + render({"schemaRegistry": None}), "the registry is on by default"
    _, *manifests = render({**EVERYTHING, **WITH_REGISTRY}).split("# Source: ")
    service, pods = (it for it in manifests if "8081" in it and "kind: NetworkPolicy" not in it)
    assert "\n  name: kafka-ottla\n" in service and "port: 8081, targetPort: schema-registry}" in service, service
    assert "{name: schema-registry, containerPort: 8081}" in pods, pods
    assert re.search(r'name: OTTLA_SCHEMA_REGISTRY\s+value: "8081"', pods), pods


def test_a_tag_may_be_a_number(_: object) -> None:
    for tag in ("0", "7", "1234", "0123", "1.10", "20260101120000"):
        done = attempt({}, "template", "--set", f"image.tag={tag}")
        assert f'image: "ottla:{tag}"' in done.stdout, f"{tag}: {done.stderr}"
    assert 'image: "ottla:20260101120000"' in render({"image": {"tag": 20260101120000}}), "a number in a file"


def test_secrets_stay_out_of_the_config_map(_: object) -> None:
    leaks = [{key: "hunter2"} for key in SECRET_KEYS] + [
        {"rsm.config.storage.azure.connection.string": "AccountName=shop;AccountKey=hunter2"},
        {"rsm.config.storage.url": "s3://shop:hunter2@bucket/kafka"},
        {"rsm.config.storage.url": "s3://${env:ID}:a/hunter2@bucket"},
        {"rsm.config.storage.url": "az://container/kafka?sv=2024-11-04&sig=hunter2"},
        {"rsm.config.storage.azure.endpoint.url": "https://store.test/?sig=hunter2"},
        {"sasl.oauthbearer.token.endpoint.url": "https://shop:hunter2@login.test:8443/token"},
        {"ssl.keystore.certificate.chain": "-----BEGIN PRIVATE KEY----- hunter2"},
        {"own.storage.azure.sas.token": "hunter2", "remote.log.storage.manager.impl.prefix": "own."},
    ]
    for config in leaks:
        done = attempt({"config": config}, "template")
        assert f"config has {next(iter(config))}," in done.stderr, f"{config}: {done.stderr}"
        assert "hunter2" not in done.stdout + done.stderr, config
    for config in (dict.fromkeys(SECRET_KEYS, "${env:SECRET}"), NO_SECRETS):
        manifests = render({"config": config})
        assert all(f" {key}={value}\n" in manifests for key, value in config.items()), manifests


def kinds(manifests: str) -> set[str]:
    return set(re.findall(r"(?m)^kind: (\w+)", manifests))


def test_an_installed_release_keeps_its_account_and_its_network(_: object) -> None:
    # `helm upgrade --reuse-values` of an older release has none of these keys.
    manifests = render({"serviceAccount": None, "rack": None, "networkPolicy": None})
    assert manifests == render({}), "the defaults differ from absent keys"
    assert kinds(manifests) == {"ConfigMap", "PodDisruptionBudget", "Service", "StatefulSet"}, kinds(manifests)
    assert "serviceAccountName" not in manifests and "initContainers" not in manifests, manifests


def test_the_pods_run_with_the_account_that_is_asked_for(_: object) -> None:
    cases: list[tuple[dict[str, Any], str, bool]] = [
        ({"serviceAccount": {"create": True}}, "kafka-ottla", True),
        ({"serviceAccount": {"name": "own", "annotations": {"role": "tiered"}}}, "own", True),
        ({"serviceAccount": {"name": "there"}, "rack": {"enabled": True}}, "there", False),
        ({"rack": {"enabled": True}}, "kafka-ottla", True),
    ]
    for values, name, is_made in cases:
        manifests = render(values)
        assert f'serviceAccountName: "{name}"' in manifests, values
        assert ("ServiceAccount" in kinds(manifests)) == is_made, values
        assert ("role: tiered" in manifests) == ("tiered" in str(values)), values
        assert (f'- kind: ServiceAccount\n    name: "{name}"' in manifests) == ("rack" in values), values


def test_the_monitor_of_a_secured_release_gets_the_pods_token(_: object) -> None:
    def assert_shared(manifests: str, secret: str) -> None:
        assert f'credentials: {{name: "{secret}", key: token}}' in manifests, manifests
        assert re.search(rf'name: metrics-token\s+secret:\s+secretName: "{secret}"', manifests), manifests
        assert "{name: metrics-token, mountPath: /etc/ottla/metrics, readOnly: true}" in manifests, manifests
        assert re.search(r"name: OTTLA_METRICS_TOKEN_FILE\s+value: /etc/ottla/metrics/token", manifests), manifests

    authorizer = {"config": {"authorizer": {"class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}}}
    cases: list[dict[str, Any]] = [EVERYTHING, {"tls": SECURED["tls"]}, {"sasl": SECURED["sasl"]}, authorizer]
    tokens = set()
    for values in cases:
        manifests = render({**values, **MONITORED})
        assert_shared(manifests, "kafka-ottla-metrics")
        [token] = re.findall(r'(?s)kind: Secret\nmetadata:\n  name: kafka-ottla-metrics\n.*?token: "(.*?)"', manifests)
        tokens.add(base64.b64decode(token))
    assert len(tokens) == len(cases) and all(len(token) == 32 for token in tokens), tokens

    own = {**SECURED, "metrics": {**MONITORED["metrics"], "secretName": "scraper"}}
    assert_shared(render(own), "scraper")
    assert "Secret" not in kinds(render(own)) and render(own) == render(own), "a token is generated"
    for manifests in (render(MONITORED), render(SECURED)):
        assert "Secret" not in kinds(manifests) and "metrics-token" not in manifests and "Bearer" not in manifests


def test_the_network_policy_opens_only_the_ports_that_others_need(_: object) -> None:
    def policy(values: dict[str, Any]) -> str:
        return attempt(values, "template", "--show-only=templates/network-policy.yaml").stdout

    plain, full = policy({"networkPolicy": {"enabled": True}}), policy({**EVERYTHING, **WITH_REGISTRY})
    assert re.findall(r"port: (\d+)", plain) == ["9092", "9404"], plain
    assert re.findall(r"port: (\d+)", full) == ["9092", "8081", "9404", "9094"], full
    assert re.search(r'8081}]\s+from: .*"app":"shop"', full), full


def test_bad_values_are_refused_by_name(_: object) -> None:
    for values, named in REFUSED:
        done = attempt(values, "template")
        assert done.returncode and named in done.stderr and "hunter2" not in done.stderr, f"{values}: {done.stderr}"
