"""Pushes the release to an empty registry on loopback."""

import json
import os
import re
import socket
import subprocess
from pathlib import Path

from compat import cache
from compat.runner import Case
from compat.suites.installed.suite import VERSION
from compat.support import images
from compat.waiting import until
from tooling import helm

from .stage import SCRIPTS, release_of

USER, PASSWORD = "publisher", "a 'password' $here"
PASSWORD_BCRYPT = "$2b$04$KW6wUFWuUMpfsLrB3tvMu.QP0XMn/AxvidKQOA6TM9ox3I5VBeo.W"


def test_image_and_chart(case: Case) -> None:
    release = release_of(case)
    scratch, out, image = case.directory(), release.out, release.image
    start_registry(case, scratch, release.port)
    trust = {"SSL_CERT_FILE": str(scratch / "certificate.pem"), "no_proxy": "127.0.0.1"}
    env = {**os.environ, **trust, "REGISTRY_USER": USER, "REGISTRY_PASSWORD": PASSWORD}
    push: list[str | Path] = [SCRIPTS / "push-release", out, "--image", image]
    name, credentials = f"docker://{image.lower()}", f"{USER}:{PASSWORD}"

    def inspect(tag: str, *options: str) -> str:
        return str(
            cache.command(["skopeo", "inspect", "--raw", "--creds", credentials, *options, f"{name}:{tag}"], env=env)
        )

    done = subprocess.run(push, env=env | {"REGISTRY_PASSWORD": "a wrong one"}, capture_output=True, text=True)
    said = done.stdout + done.stderr
    case.check(
        "a wrong password fails and is not printed",
        done.returncode and "unauthorized" in said and "wrong one" not in said,
        said,
    )

    cache.command(push, env=env)
    platforms = [entry["platform"]["architecture"] for entry in json.loads(inspect(VERSION))["manifests"]]
    case.check(
        "one name has both processors", platforms == ["amd64", "arm64"] and inspect("latest") == inspect(VERSION)
    )
    for arch in platforms:
        pulled = scratch / f"pulled-{arch}.tar"
        pull = ["skopeo", "copy", "--override-arch", arch, "--src-creds", credentials, f"{name}:{VERSION}"]
        cache.command([*pull, f"docker-archive:{pulled}"], env=env)
        same = images.describe(pulled) == images.describe(out / f"ottla-image-{VERSION}-{arch}.tar")
        case.check(f"{arch}: a pull gives the image, with its health check", same)

    chart = [f"oci://{image.lower()}/charts/ottla", "--version", VERSION, "--username", USER, "--password", PASSWORD]
    cache.command([helm.program(), "pull", *chart, "--destination", scratch], env=env)
    pods = cache.command([helm.program(), "template", scratch / f"ottla-{VERSION}.tgz"])
    used = set(re.findall(r'(?m)^[ -]+image: "?([^"\s]+)', pods))
    case.check("the pulled chart runs the pushed image", used == {f"{image.lower()}:{VERSION}"}, used)

    # A single-architecture image simulates a later release.
    for tag in ("99.0.0", "latest"):
        later = [f"docker-archive:{out}/ottla-image-{VERSION}-amd64.tar", f"{name}:{tag}"]
        cache.command(["skopeo", "copy", "--dest-creds", credentials, *later], env=env)
    cache.command(push, env=env)
    case.check("a push can be repeated, and leaves a later `latest`", inspect("latest") == inspect("99.0.0"))


def start_registry(case: Case, scratch: Path, port: int) -> None:
    """Runs Debian's image registry with TLS and a password. It is only unpacked, as installing starts a service."""
    [deb] = cache.debian_packages("registry-deb", ["docker-registry"], images.NATIVE).glob("*.deb")
    unpacked = cache.ensure("registry", [deb.name], lambda folder: cache.command(["dpkg-deb", "-x", deb, folder]))
    certificate, key = scratch / "certificate.pem", scratch / "key.pem"
    subject = ["-subj", "/CN=registry", "-addext", "subjectAltName=IP:127.0.0.1"]
    cache.command(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, "-out", certificate, "-keyout", key]
    )
    (scratch / "passwords").write_text(f"{USER}:{PASSWORD_BCRYPT}\n")
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": f"{scratch}/registry"}},
        "http": {"addr": f"127.0.0.1:{port}", "tls": {"certificate": str(certificate), "key": str(key)}},
        "auth": {"htpasswd": {"realm": "test", "path": f"{scratch}/passwords"}},
    }
    (scratch / "registry.yml").write_text(json.dumps(settings))
    server = case.client([unpacked / "usr/bin/docker-registry", "serve", scratch / "registry.yml"])

    def listens() -> bool:
        assert server.process.poll() is None, f"the registry has ended:{server.tail()}"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    until("the registry", listens)
