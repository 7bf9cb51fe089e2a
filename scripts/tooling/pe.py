"""Checks a Windows binary for defects that would prevent it from starting, or weaken its protection.

The layouts are those of Microsoft's "PE Format" specification, for 64-bit images (PE32+).
"""

import itertools
import struct
from collections.abc import Iterator
from typing import NamedTuple

# Windows 10 1809 and Server 2019 have all of these. MinGW's DLLs and the Visual C++ runtime are not part of Windows.
LIBRARIES = {
    "advapi32.dll",
    "api-ms-win-core-handle-l1-1-0.dll",
    "api-ms-win-core-synch-l1-2-0.dll",
    "bcrypt.dll",
    "bcryptprimitives.dll",
    "combase.dll",
    "crypt32.dll",
    "iphlpapi.dll",
    "kernel32.dll",
    "msvcrt.dll",
    "ntdll.dll",
    "ole32.dll",
    "oleaut32.dll",
    "psapi.dll",
    "rpcrt4.dll",
    "shell32.dll",
    "user32.dll",
    "userenv.dll",
    "winmm.dll",
    "ws2_32.dll",
}
MACHINE_AMD64, PE32_PLUS, SUBSYSTEM_CONSOLE = 0x8664, 0x20B, 3
FILE_EXECUTABLE, FILE_DLL = 0x2, 0x2000
PROTECTIONS = {"64-bit ASLR (HIGH_ENTROPY_VA)": 0x20, "ASLR (DYNAMIC_BASE)": 0x40, "DEP (NX_COMPAT)": 0x100}
DIRECTORY_IMPORTS, DIRECTORY_RELOCATIONS = 1, 5
FILE_HEADER = struct.Struct("<4sHH12xHH")


class Headers(NamedTuple):
    machine: int
    optional_header_offset: int
    section_offsets: range


def headers(binary: bytes) -> Headers | None:
    """Returns None unless the bytes begin a 64-bit Windows program."""
    try:
        magic, start = struct.unpack_from("<2s58xI", binary)
        signature, machine, sections, optional_bytes, flags = FILE_HEADER.unpack_from(binary, start)
        optional = start + FILE_HEADER.size
        [kind] = struct.unpack_from("<H", binary, optional)
    except struct.error:
        return None
    if (magic, signature, kind) != (b"MZ", b"PE\0\0", PE32_PLUS) or flags & FILE_DLL or not flags & FILE_EXECUTABLE:
        return None
    table = optional + optional_bytes
    return Headers(machine, optional, range(table, table + 40 * sections, 40))


def faults(binary: bytes) -> list[str]:
    head = headers(binary)
    if not head or head.machine != MACHINE_AMD64:
        return ["it is not a Windows program for x86-64"]
    try:
        subsystem, protections = struct.unpack_from("<HH", binary, head.optional_header_offset + 68)
        foreign = sorted(set(imports(binary, head)) - LIBRARIES)
        relocations = directory(binary, head, DIRECTORY_RELOCATIONS)
    except (struct.error, ValueError):
        return ["it is truncated or corrupt"]
    found = [f"it loads {name}, which is not among the system's DLLs in scripts/tooling/pe.py" for name in foreign]
    found += [f"it does not enable {name}" for name, bit in PROTECTIONS.items() if not protections & bit]
    if not relocations:
        found.append("it has no relocations, which ASLR needs")
    if subsystem != SUBSYSTEM_CONSOLE:
        found.append(f"its subsystem is {subsystem}, not the console ({SUBSYSTEM_CONSOLE})")
    return found


def imports(binary: bytes, head: Headers) -> Iterator[str]:
    """Yields the lowercase names of the DLLs that Windows loads with the program."""
    for entry in itertools.count(file_offset(binary, head, directory(binary, head, DIRECTORY_IMPORTS)), 20):
        [name] = struct.unpack_from("<12xI", binary, entry)
        if not name:
            return
        start = file_offset(binary, head, name)
        yield binary[start : binary.index(b"\0", start)].decode().lower()


def directory(binary: bytes, head: Headers, index: int) -> int:
    """Returns the relative virtual address of a data directory, or 0 if the program has none."""
    return int(struct.unpack_from("<I", binary, head.optional_header_offset + 112 + 8 * index)[0])


def file_offset(binary: bytes, head: Headers, address: int) -> int:
    for section in head.section_offsets:
        first, size, offset = struct.unpack_from("<12x3I", binary, section)
        if first <= address < first + size:
            return int(offset + address - first)
    raise ValueError(f"no section contains the address {address:#x}")
