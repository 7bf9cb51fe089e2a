"""Each form of store serves a listener and a client. Certificates give Kafka's principals. What is bad is refused."""

import contextlib
import dataclasses
import re
import shutil
from ssl import TLSVersion

from .. import cache, nodes
from . import probe, variants
from .stage import (
    PATIENCE,
    SECRETS,
    WRONG,
    Settings,
    Single,
    Stage,
    jaas,
    prefixed,
    refused,
    said,
)
from .stores import KEYS, PASSWORD, Stores
from .variants import KEY_PASSWORD, SUBJECTS

RULES = r"RULE:^CN=(.*?),OU=Services$/$1/L,RULE:^CN=(\w+) (\w+),OU=People,O=(.*)$/$2.$1@$3/U,DEFAULT"
PRINCIPALS = {"store": "CN=store", "version1": "CN=localhost", "pinned": "CN=pinned", "alice": "CN=alice", "service": "billing",
              "person": "LEE.ANN@ACME", **{name: principal for name, (_, principal) in SUBJECTS.items()}}
# Kafka on Java 17 cannot read them.
OTTLA_ONLY = ("pem-pbes2", "pem-ed25519")


def forms(stage: Stage, made: Stores) -> dict[str, Settings]:
    def files(made: Stores, keys: str, trust: str = "ca.crt") -> Settings:
        return {**made.store("keystore", keys), **made.store("truststore", trust)}

    def inline(key: str, *chain: str) -> Settings:
        return {"ssl.keystore.type": "PEM", "ssl.keystore.key": made.text(key), "ssl.keystore.certificate.chain": made.text(*chain),
                "ssl.truststore.type": "PEM", "ssl.truststore.certificates": made.text("second-ca.crt", "ca.crt")}

    makers = [(made, "java17", "jks"), (made, "java17", "p12"), (made, "legacy", "p12")]
    if stage.is_full and shutil.which("micromamba"):
        makers += [(variants.of_java_8(), "java8", kind) for kind in ("jks", "p12")]
    elif stage.is_full:
        stage.report.cannot_run("stores: those of Java 8", "Cannot fetch Java 8. Install micromamba.")
    locked = {"ssl.key.password": KEY_PASSWORD}
    found = {
        **{f"{maker}-{kind}-{key}": files(folder, f"{maker}-{key}.{kind}", f"{maker}-trust.{kind}")
           for folder, maker, kind in makers for key in ("rsa", "ec")},
        "jks-key-password": {**files(made, "key-password.jks", "java17-trust.jks"), **locked},
        # The default type is JKS, and keytool's default has been PKCS12 since Java 9.
        "p12-without-type": {key: value for key, value in files(made, "java17-rsa.p12", "java17-trust.p12").items() if not key.endswith("type")},
        **{f"openssl-p12-{key}": files(made, f"{key}.p12") for key in KEYS},
        "pem-file": files(made, "ec.pem"),
        "pem-inline": inline("rsa.key", "rsa.crt"),
        # As in a variable of a container.
        "pem-one-line": {key: value.replace("\n", " ") for key, value in inline("ec.key", "ec.crt").items()},
        "pem-pbes1": {**files(made, "pbes1.pem"), **locked},
        "pem-pbes1-inline": {**inline("pbes1.key", "rsa.crt"), **locked},
        "chain-p12": files(made, "chained.p12"),
        "chain-pem": inline("chained.key", "chained.crt", "intermediate.crt"),
    }
    if stage.target == "ottla":
        found |= {"pem-pbes2": {**files(made, "pbes2.pem"), **locked}, "pem-ed25519": files(made, "ed25519.pem")}
    if "Version: 1" in cache.command(["openssl", "x509", "-noout", "-text", "-in", made.folder / "version1.crt"]):
        found["version1"] = files(made, "version1.p12")
    else:
        stage.report.cannot_run("stores: version1", "This openssl does not write version 1 certificates. Put OpenSSL 3.0 on the PATH.")
    return found


def listener(form: str) -> str:
    return form.upper().replace("-", "_")


def trust_options(made: Stores, store: str) -> list[str]:
    return [f"-Djavax.net.ssl.trustStore={made.folder / store}", f"-Djavax.net.ssl.trustStorePassword={PASSWORD}"]


def run(stage: Stage) -> None:
    made = variants.all_forms()
    each = forms(stage, made)
    usual = made.of_broker()
    others = {
        "usual": usual,
        "mapped": {**usual, "ssl.principal.mapping.rules": RULES},
        "requested": {**usual, "ssl.client.auth": "requested"},
        "pinning": {**made.store("keystore", "broker.p12"), **made.store("truststore", "pinned.crt")},
        "java-trust": made.store("keystore", "broker.p12"),
        "elsewhere": made.of_client("elsewhere"),
        "new": {**usual, "ssl.enabled.protocols": "TLSv1.3"},
        "narrow": {**usual, "ssl.cipher.suites": "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"},
    }
    settings = {"ssl.client.auth": "required"}
    for name, own in (each | others).items():
        settings |= prefixed(listener(name), own)
    # Another authority than that of the listeners' own trust stores, so that it cannot stand in for one that is not read.
    single = stage.single({listener(name): "SSL" for name in each | others}, settings, by_name=["VERSION1"],
                          java_options=trust_options(made, "trust-second.p12"))
    with single.node:
        stage.name_by_topics(single, PRINCIPALS)
        for name, own in each.items():
            for tools in stage.both:
                client = made.of_client("rsa") if name in OTTLA_ONLY and tools.jvm else own
                ran = tools.topics(single.addresses[listener(name)], {"security.protocol": "SSL", **client})
                stage.sees(f"stores: {name} at the node and in the {tools.name} tool", ran, name if name == "version1" else "store")
        principals(stage, single, made)
        handshakes(stage, single)
        host_names(stage, single, made)
        trust_of_tools(stage, single, made)
        stage.keeps_secrets("stores", single.node, [KEY_PASSWORD, *(made.text(key).splitlines()[2] for key in ("rsa.key", "ec.key"))])
    starts(stage, made)


def principals(stage: Stage, single: Single, made: Stores) -> None:
    for where, names in (("USUAL", list(SUBJECTS)), ("MAPPED", [*variants.MAPPED, "escapes"]), ("PINNING", ["pinned"]), ("REQUESTED", ["alice"])):
        for name in names:
            ran = stage.official.topics(single.addresses[where], {"security.protocol": "SSL", **made.of_client(name)})
            stage.sees(f"stores: on listener {where} the certificate {name} is User:{PRINCIPALS[name]}", ran, name)


def handshakes(stage: Stage, single: Single) -> None:
    at = single.addresses

    def check(case: str, outcome: str, is_served: bool) -> None:
        stage.report.check(f"stores: {case} is {'served' if is_served else 'refused'}",
                           outcome == probe.ANSWERED if is_served else probe.is_refusal(outcome), outcome)

    for version in (TLSVersion.TLSv1_2, TLSVersion.TLSv1_3):
        for where, name, is_served in (("USUAL", "alice", True), ("USUAL", None, False), ("USUAL", "expired", False),
                                       ("USUAL", "stranger", False), ("USUAL", "pinned", False),
                                       ("PINNING", "pinned", True), ("PINNING", "by-pinned", False),
                                       ("REQUESTED", None, True), ("REQUESTED", "stranger", False),
                                       ("JAVA_TRUST", "newcomer", True), ("JAVA_TRUST", "alice", False), ("USUAL", "newcomer", False),
                                       ("OPENSSL_P12_ED25519", "ed25519", True),
                                       ("NEW", "alice", version == TLSVersion.TLSv1_3)):
            check(f"{version.name} on listener {where} with {f'the certificate {name}' if name else 'no certificate'}",
                  probe.outcome(at[where], name, version), is_served)
    check("TLS 1.1", probe.outcome(at["REQUESTED"], None, TLSVersion.TLSv1_1, "ALL:@SECLEVEL=0"), False)
    for where, suite, is_served in (("NARROW", "ECDHE-RSA-AES256-GCM-SHA384", True), ("NARROW", "ECDHE-RSA-AES128-GCM-SHA256", False),
                                    ("USUAL", "ECDHE-RSA-AES128-GCM-SHA256", True)):
        check(f"{suite} on listener {where}", probe.outcome(at[where], "alice", TLSVersion.TLSv1_2, suite), is_served)
    for where in ("PLAINTEXT", "REQUESTED"):
        with probe.plain(at[where]) as connection:
            check(f"plaintext on listener {where}", probe.ask(connection), where == "PLAINTEXT")


def host_names(stage: Stage, single: Single, made: Stores) -> None:
    client = {"security.protocol": "SSL", **made.of_client("alice")}
    distrusting = {"security.protocol": "SSL", **made.store("keystore", "alice.p12"), **made.store("truststore", "other-ca.crt")}
    for tools in stage.both:
        for case, where, own in (("another host", "ELSEWHERE", client), ("another authority", "USUAL", distrusting)):
            ran = tools.topics(single.addresses[where], own)
            stage.report.check(f"stores: the {tools.name} tool refuses a node of {case}", refused(ran, "(?i)handshake failed"), said(ran))
        ran = tools.topics(single.addresses["ELSEWHERE"], {**client, "ssl.endpoint.identification.algorithm": ""})
        stage.sees(f"stores: the {tools.name} tool takes any host if it is told to", ran, "alice")


def trust_of_tools(stage: Stage, single: Single, made: Stores) -> None:
    """Ottla's only: Kafka's share a JVM, and with it their options."""
    client = {"security.protocol": "SSL", **made.store("keystore", "alice.p12")}
    for case, options, is_trusted in (("names its authority in PKCS12", trust_options(made, "trust.p12"), True),
                                      ("names its authority in JKS, without a password", trust_options(made, "java17-trust.jks")[:1], True),
                                      ("names another authority", trust_options(made, "trust-second.p12"), False),
                                      ("is not set", [], False)):
        ran = dataclasses.replace(stage.native, java_options=options).topics(single.addresses["USUAL"], client)
        name = f"stores: the native tool {'takes' if is_trusted else 'refuses'} a node if javax.net.ssl.trustStore {case}"
        if is_trusted:
            stage.sees(name, ran, "alice")
        else:
            stage.report.check(name, refused(ran, "(?i)handshake failed"), said(ran))


def starts(stage: Stage, made: Stores) -> None:
    good = {**made.of_broker(), "sasl.enabled.mechanisms": "PLAIN", **prefixed("A", {"plain.sasl.jaas.config": jaas("PLAIN", user_a=WRONG)})}
    bad: dict[str, tuple[Settings, str]] = {
        "a wrong password of the key store": ({"ssl.keystore.password": WRONG}, r"broker\.p12"),
        "a missing file": ({"ssl.truststore.location": str(made.folder / "missing.p12")}, r"missing\.p12"),
        "a foreign callback handler": (prefixed("A", {"plain.sasl.server.callback.handler.class": "com.example.Own"}), r"com\.example\.Own"),
    }
    if stage.target == "ottla":
        bad |= {
            "a wrong password of the key": ({**made.store("keystore", "key-password.jks"), "ssl.key.password": WRONG}, r"key-password\.jks"),
            "a wrong password of the trust store": ({**made.store("truststore", "java17-trust.jks"), "ssl.truststore.password": WRONG},
                                                    r"java17-trust\.jks"),
            "a foreign authorizer": ({"authorizer.class.name": "com.example.Own"}, r"com\.example\.Own"),
            "a foreign principal builder": ({"principal.builder.class": "com.example.Own"}, r"com\.example\.Own"),
            "a foreign login module": (prefixed("A", {"plain.sasl.jaas.config": f'com.example.Own required password="{WRONG}";'}),
                                       r"com\.example\.Own"),
            "a JAAS text with a password out of place": (prefixed("A", {"plain.sasl.jaas.config": jaas("PLAIN")[:-1] + f' user_a "{WRONG}";'}),
                                                         "(?i)jaas"),
            "GSSAPI without a login": ({"sasl.enabled.mechanisms": "PLAIN,GSSAPI"}, r"gssapi\.sasl\.jaas\.config"),
            "a JWKS that no handler reads": ({"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": stage.issuer.jwks_file,
                                              **prefixed("A", {"oauthbearer.sasl.jaas.config": jaas("OAUTHBEARER")})}, r"callback\.handler\.class"),
        }
    with stage.single({"A": "SASL_SSL"}, good).node as node:
        stage.keeps_secrets("stores: without a fault", node)
    for case, (change, names) in bad.items():
        node = stage.single({"A": "SASL_SSL"}, good).node
        assert isinstance(node, nodes.Kafka | nodes.Ottla)
        with node.directory_only():
            node.prepare()
            node.settings |= change
            node.write_properties(node.bootstrap, node.controller)
            node.launch()
            with contextlib.suppress(RuntimeError):
                node.wait_until_served(PATIENCE)
            code = node.process and node.process.poll()
            log = node.log.read_text(errors="replace")
            is_clean = not any(secret in log for secret in [*SECRETS, KEY_PASSWORD]) and "panicked" not in log
            # Kafka's log begins with all settings.
            sentence = re.search(names, node.tail(3) if stage.target == "ottla" else "\n".join(re.findall(r".*Exception.*", log)))
            stage.report.check(f"stores: {case} ends the start", code == 1 and is_clean and bool(sentence), f"exit {code}: {node.tail(5)}")
