"""One HTTP server for the downloads of GitHub, the Go proxy, the Maven repository, and the stubs of some APIs.

It serves every path that has Ottla's name from its own files, or returns 404, and redirects all others to the machine's
registry. A list of two registries in the client would not do: it falls back to the second, where a stranger may own
the name.
"""

import base64
import contextlib
import functools
import json
import threading
from collections.abc import Iterator
from http.server import ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from compat.support.github_runner import Quiet

from .central import TOKEN, Central


class Front(ThreadingHTTPServer):
    def __init__(self, root: Path, upstreams: dict[str, str], own_servers: dict[str, str]) -> None:
        """Both tables have URLs by the first part of a path. Without one, the folder of that name is served."""
        super().__init__(("127.0.0.1", 0), functools.partial(Handler, directory=str(root)))
        self.upstreams, self.own_servers = upstreams, own_servers
        self.central = Central(root / "central", root / "maven")
        self.npm_publishers: dict[str, Any] = {}
        self.url = f"http://127.0.0.1:{self.server_port}"

    @contextlib.contextmanager
    def serving(self) -> Iterator[Front]:
        with self:
            threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
            try:
                yield self
            finally:
                self.shutdown()


class Handler(Quiet):
    server: Front

    def send_head(self) -> Any:
        service, _, rest = self.path[1:].partition("/")
        # Go writes capitals as `!` and the small letter.
        is_own = "ottla" in rest.lower().replace("%21", "").replace("!", "")
        if service == "central":
            self.call_central(b"")
        elif service == "npm":
            self.respond(200, json.dumps(self.server.npm_publishers.get(rest.split("/")[-2], [])))
        elif url := (self.server.own_servers if is_own else self.server.upstreams).get(service):
            self.respond(302, Location=f"{url.rstrip('/')}/{rest}")
        else:
            return super().send_head()
        return None

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.startswith("/central/"):
            self.call_central(body)
        elif self.path == "/pks/add":
            self.server.central.add_key(dict(parse_qsl(body.decode()))["keytext"])
            self.respond(200)
        elif self.path.startswith("/npm/") and (name := self.path.split("/")[-2]) not in self.server.npm_publishers:
            self.server.npm_publishers[name] = json.loads(body)
            self.respond(201, body.decode())
        else:
            self.respond(409)

    def call_central(self, body: bytes) -> None:
        url, central = urlsplit(self.path), self.server.central
        query = dict(parse_qsl(url.query))
        if self.headers["Authorization"] != f"Bearer {base64.b64encode(TOKEN.encode()).decode()}":
            return self.respond(401)
        match self.command, url.path.removeprefix("/central/api/v1/publisher/"):
            case "GET", "published":
                self.respond(200, json.dumps({"published": central.has(**query)}))
            case "POST", "upload" if query["publishingType"] == "AUTOMATIC":
                self.respond(201, central.deploy(self.headers["Content-Type"], body))
            case "POST", "status" if central.is_status_broken:
                self.respond(500)
            case "POST", "status":
                self.respond(200, json.dumps(central.status(query["id"])))
            case _:
                self.respond(404)

    def respond(self, status: int, text: str = "", **headers: str) -> None:
        self.send_response(status)
        for name, value in (headers | {"Content-Length": str(len(text.encode()))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())
