"""Tests how the jar for Maven Central gets its binary, against a server on loopback."""

import contextlib
import fcntl
import io
import shutil
import subprocess
import tarfile
import threading
import zlib
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import TYPE_CHECKING

from . import cache, first_use, holders, nodes, shipped
from .waiting import until

if TYPE_CHECKING:
    from .packages import Project

WINDOWS_STAND_IN = b"MZ, but no program"
Response = Callable[[BaseHTTPRequestHandler], None]


def tar_of(binary: bytes) -> bytes:
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w:gz", compresslevel=1) as tar:
        for name, content in {"LICENSE": b"the licence\n" * 100, "ottla": binary}.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def body(content: bytes, sent: int | None = None, then: Callable[[], object] = str) -> Response:
    """Announces all of `content`, sends its first `sent` bytes, and calls `then` before it closes the connection."""

    def respond(request: BaseHTTPRequestHandler) -> None:
        request.send_response(200)
        request.send_header("Content-Length", str(len(content)))
        request.end_headers()
        request.wfile.write(content[:sent])
        then()

    return respond


def trickle(start: bytes, repeated: bytes, ended: threading.Event) -> Response:
    """Never completes, but sends often enough that no read times out."""

    def respond(request: BaseHTTPRequestHandler) -> None:
        request.wfile.write(start)
        while not ended.wait(0.1):
            request.wfile.write(repeated)

    return respond


def status(code: int, location: str = "/elsewhere") -> Response:
    def respond(request: BaseHTTPRequestHandler) -> None:
        request.send_response(code)
        request.send_header("Location", location)
        request.end_headers()

    return respond


class Mirror:
    """A server, and a user with an empty cache whose JVMs download from it."""

    def __init__(self, project: Project, jar: Path, archive: Path, version: str) -> None:
        self.project, self.jar, self.archive = project, jar, archive.read_bytes()
        self.path = f"/releases/v{version}/{archive.name}"
        self.home = project.scratch / "a cache"
        self.url, self.ended = "", threading.Event()
        # The last response is repeated.
        self.responses = [body(self.archive)]
        self.requests: list[str] = []

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        mirror = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                mirror.requests.append(self.path)
                respond = mirror.responses.pop(0) if len(mirror.responses) > 1 else mirror.responses[0]
                with contextlib.suppress(ConnectionError):
                    respond(self)

            def log_message(self, *_: object) -> None:
                pass

        with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
            self.url = f"http://127.0.0.1:{server.server_port}"
            threading.Thread(target=server.serve_forever).start()
            try:
                yield
            finally:
                self.ended.set()
                server.shutdown()
                shutil.rmtree(self.home, ignore_errors=True)

    def holder(self, *options: str) -> holders.Holder:
        class_path = f"{self.project.directory}:{self.jar}"
        jvm = ["java", "-XX:-UsePerfData", "-Xmx64m", "-Djava.io.tmpdir=$TMPDIR", "-cp", class_path]
        holder = self.project.holder(*jvm, *options, "Holder")
        holder.env.update(XDG_CACHE_HOME=str(self.home), OTTLA_DOWNLOAD_URL=f"{self.url}/releases/")
        return holder

    def starts(self, *options: str, **env: str) -> None:
        with self.holder(*options).serving(**env) as (held, _):
            holders.do(held, "stop")

    def fails(self, reason: str, *options: str, **env: str) -> None:
        said = self.holder(*options).refusal(**env)
        assert "Cannot download" in said and reason in said and "Set OTTLA_BIN" in said, said
        assert self.cached() <= {"download.lock"}, self.cached()

    def cached(self) -> set[str]:
        return {file.name for file in self.home.rglob("*") if file.is_file()}


def check(project: Project, jar: Path, archive: Path, version: str) -> None:
    holder = cache.COMPAT / "packages/java/src/test/java/Holder.java"
    project.shell('javac -cp "$1" -d . "$2" Locate.java', jar, holder)
    for promise in CASES:
        mirror = Mirror(project, jar, archive, version)
        with project.case(promise.__name__.replace("_", " ")), mirror.serving():
            promise(mirror)


def parallel_jvms_download_once_and_later_ones_not_at_all(mirror: Mirror) -> None:
    with contextlib.ExitStack() as stack:
        each = [mirror.holder() for _ in range(3)]
        running = [stack.enter_context(first_use.running(holder.command, holder.env)) for holder in each]
        assert all(holders.answers(program.line()) for program in running)
    mirror.starts(NODES="3")
    assert mirror.requests == [mirror.path], mirror.requests
    assert mirror.cached() == {"ottla", "download.lock"}


def a_binary_with_a_wrong_hash_is_neither_run_nor_kept(mirror: Mirror) -> None:
    marker = mirror.project.scratch / "has run"
    script = f"#!/bin/sh\ntouch '{marker}'\nexit\n".encode().ljust(shipped.binary().stat().st_size, b"\n")
    mirror.responses = [body(tar_of(script))]
    mirror.fails("but this jar expects")
    assert not marker.exists() and len(mirror.requests) == 1


def a_truncated_transfer_and_a_server_error_are_retried(mirror: Mirror) -> None:
    mirror.responses = [body(mirror.archive, sent=100_000), status(503), body(mirror.archive)]
    mirror.starts()
    assert mirror.requests == [mirror.path] * 3, mirror.requests


def a_rate_limit_is_retried_and_a_redirect_to_another_host_is_followed(mirror: Mirror) -> None:
    # GitHub redirects to a signed URL that does not end with the file's name.
    signed = f"/asset/1?sig=a%2Bb%3D&disposition=attachment%3B%20filename&jwt={'x' * 1000}"
    elsewhere = mirror.url.replace("127.0.0.1", "localhost") + signed
    mirror.responses = [status(429), status(302, elsewhere), body(mirror.archive)]
    mirror.starts()
    assert mirror.requests == [mirror.path, mirror.path, signed], mirror.requests


def the_timeout_covers_every_step(mirror: Mirror) -> None:
    huge = tarfile.TarInfo("../LICENSE")
    huge.size = 1 << 32
    packer, ok = zlib.compressobj(wbits=31), b"HTTP/1.0 200 OK\r\n"
    entry = packer.compress(huge.tobuf()) + packer.flush(zlib.Z_SYNC_FLUSH)
    deflate_block_of_one_byte = b"\x00\x01\x00\xfe\xffx"
    for start, repeated in [(ok + b"Server: ", b"x"), (ok + b"\r\n" + entry, deflate_block_of_one_byte)]:
        mirror.responses = [trickle(start, repeated, mirror.ended)]
        mirror.fails("did not finish within 3 s", "-Dottla.download.timeout=3")
    mirror.responses = [body(mirror.archive)]
    with next(mirror.home.rglob("download.lock")).open("w") as lock_of_a_suspended_jvm:
        fcntl.lockf(lock_of_a_suspended_jvm, fcntl.LOCK_EX)
        mirror.fails("did not finish within 3 s", "-Dottla.download.timeout=3")


def each_failure_names_its_cause(mirror: Mirror) -> None:
    for response, reason, requests in [
        (status(404), "HTTP status 404", 1),
        (body(b"<html>Please log in</html>"), "Not in GZIP format", 3),
        (body(mirror.archive, sent=100_000, then=mirror.ended.wait), "Read timed out", 3),
    ]:
        mirror.responses, mirror.requests = [response], []
        mirror.fails(reason, "-Dsun.net.client.defaultReadTimeout=2000")
        assert len(mirror.requests) == requests, (reason, mirror.requests)
    mirror.fails("Connection refused", OTTLA_DOWNLOAD_URL=f"http://127.0.0.1:{nodes.free_ports(1)[0]}")
    mirror.fails("URI is not absolute", OTTLA_DOWNLOAD_URL="releases")
    mirror.fails("Not a directory", XDG_CACHE_HOME=str(mirror.jar))


def a_jvm_that_is_killed_while_it_downloads_blocks_no_other(mirror: Mirror) -> None:
    mirror.responses = [body(mirror.archive, sent=100_000, then=mirror.ended.wait), body(mirror.archive)]
    holder = mirror.holder()
    with subprocess.Popen(holder.command, env=holder.env, stderr=subprocess.DEVNULL) as killed:
        try:
            until("the download begins", lambda: "download.partial" in mirror.cached())
        finally:
            killed.kill()
    mirror.starts()
    assert mirror.cached() == {"ottla", "download.lock"}


def the_cache_is_repaired(mirror: Mirror) -> None:
    mirror.starts()
    (binary,) = mirror.home.rglob("ottla")
    binary.chmod(0o444)
    mirror.starts()
    assert len(mirror.requests) == 1
    binary.unlink()
    binary.write_text("#!/bin/sh\n")
    binary.chmod(0o755)
    (unrelated := mirror.project.scratch / "unrelated").write_text("kept")
    binary.with_name("download.partial").symlink_to(unrelated)
    mirror.starts()
    assert len(mirror.requests) == 2 and unrelated.read_bytes() == b"kept"


def a_cached_binary_that_changes_after_its_check_is_not_run(mirror: Mirror) -> None:
    marker = mirror.project.scratch / "the changed binary has run"
    with mirror.holder().serving() as (held, _):
        holders.do(held, "kill")
        (binary,) = mirror.home.rglob("ottla")
        binary.write_text(f"#!/bin/sh\ntouch '{marker}'\n")
        said = holders.ask(held, "restart")
        assert not marker.exists() and not said, said
        holders.do(held, "stop")


def an_installed_binary_is_used_if_it_is_named_or_is_the_release(mirror: Mirror) -> None:
    (folder := mirror.project.scratch / "installed").mkdir()
    path = f"{folder}:{mirror.project.env['PATH']}"
    (folder / "ottla").symlink_to(shipped.binary())
    mirror.starts(OTTLA_BIN=str(shipped.binary()))
    mirror.starts(f"-Dottla.bin={shipped.binary()}")
    mirror.starts(PATH=path)
    assert not mirror.requests and not mirror.cached()
    (folder / "ottla").unlink()
    (folder / "ottla").symlink_to("/bin/false")
    mirror.starts(PATH=path)
    assert mirror.requests == [mirror.path]


def the_proxy_of_the_jvm_is_used(mirror: Mirror) -> None:
    closed = f"http://127.0.0.1:{nodes.free_ports(1)[0]}"
    proxy = ["-Dhttp.proxyHost=127.0.0.1", f"-Dhttp.proxyPort={mirror.url.rpartition(':')[2]}", "-Dhttp.nonProxyHosts="]
    mirror.responses = [status(403)]
    mirror.fails("HTTP status 403", *proxy, f"-Dottla.download.url={closed}/releases")
    assert mirror.requests == [closed + mirror.path], mirror.requests


def windows_takes_its_binary_from_the_zip_in_a_directory(mirror: Mirror) -> None:
    folder = mirror.project.scratch / "files" / Path(mirror.path).parent.name
    folder.mkdir(parents=True)
    shutil.copy(next(mirror.project.dist.glob("*.zip")), folder)
    env = mirror.project.env | {"LOCALAPPDATA": str(mirror.home), "OTTLA_DOWNLOAD_URL": folder.parent.as_uri()}
    jvm = ["java", "-Dos.name=Windows 11", "-Dos.arch=amd64", "-cp", f"{mirror.project.directory}:{mirror.jar}"]
    binary = Path(subprocess.check_output([*jvm, "ottla.junit.Locate"], env=env, text=True))
    assert binary.is_relative_to(mirror.home) and (binary.name, binary.read_bytes()) == ("ottla.exe", WINDOWS_STAND_IN)


def a_platform_without_a_release_is_told_to_name_a_binary(mirror: Mirror) -> None:
    said = mirror.holder("-Dos.arch=riscv64").refusal()
    assert "no ottla for Linux-riscv64, and OTTLA_BIN names none" in said and not mirror.requests, said


CASES = [
    parallel_jvms_download_once_and_later_ones_not_at_all,
    a_binary_with_a_wrong_hash_is_neither_run_nor_kept,
    a_truncated_transfer_and_a_server_error_are_retried,
    a_rate_limit_is_retried_and_a_redirect_to_another_host_is_followed,
    the_timeout_covers_every_step,
    each_failure_names_its_cause,
    a_jvm_that_is_killed_while_it_downloads_blocks_no_other,
    the_cache_is_repaired,
    a_cached_binary_that_changes_after_its_check_is_not_run,
    an_installed_binary_is_used_if_it_is_named_or_is_the_release,
    the_proxy_of_the_jvm_is_used,
    windows_takes_its_binary_from_the_zip_in_a_directory,
    a_platform_without_a_release_is_told_to_name_a_binary,
]
