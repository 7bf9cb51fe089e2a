"""The fixture of a case: Ottla processes that stop when it ends, and an HTTP client for their registry."""

import contextlib
import json
import os
import ssl
from dataclasses import dataclass, field, replace
from http.client import HTTPConnection, HTTPMessage, HTTPSConnection
from types import TracebackType
from typing import Any, Self
from urllib.parse import quote, urlsplit

from compat import harness, nodes
from compat.harness import same
from compat.runner import Case

TIMEOUT_SECONDS = 120
IS_FULL = os.environ.get("OTTLA_TEST_SIZE") == "full"
MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"
SETTINGS = {"offsets.topic.num.partitions": 1, "group.initial.rebalance.delay.ms": 0}
Body = dict[str, Any]


def has(found: Body, **wanted: object) -> None:
    """Asserts that `found` has the given fields. An expected value of None matches an absent or null field."""
    same({key: found.get(key) for key in wanted}, wanted)


def compact(value: object) -> str:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def avro(name: str = "Order", /, references: list[Body] | None = None, **fields: object) -> Body:
    """Builds a request body with an Avro record schema. Each field is a type or a (type, default) tuple."""
    listed = [
        {
            "name": key,
            **(dict(zip(("type", "default"), kind, strict=True)) if isinstance(kind, tuple) else {"type": kind}),
        }
        for key, kind in fields.items()
    ]
    schema = compact({"type": "record", "name": name, "fields": listed})
    return {"schema": schema, **({"references": references} if references else {})}


def proto(text: str, *references: Body) -> Body:
    return {"schemaType": "PROTOBUF", "schema": f'syntax = "proto3"; {text}', "references": references}


def json_schema(schema: object, *references: Body) -> Body:
    return {"schemaType": "JSON", "schema": compact(schema), "references": references}


def reference(name: str, subject: str, version: int = 1) -> Body:
    return {"name": name, "subject": subject, "version": version}


@dataclass(frozen=True)
class Registry:
    """An HTTP client for the registry. Each call opens a new connection."""

    url: str
    headers: dict[str, str] = field(default_factory=dict)
    tls: ssl.SSLContext | None = None

    def sending(self, **headers: str) -> Self:
        return replace(self, headers=self.headers | {key.replace("_", "-"): value for key, value in headers.items()})

    def connection(self) -> HTTPConnection:
        address = urlsplit(self.url)
        if address.scheme == "https":
            return HTTPSConnection(address.netloc, timeout=TIMEOUT_SECONDS, context=self.tls)
        return HTTPConnection(address.netloc, timeout=TIMEOUT_SECONDS)

    def http(self, line: str, body: object = None) -> tuple[int, HTTPMessage, bytes]:
        """Sends a request such as `GET /subjects`, and returns the status, headers and body."""
        method, path = line.split()
        sent = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        with contextlib.closing(self.connection()) as connection:
            connection.request(method, path, sent, {"Content-Type": MEDIA_TYPE} | self.headers)
            response = connection.getresponse()
            return response.status, response.headers, response.read()

    def call(self, line: str, body: object = None) -> Any:
        status, _, answer = self.http(line, body)
        assert status == 200, f"{line} {body!r:.300}: {status} {answer!r:.600}"
        return json.loads(answer)

    def get(self, path: str) -> Any:
        return self.call(f"GET {path}")

    def text(self, path: str) -> str:
        status, _, answer = self.http(f"GET {path}")
        assert status == 200, f"GET {path}: {status} {answer!r:.600}"
        return answer.decode()

    def register(self, subject: str, body: Body, query: str = "") -> int:
        return int(self.call(f"POST /subjects/{quote(subject, safe='')}/versions{query}", body)["id"])

    def level(self, level: str, subject: str = "") -> None:
        has(self.call(f"PUT /config/{subject}".rstrip("/"), {"compatibility": level}), compatibility=level)

    def refuses(self, code: int, line: str, body: object = None, *words: str) -> str:
        """Expects this error code, its first three digits as HTTP status, and these words. Returns the message."""
        status, _, answer = self.http(line, body)
        said = f"{line} {body!r:.300}: {status} {answer!r:.600}"
        assert status == int(str(code)[:3]) and json.loads(answer)["error_code"] == code, f"not {code}: {said}"
        message: str = json.loads(answer)["message"]
        assert message and all(word in message for word in words), f"not with {words}: {said}"
        return message


class RegistryProcess(harness.Process):
    @property
    def registry(self) -> Registry:
        return Registry(self.file("registry").split(",")[0])

    def control(self, name: str, /, **body: object) -> None:
        Registry(self.file("admin").split(",")[0]).call(f"POST /control/{name}", body)


class RegistryNodes:
    def __init__(self, case: Case) -> None:
        self.case, self.directory = case, case.directory
        # It closes after the logs are checked, because a cluster that stops may remove them.
        self.stack = contextlib.ExitStack()
        self.processes: list[RegistryProcess] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: TracebackType | None) -> None:
        with self.stack:
            for process in self.processes:
                if error:
                    telling = [line for line in process.log().splitlines() if "] INFO " not in line]
                    error.add_note("\n".join(["Of the log:", *telling[-8:]]) if telling else "")
                assert "panicked" not in process.log(), process.log()[-3000:]

    def process(self, *words: str, **variables: str) -> RegistryProcess:
        """Creates a process without starting it."""
        self.processes.append(process := RegistryProcess(self.directory(), list(words), variables))
        self.stack.callback(process.stop)
        return process

    def plain(self, *words: str, settings: Body | None = None, **variables: str) -> RegistryProcess:
        """Creates a node without `--schema-registry`, and does not start it."""
        own = settings or {}
        port = [] if "listeners" in own else ["--port", str(nodes.free_ports(1)[0])]
        return self.process(*port, *harness.overrides(SETTINGS | own), *words, **variables)

    def node(self, *words: str, settings: Body | None = None, **variables: str) -> RegistryProcess:
        option = ["--schema-registry", "0", "--schema-registry-file", "registry"]
        return self.plain(*option, *words, settings=settings, **variables).start()

    def controlled(self) -> RegistryProcess:
        return self.node("--test-controls", "--admin-listener", "0", "--admin-file", "admin")

    def registry(self) -> Registry:
        return self.node("--ephemeral").registry
