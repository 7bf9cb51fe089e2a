"""Builds tickets and tokens (RFC 4120, 4121) with arbitrary times and names, using the test realm's keys.

A KDC issues no ticket that has expired, and waiting for one would take longer than the five minutes of clock skew.
The ciphers are those of MIT's library, so that nothing here shares code with the broker.
"""

import ctypes
import functools
import os
import re
import struct
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

from .realm import AES, NAME, Realm, libraries

RC4, DES3 = 23, 16
KEY_BYTES = {17: 16, 18: 32, 19: 16, 20: 32, RC4: 16}
KERBEROS_OID = bytes.fromhex("06092a864886f712010202")
TICKET_USAGE, AUTHENTICATOR_USAGE, ACCEPTOR_WRAP_USAGE, INITIATOR_WRAP_USAGE = 2, 11, 22, 24
IF_RELEVANT, PAC = 1, 128
INVALID_FLAG = 1 << 24
SEQUENCE_NUMBER = 7


class Data(ctypes.Structure):
    """MIT's krb5_data."""

    _fields_ = (("magic", ctypes.c_int32), ("length", ctypes.c_uint), ("data", ctypes.c_char_p))


class Typed(ctypes.Structure):
    """MIT's krb5_keyblock and krb5_checksum."""

    _fields_ = (
        ("magic", ctypes.c_int32),
        ("kind", ctypes.c_int32),
        ("length", ctypes.c_uint),
        ("contents", ctypes.c_void_p),
    )


class Encrypted(ctypes.Structure):
    """MIT's krb5_enc_data."""

    _fields_ = (("magic", ctypes.c_int32), ("kind", ctypes.c_int32), ("version", ctypes.c_uint), ("cipher", Data))


@functools.cache
def crypto() -> ctypes.CDLL:
    if sys.platform == "darwin":
        return ctypes.CDLL(str(libraries() / "libk5crypto.dylib"))
    ctypes.CDLL(str(libraries() / "libkrb5support.so.0"))
    return ctypes.CDLL(str(libraries() / "libk5crypto.so.3"))


@dataclass(frozen=True)
class Key:
    kind: int
    secret: bytes
    version: int = 1

    @classmethod
    def random(cls, kind: int = 18) -> Key:
        return cls(kind, os.urandom(KEY_BYTES[kind]))

    def block(self) -> object:
        return ctypes.byref(Typed(0, self.kind, len(self.secret), ctypes.cast(self.secret, ctypes.c_void_p)))  # type: ignore[arg-type]

    def encrypt(self, usage: int, plain: bytes) -> bytes:
        room = ctypes.create_string_buffer(len(plain) + 64)
        out = Encrypted(0, 0, 0, Data(0, len(room), ctypes.cast(room, ctypes.c_char_p)))
        given = ctypes.byref(Data(0, len(plain), plain))
        code = crypto().krb5_c_encrypt(None, self.block(), usage, None, given, ctypes.byref(out))
        assert code == 0, code
        return room.raw[: out.cipher.length]

    def checksum(self, usage: int, text: bytes) -> bytes:
        out, given = Typed(), ctypes.byref(Data(0, len(text), text))
        code = crypto().krb5_c_make_checksum(None, 0, self.block(), usage, given, ctypes.byref(out))
        assert code == 0, code
        return ctypes.string_at(out.contents, out.length)


def newest_key(realm: Realm, keytab: Path, principal: str, kind: str = AES[18]) -> Key:
    entry = rf"(?m)^ *(\d+) {principal}@\S+ \((?:DEPRECATED:)?{kind}\) +\(0x(\w+)\)"
    listed = re.findall(entry, realm.run("klist", "-ekK", keytab))
    version, secret = max((int(version), secret) for version, secret in listed)
    numbers = {name: number for number, name in AES.items()} | {"arcfour-hmac": RC4, "des3-cbc-sha1": DES3}
    return Key(numbers[kind], bytes.fromhex(secret), version)


@dataclass(frozen=True)
class Ticket:
    """A ticket and its authenticator. Times are in seconds from now."""

    key: Key
    service: str = f"kafka/localhost@{NAME}"
    client: str = f"alice@{NAME}"
    start: int = -60
    end: int = 3600
    flags: int = 0
    presented_by: str | None = None
    presented_at: int = 0
    session: Key = field(default_factory=Key.random)
    altered: str = ""
    pac_bytes: int = 0

    def token(self) -> bytes:
        """Builds the client's first token. Like Java's client, it does not request mutual authentication."""
        ticket = fields(integer(5), *names(self.service), self.sealed("ticket", self.key, self.secret_part()))
        authenticator = self.sealed("authenticator", self.session, self.authenticator())
        request = fields(integer(5), integer(14), bits(0), der(0x61, ticket), authenticator)
        return der(0x60, KERBEROS_OID + b"\x01\x00" + der(0x6E, request))

    def secret_part(self) -> bytes:
        session = fields(integer(self.session.kind), der(4, self.session.secret))
        transited = fields(integer(1), der(4, b""))
        times = moment(min(self.start, 0)), moment(self.start), moment(self.end)
        pac = authorization(IF_RELEVANT, authorization(PAC, bytes(self.pac_bytes))) if self.pac_bytes else None
        return der(0x63, fields(bits(self.flags), session, *names(self.client), transited, *times, None, None, pac))

    def authenticator(self) -> bytes:
        # The checksum has no channel bindings, and asks for confidentiality and integrity.
        checksum = fields(integer(0x8003), der(4, struct.pack("<I16xI", 16, 0x30)))
        when = integer(time.time_ns() // 1000 % 1_000_000), moment(self.presented_at)
        client = names(self.presented_by or self.client)
        return der(0x62, fields(integer(5), *client, checksum, *when, None, integer(SEQUENCE_NUMBER)))

    def sealed(self, part: str, key: Key, plain: bytes) -> bytes:
        cipher = key.encrypt(TICKET_USAGE if part == "ticket" else AUTHENTICATOR_USAGE, plain)
        version = integer(key.version) if part == "ticket" else None
        return fields(integer(key.kind), version, der(4, self.perhaps_altered(part, cipher)))

    def perhaps_altered(self, part: str, data: bytes) -> bytes:
        return data[:-1] + bytes([data[-1] ^ 1]) if part == self.altered else data

    def is_offer(self, token: bytes) -> bool:
        """Returns whether this is the broker's signed offer of no security layer (RFC 4752)."""
        payload = token[16:20]
        signed = payload + token[:4] + bytes(4) + token[8:16]
        return payload[:1] == b"\x01" and token[20:] == self.session.checksum(ACCEPTOR_WRAP_USAGE, signed)

    def choice(self, payload: bytes) -> bytes:
        """The client's last token: a security layer, a size, and an authorization id."""
        head, number = b"\x05\x04\x00\xff", struct.pack(">Q", SEQUENCE_NUMBER)
        checksum = self.session.checksum(INITIATOR_WRAP_USAGE, payload + head + bytes(4) + number)
        return self.perhaps_altered("choice", head + struct.pack(">HH", len(checksum), 0) + number + payload + checksum)


def der(tag: int, content: bytes) -> bytes:
    size = len(content).to_bytes(max(1, (len(content).bit_length() + 7) // 8), "big")
    return bytes([tag]) + (size if len(content) < 128 else bytes([0x80 + len(size)]) + size) + content


def fields(*values: bytes | None) -> bytes:
    """A sequence whose fields are tagged by their positions."""
    return der(0x30, b"".join(der(0xA0 + at, value) for at, value in enumerate(values) if value is not None))


def authorization(kind: int, data: bytes) -> bytes:
    return der(0x30, fields(integer(kind), der(4, data)))


def integer(value: int) -> bytes:
    return der(2, value.to_bytes(value.bit_length() // 8 + 1, "big"))


def bits(value: int) -> bytes:
    return der(3, struct.pack(">xI", value))


def moment(seconds_from_now: int) -> bytes:
    return der(0x18, time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + seconds_from_now)).encode())


def names(principal: str) -> tuple[bytes, bytes]:
    """Returns the DER encodings of a principal's realm and name."""
    name, _, realm = principal.partition("@")
    components = b"".join(der(0x1B, component.encode()) for component in name.split("/"))
    return der(0x1B, realm.encode()), fields(integer(1), der(0x30, components))
