"""Reading old records from an S3 that takes 75 ms for each request: one partition, and 128 compressed ones.

The store is a small server in this process, which keeps its objects in memory and has no limit on its bandwidth.
The reader is Kafka's consumer with its defaults.
"""

import contextlib
import http.server
import re
import statistics
import threading
import time
import urllib.parse
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from compat.harness import OTTLA, Node
from compat.suites.tiered import stores

from .tiered import MIB, SETTINGS, await_uploads
from .tiered_client import Client, java_client

LATENCY_SECONDS = 0.075
TOPIC = "old"


@dataclass
class Load:
    name: str
    partitions: int
    segment_bytes: int
    # Each record is 1 KiB.
    records: int
    settings: stores.Settings


LOADS = [
    Load("one partition", 1, 128 * MIB, 660_000, {}),
    Load("128 compressed partitions", 128, 8 * MIB, 1_100_000, {"rsm.config.compression.enabled": "true"}),
]


def main(rounds: int, scale: float) -> int:
    with java_client() as client:
        for load in LOADS:
            measure(client, load, rounds, scale)
    return 0


def measure(client: Client, load: Load, rounds: int, scale: float) -> None:
    with serving() as store:
        node = Node(OTTLA, {**SETTINGS, **load.settings, stores.URL: "s3://bucket"})
        node.variables = {
            "AWS_ACCESS_KEY_ID": "bench",
            "AWS_SECRET_ACCESS_KEY": "bench",
            "AWS_REGION": "us-east-1",
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{store.server_port}",
        }
        rates = []
        with node:
            client.ask(node, "create", TOPIC, load.partitions, max(MIB, int(load.segment_bytes * scale)))
            client.ask(node, "fill", TOPIC, max(1_500 * load.partitions, int(load.records * scale)))
            await_uploads(node, TOPIC)
            store.latency_seconds = LATENCY_SECONDS
            for _ in range(rounds):
                # A new process has nothing cached, and its peak memory is that of the read.
                node.stop()
                node.start()
                store.reads = store.reads_at_once_max = 0
                size, seconds = client.ask(node, "drain", TOPIC)
                rates.append(size / 1e6 / seconds)
                print(
                    f"{load.name}: {rates[-1]:.0f} MB/s; {store.reads} GETs, up to {store.reads_at_once_max} at once;"
                    f" bytes loaded ÷ values read {node.topic_metric('remotefetchbytes_total', TOPIC) / size:.2f};"
                    f" peak memory {peak_mib(node)} MiB",
                    flush=True,
                )
    print(f"{load.name}, {LATENCY_SECONDS * 1000:.0f} ms a request: median {statistics.median(rates):.0f} MB/s")


def peak_mib(node: Node) -> int:
    assert node.process
    return int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[0]) // 1024


class SlowStore(http.server.ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects: dict[str, bytes] = {}
        self.parts: dict[str, dict[int, bytes]] = {}
        self.latency_seconds = 0.0
        self.lock = threading.Lock()
        self.reads = self.reads_at_once = self.reads_at_once_max = 0

    def count_read(self, change: int) -> None:
        with self.lock:
            self.reads += change > 0
            self.reads_at_once += change
            self.reads_at_once_max = max(self.reads_at_once_max, self.reads_at_once)


@contextlib.contextmanager
def serving() -> Iterator[SlowStore]:
    with SlowStore() as store:
        threading.Thread(target=store.serve_forever, daemon=True).start()
        try:
            yield store
        finally:
            store.shutdown()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: SlowStore

    def handle(self) -> None:
        # A broker that stops, or cancels a read, closes its connection.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_: object, **__: object) -> None:
        """Requests are not logged."""

    def receive(self) -> tuple[str, dict[str, str], bytes]:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep(self.server.latency_seconds)
        name, _, query = self.path.partition("?")
        return name, dict(urllib.parse.parse_qsl(query, keep_blank_values=True)), body

    def answer(self, status: int, body: bytes | memoryview = b"", content_range: str = "") -> None:
        self.send_response(status)
        self.send_header("ETag", '"1"')
        self.send_header("Last-Modified", self.date_time_string())
        self.send_header("Content-Length", str(len(body)))
        if content_range:
            self.send_header("Content-Range", content_range)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_PUT(self) -> None:
        name, query, body = self.receive()
        if "partNumber" in query:
            self.server.parts[name][int(query["partNumber"])] = body
        else:
            self.server.objects[name] = body
        self.answer(200)

    def do_POST(self) -> None:
        name, query, _ = self.receive()
        if "uploads" in query:
            self.server.parts[name] = {}
        else:
            self.server.objects[name] = b"".join(part for _, part in sorted(self.server.parts.pop(name).items()))
        self.answer(200, b'<Result><UploadId>1</UploadId><ETag>"1"</ETag></Result>')

    def do_DELETE(self) -> None:
        self.server.objects.pop(self.receive()[0], None)
        self.answer(204)

    def do_GET(self) -> None:
        self.server.count_read(1)
        try:
            self.do_HEAD()
        finally:
            self.server.count_read(-1)

    def do_HEAD(self) -> None:
        content = self.server.objects.get(self.receive()[0])
        if content is None:
            self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
        elif asked := re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", "")):
            first, last = int(asked[1]), min(int(asked[2]), len(content) - 1)
            self.answer(206, memoryview(content)[first : last + 1], f"bytes {first}-{last}/{len(content)}")
        else:
            self.answer(200, content)
