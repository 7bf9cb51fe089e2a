"""Stock clients with tickets of the KDC: Java's, librdkafka, and at full size Sarama."""

import json
import re
from pathlib import Path

from compat import clients, tools
from compat.secured import stores
from compat.secured.stage import PASSWORDS, PATIENCE, Settings, Tools, Unexpected, said, sasl
from compat.waiting import eventually

from .connection import outcome
from .realm import AES, NAME
from .stage import OTHER, Stage, client, with_cache
from .test_tickets import ALICE, INVALID
from .tickets import Ticket, newest_key


def test_logins(stage: Stage) -> None:
    logins(stage, stage.official)


def logins(stage: Stage, using: Tools) -> None:
    """Runs the login cases, which are the same for Kafka's tools and Ottla's."""
    realms, name = stage.realms, f"{stage.target}: {using.name} tools"
    alice, cached = realms.login("alice"), with_cache(realms.home.kinit("alice", realms.keytabs["alice"]))
    cases = {
        "a JAAS file": ("FILE", client(None), "alice"),
        "a keytab": ("FILE", client(alice), "alice"),
        "a ticket cache": ("FILE", client(cached), "alice"),
        "TLS": ("TLS", client(alice, protocol="SASL_SSL"), "alice"),
        "a principal with a host": ("RULES", client(realms.login("etl/host.example.test")), "etl-host"),
        "a user of a trusted realm": ("RULES", client(realms.login(f"alice@{OTHER}")), "alice-guest"),
    }
    for number, kind in AES.items():
        cases[kind] = (f"AES{number}", client(realms.login(f"alice/aes{number}"), f"aes{number}"), "alice")
    for case, (listener, settings, topic) in cases.items():
        stage.sees(f"{name}: {case}", using.topics(stage.shared.addresses[listener], settings), topic)
    with stage.case(f"{name}: a record is written and read"):
        address, value = stage.shared.addresses["FILE"], f"of {using.name} tools"
        using.must("kafka-console-producer", address, client(alice), "--topic", "alice", "--sync", stdin=f"{value}\n")
        last = int(using.must("kafka-get-offsets", address, client(alice), "--topic", "alice").rpartition(":")[2]) - 1
        where = ("--topic", "alice", "--partition", "0", "--offset", str(last), "--max-messages", "1")
        if (read := using.must("kafka-console-consumer", address, client(cached), *where)).strip() != value:
            raise Unexpected(read)


def kcat_sees(stage: Stage, case: str, address: str, ticket_cache: Path, settings: Settings, topic: str) -> None:
    ran = stage.kcat(address, ticket_cache, settings, "-L", "-J")
    found = [each["topic"] for each in json.loads(ran.out)["topics"]] if ran.exit == 0 else said(ran)
    stage.expect(f"librdkafka: {case}", found, [topic])


def test_librdkafka(stage: Stage) -> None:
    realms, at = stage.realms, stage.shared.addresses
    alice = realms.home.kinit("alice", realms.keytabs["alice"])
    for number, kind in AES.items():
        kcat_sees(stage, kind, at[f"AES{number}"], alice, {"sasl.kerberos.service.name": f"aes{number}"}, "alice")
    issued = re.findall(r"aes(\d+)/localhost@.*\n.*tkt\): (\S+), (\S+)", realms.home.run("klist", "-e", alice))
    stage.expect("the KDC has issued each type", issued, [(str(number), kind, kind) for number, kind in AES.items()])
    tls = {"security.protocol": "SASL_SSL", "ssl.ca.location": str(stores.usual().folder / "ca.crt")}
    kcat_sees(stage, "TLS", at["TLS"], alice, tls, "alice")
    with realms.home.down():
        kcat_sees(stage, "a ticket serves while the KDC is down", at["TLS"], alice, tls, "alice")
    keytab = {
        "sasl.kerberos.keytab": str(realms.keytabs["etl/host.example.test"]),
        "sasl.kerberos.principal": "etl/host.example.test",
        "sasl.kerberos.min.time.before.relogin": "60000",
    }
    kcat_sees(stage, "a keytab", at["FILE"], stage.owner.directory() / "cache", keytab, "etl")
    guest = realms.other.kinit("alice", realms.keytabs[f"alice@{OTHER}"])
    kcat_sees(stage, "a user of a trusted realm", at["RULES"], guest, {}, "alice-guest")
    with stage.case(f"{stage.target}: librdkafka: a record is written and read"):
        written = stage.kcat(at["FILE"], alice, {}, "-P", "-t", "alice", stdin="of kcat\n")
        read = stage.kcat(at["FILE"], alice, {}, "-C", "-t", "alice", "-o", "-1", "-c", "1")
        if (written.exit, read.out) != (0, "of kcat\n"):
            raise Unexpected(f"{said(written)} {said(read)}")


def test_other_mechanisms(stage: Stage) -> None:
    address, java = stage.shared.addresses["TLS"], stage.official
    plain = sasl("PLAIN", username="alice", password=PASSWORDS["alice"])
    stage.sees(f"{stage.target}: PLAIN beside GSSAPI", java.topics(address, plain), "alice")
    with stage.case(f"{stage.target}: a user of Kerberos gets a delegation token, and logs in with it"):
        alice = client(stage.realms.login("alice"), protocol="SASL_SSL")
        created = java.must("kafka-delegation-tokens", address, alice, "--create", "--max-life-time-period", "-1")
        if not (token := re.search(r"(?m)^(\S+) +(\S+) +User:alice ", created)):
            raise Unexpected(created)
        by_token = sasl("SCRAM-SHA-256", username=token[1], password=token[2], tokenauth="true")
        java.until(r"\Aalice\n\Z", "kafka-topics", address, by_token, "--list")


def test_java_authenticates_again(stage: Stage) -> None:
    """Checks re-authentication. The run is retried, because a machine stall makes the client reconnect instead."""
    load = ("--topic", "alice", "--num-records", "20", "--throughput", "10", "--record-size", "1", "--print-metrics")
    with stage.case(f"{stage.target}: Java's producer authenticates again on its connection"):
        again = r"(?s)20 records sent.*successful-reauthentication-total\S* +: [1-9]"
        stage.official.until(again, "kafka-producer-perf-test", stage.shared.addresses["SHORT"], client(None), *load)


def test_rotation(stage: Stage) -> None:
    realms, address, service = stage.realms, stage.shared.addresses["ROTATED"], f"{stage.target}-rotated"
    home, principal, settings = realms.home, f"{service}/localhost", {"sasl.kerberos.service.name": service}
    keytab = realms.keytabs[principal]
    before, after = (home.kinit("alice", realms.keytabs["alice"]) for _ in range(2))
    kcat_sees(stage, "before a rotation", address, before, settings, "alice")
    old = Ticket(newest_key(home, keytab, principal), f"{principal}@{NAME}")
    home.rotate(principal, keytab)
    new = Ticket(newest_key(home, keytab, principal), old.service)
    is_taken = eventually(lambda: outcome(address, new) == ALICE)
    stage.expect("a new key serves without a restart", (new.key.version, is_taken), (old.key.version + 1, True))
    kcat_sees(stage, "a new ticket after a rotation", address, after, settings, "alice")
    kcat_sees(stage, "an old ticket after a rotation", address, before, settings, "alice")
    home.admin("ktremove", "-k", keytab, principal, "old")
    is_refused = eventually(lambda: outcome(address, old) == INVALID)
    stage.expect("a key that has left the keytab serves no more", (is_refused, outcome(address, new)), (True, ALICE))


def test_sarama(stage: Stage) -> None:
    realms, program = stage.realms, clients.go("sarama", "kerberos")
    for number, kind in AES.items():
        types = dict.fromkeys(("default_tkt_enctypes", "default_tgs_enctypes"), kind)
        config = realms.home.write_config(realms.directory / "go-krb5.conf", **types)
        words = [stage.shared.addresses[f"AES{number}"], f"aes{number}", config]
        ran = tools.own([*program, *words, "alice", NAME, realms.keytabs["alice"]], seconds=2 * PATIENCE)
        stage.sees(f"{stage.target}: Sarama: {kind}", ran, "alice")
