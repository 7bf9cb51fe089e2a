"""Runs MinIO, with a minimal S3 client that creates and lists a bucket."""

import hashlib
import hmac
import shutil
import time
from pathlib import Path
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

from compat.waiting import StepFailed
from tooling import helm

from .server import BUCKET, PREFIX, Server
from .stores import URL, Settings, aiven_settings

VERSION = "2025.01.20.14.49.07"
USER, SECRET, REGION = "tiered-user", "tiered-secret", "us-east-1"
MISSING = "MinIO is missing. Put minio on the PATH, or install micromamba to have it fetched."


def program() -> Path | None:
    """Installs MinIO from conda-forge. Without micromamba, uses whichever version the machine has."""
    if shutil.which("micromamba"):
        return helm.from_conda_forge("minio", f"minio-server={VERSION}") / "minio"
    return Path(found) if (found := shutil.which("minio")) else None


class Minio(Server):
    def command(self) -> list[str | Path]:
        variables = {"ROOT_USER": USER, "ROOT_PASSWORD": SECRET, "BROWSER": "off", "UPDATE": "off"}
        words = [f"MINIO_{name}={value}" for name, value in variables.items()]
        return ["env", *words, str(program()), "server", "--address", self.address, self.directory / "data"]

    def settings(self) -> Settings:
        return {URL: f"s3://{BUCKET}/{PREFIX}"}

    def variables(self) -> Settings:
        """Returns the environment variables that a broker needs in addition to the URL."""
        return {
            "AWS_ACCESS_KEY_ID": USER,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_ENDPOINT_URL": f"http://{self.address}",
            "AWS_REGION": REGION,
        }

    def aiven_settings(self) -> Settings:
        """Returns the settings of Aiven's plugin for the same location, which replace the URL and the variables."""
        return {
            **aiven_settings("s3.S3Storage"),
            "rsm.config.key.prefix": f"{PREFIX}/",
            "rsm.config.storage.s3.bucket.name": BUCKET,
            "rsm.config.storage.s3.region": REGION,
            "rsm.config.storage.s3.endpoint.url": f"http://{self.address}",
            "rsm.config.storage.s3.path.style.access.enabled": "true",
            "rsm.config.storage.aws.access.key.id": USER,
            "rsm.config.storage.aws.secret.access.key": SECRET,
        }

    def make_bucket(self) -> int:
        return self.signed("PUT", {})[0]

    def objects(self) -> dict[str, int]:
        return {name: int(size) for name, size in self.listed("Size").items()}

    def uploaded_in_parts(self) -> list[str]:
        return [name for name, tag in self.listed("ETag").items() if "-" in tag]

    def listed(self, field: str) -> dict[str, str]:
        found: dict[str, str] = {}
        query = {"list-type": "2"}
        while True:
            status, body = self.signed("GET", query)
            if status != 200:
                raise StepFailed(f"MinIO does not list its bucket: {status} {body!r}")
            page = ElementTree.fromstring(body)
            for entry in page.findall("{*}Contents"):
                found[entry.findtext("{*}Key", "").removeprefix(f"{PREFIX}/")] = entry.findtext("{*}" + field, "")
            if not (token := page.findtext("{*}NextContinuationToken")):
                return found
            query["continuation-token"] = token

    def signed(self, method: str, parameters: dict[str, str], body: str = "") -> tuple[int, bytes]:
        """Sends a bucket request signed with AWS Signature Version 4."""
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body.encode()).hexdigest()
        query = urlencode(sorted(parameters.items()), quote_via=quote)
        headers = {"host": self.address, "x-amz-content-sha256": digest, "x-amz-date": now}
        names, scope = ";".join(headers), f"{now[:8]}/{REGION}/s3/aws4_request"
        lines = [
            method,
            f"/{BUCKET}",
            query,
            *(f"{name}:{value}" for name, value in headers.items()),
            "",
            names,
            digest,
        ]
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n" + hashlib.sha256("\n".join(lines).encode()).hexdigest()
        key = f"AWS4{SECRET}".encode()
        for word in (*scope.split("/"), text):
            key = hmac.digest(key, word.encode(), "sha256")
        credential = f"Credential={USER}/{scope}, SignedHeaders={names}, Signature={key.hex()}"
        headers["authorization"] = f"AWS4-HMAC-SHA256 {credential}"
        return self.request(method, f"/{BUCKET}?{query}", headers, body)
