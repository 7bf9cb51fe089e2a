"""A release as the workflow makes it: gathered, installed, and pushed to a registry on loopback.

Without `--binaries`, the five platform binaries are faked from the binary under test and patched executable headers.
"""

import contextlib
import json
import os
import re
import socket
import struct
import subprocess
import tarfile
import tempfile
import zipfile
from collections.abc import Iterator
from pathlib import Path

from tooling import dist, helm, pe

from . import cache, dockerfile, installed, nodes, runner, shipped, summary
from .waiting import until

VERSION = installed.VERSION
TAG = f"v{VERSION}"
SCRIPTS = cache.ROOT / "scripts"
WORKFLOW = {"GITHUB_SERVER_URL": "https://github.example", "GITHUB_REPOSITORY": runner.REPOSITORY}
WINDOWS = "x86_64-pc-windows-gnu"
USER, PASSWORD = "publisher", "a 'password' $here"
PASSWORD_BCRYPT = "$2b$04$KW6wUFWuUMpfsLrB3tvMu.QP0XMn/AxvidKQOA6TM9ox3I5VBeo.W"


def main(binaries: Path | None) -> int:
    report = summary.Report("release")
    with tempfile.TemporaryDirectory(prefix="ottla-release-") as directory:
        scratch = Path(directory)
        binaries, out = binaries or stand_ins(scratch / "binaries"), scratch / "a release"
        with registry(scratch) as host:
            image = f"{host}/{runner.REPOSITORY}"
            check_refusals(report, scratch, binaries, image)
            cache.command(
                [SCRIPTS / "gather-release", "--tag", TAG, "--image", image, "--binaries", binaries, "--out", out],
                env=os.environ | WORKFLOW,
            )
            check_files(report, binaries, out)
            check_windows_packages(report, binaries, out)
            check_notices(report, out)
            check_npm_repository(report, out)
            with runner.github(TAG, out) as server, runner.Job(scratch / "job", server) as job:
                job.uses(TAG)
                report.check("the action installs it", job.run("ottla --version").startswith(f"ottla {VERSION}"))
            report.check("its packages for this machine work", installed.main(out, ["headers"]) == 0)
            check_push(report, scratch, out, image)
    return int(report.close())


def stand_ins(folder: Path) -> Path:
    commit = dockerfile.commit(cache.ROOT).encode()
    exe = struct.pack("<2s58xI4sH16xHH", b"MZ", 64, b"PE", pe.MACHINE_AMD64, pe.FILE_EXECUTABLE, pe.PE32_PLUS)
    elf = shipped.binary().read_bytes()
    for target in dist.TARGETS:
        arch = "amd64" if target.startswith("x86_64") else "arm64"
        processor = {"amd64": 0x0100_0007, "arm64": 0x0100_000C}[arch]
        mach_o = struct.pack("<8I", 0xFEEDFACF, processor, 0, 2, 0, 0, 0, 0)
        (folder / target).mkdir(parents=True)
        program = exe if target == WINDOWS else mach_o if "apple" in target else dockerfile.as_program_for(arch, elf)
        (folder / target / dist.binary_name(target)).write_bytes(program + commit)
        (folder / target / "ottla.debug").write_text(f"the symbols of {target}")
        shipped.write_notices(folder / target, target)
    return folder


@contextlib.contextmanager
def registry(scratch: Path) -> Iterator[str]:
    """Runs Debian's image registry with TLS and a password. It is only unpacked, as installing starts a service."""
    [deb] = cache.debian_packages("registry-deb", ["docker-registry"], dockerfile.NATIVE).glob("*.deb")
    unpacked = cache.ensure("registry", [deb.name], lambda folder: cache.command(["dpkg-deb", "-x", deb, folder]))
    [port], certificate, key = nodes.free_ports(1), scratch / "certificate.pem", scratch / "key.pem"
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
    command: list[str | Path] = [unpacked / "usr/bin/docker-registry", "serve", scratch / "registry.yml"]

    def listens() -> bool:
        assert server.poll() is None, "the registry has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as server:
        try:
            until("the registry", listens)
            yield f"127.0.0.1:{port}"
        finally:
            server.kill()


def check_refusals(report: summary.Report, scratch: Path, binaries: Path, image: str) -> None:
    stale, bare, out = scratch / "stale", scratch / "bare", scratch / "refused"
    for folder, commit in ((stale, "another commit"), (bare, dockerfile.commit(cache.ROOT))):
        (folder / dist.TARGETS[0]).mkdir(parents=True)
        for name in ("ottla", "ottla.debug"):
            (folder / dist.TARGETS[0] / name).write_text(commit)
    usual: list[str | Path] = ["--tag", TAG, "--image", image, "--binaries", binaries, "--out", out]
    wrong: dict[str, list[str | Path]] = {
        f"--tag is 'v9.9.9', but Cargo.toml has the version {VERSION}": ["--tag", "v9.9.9", "--check"],
        "'owner/name' is no HOST/NAME": ["--image", "owner/name"],
        f"ottla: run `scripts/release --target {dist.TARGETS[0]}`": ["--binaries", scratch],
        "was not built from this commit": ["--binaries", stale],
        f"has no {shipped.NOTICES}": ["--binaries", bare],
        "exists; remove it": ["--out", stale],
    }
    for reason, options in wrong.items():
        done = subprocess.run([SCRIPTS / "gather-release", *usual, *options], capture_output=True, text=True)
        report.check(f"refused: {reason}", done.returncode and reason in done.stderr and not out.exists(), done.stderr)


def check_files(report: summary.Report, binaries: Path, out: Path) -> None:
    names = {file.name for file in out.iterdir()}
    page = (cache.ROOT / "docs" / "dev" / "releasing.md").read_text().partition("## The files")[2].partition("\n## ")[0]
    listed = {}
    for count, cell in re.findall(r"(?m)^\| (\d+) \| `(\S+)` \|", page):
        pattern = re.sub("TARGET|PLATFORM|OS|CPU", "[a-z0-9_.-]+?", re.escape(cell.replace("VERSION", VERSION)))
        listed[cell] = int(count), {name for name in names if re.fullmatch(pattern, name)}
        names -= listed[cell][1]
    as_listed = not names and all(count == len(found) for count, found in listed.values())
    report.check("the files are those that releasing.md lists", as_listed, f"{listed}, and {names}")
    verified = cache.command(["sha256sum", "--check", "--strict", "SHA256SUMS"], cwd=out).splitlines()
    report.check("SHA256SUMS has every other file", len(verified) == len(list(out.iterdir())) - 1, verified)
    for target in dist.TARGETS:
        for ending, name, mode in (("", dist.binary_name(target), 0o755), ("-symbols", "ottla.debug", 0o644)):
            if target == WINDOWS:
                with zipfile.ZipFile(out / f"ottla-{VERSION}-{target}{ending}.zip") as zipped:
                    found = zipped.read(name), zipped.getinfo(name).external_attr >> 16 & 0o777
            else:
                with tarfile.open(out / f"ottla-{VERSION}-{target}{ending}.tar.gz") as archive:
                    found = dockerfile.content(archive, name), archive.getmember(name).mode
            report.check(f"{target}: {name} is packed", found == ((binaries / target / name).read_bytes(), mode))


def check_windows_packages(report: summary.Report, binaries: Path, out: Path) -> None:
    binary = (binaries / WINDOWS / "ottla.exe").read_bytes()
    for name, place in {
        f"ottla-{VERSION}-py3-none-win_amd64.whl": "ottla/ottla.exe",
        f"ottla-win32-x64-{VERSION}.tgz": "package/ottla.exe",
        f"ottla-{VERSION}-win32-x64.tgz": "package/ottla.exe",
        f"ottla-junit-{VERSION}-windows-amd64.jar": "ottla/junit/Windows-amd64/ottla.exe",
    }.items():
        report.check(f"{name} has {place}", shipped.member(out / name, place) == binary)


def check_notices(report: summary.Report, out: Path) -> None:
    notices = shipped.notices_by_package(out)
    notices |= {image.name: dockerfile.file_of(image, shipped.IN_IMAGE).decode() for image in out.glob("*-image-*")}
    for name, text in sorted(notices.items()):
        processor = "aarch64" if re.search("aarch64|arm64", name) else "x86_64"
        system = "apple-darwin" if re.search("darwin|macos", name) else "unknown-linux-musl"
        target = WINDOWS if "-win" in name else f"{processor}-{system}"
        missing = shipped.missing_phrases(text)
        report.check(f"{name} has its target's notices", f"for {target}" in text and not missing, missing)
    others = {file.name.replace(f"-{VERSION}", "") for file in out.iterdir() if file.name not in notices}
    without_binary = {"ottla.tgz", "ottla-registry.tgz", "ottla-chart.tgz", "SHA256SUMS"}
    without_binary |= {"ottlatest.tar.gz", "ottla-test.crate"}
    report.check("only files without a binary have no notices", others == without_binary, others)


def check_npm_repository(report: summary.Report, out: Path) -> None:
    expected = {"type": "git", "url": f"git+{WORKFLOW['GITHUB_SERVER_URL']}/{runner.REPOSITORY}.git"}
    published = [*out.glob(f"ottla-*-*-{VERSION}.tgz"), out / f"ottla-{VERSION}-registry.tgz"]
    named = [json.loads(shipped.member(file, "package/package.json")).get("repository") for file in published]
    report.check("the six packages for npm name the workflow's repository", named == [expected] * 6, named)


def check_push(report: summary.Report, scratch: Path, out: Path, image: str) -> None:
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
    report.check(
        "a wrong password fails and is not printed",
        done.returncode and "unauthorized" in said and "wrong one" not in said,
        said,
    )

    cache.command(push, env=env)
    platforms = [entry["platform"]["architecture"] for entry in json.loads(inspect(VERSION))["manifests"]]
    report.check(
        "one name has both processors", platforms == ["amd64", "arm64"] and inspect("latest") == inspect(VERSION)
    )
    for arch in platforms:
        pulled = scratch / f"pulled-{arch}.tar"
        pull = ["skopeo", "copy", "--override-arch", arch, "--src-creds", credentials, f"{name}:{VERSION}"]
        cache.command([*pull, f"docker-archive:{pulled}"], env=env)
        same = dockerfile.describe(pulled) == dockerfile.describe(out / f"ottla-image-{VERSION}-{arch}.tar")
        report.check(f"{arch}: a pull gives the image, with its health check", same)

    chart = [f"oci://{image.lower()}/charts/ottla", "--version", VERSION, "--username", USER, "--password", PASSWORD]
    cache.command([helm.program(), "pull", *chart, "--destination", scratch], env=env)
    pods = cache.command([helm.program(), "template", scratch / f"ottla-{VERSION}.tgz"])
    images = set(re.findall(r'(?m)^[ -]+image: "?([^"\s]+)', pods))
    report.check("the pulled chart runs the pushed image", images == {f"{image.lower()}:{VERSION}"}, images)

    # A single-architecture image simulates a later release.
    for tag in ("99.0.0", "latest"):
        later = [f"docker-archive:{out}/ottla-image-{VERSION}-amd64.tar", f"{name}:{tag}"]
        cache.command(["skopeo", "copy", "--dest-creds", credentials, *later], env=env)
    cache.command(push, env=env)
    report.check("a push can be repeated, and leaves a later `latest`", inspect("latest") == inspect("99.0.0"))
