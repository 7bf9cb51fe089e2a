"""The parts of the suite `packages` for the names that need a repository: the Go module's path and Maven Central.

Both run scripts/packages in a copy of the tree that records the repository, as scripts/prepare-release does.
"""

import hashlib
import io
import re
import shutil
import subprocess
import tarfile
import zipfile
from pathlib import Path
from typing import TYPE_CHECKING
from xml.etree import ElementTree

from tooling import dist, names

from . import cache, nodes, packages_download, shipped

if TYPE_CHECKING:
    from .packages import Project

REPOSITORY, VERSION = "Some-Owner/Broker", "1.2.3"
GO_MODULE = "github.com/Some-Owner/Broker/src/packages/go"
STEM = f"io/github/some-owner/ottla-junit/{VERSION}/ottla-junit-{VERSION}"
ARTIFACTS = [STEM + suffix for suffix in (".pom", ".jar", "-sources.jar", "-javadoc.jar")]
# Maven Central allows about 80 MB a month.
BUNDLE_BYTES_MAX = 2_000_000
GO_TEST = """package orders

import (
\t"testing"

\t"ottla/ottlatest"
)

func TestStart(t *testing.T) { t.Log("serving at", ottlatest.Start(t, nil).BootstrapServers) }
"""


def tree(project: Project) -> Path:
    root = project.scratch / "tree"
    for folder in ("scripts/tooling", "src/packages/go", "src/packages/java", "docs/examples/tests"):
        shutil.copytree(cache.ROOT / folder, root / folder)
    for file in ("scripts/packages", "LICENSE"):
        shutil.copy(cache.ROOT / file, root / file)
    manifest = f'[workspace.package]\nversion = "{VERSION}"\nrepository = "{names.GITHUB}{REPOSITORY}"\n'
    (root / "Cargo.toml").write_text(manifest)
    project.env.update(OTTLA_CACHE=str(cache.directory()), PACKAGES=str(root / "scripts/packages"))
    return root


def go(project: Project) -> None:
    project.env.update(CGO_ENABLED="0", GOTOOLCHAIN="local", GOPROXY="off")
    project.put_on_path(nodes.ottla_binary())
    root = tree(project)
    names.rename_go_module(root, REPOSITORY, VERSION)
    project.shell('"$PACKAGES" --only go --binary "$1" --out "$DIST"; tar -xzf "$DIST"/*.tar.gz', shipped.binary())
    assert (project.directory / "ottlatest/go.mod").read_text().startswith(f"module {GO_MODULE}\n")
    with project.case("gofmt finds nothing in the renamed examples"):
        project.shell('"$(go env GOROOT)/bin/gofmt" -l "$1"', root / "docs/examples/tests", says=r"\A\Z")
    for module, directory, what in [
        (names.LOCAL_GO_MODULE, "./ottlatest", "the old import path works with the archive"),
        (names.LOCAL_GO_MODULE, root / names.GO_DIRECTORY, "the old import path works with a clone"),
        (GO_MODULE, "./ottlatest", "the new import path works with the archive"),
    ]:
        (project.directory / "start_test.go").write_text(names.with_go_module(GO_TEST, module))
        manifest = f'module orders\ngo 1.27\nrequire {module} v0.0.0\nreplace {module} => "{directory}"\n'
        (project.directory / "go.mod").write_text(manifest)
        with project.case(what):
            project.shell("go mod tidy && go test -count=1 -v .", says=r"serving at 127\.0\.0\.1:")


def maven(project: Project) -> None:
    tree(project)
    project.dist.mkdir()
    build = '"$PACKAGES" --only maven --out "$DIST"'
    with project.case("it is not built without an archive to download"):
        project.shell(build, code=1, says="has no archive")
    binary = shipped.binary().read_bytes()
    archive = project.dist / f"ottla-{VERSION}-{dist.NATIVE}.tar.gz"
    archive.write_bytes(packages_download.tar_of(binary))
    with zipfile.ZipFile(project.dist / f"ottla-{VERSION}-x86_64-pc-windows-gnu.zip", "w") as zipped:
        zipped.writestr("LICENSE", "the licence")
        zipped.writestr("ottla.exe", packages_download.WINDOWS_STAND_IN)
    project.shell(build)
    unsigned = project.dist / f"ottla-maven-{VERSION}.tar.gz"
    with tarfile.open(unsigned) as tar:
        files = {entry.name: file.read() for entry in tar if (file := tar.extractfile(entry))}
    with project.case("the bundle is small, and has the files, checksums and POM that Central requires"):
        assert unsigned.stat().st_size < BUNDLE_BYTES_MAX
        check_bundle(files)
    with project.case("each file gets a signature that gpg accepts"):
        check_signing(project, unsigned, files)
    (jar := project.directory / "ottla-junit.jar").write_bytes(files[f"{STEM}.jar"])
    packages_download.check(project, jar, archive, VERSION)


def check_bundle(files: dict[str, bytes]) -> None:
    checksums = {
        f"{name}.{algorithm}": hashlib.new(algorithm, files[name]).hexdigest().encode()
        for name in ARTIFACTS
        for algorithm in ("md5", "sha1", "sha256", "sha512")
    }
    assert {name: content for name, content in files.items() if name not in ARTIFACTS} == checksums
    pom = ElementTree.fromstring(re.sub(rb' xmlns="[^"]*"', b"", files[f"{STEM}.pom"]))
    found = [pom.findtext(path) for path in ("groupId", "artifactId", "version", "url")]
    assert found == ["io.github.some-owner", "ottla-junit", VERSION, names.GITHUB + REPOSITORY], found
    required = "name description licenses/license/name licenses/license/url developers/developer/name scm/connection"
    assert not (missing := [path for path in [*required.split(), "scm/url"] if not pom.findtext(path)]), missing
    for suffix, extension in {"": "class", "-sources": "java", "-javadoc": "html"}.items():
        with zipfile.ZipFile(io.BytesIO(files[f"{STEM}{suffix}.jar"])) as jar:
            assert {f"ottla/junit/Broker.{extension}", "META-INF/LICENSE"} <= set(jar.namelist()), suffix


def check_signing(project: Project, unsigned: Path, files: dict[str, bytes]) -> None:
    (home := project.scratch / "gpg").mkdir(mode=0o700)
    project.env["GNUPGHOME"] = str(home)
    sign, out = '"$PACKAGES" --sign "$1" --out signed', project.directory / "signed"
    try:
        project.shell("gpg --batch --pinentry-mode=loopback --passphrase secret --quick-gen-key test ed25519")
        project.shell(f"MAVEN_GPG_PASSPHRASE=wrong {sign}", unsigned, code=1, says="gpg cannot sign")
        assert not list(out.iterdir()), "a failure left a file"
        project.shell(f"MAVEN_GPG_PASSPHRASE=secret {sign}", unsigned)
        with zipfile.ZipFile(out / f"ottla-maven-{VERSION}-signed.zip") as signed:
            assert set(signed.namelist()) == {*files, *(f"{name}.asc" for name in ARTIFACTS)}
            assert all(signed.read(name) == content for name, content in files.items())
            signed.extractall(out)
        for name in ARTIFACTS:
            project.shell('gpg --batch --verify "$1.asc" "$1"', out / name)
    finally:
        subprocess.run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"], check=False)
