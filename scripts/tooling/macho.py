"""Checks a macOS binary for defects that would prevent it from starting.

LIEF does not parse code signatures. Their layout is that of xnu's osfmk/kern/cs_blobs.h.
"""

import hashlib
import struct
from pathlib import Path
from typing import Any

from .executables import FormatError as FormatError
from .executables import lief

MACOS_MIN = "11.0"
CORE_FOUNDATION = "/System/Library/Frameworks/CoreFoundation.framework/Versions/A/CoreFoundation"
# Every Mac has these.
LIBRARIES = {"/usr/lib/libSystem.B.dylib", "/usr/lib/libiconv.2.dylib", CORE_FOUNDATION}
MAGIC = b"\xcf\xfa\xed\xfe"
CPU_TYPE_ARM64 = 0x0100000C
HEADER_BYTES = 32


def is_one(path: Path) -> bool:
    """Whether the file is a 64-bit Mach-O binary."""
    with path.open("rb") as file:
        return file.read(4) == MAGIC


def read(binary: bytes) -> Any:
    """Returns LIEF's `MachO.Binary`."""
    if len(binary) >= HEADER_BYTES and not binary.startswith(MAGIC):
        raise FormatError("it has the header of another platform")
    # Unlike an iterator, `at` keeps the container alive, which owns the memory of the program.
    container = lief().MachO.parse(binary)
    program = container and container.at(0)
    if not program or len(program.commands) != program.header.nb_cmds:
        raise FormatError("its header is cut short")
    return program


def faults(binary: bytes) -> list[str]:
    program = read(binary)
    foreign = [library.name for library in program.libraries if library.name not in LIBRARIES]
    found = [f"it loads {name}; allowed are {', '.join(sorted(LIBRARIES))}" for name in foreign]
    build, symbols, signature = program.build_version, program.symbol_command, program.code_signature
    oldest = build and f"{build.minos[0]}.{build.minos[1]}"
    if oldest != MACOS_MIN:
        found.append(f"it is for macOS {oldest} and later, not {MACOS_MIN}")
    # The objcopy of Rust 1.97 and older may misalign the strings, which macOS rejects in binaries built with SDK 27 or
    # later.
    if build and build.sdk[0] >= 27 and symbols and symbols.strings_offset % 8:
        found.append("its table of strings is not aligned to 8 bytes: update Rust")
    if not signature and program.header.cpu_type.value == CPU_TYPE_ARM64:
        found.append("it has no signature, and macOS on arm64 runs no program without one")
    if signature and not is_signed(binary, signature.data_offset):
        found.append("its signature does not match its bytes")
    return found


def is_signed(binary: bytes, signature: int) -> bool:
    """Whether the code directory, which is the signature's first part, has the SHA-256 of each page before it."""
    directory = signature + struct.unpack_from(">I", binary, signature + 16)[0]
    hashes, _, _, count, end, size, _, _, page_bits = struct.unpack_from(">5I4B", binary, directory + 16)
    page = 1 << page_bits
    pages = (binary[start : min(start + page, end)] for start in range(0, end, page))
    listed = binary[directory + hashes :][: count * size]
    return bool(end == signature and listed == b"".join(hashlib.sha256(one).digest() for one in pages))
