"""Unpacks Debian's packages, with the libraries that they need, into the files of a root directory.

No package script runs, so this needs no root and works for any architecture. The caller must add whatever those scripts
would create, such as the `awk` link.
"""

import contextlib
import io
import re
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, field
from email.message import Message
from email.parser import HeaderParser
from pathlib import Path

# These top-level directories are symlinks into /usr. Packages may name their files by either path.
MERGED = ("bin", "sbin", "lib", "lib64")
# Manuals, translations, and what only dpkg or a booting system reads. Each package's copyright file is kept.
LEFT_OUT = re.compile(
    r"usr/share/(doc/[^/]+/(?!copyright$)|(man|info|locale|lintian|bug|menu|doc-base|initramfs-tools|zsh)/)"
    r"|etc/(init\.d|update-motd\.d)/"
)


class MissingPackages(Exception):
    """Required packages are missing. The message lists them."""


@dataclass(frozen=True)
class Package:
    path: Path
    control: Message

    @property
    def name(self) -> str:
        return str(self.control["Package"])

    def relations(self, *fields: str) -> list[list[str]]:
        """Returns the package names in these control fields. Each inner list is a set of alternatives."""
        entries = ",".join(self.control.get(name, "") for name in fields).split(",")
        return [names for entry in entries if (names := re.findall(r"(?:^|\|)\s*([a-z0-9.+-]+)", entry))]

    def source(self) -> str:
        """Returns the control fields that `apt-get source` needs to find this package's source code."""
        names = ("Package", "Version", "Source", "Built-Using")
        return "".join(f"{name}: {self.control[name]}\n" for name in names if name in self.control)


@dataclass
class Root:
    """The files of a root directory, keyed by path without the leading slash."""

    files: dict[str, bytes] = field(default_factory=dict)
    links: dict[str, str] = field(default_factory=dict)


@contextlib.contextmanager
def release_options(release: str) -> Iterator[list[str]]:
    """Yields apt options that select another Debian release from the mirror that this machine already uses."""
    query = ["apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)"]
    mirror = re.search(r"(?m)^(\S+) (bookworm|trixie|forky|stable) main$", subprocess.check_output(query, text=True))
    if not mirror:
        raise SystemExit(f"apt has no Debian mirror to download {release} from. Use Debian 12 or later")
    with tempfile.NamedTemporaryFile("w", suffix=".list") as sources:
        keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
        print(f"deb [signed-by={keyring}] {mirror[1]} {release} main", file=sources, flush=True)
        yield [f"Dir::Etc::SourceList={sources.name}", "Dir::Etc::SourceParts=/dev/null"]


def select(folder: Path, names: list[str], arch: str) -> list[Package]:
    """Returns the named packages and the libraries that they depend on, sorted by name.

    Other dependencies, such as dpkg and Perl, serve only the scripts that install a package.
    """
    available = read_folder(folder, arch)
    chosen: dict[str, Package] = {}
    missing: set[str] = set()
    wanted = [[name] for name in names]
    while wanted:
        alternatives = wanted.pop()
        package = next((available[name] for name in alternatives if name in available), None)
        if package is None:
            missing.add(alternatives[0])
        elif package.name not in chosen:
            chosen[package.name] = package
            wanted += [entry for entry in package.relations("Pre-Depends", "Depends") if is_library(entry[0])]
    if missing:
        raise MissingPackages(f"{folder} lacks these packages for {arch}: {', '.join(sorted(missing))}")
    return [chosen[name] for name in sorted(chosen)]


def read_folder(folder: Path, arch: str) -> dict[str, Package]:
    """The packages by their names, and by the names that they provide."""
    packages: dict[str, Package] = {}
    for path in sorted([*folder.glob(f"*_{arch}.deb"), *folder.glob("*_all.deb")]):
        package = Package(path, HeaderParser().parsestr(subprocess.check_output(["dpkg-deb", "-f", path], text=True)))
        if packages.setdefault(package.name, package) is not package:
            raise SystemExit(f"{folder} has more than one file of the package {package.name}")
    provided = {name: package for package in packages.values() for [name] in package.relations("Provides")}
    return provided | packages


def is_library(name: str) -> bool:
    """Whether a package is a library. gcc-N-base counts as one, because it has libgcc's copyright file."""
    return re.fullmatch(r"lib.*|zlib.*|gcc-\d+-base", name) is not None


def unpack(packages: list[Package]) -> Root:
    root = Root()
    for package in packages:
        content = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", package.path])
        with tarfile.open(fileobj=io.BytesIO(content)) as archive:
            for member in archive:
                path = member.name.removeprefix("./")
                if path.partition("/")[0] in MERGED:
                    path = f"usr/{path}"
                if member.isdir() or LEFT_OUT.match(path) or path.removeprefix("usr/") in MERGED:
                    continue
                if member.issym():
                    root.links[path] = member.linkname
                elif file := archive.extractfile(member):
                    root.files[path] = file.read()
    for name in MERGED:
        if any(path.startswith(f"usr/{name}/") for path in (*root.files, *root.links)):
            root.links[name] = f"usr/{name}"
    return root
