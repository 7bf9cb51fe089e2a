"""Loopback servers for the login cases: a gateway that verifies SASL logins in front of a node, and an HTTP mock."""

import base64
import contextlib
import hashlib
import hmac
import http.server
import json
import socket
import socketserver
import ssl
import struct
import threading
import time
from collections.abc import Callable
from datetime import datetime
from email.message import Message
from io import BufferedIOBase
from typing import NamedTuple
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

from compat import nodes
from compat.process import string
from compat.secured import stores

from .stage import CopyProcesses

REGION = "eu-central-1"
HANDSHAKE, API_VERSIONS, DESCRIBE_CONFIGS, AUTHENTICATE = 17, 18, 32, 36
INVALID_REQUEST, AUTHENTICATION_FAILED = 42, 58
AMZ_PARAMETERS = ["Algorithm", "Credential", "Date", "Expires", "Security-Token", "SignedHeaders"]
SIGNED = ["Action", *(f"X-Amz-{name}" for name in AMZ_PARAMETERS)]
Fields = dict[str, str]


class Key(NamedTuple):
    id: str
    secret: str
    token: str = ""


PERMANENT = Key("MADEUPPERMANENT", "made/up+secret1")
TEMPORARY = Key("MADEUPTEMPORARY", "made/up+secret2", "made/up+session~token*_-.==")


def fields_of(message: bytes) -> Fields:
    """Parses the message of either mechanism into the fields of AWS_MSK_IAM, without the user agent."""
    fields: Fields
    if message.startswith(b"{"):
        fields = json.loads(message)
        assert fields.pop("version") == "2020_10_22", fields
    else:
        token = message.removeprefix(b"n,,\x01auth=Bearer ").removesuffix(b"\x01\x01")
        url = urlsplit(base64.urlsafe_b64decode(token + b"==").decode())
        query = dict(parse_qsl(url.query))
        assert url.scheme == "https" and not set(token) & set(b"=+/"), token
        assert set(query) <= {*SIGNED, "X-Amz-Signature", "User-Agent"}, query
        fields = {name.lower(): value for name, value in query.items()} | {"host": url.netloc}
    del fields["user-agent"]
    return fields


def signer_of(fields: Fields) -> Key | None:
    """Returns the key that has signed a login, if the signature is valid now."""
    when = fields["x-amz-date"]
    scope = f"{when[:8]}/{REGION}/kafka-cluster/aws4_request"
    query = urlencode([(name, fields[name.lower()]) for name in SIGNED if name.lower() in fields], quote_via=quote)
    request = f"GET\n/\n{query}\nhost:{fields['host']}\n\nhost\n{hashlib.sha256().hexdigest()}"
    text = f"AWS4-HMAC-SHA256\n{when}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
    found = [fields.get(f"x-amz-{name}", "") for name in ("credential", "security-token", "signature")]
    is_current = abs(datetime.fromisoformat(when).timestamp() - time.time()) < int(fields["x-amz-expires"])
    for key in (PERMANENT, TEMPORARY):
        signature = f"AWS4{key.secret}".encode()
        for part in (*scope.split("/"), text):
            signature = hmac.digest(signature, part.encode(), "sha256")
        if is_current and found == [f"{key.id}/{scope}", key.token, signature.hex()]:
            return key
    return None


def sized(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


def read_frame(stream: BufferedIOBase) -> bytes:
    return stream.read(int.from_bytes(stream.read(4)))


def serve(stage: CopyProcesses, handler: type[socketserver.BaseRequestHandler], host: str, has_tls: bool) -> str:
    """Serves until the case ends, and returns the address with `host` as the name of 127.0.0.1."""
    server = stage.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
    if has_tls:
        tls, folder = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), stores.usual().folder
        tls.load_cert_chain(folder / "broker.crt", folder / "broker.key")
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stage.stack.callback(server.shutdown)
    return f"{host}:{server.server_port}"


def http_mock(stage: CopyProcesses, respond: Callable[[str, Message], tuple[int, bytes]], scheme: str = "http") -> str:
    """Returns the URL of a server that maps a request's path and headers to a status and a body."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, body = respond(self.path, self.headers)
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def do_POST(self) -> None:
            self.do_GET()

        def do_PUT(self) -> None:
            self.do_GET()

    return f"{scheme}://{serve(stage, Handler, '127.0.0.1', scheme == 'https')}"


class Gateway:
    """A SASL_SSL endpoint with IAM. It forwards all other requests to a node that has the topic `orders`."""

    def __init__(self, stage: CopyProcesses) -> None:
        self.logins: list[Fields] = []
        self.rejections: list[str] = []
        self.session_ms = 0
        self.authenticate_version_max = 1
        self.describes_brokers = True
        # It is called for each valid login, and may return a reason to reject it.
        self.on_login: Callable[[], str | None] = lambda: None
        gateway = self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", inner)) as node:
                    gateway.relay(self, node)

        plain, inner, controller = nodes.free_ports(3)
        self.address = serve(stage, Handler, "localhost", has_tls=True)
        direct = f"PLAINTEXT://127.0.0.1:{plain}"
        settings = {
            "listeners": f"{direct},INNER://127.0.0.1:{inner},CONTROLLER://127.0.0.1:{controller}",
            "advertised.listeners": f"{direct},INNER://{self.address}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INNER:PLAINTEXT,CONTROLLER:PLAINTEXT",
        }
        self.node = stage.plain(settings=settings).start()
        self.node.tool("kafka-topics --create --topic orders")

    def relay(self, client: socketserver.StreamRequestHandler, node: socket.socket) -> None:
        responses, mechanism = node.makefile("rb"), b""
        principal: Key | None = None
        while frame := read_frame(client.rfile):
            api, version, id_bytes = struct.unpack_from(">hh4xh", frame)
            body = frame[10 + id_bytes :]
            if api == HANDSHAKE:
                mechanism, response = body[2:], struct.pack(">hi", 0, 1) + body
            elif api == AUTHENTICATE and version <= self.authenticate_version_max:
                principal, response = self.authenticate(mechanism, body[4:], principal)
                response += self.session_ms.to_bytes(8) if version else b""
            elif api == API_VERSIONS and version == 0 and not principal:
                response = struct.pack(">hi6h", 0, 2, HANDSHAKE, 0, 1, AUTHENTICATE, 0, self.authenticate_version_max)
            elif not principal:
                return
            elif api == DESCRIBE_CONFIGS and body.startswith(b"\0\2\4") and not self.describes_brokers:
                # Version 4, with one result for broker 1.
                response = bytes(5) + b"\2" + INVALID_REQUEST.to_bytes(2) + b"\0\4\x021\1\0\0"
            else:
                node.sendall(sized(frame))
                response = read_frame(responses)[4:]
            client.wfile.write(sized(frame[4:8] + response))

    def authenticate(self, mechanism: bytes, message: bytes, principal: Key | None) -> tuple[Key | None, bytes]:
        start, host, success = {
            b"AWS_MSK_IAM": (b"{", "localhost", b'{"version":"2020_10_22","request-id":"1"}'),
            b"OAUTHBEARER": (b"n,,", f"kafka.{REGION}.amazonaws.com", b""),
        }[mechanism]
        fields = fields_of(message)
        key = signer_of(fields)
        why: str | None
        if not key or fields["host"] != host or not message.startswith(start):
            why = "Access denied"
        elif principal not in (None, key):
            why = "Cannot change principals during re-authentication"
        else:
            why = self.on_login()
        if why:
            self.rejections.append(why)
            return None, AUTHENTICATION_FAILED.to_bytes(2) + string(why) + sized(b"")
        self.logins.append(fields)
        return key, struct.pack(">hh", 0, -1) + sized(success)
