"""Runs Azurite, Microsoft's Azure Storage emulator, with a minimal client that creates and lists a container."""

import base64
import email.utils
import hmac
import shutil
from pathlib import Path
from urllib.parse import urlencode
from xml.etree import ElementTree

from compat import cache
from compat.waiting import StepFailed

from .server import BUCKET, PREFIX, Server
from .stores import DATA, URL, Settings

ACCOUNT, KEY = "tiered", b"a key for the emulator alone"
ENCODED_KEY = base64.b64encode(KEY).decode()


def program() -> Path:
    pins = DATA / "azurite" / "package.json"

    def install(folder: Path) -> None:
        shutil.copy(pins, folder)
        options = ["--silent", "--no-audit", "--no-fund", "--no-package-lock", "--ignore-scripts"]
        cache.command(["npm", "install", *options], tries=3, cwd=folder)

    return cache.ensure("azurite", [pins], install) / "node_modules" / ".bin" / "azurite-blob"


class Azurite(Server):
    def command(self) -> list[str | Path]:
        host, port = self.address.split(":")
        options = ["--disableTelemetry", "--skipApiVersionCheck", "--silent", "--blobHost", host, "--blobPort", port]
        return ["env", f"AZURITE_ACCOUNTS={ACCOUNT}:{ENCODED_KEY}", program(), *options, "--location", self.directory]

    def settings(self) -> Settings:
        login = f"DefaultEndpointsProtocol=http;AccountName={ACCOUNT};AccountKey={ENCODED_KEY}"
        return {
            URL: f"az://{BUCKET}/{PREFIX}",
            "rsm.config.storage.azure.connection.string": f"{login};BlobEndpoint=http://{self.address}/{ACCOUNT};",
        }

    def make_bucket(self) -> int:
        return self.signed("PUT", {"restype": "container"})[0]

    def objects(self) -> dict[str, int]:
        """Lists only the first page, which has up to 5,000 objects."""
        status, body = self.signed("GET", {"comp": "list", "restype": "container"})
        if status != 200:
            raise StepFailed(f"Azurite does not list its container: {status} {body!r}")
        return {
            blob.findtext("Name", "").removeprefix(f"{PREFIX}/"): int(blob.findtext("Properties/Content-Length", ""))
            for blob in ElementTree.fromstring(body).iter("Blob")
        }

    def signed(self, method: str, parameters: dict[str, str]) -> tuple[int, bytes]:
        """Sends a container request signed with Shared Key. The eleven standard headers in the signature are empty."""
        headers = {"x-ms-date": email.utils.formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        path = f"/{ACCOUNT}/{BUCKET}"
        lines = [method, *[""] * 11, *map(":".join, headers.items()), f"/{ACCOUNT}{path}"]
        text = "\n".join([*lines, *map(":".join, sorted(parameters.items()))])
        signature = base64.b64encode(hmac.digest(KEY, text.encode(), "sha256")).decode()
        authorization = {"authorization": f"SharedKey {ACCOUNT}:{signature}"}
        return self.request(method, f"{path}?{urlencode(parameters)}", {**headers, **authorization})
