"""What a case needs of a store, and the one that is a directory."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Protocol

from .. import cache

DATA = cache.COMPAT / "tiered"
AIVEN = "io.aiven.kafka.tieredstorage"
URL = "rsm.config.storage.url"
Settings = dict[str, str]


class Store(Protocol):
    def settings(self) -> Settings:
        """Of a broker that uses it."""

    def objects(self) -> dict[str, int]:
        """The size of each, by its name behind the prefix."""


class Directory:
    """Use as a context manager. Brokers are told of it by its URL."""

    def __enter__(self) -> "Directory":
        self.scratch = tempfile.TemporaryDirectory(prefix="ottla-compat-store-")
        self.root = Path(self.scratch.name, "objects")
        self.root.mkdir()
        return self

    def __exit__(self, *_: object) -> None:
        self.scratch.cleanup()

    def settings(self) -> Settings:
        return {URL: self.root.as_uri()}

    def objects(self) -> dict[str, int]:
        sizes = {}
        # Brokers remove files and folders meanwhile.
        for folder, _, names in os.walk(self.root):
            for path in (Path(folder, name) for name in names):
                with contextlib.suppress(FileNotFoundError):
                    sizes[str(path.relative_to(self.root))] = path.stat().st_size
        return sizes

    @contextlib.contextmanager
    def killed(self) -> Iterator[None]:
        """A file is in the place of each topic's folder."""
        folders = list(self.root.iterdir())
        for folder in folders:
            folder.rename(self.root.parent / folder.name)
            folder.touch()
        yield
        for folder in folders:
            folder.unlink()
            (self.root.parent / folder.name).rename(folder)

    held = killed


class AivenDirectory(Directory):
    """Brokers of both kinds are told of it by the keys of Kafka and of Aiven's plugin."""

    def settings(self) -> Settings:
        return {
            **aiven_settings("filesystem.FileSystemStorage"),
            "remote.log.storage.manager.class.path": plugin_path(),
            "rsm.config.storage.root": str(self.root),
        }


def aiven_settings(backend: str) -> Settings:
    return {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": f"{AIVEN}.RemoteStorageManager",
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "rsm.config.storage.backend.class": f"{AIVEN}.storage.{backend}",
        "rsm.config.chunk.size": "262144",
    }


def plugin_path() -> str:
    moved = cache.java_classes("aiven-moved", [DATA / "ByteBufferInputStream.java"])
    return f"{moved}/:{cache.maven_jars('aiven', DATA / 'pom.xml')}/*"
