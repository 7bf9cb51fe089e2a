"""Checks a Windows binary for defects that would prevent it from starting, or weaken its protection."""

from typing import Any

from .executables import lief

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


def read(binary: bytes, machine: int = MACHINE_AMD64) -> Any:
    """Returns LIEF's `PE.Binary`, or None unless the bytes begin a 64-bit Windows program for this machine."""
    program = lief().PE.parse(binary)
    if not program or (program.header.machine.value, program.optional_header.magic.value) != (machine, PE32_PLUS):
        return None
    return program if program.header.characteristics & (FILE_EXECUTABLE | FILE_DLL) == FILE_EXECUTABLE else None


def foreign_libraries(program: Any) -> list[str]:
    """Returns the lowercase names of the DLLs that the program loads and that Windows lacks."""
    return sorted({library.name.lower() for library in program.imports} - LIBRARIES)


def faults(binary: bytes) -> list[str]:
    if not (program := read(binary)):
        return ["it is not a Windows program for x86-64"]
    is_intact, cause = lief().PE.check_layout(program)
    if not is_intact:
        return [f"it is truncated or corrupt: {cause}"]
    subsystem, protections = program.optional_header.subsystem.value, program.optional_header.dll_characteristics
    foreign = foreign_libraries(program)
    found = [f"it loads {name}, which is not among the system's DLLs in scripts/tooling/pe.py" for name in foreign]
    found += [f"it does not enable {name}" for name, bit in PROTECTIONS.items() if not protections & bit]
    if not program.relocation_dir.rva:
        found.append("it has no relocations, which ASLR needs")
    if subsystem != SUBSYSTEM_CONSOLE:
        found.append(f"its subsystem is {subsystem}, not the console ({SUBSYSTEM_CONSOLE})")
    return found
