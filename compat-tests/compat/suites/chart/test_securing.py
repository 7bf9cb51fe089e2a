"""Releases with TLS, SASL and ACLs from Secrets, and access from outside."""

import json
import ssl
from pathlib import Path

from compat.containers.engine import run

from . import traffic
from .kubernetes import NODE_IP, STATE
from .release import NAME, Release, admin_page

# Every password contains this text, so that leaks can be found.
MARK = "hunter2"
USERS = {
    "ottla-nodes": f'{MARK} "nodes" \\n ${{env:HOME}} \\',
    "admin": f"{MARK}-admin",
    "1st.app_x-y": f'{MARK} "; user_eve="x\' $(id) `id` & ${{directory:/run/ottla:nodes.jaas}} ü\n// *',
}
BALANCER_IP = "192.0.2.1"
TOKEN = f"{MARK}-of-prometheus"


def test_tls_sasl_acls_and_node_ports(release: Release) -> None:
    release.secret("tls", certificate(release, "first", NODE_IP))
    # The trailing newline is what `kubectl create secret --from-file` stores for a file written by `echo`.
    release.secret("users", {**USERS, "admin": USERS["admin"] + "\n"})
    release.secret("token", {"key": f"{MARK}-token"})
    release.upgrade(
        tls={"secretName": "tls"},
        sasl={"secretName": "users"},
        acls={"enabled": True, "superUsers": ["User:admin"]},
        external={"type": "NodePort"},
        config={"num.partitions": 6, "delegation.token.secret.key": "${env:TOKEN_KEY}"},
        extraEnv=[{"name": "TOKEN_KEY", "valueFrom": {"secretKeyRef": {"name": "token", "key": "key"}}}],
    )

    def client(user: str, address: str = release.bootstrap, password: str = "") -> traffic.Settings:
        login = {"sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": password or USERS[user]}
        return {"bootstrap.servers": address, "security.protocol": "SASL_SSL", **trust(), **login}

    traffic.round_trip(client("admin"), "inside")
    outside = client("admin", f"{NODE_IP}:30094")
    assert traffic.brokers(outside) == {pod: f"{NODE_IP}:{30094 + pod}" for pod in range(3)}
    traffic.round_trip(outside, "outside")

    user = "1st.app_x-y"
    assert traffic.write(client(user), "inside", [b"x"]) == ["TOPIC_AUTHORIZATION_FAILED"]
    allow = ["--allow-principal", f"User:{user}", "--allow-principal", "User:bob", "--producer", "--consumer"]
    release.tool("kafka-configs", "--alter", "--user", "bob", "--add-config", "SCRAM-SHA-512=[password=of-bob]")
    release.tool("kafka-acls", "--add", *allow, "--topic", "plain", "--topic", "scram", "--group", "*")
    traffic.refusal(client("admin", password="wrong"), "Authentication failed")
    traffic.refusal(client("ottla-nodes"), "Authentication failed")
    for port in (9091, 9093):
        traffic.refusal(client("ottla-nodes", f"{release.host(0)}:{port}"), "certificate required")
        traffic.refusal({**client("admin", f"{release.host(0)}:{port}"), **key("first")}, "Authentication failed")
    traffic.round_trip(client(user), "plain")
    traffic.round_trip({**client("bob", password="of-bob"), "sasl.mechanism": "SCRAM-SHA-512"}, "scram")

    visible = {
        "the manifests": release.kubectl("get", "configmaps,statefulsets,pods", "--output=yaml"),
        "the logs": release.kubectl("logs", "--tail=-1", "-l", "app.kubernetes.io/name=ottla"),
        "the command line and volume": release.kubectl(
            "exec", f"{NAME}-0", "--", "sh", "-c", f"pgrep -ax ottla; grep -rs {MARK} /var/lib/kafka/data || true"
        ),
    }
    assert all(visible.values()) and not [place for place, text in visible.items() if MARK in text], "a password shows"

    renewed = certificate(release, "renewed", NODE_IP)
    with traffic.nothing_lost(outside, "orders"):
        release.secret("tls", renewed)
        release.secret("users", {**USERS, user: "changed"})
        release.upgrade()
    assert all(ssl.get_server_certificate((release.host(pod), 9092)) == renewed["tls.crt"] for pod in range(3))
    traffic.refusal(client(user), "Authentication failed")
    assert not traffic.write(client(user, password="changed"), "plain", [b"x"])


def test_client_certificates_and_load_balancers(release: Release) -> None:
    addresses = [BALANCER_IP, "192.0.2.2"]
    release.secret("tls", certificate(release, "mutual", *addresses))
    external = {"type": "LoadBalancer", "port": 443, "pods": [{"host": address} for address in addresses]}
    release.secret("scraper", {"token": TOKEN})
    tls = {"secretName": "tls", "clientAuth": "required"}
    release.upgrade(replicas=2, tls=tls, external=external, metrics={"secretName": "scraper"})
    # Act as a cloud's load balancer controller. kube-proxy then accepts connections to that address.
    for pod, address in enumerate(addresses):
        status = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
        release.kubectl("patch", f"service/{NAME}-{pod}-external", "--subresource=status", "--patch", status)
    anonymous = {"bootstrap.servers": f"{BALANCER_IP}:443", "security.protocol": "SSL", **trust()}
    assert traffic.brokers({**anonymous, **key("mutual")}) == {pod: f"{addresses[pod]}:443" for pod in range(2)}
    traffic.round_trip({**anonymous, **key("mutual")}, "outside")
    for address in (f"{BALANCER_IP}:443", release.bootstrap, f"{release.host(0)}:9091", f"{release.host(0)}:9093"):
        traffic.refusal({**anonymous, "bootstrap.servers": address}, "certificate required")

    # This release has no passwords, so only the token reveals its topics.
    for pod in range(2):
        without, complete = (admin_page(release.host(pod), "/metrics", it) or "" for it in ("", f"Bearer {TOKEN}"))
        assert "kafka_server_kafkaserver_brokerstate 3" in without and 'topic="' not in without, without
        assert 'topic="outside"' in complete and "\nottla_metrics_hidden_series 0.0\n" in complete, complete
        assert admin_page(release.host(pod), "/metrics", f"Bearer {TOKEN}x") is None


def test_sasl_is_switched_on_later(release: Release) -> None:
    anonymous = {"bootstrap.servers": release.bootstrap}
    release.upgrade()
    traffic.round_trip(anonymous, "before")
    release.secret("users", {"admin": USERS["admin"]})
    assert "unencrypted" in release.begin_upgrade(sasl={"secretName": "users"})
    assert "needs the key ottla-nodes" in release.refusal(2)
    traffic.round_trip(anonymous, "meanwhile")

    release.secret("users", USERS)
    release.kubectl("delete", "pods", "-l", "app.kubernetes.io/instance=kafka")
    release.settle()
    login = {"sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": USERS["admin"]}
    client = {**anonymous, "security.protocol": "SASL_PLAINTEXT", **login}
    assert [len(traffic.read(client, topic, 100)) for topic in ("before", "meanwhile")] == [100, 100]
    for port in (9091, 9093):
        traffic.refusal({**client, "bootstrap.servers": f"{release.host(0)}:{port}"}, "Authentication failed")


def certificate(release: Release, name: str, *addresses: str) -> dict[str, str]:
    """The content of a Secret as cert-manager writes it by default: an RSA key in PKCS #1, and no subject."""
    authority, authority_key = STATE / "ca.crt", STATE / "ca.key"
    if not authority.exists():
        new_key = ["-newkey", "rsa:2048", "-nodes", "-keyout", str(authority_key)]
        run("openssl", "req", "-x509", *new_key, "-subj", "/CN=ca", "-out", authority)
    domain = f"{release.namespace}.svc.cluster.local"
    names = ",".join([f"DNS:{NAME}.{domain}", f"DNS:*.{NAME}-pods.{domain}", *(f"IP:{ip}" for ip in addresses)])
    public, private = key(name).values()
    run("openssl", "genrsa", "-traditional", "-out", private, "2048")
    extensions = [
        f"subjectAltName=critical,{names}",
        "basicConstraints=CA:FALSE",
        "keyUsage=digitalSignature,keyEncipherment",
    ]
    options = ["-CA", str(authority), "-CAkey", str(authority_key), *(f"-addext={text}" for text in extensions)]
    run("openssl", "req", "-x509", "-key", private, "-subj", "/", *options, "-out", public)
    return {"tls.crt": Path(public).read_text(), "tls.key": Path(private).read_text(), "ca.crt": authority.read_text()}


def trust() -> dict[str, str]:
    return {"ssl.ca.location": str(STATE / "ca.crt")}


def key(name: str) -> dict[str, str]:
    return {"ssl.certificate.location": f"{STATE}/{name}.crt", "ssl.key.location": f"{STATE}/{name}.key"}
