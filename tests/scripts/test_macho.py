"""Tests the checks that scripts/release runs on a macOS binary."""

import hashlib
import struct
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "scripts"))
from tooling import macho

CODE_BYTES = 5000
LC_SYMTAB, LC_LOAD_DYLIB, LC_CODE_SIGNATURE, LC_BUILD_VERSION = 0x2, 0xC, 0x1D, 0x32


def binary(library="/usr/lib/libSystem.B.dylib", oldest=11, sdk=11, strings=4096, signed=True):
    commands = [
        struct.pack("<6I128s", LC_LOAD_DYLIB, 152, 24, 0, 0, 0, library.encode()),
        struct.pack("<6I", LC_BUILD_VERSION, 24, 1, oldest << 16, sdk << 16, 0),
        struct.pack("<6I", LC_SYMTAB, 24, 0, 0, strings, 0),
    ] + [struct.pack("<4I", LC_CODE_SIGNATURE, 16, CODE_BYTES, 0)] * signed
    header = macho.MAGIC + struct.pack("<7I", macho.CPU_TYPE_ARM64, 0, 2, len(commands), 0, 0, 0)
    code = (header + b"".join(commands)).ljust(CODE_BYTES, b"\0")
    directory = struct.pack(">9I4B", 0xFADE0C02, 0, 0, 0, 40, 0, 0, 2, CODE_BYTES, 32, 2, 0, 12)
    hashes = hashlib.sha256(code[:4096]).digest() + hashlib.sha256(code[4096:]).digest()
    return code + struct.pack(">5I", 0xFADE0CC0, 0, 1, 0, 20) + directory + hashes


class Faults(unittest.TestCase):
    def test_a_good_binary_has_none(self):
        for good in (binary(), binary(sdk=27), binary(strings=4100)):
            self.assertEqual(macho.faults(good), [])

    def test_each_is_named(self):
        changed = bytearray(binary())
        changed[CODE_BYTES - 1] = 1
        for bad, words in (
            (binary(library="/System/Library/Frameworks/Security.framework/Security"), "it loads /System/Library"),
            (binary(oldest=15), "15.0"),
            (binary(sdk=27, strings=4100), "not aligned"),
            (binary(signed=False), "no signature"),
            (bytes(changed), "does not match"),
        ):
            (fault,) = macho.faults(bad)
            self.assertIn(words, fault)
