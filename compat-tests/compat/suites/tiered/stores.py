"""The interface of a remote store for the cases, and its implementation as a directory."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Protocol

from compat import cache

DATA = cache.COMPAT / "tiered"
AIVEN = "io.aiven.kafka.tieredstorage"
URL = "rsm.config.storage.url"
Settings = dict[str, str]


class Store(Protocol):
    def settings(self) -> Settings:
        """Returns the settings for a broker that uses this store."""

    def objects(self) -> dict[str, int]:
        """Returns the size of each object, keyed by its name without the prefix."""


class Directory:
    """A store in a temporary directory, used as a context manager. Brokers are configured with its URL."""

    def __enter__(self) -> Directory:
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
        """Simulates an outage by replacing each topic's folder with a file."""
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
    """A directory that both Kafka and Ottla use through the settings of Kafka and of Aiven's plugin."""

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
