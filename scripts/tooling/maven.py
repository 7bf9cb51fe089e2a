"""Builds and signs the artifact for Maven Central: the classes of the Java package, without a binary.

Five binaries would exceed Central's monthly size allowance. The jar therefore records the SHA-256 of each binary, and
Download.java fetches the release's archive.
"""

import hashlib
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from pathlib import Path

from . import cache, names

ARTIFACT = "ottla-junit"
CHECKSUMS = ("md5", "sha1", "sha256", "sha512")
# What Central requires in addition to the content of src/packages/java/pom.xml.
PROJECT = """\
  <name>Ottla for JUnit and Spring</name>
  <url>{url}</url>
  <developers>
    <developer><id>{owner}</id><name>{owner}</name><url>{github}{owner}</url></developer>
  </developers>
  <scm>
    <url>{url}</url>
    <connection>scm:git:{url}.git</connection>
    <developerConnection>scm:git:{url}.git</developerConnection>
    <tag>v{version}</tag>
  </scm>
"""


def compile_classes(sources: Path, classes: Path) -> None:
    options = ["--release", "25", "-g", "-Xlint:all", "-Werror", "-cp", class_path(sources), "-d", classes]
    cache.command(["javac", *options, *sources.rglob("*.java")])


def class_path(sources: Path) -> str:
    return f"{cache.maven_jars('junit', sources / 'pom.xml')}/*"


def bundle(sources: Path, repository: str, version: str, archives: dict[str, Path]) -> Path:
    """Returns an archive in the layout of a Maven repository. `archives` is keyed by the platform's name in Java."""
    group, layout = names.maven_group(repository), sources / "layout"
    folder = layout.joinpath(*group.split("."), ARTIFACT, version)
    folder.mkdir(parents=True)
    stem = folder / f"{ARTIFACT}-{version}"
    Path(f"{stem}.pom").write_text(pom((sources / "pom.xml").read_text(), repository, version))

    classes, javadoc, java = sources / "classes", sources / "javadoc", sources / "src/main/java"
    compile_classes(sources, classes)
    for platform, archive in archives.items():
        (classes / "ottla/junit" / platform).mkdir()
        (classes / "ottla/junit" / platform / "download.properties").write_text(download(archive, repository, version))
    options = ["--release", "25", "-quiet", "-notimestamp", "--no-fonts", "-Xdoclint:reference"]
    options += ["-cp", class_path(sources)]
    cache.command(["javadoc", *options, "-encoding", "UTF-8", "-d", javadoc, *java.rglob("*.java")])
    for suffix, content in {"": classes, "-sources": java, "-javadoc": javadoc}.items():
        (content / "META-INF").mkdir()
        shutil.copy(sources / "LICENSE", content / "META-INF")
        cache.command(["jar", "--create", "--file", f"{stem}{suffix}.jar", "-C", content, "."])

    for file in list(folder.iterdir()):
        for algorithm in CHECKSUMS:
            digest = hashlib.new(algorithm, file.read_bytes(), usedforsecurity=False)
            Path(f"{file}.{algorithm}").write_text(digest.hexdigest())
    name = str(sources / f"ottla-maven-{version}")
    return Path(shutil.make_archive(name, "gztar", layout, group.partition(".")[0], owner="root", group="root"))


def pom(source: str, repository: str, version: str) -> str:
    owner = repository.partition("/")[0]
    project = PROJECT.format(url=names.GITHUB + repository, github=names.GITHUB, owner=owner, version=version)
    for old, new in {
        "<groupId>ottla</groupId>": f"<groupId>{names.maven_group(repository)}</groupId>",
        "<version>0.0.0</version>": f"<version>{version}</version>",
        "</name></license>": "</name><url>https://www.apache.org/licenses/LICENSE-2.0.txt</url></license>",
        "  <licenses>": f"{project}  <licenses>",
    }.items():
        assert source.count(old) == 1, f"pom.xml must contain {old} once"
        source = source.replace(old, new)
    return source


def download(archive: Path, repository: str, version: str) -> str:
    """Returns the properties that Download.java reads."""
    binary = binary_in(archive)
    properties = {
        "base": f"{names.GITHUB}{repository}/releases/download",
        "archive": f"v{version}/{archive.name}",
        "size": len(binary),
        "sha256": hashlib.sha256(binary).hexdigest(),
    }
    return "".join(f"{key}={value}\n" for key, value in properties.items())


def binary_in(archive: Path) -> bytes:
    try:
        if archive.suffix == ".zip":
            with zipfile.ZipFile(archive) as zipped:
                return zipped.read("ottla.exe")
        with tarfile.open(archive) as tar:
            if file := tar.extractfile("ottla"):
                return file.read()
    except (KeyError, EOFError, tarfile.TarError, zipfile.BadZipFile) as error:
        sys.exit(f"cannot read the binary in {archive}: {error}")
    sys.exit(f"the entry ottla in {archive} is not a file")


def sign(unsigned: Path, out: Path) -> Path:
    """Returns the bundle to upload to the Central Portal, signed with gpg's default key."""
    name = f"{unsigned.name.removesuffix('.tar.gz')}-signed.zip"
    with tempfile.TemporaryDirectory(dir=out) as scratch:
        partial = Path(scratch, name)
        with tarfile.open(unsigned) as tar, zipfile.ZipFile(partial, "w", zipfile.ZIP_DEFLATED) as signed:
            for entry in tar:
                if file := tar.extractfile(entry):
                    content = file.read()
                    signed.writestr(entry.name, content)
                    if entry.name.endswith((".jar", ".pom")):
                        signed.writestr(f"{entry.name}.asc", signature(content, Path(scratch)))
        return partial.replace(out / name)


def signature(content: bytes, scratch: Path) -> bytes:
    (file := scratch / "to-sign").write_bytes(content)
    # Other users could read the passphrase in an argument.
    options = ["--batch", "--pinentry-mode=loopback", "--passphrase-fd=0", "--armor", "--output=-"]
    passphrase = os.environ.get("MAVEN_GPG_PASSPHRASE", "").encode()
    done = subprocess.run(["gpg", *options, "--detach-sign", file], input=passphrase, capture_output=True, check=False)
    if done.returncode:
        advice = "Import the private key, and set MAVEN_GPG_PASSPHRASE if it has a passphrase."
        sys.exit(f"{done.stderr.decode(errors='replace')}gpg cannot sign. {advice}")
    return done.stdout
