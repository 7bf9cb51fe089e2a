"""A mock of ZooKeeper on loopback, with sessions and ephemeral nodes."""

import contextlib
import socket
import socketserver
import struct
import threading
from collections.abc import Iterator

CREATE, GET_CHILDREN, PING, CLOSE_SESSION = 1, 8, 11, -11
NO_NODE, NO_AUTH, NODE_EXISTS = -101, -102, -110
# No data, all permissions for world:anyone, and the flag of an ephemeral node.
EPHEMERAL = struct.pack(">iiii5si6si", 0, 1, 31, 5, b"world", 6, b"anyone", 1)
SESSION_TIMEOUT_MS = 500


class ZooKeeper(socketserver.ThreadingTCPServer):
    """Its port is bound at once, and refuses connections until `serving`."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Session, bind_and_activate=False)
        self.server_bind()
        self.variable = f"KAFKA_ZOOKEEPER_CONNECT=127.0.0.1:{self.server_address[1]}"
        self.lock = threading.Lock()
        self.owners: dict[str, Session | None] = {}
        self.requires_login = False
        # A session that was not closed stays until another one has met its node, as after a quick restart.
        self.abandoned: set[Session] = set()

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        self.server_activate()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield
        finally:
            self.shutdown()

    def expire(self, session: Session | None) -> None:
        self.owners = {path: owner for path, owner in self.owners.items() if owner is not session}

    def respond(self, session: Session, operation: int, body: bytes) -> tuple[int, bytes]:
        """Returns the error code and the body."""
        if operation == CLOSE_SESSION:
            self.expire(session)
        if operation in (PING, CLOSE_SESSION):
            return 0, b""
        end = 4 + int.from_bytes(body[:4])
        path = body[4:end].decode()
        if operation == GET_CHILDREN:
            children = [it.rpartition("/")[2].encode() for it in self.owners if it.startswith(f"{path}/")]
            return (0, len(children).to_bytes(4) + b"".join(map(sized, children))) if children else (NO_NODE, b"")
        assert (operation, body[end:], path.rfind("/")) == (CREATE, EPHEMERAL, 0), (operation, body)
        if self.requires_login:
            return NO_AUTH, b""
        if path in self.owners:
            if self.owners[path] in self.abandoned:
                self.expire(self.owners[path])
            return NODE_EXISTS, b""
        self.owners[path] = session
        return 0, body[:end]


class Session(socketserver.BaseRequestHandler):
    server: ZooKeeper

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            if self.receive():
                self.request.sendall(sized(struct.pack(">iiq", 0, SESSION_TIMEOUT_MS, 1) + sized(bytes(16)) + b"\0"))
            while request := self.receive():
                xid, operation = struct.unpack(">ii", request[:8])
                with self.server.lock:
                    code, body = self.server.respond(self, operation, request[8:])
                self.request.sendall(sized(struct.pack(">iqi", xid, 1, code) + body))
                if operation == CLOSE_SESSION:
                    return
        self.server.abandoned.add(self)

    def receive(self) -> bytes:
        length = int.from_bytes(self.request.recv(4, socket.MSG_WAITALL))
        return bytes(self.request.recv(length, socket.MSG_WAITALL)) if length else b""


def sized(body: bytes) -> bytes:
    return len(body).to_bytes(4) + body
