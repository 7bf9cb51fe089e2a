"""Reads image archives, and fakes the binaries that are packaged for other architectures."""

import json
import platform
import re
import struct
import tarfile
from hashlib import sha256
from pathlib import Path
from typing import Any

from compat import cache

NATIVE, OTHER = ("arm64", "amd64") if platform.machine() == "aarch64" else ("amd64", "arm64")
# Rust's name of each architecture, and ELF's number.
PROCESSORS = {"amd64": ("x86_64", 62), "arm64": ("aarch64", 183)}
# Matches Ottla's own files. Only their contents are compared, because Debian's files change with package updates.
OWN = re.compile(r"ottla|kafka|confluent|bitnami")
FILES = cache.ROOT / "src" / "packages" / "image"
# In these folders the file names vary too: libraries have versions, and time zones are added and removed.
CHANGING = re.compile(r"usr/lib/[^/]+-linux-gnu/|usr/share/(?!doc/ottla)")


def commit(context: Path) -> str:
    return cache.command(["git", "rev-parse", "HEAD"], cwd=context).strip()


def as_program_for(arch: str, elf: bytes) -> bytes:
    """Sets the architecture in the binary's header. A binary with a foreign one can be packaged, but not run."""
    return elf[:18] + struct.pack("<H", PROCESSORS[arch][1]) + elf[20:]


def describe(image: Path) -> tuple[set[tuple[object, ...]], dict[str, Any]]:
    """Describes what a container sees of an image, except for file times and whatever Debian may change."""
    with tarfile.open(image) as archive, tarfile.open(fileobj=archive.extractfile(layer_of(archive))) as layer:
        files: set[tuple[object, ...]] = set()
        for entry in layer:
            if CHANGING.match(entry.name):
                continue
            is_ours = entry.isfile() and (OWN.search(entry.name) or (FILES / entry.name).exists())
            digest = sha256(content(layer, entry.name)).hexdigest() if is_ours else entry.size > 0
            files.add((entry.name, entry.type, oct(entry.mode & 0o7777), entry.uid, entry.gid, entry.linkname, digest))
        config = json.loads(content(archive, json.loads(content(archive, "manifest.json"))[0]["Config"]))
    # Podman adds the image's parent, its own version, and empty values.
    settings = {key: value for key, value in config["config"].items() if value and key not in ("Image", "Hostname")}
    settings["Labels"].pop("io.buildah.version", None)
    return files, settings | {"Env": sorted(settings["Env"]), "platform": (config["os"], config["architecture"])}


def file_of(image: Path, name: str) -> bytes:
    with tarfile.open(image) as archive, tarfile.open(fileobj=archive.extractfile(layer_of(archive))) as layer:
        return content(layer, name)


def layer_of(archive: tarfile.TarFile) -> str:
    [layer] = json.loads(content(archive, "manifest.json"))[0]["Layers"]
    return str(layer)


def content(archive: tarfile.TarFile, name: str) -> bytes:
    file = archive.extractfile(name)
    assert file, f"{name} is no file"
    return file.read()
