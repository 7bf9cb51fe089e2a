"""Tests the checks that scripts/release runs on a Windows binary."""

import struct
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))
from tooling import pe

READABLE = 0x4000_0000


def binary(library="ws2_32.dll", machine=0x8664, flags=0x22, subsystem=3, protections=0x160, relocations=0x2000):
    headers = struct.pack("<2s58xI4sHH12xHH", b"MZ", 64, b"PE", machine, 1, 240, flags)
    # The image base, the alignments of sections and of the file, and the sizes of the image and of its headers.
    headers += struct.pack("<H22xQ2I16x2I4x", 0x20B, 0x1_4000_0000, 0x1000, 512, 0x2000, 512)
    headers += struct.pack("<HH36xI", subsystem, protections, 16)
    # The directories of imports, of relocations and of import addresses.
    headers += struct.pack("<8x2I24xI52x2I24x", 0x1000, 60, relocations, 0x1000 + 64, 16)
    headers += struct.pack("<8s4I12xI", b".idata", 512, 0x1000, 512, 512, READABLE)
    # Both DLLs share a lookup table, which imports the ordinal 1.
    table, names = 0x1000 + 64, 0x1000 + 80
    imports = struct.pack("<I8x2II8x2I24x", table, names, table, table, names + 16, table)
    imports += struct.pack("<Q8x16s", 1 << 63 | 1, b"KERNEL32.dll") + library.encode()
    return headers.ljust(512, b"\0") + imports.ljust(512, b"\0")


class Faults(unittest.TestCase):
    def test_a_good_binary_has_none(self):
        self.assertEqual(pe.faults(binary()), [])

    def test_each_is_named(self):
        for bad, words in (
            (binary(library="libwinpthread-1.dll"), "it loads libwinpthread-1.dll"),
            (binary(library="VCRUNTIME140.dll"), "it loads vcruntime140.dll"),
            (binary(machine=0xAA64), "not a Windows program for x86-64"),
            (binary(flags=0x2022), "not a Windows program"),
            (binary(subsystem=2), "not the console"),
            (binary(protections=0x140), "HIGH_ENTROPY_VA"),
            (binary(protections=0x120), "DYNAMIC_BASE"),
            (binary(protections=0x60), "NX_COMPAT"),
            (binary(relocations=0), "no relocations"),
        ):
            (fault,) = pe.faults(bad)
            self.assertIn(words, fault)

    def test_truncated_headers_and_imports_are_rejected(self):
        for length in range(len(binary())):
            self.assertEqual(len(pe.faults(binary()[:length])), 1, length)
