"""Checks for every installation method: the licence notices are included, and Kafka's own tools work."""

import atexit
import functools
import io
import shutil
import subprocess
import tarfile
import tempfile
import uuid
import zipfile
from fnmatch import fnmatchcase
from pathlib import Path

from . import cache, jdk, nodes, tools

NOTICES = "THIRD-PARTY-NOTICES"
# Maps the name pattern of each package that contains a binary to the path of the notices inside it.
PLACES = {
    "*.whl": f"ottla-*.dist-info/licenses/{NOTICES}",
    "*-linux-*.tgz": f"package/{NOTICES}",
    "*-darwin-*.tgz": f"package/{NOTICES}",
    "*-win32-*.tgz": f"package/{NOTICES}",
    "*.jar": f"META-INF/{NOTICES}",
    "*.deb": "./usr/share/doc/ottla/copyright",
    "*-musl.tar.gz": NOTICES,
    "*-darwin.tar.gz": NOTICES,
    "*.zip": NOTICES,
    "*-symbols.tar.gz": NOTICES,
}
IN_IMAGE = f"usr/share/doc/ottla/{NOTICES}"
# One phrase each from Kafka's NOTICE, Rust, a crate, a crate's NOTICE, bundled C code and the MPL.
PHRASES = ["Apache Kafka\nCopyright", "Rust standard library", "\ntokio ", "Apache Arrow", "Yann Collet", "Mozilla"]
RECORDS = 1000
TOOL_SECONDS = 120


@functools.cache
def binary() -> Path:
    """Returns the binary under test. Unless it is a release, it is stripped, because symbols compress slowly."""
    original: Path = nodes.ottla_binary()
    if original.with_name(NOTICES).exists() or not shutil.which("strip"):
        return original
    folder = Path(tempfile.mkdtemp(prefix="ottla-stripped-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    cache.command(["strip", "-o", folder / "ottla", original])
    return folder / "ottla"


def write_notices(folder: Path, target: str) -> None:
    """Writes the notices for a substitute binary, as scripts/release does for a real one."""
    (folder / NOTICES).write_bytes(subprocess.check_output([cache.ROOT / "scripts" / "notices", "--target", target]))


def missing_phrases(notices: str) -> list[str]:
    return [phrase for phrase in PHRASES if phrase not in notices]


def notices_by_package(folder: Path) -> dict[str, str]:
    """Returns the notices of each package that contains a binary, or an empty string where they are missing."""
    return {file.name: member(file, place).decode() for name, place in PLACES.items() for file in folder.glob(name)}


def member(package: Path, pattern: str) -> bytes:
    if package.suffix in (".whl", ".jar", ".zip"):
        with zipfile.ZipFile(package) as zipped:
            return b"".join(zipped.read(name) for name in zipped.namelist() if fnmatchcase(name, pattern))
    is_debian = package.suffix == ".deb"
    content = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", package]) if is_debian else package.read_bytes()
    with tarfile.open(fileobj=io.BytesIO(content)) as tar:
        file = next((tar.extractfile(entry) for entry in tar if fnmatchcase(entry.name, pattern)), None)
        return file.read() if file else b""


def pass_file_of_records(bootstrap: str) -> None:
    """Apache Kafka's Java console producer writes a file to a new topic, and its consumer must print that file."""
    topic = ["--bootstrap-server", bootstrap, "--topic", uuid.uuid4().hex]
    written = "".join(f"record {number}\tgrüße {'x' * number}\n" for number in range(RECORDS)).encode()
    until = ["--max-messages", str(RECORDS), "--timeout-ms", str(TOOL_SECONDS * 1000 // 2)]
    java_tool("kafka-topics", [*topic, "--create", "--partitions", "1"])
    java_tool("kafka-console-producer", topic, written)
    read = java_tool("kafka-console-consumer", [*topic, "--from-beginning", *until])
    assert read == written, f"the consumer's {len(read)} bytes are not the file's {len(written)}: {read[:300]!r}"


def java_tool(name: str, arguments: list[str], stdin: bytes = b"") -> bytes:
    command = [*jdk.with_kafka(log_level="info"), tools.CLASSES[name], *arguments]
    done = subprocess.run(command, input=stdin, capture_output=True, timeout=TOOL_SECONDS, check=False)
    assert done.returncode == 0, f"{name}: {(done.stdout + done.stderr)[-2000:].decode(errors='replace')}"
    return done.stdout
