"""The schema registry's credential sources and trust stores, beside those for Kafka."""

import base64

from compat.harness import same
from compat.secured import issuer, stores
from compat.secured.stage import jaas
from compat.suites.schema_registry.test_security import certificates, secured

from .gateway import http_mock
from .source import PASSWORD
from .stage import login
from .user import User


def front(stage, scheme="http"):
    """Returns the URL of a proxy for the source's registry, and the headers of the requests that it gets."""
    seen = []

    def forward(path, headers):
        seen.append(headers)
        status, _, body = stage.source.registry.http(f"GET {path}")
        return status, body

    return http_mock(stage, forward, scheme), seen


def copy(stage, url, config, code=0, **variables):
    user = User(stage, stage.source.bootstrap)
    output = user.run(f"copy --topic evolved --schema-registry {url} --to copy", config, code, **variables)
    same(any(user.home.glob("copy/schemas/*")), code == 0)
    return output


def test_kafkas_password_is_sent_only_with_sasl_inherit(stage):
    inherit = {"basic.auth.credentials.source": "SASL_INHERIT"}
    basic = "Basic " + base64.b64encode(f"reader:{PASSWORD}".encode()).decode()
    for source, expected in (({}, None), (inherit, basic)):
        url, seen = front(stage)
        stage.copy(f"--topic evolved --schema-registry {url}", login("reader") | source).succeeds()
        same({headers["Authorization"] for headers in seen}, {expected})
    assert "sasl.jaas.config is not set" in copy(stage, url, inherit, 1)


def test_tokens_are_fetched_with_own_or_inherited_credentials(stage):
    provider = stage.stack.enter_context(issuer.serving(stage.directory()))
    own = {
        "bearer.auth.credentials.source": "OAUTHBEARER",
        "bearer.auth.issuer.endpoint.url": provider.token_url,
        "bearer.auth.client.id": "alice",
        "bearer.auth.client.secret": issuer.CLIENT_SECRET,
        "bearer.auth.identity.pool.id": "pool",
    }
    module = jaas("OAUTHBEARER", clientId="bob", clientSecret=issuer.CLIENT_SECRET, extension_identityPoolId="pool")
    inherited = {
        "schema.registry.bearer.auth.credentials.source": "SASL_OAUTHBEARER_INHERIT",
        "sasl.oauthbearer.token.endpoint.url": provider.token_url,
        "sasl.jaas.config": module,
    }
    for config in (own, inherited):
        url, seen = front(stage)
        provider.given.clear()
        copy(stage, url, config, KAFKA_OPTS=provider.java_option())
        sent = {(it["Authorization"].rpartition(".")[2], it["Confluent-Identity-Pool-Id"]) for it in seen}
        same(list(sent), [(signature, "pool") for signature in provider.given])
        mistyped = config | {"bearer.auth.client.secret": "mistyped"}
        output = copy(stage, url, mistyped, 1, KAFKA_OPTS=provider.java_option())
        assert "invalid_client" in output and "mistyped" not in output, output
        assert "allowed.urls" in copy(stage, url, config, 1)


def test_a_public_ca_is_trusted_beside_the_private_one_of_kafka(stage):
    url, seen = front(stage, "https")
    other_ca = str(certificates(stage)[0] / "ca.pem")
    private = {"ssl.truststore.type": "PEM", "ssl.truststore.location": other_ca}
    # As PowerShell's `>` writes it.
    authority = stage.directory() / "ca.crt"
    authority.write_text((stores.usual().folder / "ca.crt").read_text(), encoding="utf-16")
    public = {"SSL_CERT_FILE": str(authority)}
    assert "schema.registry.ssl.truststore.location" in copy(stage, url, private, 1, SSL_CERT_FILE=other_ca)
    pinned = private | {"schema.registry.ssl.truststore.location": other_ca}
    assert "UnknownIssuer" in copy(stage, url, pinned, 1, **public)
    same(seen, [])
    copy(stage, url, private, **public)
    copy(stage, url, stores.usual().of_client(), SSL_CERT_FILE=other_ca)


def test_a_public_certificate_must_name_the_host_even_if_kafkas_need_not(stage):
    made = stores.usual()
    node = secured(stage, "SSL", made.of_client("alice"))[0]
    other_ca = str(certificates(stage)[0] / "ca.pem")
    config = {"ssl.truststore.type": "PEM", "ssl.truststore.location": other_ca}
    config["ssl.endpoint.identification.algorithm"] = ""
    output = copy(stage, node.registry.url, config, 1, SSL_CERT_FILE=str(made.folder / "ca.crt"))
    assert "invalid peer certificate" in output and "UnknownIssuer" not in output, output
