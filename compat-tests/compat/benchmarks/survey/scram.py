"""The client's side of SCRAM-SHA-512 (RFC 5802), for the survey's one password."""

import base64
import hashlib
import hmac
from collections.abc import Iterable

from . import servers
from .clients import Connection, Request
from .stage import Stage, shared

SHA_512, ITERATIONS, SALT = 2, 4096, b"survey-salt"
SALTED_PASSWORD = hashlib.pbkdf2_hmac("sha512", servers.PASSWORD.encode(), SALT, ITERATIONS)


def upsertion(users: Iterable[str], salt: bytes = SALT) -> Request:
    """With another salt, the users cannot log in."""
    credential = {"Mechanism": SHA_512, "Iterations": ITERATIONS, "Salt": salt, "SaltedPassword": SALTED_PASSWORD}
    return Request("AlterUserScramCredentials", Upsertions=[{"Name": user, **credential} for user in users])


@shared
def many_users(stage: Stage) -> list[str]:
    """N users, including `servers.USER`."""
    names = [*stage.names()[1:], servers.USER]
    stage.connection.call(upsertion(names))
    describe = Request("DescribeUserScramCredentials", Users=None)
    stage.call_until(describe, lambda it: {user["User"] for user in it["Results"]} >= set(names))
    return names


def log_in(connection: Connection, nonce: str) -> None:
    connection.call(Request("SaslHandshake", Mechanism=servers.MECHANISM))
    first = f"n={servers.USER},r={nonce}".encode()
    challenge = connection.call(Request("SaslAuthenticate", AuthBytes=b"n,," + first))["AuthBytes"]
    last, key = b"c=biws," + challenge.split(b",")[0], hmac.digest(SALTED_PASSWORD, b"Client Key", "sha512")
    signature = hmac.digest(hashlib.sha512(key).digest(), b",".join([first, challenge, last]), "sha512")
    proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True)))
    connection.call(Request("SaslAuthenticate", AuthBytes=last + b",p=" + proof))
