"""Tests that scripts/packages labels a package only with platforms on which its binary runs."""

import contextlib
import io
import json
import shutil
import struct
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path

import test_macho
from test_release_targets import SCRIPTS, load

sys.path.insert(0, str(SCRIPTS))
from tooling import elf  # noqa: E402

PACKAGES = load("packages")
LINUX, ARM, MACOS = "x86_64-unknown-linux-musl", "aarch64-unknown-linux-musl", "aarch64-apple-darwin"
GLIBC, MUSL = "/lib64/ld-linux-x86-64.so.2", "/lib/ld-musl-x86_64.so.1"
BASE, STRINGS, VERSIONS, DYNAMIC, SIZE = 0x400000, 256, 1024, 2048, 4096
PT_LOAD, PT_DYNAMIC, PT_INTERP = 1, 2, 3
DT_NEEDED, DT_STRTAB, DT_STRSZ, DT_VERNEED, DT_VERNEEDNUM = 1, 5, 10, 0x6FFF_FFFE, 0x6FFF_FFFF


def linux_binary(interpreter=None, libraries=(), versions=(), machine=62):
    """Like a static PIE, it has a dynamic segment even without libraries."""
    strings = b"\0" + b"".join(name.encode() + b"\0" for name in [interpreter or "", *libraries, *versions])
    offset = {name: strings.index(f"\0{name}\0".encode()) + 1 for name in [*libraries, *versions]}
    needs = b"".join(struct.pack("<2H3I8x2I", 1, 1, 0, 16, 32, offset[name], 0) for name in versions)
    tags = [*((DT_NEEDED, offset[name]) for name in libraries), (DT_STRTAB, BASE + STRINGS), (DT_STRSZ, len(strings))]
    tags += [(DT_VERNEED, BASE + VERSIONS), (DT_VERNEEDNUM, len(versions))] * bool(versions)
    dynamic = b"".join(struct.pack("<QQ", *tag) for tag in [*tags, (0, 0)])
    segments = [(PT_LOAD, 0, SIZE), (PT_DYNAMIC, DYNAMIC, len(dynamic))]
    segments += [(PT_INTERP, STRINGS + 1, len(interpreter) + 1)] if interpreter else []
    content = struct.pack("<6s12xH12xQ14xHH6x", elf.MAGIC_64_BIT_LITTLE_ENDIAN, machine, 64, 56, len(segments))
    content += b"".join(struct.pack("<I4xQQ8xQQ8x", kind, at, BASE + at, size, size) for kind, at, size in segments)
    for start, part in ((STRINGS, strings), (VERSIONS, needs), (DYNAMIC, dynamic), (SIZE, b"")):
        content = content.ljust(start, b"\0") + part
    return content


GLIBC_2_34 = linux_binary(GLIBC, ["libgcc_s.so.1", "libc.so.6"], ["GLIBC_2.9", "GLIBC_2.34", "GCC_3.0", "GLIBC_2.2.5"])


class PlatformTags(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.binary = self.folder / "ottla"

    def check(self, content, target=LINUX):
        self.binary.write_bytes(content)
        with contextlib.redirect_stderr(io.StringIO()) as warnings:
            return PACKAGES["check"](self.binary, PACKAGES["TARGETS"][target]), warnings.getvalue()

    def sources(self, name):
        sources = shutil.copytree(PACKAGES["SOURCES"] / name, self.folder / name)
        for file in ("LICENSE", PACKAGES["NOTICES"]):
            (sources / file).write_text(file)
        return sources

    def test_a_static_binary_keeps_its_labels_without_a_warning(self):
        self.assertEqual(self.check(linux_binary()), (PACKAGES["TARGETS"][LINUX], ""))

    def test_a_dynamic_binary_gets_the_tag_of_its_needs_and_a_warning(self):
        libc = ["libc.so.6"]
        for content, tag, named in [
            (GLIBC_2_34, "manylinux_2_34_x86_64", "glibc 2.34"),
            (linux_binary(GLIBC, libc, ["GLIBC_2.2.5"]), "manylinux_2_17_x86_64", "glibc 2.17"),
            (linux_binary(GLIBC, libc, ["GLIBC_2.34", "GLIBC_ABI_DT_RELR"]), "manylinux_2_36_x86_64", "glibc 2.36"),
            (linux_binary(MUSL, ["libc.musl-x86_64.so.1"]), "musllinux_1_2_x86_64", "needs musl"),
            (linux_binary(GLIBC, ["libssl.so.3", *libc]), "linux_x86_64", "needs libssl.so.3"),
            (linux_binary(GLIBC, libc, ["GLIBC_PRIVATE"]), "linux_x86_64", "needs GLIBC_PRIVATE"),
            (linux_binary("/nix/store/ld.so", libc), "linux_x86_64", "needs /nix/store/ld.so"),
        ]:
            arch, warnings = self.check(content)
            self.assertEqual(arch.wheel, tag)
            self.assertRegex(warnings, rf"(?s)^WARNING: .*{named}")
        arm = linux_binary("/lib/ld-linux-aarch64.so.1", libc, ["GLIBC_2.28"], machine=183)
        self.assertEqual(self.check(arm, ARM)[0].wheel, "manylinux_2_28_aarch64")

    def test_a_binary_for_another_platform_is_rejected(self):
        static, mac = linux_binary(), test_macho.binary()
        build_version = struct.pack("<4I", 0x32, 24, 1, 11 << 16)
        for content, target, reason in [
            (static, ARM, "not a Linux binary for arm64"),
            (static[:4] + b"\x01" + static[5:], LINUX, "another platform"),
            (static[:7] + b"\x09" + static[8:], LINUX, "another platform"),
            (GLIBC_2_34[:DYNAMIC], LINUX, "truncated"),
            (static[:100], LINUX, "truncated"),
            (mac[:200], MACOS, "cut short"),
            (static, "x86_64-pc-windows-gnu", "not a Windows binary"),
            (mac, "x86_64-apple-darwin", "not a macOS binary for amd64"),
            (test_macho.binary(oldest=13), MACOS, "needs macOS 13.0"),
            (mac.replace(build_version, struct.pack("<4I", 0x24, 24, 12 << 16, 0)), MACOS, "needs macOS 12.0"),
            (mac.replace(build_version, struct.pack("<4I", 0x32, 24, 2, 11 << 16)), MACOS, "another of Apple's"),
        ]:
            with self.assertRaisesRegex(SystemExit, reason):
                self.check(content, target)

    def test_a_library_that_macos_does_not_have_gives_a_warning(self):
        self.assertEqual(self.check(test_macho.binary(), MACOS)[1], "")
        self.assertIn("needs /opt/libssl.dylib", self.check(test_macho.binary("/opt/libssl.dylib"), MACOS)[1])

    @unittest.skipUnless(shutil.which("readelf"), "readelf is missing")
    def test_a_real_binary_is_read_as_readelf_reads_it(self):
        program = elf.read(Path("/bin/sh").read_bytes())
        shown = subprocess.check_output(["readelf", "-W", "--dynamic", "--version-info", "/bin/sh"], text=True)
        versions = [line.split()[2] for line in shown.splitlines() if " Name: " in line and "Flags: " in line]
        self.assertEqual(list(program.symbol_versions), versions)
        self.assertEqual(len(program.libraries), shown.count("(NEEDED)"))

    @unittest.skipUnless(shutil.which("dpkg-deb"), "dpkg-deb is missing")
    def test_the_debian_package_depends_on_the_libraries(self):
        [package] = PACKAGES["debian"](self.sources("debian"), self.binary, self.check(GLIBC_2_34)[0])
        depends = subprocess.check_output(["dpkg-deb", "--field", package, "Depends"], text=True)
        self.assertEqual(depends, "libc6 (>= 2.34), libgcc-s1, init-system-helpers, passwd\n")

    @unittest.skipUnless(shutil.which("npm"), "npm is missing")
    def test_the_npm_packages_name_the_c_library(self):
        manifests = []
        for package in PACKAGES["node"](self.sources("node"), self.binary, self.check(GLIBC_2_34)[0]):
            with tarfile.open(package) as tar:
                manifests.append(json.load(tar.extractfile("package/package.json")))
        self.assertEqual([manifest["libc"] for manifest in manifests], [["glibc"]] * 2)
