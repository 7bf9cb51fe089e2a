"""Tests valid and invalid tickets. The same cases run on Apache Kafka to validate the expected responses.

Kafka has code to close the connection on a replayed or not yet valid ticket, but that code only works with `--add-opens
java.security.jgss/sun.security.krb5`. Kafka's start scripts do not set this option, so the cases expect an error
response.
"""

from dataclasses import replace

from compat.secured.stage import Single
from compat.waiting import eventually

from .connection import CLOSED, NO_LAYER, Connection, outcome
from .realm import NAME
from .stage import OTHER, SERVICE, SESSION_MS, Stage
from .tickets import INVALID_FLAG, RC4, Key, Ticket, newest_key

ALICE = "sees alice"
INVALID = "error 58: Authentication failed during authentication due to invalid credentials with SASL mechanism GSSAPI"
HOUR = 3600


def good_ticket(stage: Stage) -> Ticket:
    return Ticket(newest_key(stage.realms.home, stage.realms.keytabs[SERVICE], SERVICE))


def test_validity(stage: Stage) -> None:
    single, good = stage.shared, good_ticket(stage)
    of_http = newest_key(stage.realms.home, stage.realms.keytabs[SERVICE], "HTTP/localhost")
    cases = {
        "a good ticket": (good, ALICE),
        "a ticket that has expired": (replace(good, start=-2 * HOUR, end=-HOUR), INVALID),
        "a ticket that has expired within the clock skew": (replace(good, end=-1), ALICE),
        "a ticket that is not valid yet": (replace(good, start=HOUR, end=2 * HOUR), INVALID),
        "a ticket that begins within the clock skew": (replace(good, start=200), ALICE),
        "a postdated ticket that the KDC has not validated": (replace(good, flags=INVALID_FLAG), INVALID),
        "a client whose clock is an hour behind": (replace(good, presented_at=-HOUR), INVALID),
        "a client whose clock is an hour ahead": (replace(good, presented_at=HOUR), INVALID),
        "a client whose clock is ahead within the skew": (replace(good, presented_at=200), ALICE),
        "an altered ticket": (replace(good, altered="ticket"), INVALID),
        "an altered authenticator": (replace(good, altered="authenticator"), INVALID),
        "an altered last token": (replace(good, altered="choice"), INVALID),
        "a ticket under another key": (replace(good, key=Key.random()), INVALID),
        "another user's ticket": (replace(good, presented_by=f"etl@{NAME}"), INVALID),
        "a ticket of the same name in another realm": (replace(good, presented_by=f"alice@{OTHER}"), INVALID),
        "a ticket for another service of the keytab": (
            replace(good, key=of_http, service=f"HTTP/localhost@{NAME}"),
            INVALID,
        ),
        "a ticket with the service's name in capitals": (replace(good, service=f"{SERVICE.upper()}@{NAME}"), ALICE),
        "a ticket for another name with the service's key": (replace(good, service=f"kafka/alias@{NAME}"), ALICE),
        "a ticket with a large PAC": (replace(good, pac_bytes=65_000), ALICE),
        "a ticket of a read-only controller": (replace(good, key=replace(good.key, version=0xFFFE0001)), ALICE),
        "a ticket for another host": (replace(good, key=Key.random(), service=f"kafka/other@{NAME}"), INVALID),
        "a ticket for another realm": (replace(good, key=Key.random(), service=f"{SERVICE}@{OTHER}"), INVALID),
    }
    for case, (ticket, wanted) in cases.items():
        stage.expect(case, outcome(single.addresses["FILE"], ticket), wanted)


def test_exchanges(stage: Stage) -> None:
    single, good = stage.shared, good_ticket(stage)
    address, token = single.addresses["FILE"], good.token()
    stage.expect("a token that is replayed", [outcome(address, good, token) for _ in range(2)], [ALICE, INVALID])
    stage.expect(
        "a token that is replayed on another listener", outcome(single.addresses["RULES"], good, token), INVALID
    )
    for case, ticket, wanted in (("good", good, ALICE), ("altered", replace(good, altered="ticket"), CLOSED)):
        with Connection(address) as connection:
            stage.expect(f"a handshake of version 0: {case}", connection.bare_outcome(ticket), wanted)
    stage.expect("half a token", outcome(address, good, good.token()[:200]), INVALID)
    stage.expect("text for a token", outcome(address, good, b"\0alice\0password"), INVALID)
    stage.expect("an empty token", outcome(address, good, b""), INVALID)
    stage.expect("an authorization id does not count", outcome(address, good, choice=NO_LAYER + b"etl"), ALICE)
    stage.expect("a client that wants a security layer", outcome(address, good, choice=b"\x04\x00\x10\x00"), INVALID)


def test_rules(stage: Stage) -> None:
    single, good = stage.shared, good_ticket(stage)
    cases = [
        ("FILE", f"etl/host.example.test@{NAME}", "sees etl"),
        ("FILE", f"Alice@{NAME}", "sees "),
        ("FILE", f"alice@{OTHER}", CLOSED),
        ("FILE", f"alice@{NAME.lower()}", CLOSED),
        ("FILE", f"alice/b/c@{NAME}", CLOSED),
        ("FILE", f"alice/@{NAME}", CLOSED),
        ("SESSION", f"alice@{OTHER}", CLOSED),
        ("RULES", f"alice@{NAME}", ALICE),
        ("RULES", f"alice@{OTHER}", "sees alice-guest"),
        ("RULES", f"alice/host@{OTHER}", CLOSED),
        ("RULES", f"etl/host.example.test@{NAME}", "sees etl-host"),
        ("RULES", f"Big_Data_Team@{NAME}", "sees big-data-team"),
        ("RULES", f"small@{NAME}", "sees SMALL-ONE"),
        ("RULES", f"whole/host@{NAME}", CLOSED),
    ]
    for listener, principal, wanted in cases:
        found = outcome(single.addresses[listener], replace(good, client=principal))
        stage.expect(f"{principal} at the listener {listener}", found, wanted)


def test_sessions(stage: Stage) -> None:
    single, good = stage.shared, good_ticket(stage)
    with Connection(single.addresses["FILE"]) as connection:
        found = connection.outcome(good), connection.session_lifetime_ms
        stage.expect("a session does not end with its ticket", found, (ALICE, 0))
    changed = "error 58: Cannot change principals during re-authentication from User.alice: User.etl"
    for case, ticket, wanted in (
        ("with a new ticket", replace(good, end=2 * HOUR), ALICE),
        ("as another user", replace(good, client=f"etl@{NAME}"), changed),
        ("with an expired ticket", replace(good, start=-2 * HOUR, end=-HOUR), INVALID.replace("g a", "g re-a")),
    ):
        with Connection(single.addresses["SESSION"]) as connection:
            first = connection.outcome(replace(good, end=600)), connection.session_lifetime_ms
            stage.expect(
                f"re-authentication {case}", (first, connection.outcome(ticket)), ((ALICE, SESSION_MS), wanted)
            )


def test_old_types(stage: Stage) -> None:
    """Old encryption types are rejected even if the keytab has them, as in Java without `allow_weak_crypto`."""
    single, good = stage.shared, good_ticket(stage)
    home, keytab, address = stage.realms.home, stage.realms.keytabs["old/localhost"], single.addresses["OLD"]
    good = replace(good, key=newest_key(home, keytab, "old/localhost"), service=f"old/localhost@{NAME}")
    stage.expect("AES from a keytab that has old types too", outcome(address, good), ALICE)
    for case, ticket, name in (
        (
            "a ticket under RC4",
            replace(good, key=newest_key(home, keytab, "old/localhost", "arcfour-hmac")),
            "arcfour-hmac (RC4)",
        ),
        (
            "a ticket under 3DES",
            replace(good, key=newest_key(home, keytab, "old/localhost", "des3-cbc-sha1")),
            "des3-cbc-sha1",
        ),
        ("a session key of RC4", replace(good, session=Key.random(RC4)), "arcfour-hmac (RC4)"),
    ):
        logged_before = single.node.log.stat().st_size
        stage.expect(case, outcome(address, ticket), INVALID)
        if stage.target == "ottla":
            stage.report.check(f"the log names {case}", logs(single, logged_before, name), single.node.tail(5))


def logs(single: Single, offset: int, text: str) -> bool:
    return eventually(lambda: text.encode() in single.node.log.read_bytes()[offset:])
