"""Fetches programs into the cache without root, from conda-forge or from the packages of Debian or Ubuntu.

    python3 -m tooling.programs conda|unpack PROGRAM[,PROGRAM...] PACKAGE...

Each program gets a launcher in the cache's toolchains/bin, which scripts/test and scripts/compat put on the PATH.
"""

import fnmatch
import os
import re
import shlex
import ssl
import sys
from pathlib import Path

from . import cache, debian, helm

# Use the machine's own copies of these, because its loader and its other programs depend on them.
SYSTEM_LIBRARIES = re.compile(r"libc6|libcrypt1|libgcc-s1|gcc-\d+-base|libssl.*|zlib1g|libzstd1")
PROGRAM_FOLDERS = ["bin", "usr/bin", "usr/lib/jvm/*/bin", "usr/share/maven/bin"]
# The folders of unpacked packages that a program would not search by itself.
SEARCH_PATHS = {
    "LD_LIBRARY_PATH": ["usr/lib/*-linux-gnu", "lib/*-linux-gnu"],
    "PYTHONPATH": ["usr/lib/python3/dist-packages"],
}


def install(source: str, programs: list[str], packages: list[str]) -> None:
    name = re.split("[<=>]", packages[0])[0]
    root = helm.from_conda_forge(f"conda-{name}", *packages).parent if source == "conda" else unpacked(name, packages)
    launchers = {program: write_launcher(root, program) for program in programs}
    # Debian fills Java's trust store in a package script, and conda-forge's ignores the machine's own authorities.
    if "java" in launchers and (authorities := ssl.get_default_verify_paths().cafile):
        cache.command([launchers["java"], Path(__file__).with_name("TrustStore.java"), authorities])


def unpacked(name: str, packages: list[str]) -> Path:
    """Unpacks apt's packages and their libraries into a folder. A name with `*` selects among their dependencies."""
    arch = cache.command(["dpkg", "--print-architecture"]).strip()
    named = [package for package in packages if "*" not in package]
    debs = cache.debian_packages(f"{name}-debs", named, arch, with_dependencies=True)

    def unpack(folder: Path) -> None:
        downloaded = [deb.name.partition("_")[0] for deb in debs.glob("*.deb")]
        matching = [found for pattern in packages for found in fnmatch.filter(downloaded, pattern)]
        for package in debian.select(debs, named + matching, arch):
            if not SYSTEM_LIBRARIES.fullmatch(package.name):
                cache.command(["dpkg-deb", "-x", package.path, folder])
        confine_links(folder)

    return cache.ensure(name, [debs.name, SYSTEM_LIBRARIES.pattern, *packages], unpack)


def confine_links(root: Path) -> None:
    """Redirects absolute symbolic links, such as those from a JDK to /etc, to the files below `root`."""
    for link in list(root.rglob("*")):
        if link.is_symlink() and (target := link.readlink()).is_absolute():
            link.unlink()
            link.symlink_to(os.path.relpath(root / target.relative_to("/"), link.parent))


def write_launcher(root: Path, program: str) -> Path:
    found = [path for folder in PROGRAM_FOLDERS for path in sorted(root.glob(f"{folder}/{program}"))]
    if not found:
        raise SystemExit(f"the packages in {root} do not contain {program}")
    lines = ["#!/bin/sh"]
    for variable, patterns in SEARCH_PATHS.items():
        if folders := ":".join(str(folder) for pattern in patterns for folder in root.glob(pattern)):
            lines.append(f'export {variable}="${{{variable}:+${variable}:}}"{shlex.quote(folders)}')
    launcher = cache.directory() / "toolchains" / "bin" / program
    launcher.parent.mkdir(parents=True, exist_ok=True)
    # It may be a link from scripts/toolchain, whose target must not be overwritten.
    launcher.unlink(missing_ok=True)
    launcher.write_text("\n".join([*lines, f'exec {shlex.quote(str(found[0]))} "$@"\n']))
    launcher.chmod(0o755)
    return launcher


if __name__ == "__main__":
    install(sys.argv[1], sys.argv[2].split(","), sys.argv[3:])
