"""The shared fixture: two realms, and one node with a listener for each way to configure Kerberos."""

import contextlib
import itertools
import os
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from unittest import mock

from compat.runner import Case, Run
from compat.secured import stores
from compat.secured.stage import PASSWORDS, PATIENCE, BaseStage, Settings, Single, Tools, Unexpected, jaas, prefixed
from compat.tools import Outcome, ToolJvm

from .realm import AES, NAME, Realm

MODULE = "com.sun.security.auth.module.Krb5LoginModule"
SERVICE = "kafka/localhost"
OTHER = "OTHER.TEST"
SESSION_MS, SHORT_SESSION_MS = 3_600_000, 1000
RULES = [
    rf"RULE:[1:$1@$0](.*@{OTHER})s/@.*/-guest/",
    r"RULE:[2:$1-$2](etl-.*)s/\..*//",
    r"RULE:[1:$1](Big.*)s/_/-/g/L",
    r"RULE:[1:$1](small)s/$/-one/U",
    r"RULE:[2:$1/$2](whole/.*)",
    "DEFAULT",
]
# Each user may see only the topic with that user's name.
USERS = ["alice", "alice-guest", "etl", "etl-host", "big-data-team", "SMALL-ONE"]
NUMBERS = itertools.count(1)


def unique(name: str) -> str:
    """Returns a name that no principal of the shared realms has yet."""
    return f"{name}-{next(NUMBERS)}"


def with_keytab(principal: str, keytab: Path) -> str:
    return f'{MODULE} required useKeyTab=true storeKey=true keyTab="{keytab}" principal="{principal}";'


def with_cache(ticket_cache: Path) -> str:
    return f'{MODULE} required useTicketCache=true ticketCache="{ticket_cache}" doNotPrompt=true;'


def client(login: str | None, service: str = "kafka", protocol: str = "SASL_PLAINTEXT") -> Settings:
    """Returns client settings for GSSAPI, the default mechanism. Without `login`, the JAAS file is used."""
    settings = {"security.protocol": protocol, "sasl.kerberos.service.name": service}
    settings |= stores.usual().of_client() if protocol == "SASL_SSL" else {}
    return settings | ({"sasl.jaas.config": login} if login else {})


@dataclass
class Realms:
    """Two realms, where `home` trusts `other`. `keytabs` is keyed by principal, without the realm for `home`."""

    directory: Path
    home: Realm
    other: Realm
    keytabs: dict[str, Path] = field(default_factory=dict)

    def populate(self) -> None:
        self.home.trust(self.other)
        for principal in (SERVICE, "alice", "etl/host.example.test"):
            self.keytabs[principal] = self.home.add(principal)
        self.keytabs[f"alice@{OTHER}"] = self.other.add("alice")
        for number, kind in AES.items():
            for principal in (f"aes{number}/localhost", f"alice/aes{number}"):
                self.keytabs[principal] = self.home.add(principal, only=kind)
        # Real keytabs often also contain keys for a host's other services, and keys of obsolete encryption types.
        self.home.add("HTTP/localhost", keytab=self.keytabs[SERVICE])
        kinds = [AES[18], "arcfour-hmac", "des3-cbc-sha1"]
        self.keytabs["old/localhost"] = self.home.add("old/localhost")
        self.home.rotate("old/localhost", self.keytabs["old/localhost"], *kinds)
        (self.directory / "hosts").write_text("127.0.0.1 localhost\n")
        (self.directory / "jaas.conf").write_text(
            f"KafkaServer {{\n  {self.login(SERVICE)}\n}};\nKafkaClient {{\n  {self.login('alice')}\n}};\n"
        )

    def login(self, principal: str) -> str:
        return with_keytab(principal if "@" in principal else f"{principal}@{NAME}", self.keytabs[principal])

    def java_options(self) -> list[str]:
        return [
            f"-Djava.security.krb5.conf={self.home.config}",
            f"-Djava.security.auth.login.config={self.directory / 'jaas.conf'}",
            f"-Djdk.net.hosts.file={self.directory / 'hosts'}",
        ]


@dataclass
class KerberosNodes(BaseStage):
    realms: Realms

    def expect(self, case: str, found: object, wanted: object) -> None:
        self.report.check(f"{self.target}: {case}", found == wanted, f"{found!r} instead of {wanted!r}")

    def kcat(self, address: str, ticket_cache: Path, settings: Settings, *words: str, stdin: str = "") -> Outcome:
        defaults = {
            "security.protocol": "SASL_PLAINTEXT",
            "broker.address.family": "v4",
            "sasl.kerberos.min.time.before.relogin": "0",
        }
        options = [f"-X{key}={value}" for key, value in (defaults | settings).items()]
        command = ["kcat", "-b", address, "-m", str(PATIENCE), *options, *words]
        variables = self.realms.home.variables(ticket_cache)
        try:
            ran = subprocess.run(
                command, env=variables, input=stdin, capture_output=True, text=True, timeout=2 * PATIENCE, check=False
            )
        except subprocess.TimeoutExpired as late:
            raise Unexpected(f"kcat does not end: {late.stderr!r}") from None
        return Outcome(ran.returncode, ran.stdout, ran.stderr)

    @contextlib.contextmanager
    def node(self) -> Iterator[Single]:
        listeners = self.listeners()
        protocols = dict.fromkeys(listeners, "SASL_PLAINTEXT") | {"TLS": "SASL_SSL"}
        settings = {key: value for name, own in listeners.items() for key, value in prefixed(name, own).items()}
        settings |= {"sasl.kerberos.service.name": "kafka", "delegation.token.secret.key": "of this test"}
        single = self.single(protocols, settings, by_name=protocols)
        # The runner removes the directory, unless a case has failed.
        single.node.owns_directory = False
        with single.node:
            self.name_by_topics(single, {user: user for user in USERS})
            rights = ("--producer", "--consumer", "--topic", "alice", "--group", "*")
            self.allow(single.open, {}, "alice", *rights)
            self.settle(single)
            yield single
            self.keeps_secrets(self.target, single.node)

    def listeners(self) -> dict[str, Settings]:
        realms = self.realms
        realms.keytabs[f"{self.target}-rotated/localhost"] = realms.home.add(f"{self.target}-rotated/localhost")

        def serving(principal: str) -> Settings:
            return {"gssapi.sasl.jaas.config": realms.login(principal)}

        beside = {
            "sasl.enabled.mechanisms": "PLAIN,GSSAPI,SCRAM-SHA-256",
            "plain.sasl.jaas.config": jaas("PLAIN", user_alice=PASSWORDS["alice"]),
            "scram-sha-256.sasl.jaas.config": jaas("SCRAM"),
        }
        without_effect = {"gssapi.sasl.kerberos.principal.to.local.rules": "RULE:[1:$1]"}
        return {
            # This one has the JAAS file's login, and Kafka's defaults.
            "FILE": {},
            "TLS": serving(SERVICE) | stores.usual().of_broker() | beside,
            "RULES": serving(SERVICE) | {"sasl.kerberos.principal.to.local.rules": ",".join(RULES)},
            "SESSION": serving(SERVICE) | {"gssapi.connections.max.reauth.ms": str(SESSION_MS)} | without_effect,
            "SHORT": serving(SERVICE) | {"gssapi.connections.max.reauth.ms": str(SHORT_SESSION_MS)},
            "OLD": serving("old/localhost"),
            "ROTATED": serving(f"{self.target}-rotated/localhost"),
            **{f"AES{number}": serving(f"aes{number}/localhost") for number in AES},
        }


@dataclass
class Stage(KerberosNodes):
    owner: Case

    @property
    def shared(self) -> Single:
        """The target's node, which starts on first use."""
        return self.owner.run.shared(shared_node, self.owner.run, self.target)


@contextlib.contextmanager
def stage_for(target: str, case: Case) -> Iterator[Stage]:
    yield Stage(target, case.report, *case.run.shared(tools_and_realms), case)


def shared_node(run: Run, target: str) -> contextlib.AbstractContextManager[Single]:
    return KerberosNodes(target, run.report, *run.shared(tools_and_realms)).node()


@contextlib.contextmanager
def tools_and_realms() -> Iterator[tuple[Tools, Tools, Realms]]:
    directory = Path(tempfile.mkdtemp(prefix="realms-"))
    with Realm(directory) as home, Realm(directory, OTHER) as other, contextlib.ExitStack() as stack:
        realms = Realms(directory, home, other)
        realms.populate()
        options = realms.java_options()
        with mock.patch.dict(os.environ, JAVA_TOOL_OPTIONS=" ".join(options)):
            jvm = stack.enter_context(ToolJvm())
        yield Tools("official", directory, options, jvm), Tools("native", directory, options), realms
