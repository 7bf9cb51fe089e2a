"""Reads what a Linux binary needs from the system that runs it, and derives the labels of its packages from that."""

import re
from dataclasses import dataclass

from .executables import FormatError as FormatError
from .executables import lief

MAGIC_64_BIT_LITTLE_ENDIAN = b"\x7fELF\x02\x01"
OS_ABIS_OF_LINUX = (0, 3)
LOADERS = {
    "/lib64/ld-linux-x86-64.so.2": "glibc",
    "/lib/ld-linux-aarch64.so.1": "glibc",
    "/lib/ld-musl-x86_64.so.1": "musl",
    "/lib/ld-musl-aarch64.so.1": "musl",
}
# The libraries that a manylinux (PEP 600) or musllinux (PEP 656) wheel may expect, of those that Rust links.
SYSTEM_LIBRARIES = {
    "glibc": re.compile(r"lib[cm]\.so\.6|libdl\.so\.2|lib(gcc_s|rt|util)\.so\.1|libpthread\.so\.0|ld-linux-.*"),
    "musl": re.compile(r"libc\.so|libc\.musl-.*"),
}
# The oldest glibc that Rust supports, which is also that of manylinux2014.
GLIBC_MINOR_MIN = 17
# These symbol versions are not named after the release of glibc that introduced them.
GLIBC_MINOR_OF = {"GLIBC_ABI_DT_RELR": 36}


@dataclass(frozen=True)
class Program:
    machine: int
    interpreter: str | None = None
    libraries: tuple[str, ...] = ()
    symbol_versions: tuple[str, ...] = ()

    @property
    def is_static(self) -> bool:
        return not self.interpreter and not self.libraries

    @property
    def libc(self) -> str | None:
        """The C library as npm names it, if the binary uses one through its standard loader."""
        return LOADERS.get(self.interpreter or "")

    @property
    def glibc_minor(self) -> int:
        """N of the oldest glibc 2.N that has all the symbols."""
        return max([GLIBC_MINOR_MIN, *filter(None, map(glibc_minor_of, self.symbol_versions))])

    def undeclared_needs(self) -> list[str]:
        """Returns what a dynamic binary needs that no platform tag can express."""
        if not self.libc:
            return list(filter(None, [self.interpreter, *self.libraries]))
        libraries = [name for name in self.libraries if not SYSTEM_LIBRARIES[self.libc].fullmatch(name)]
        unknown = [name for name in self.symbol_versions if name.startswith("GLIBC_") and not glibc_minor_of(name)]
        return libraries + unknown

    def wheel_tag(self, processor: str) -> str:
        """Returns the tag of a dynamic binary. PyPI rejects the plain `linux` tag, which promises nothing."""
        if self.undeclared_needs():
            return f"linux_{processor}"
        # A binary does not record the version of musl, so it gets the tag of the current series.
        return f"musllinux_1_2_{processor}" if self.libc == "musl" else f"manylinux_2_{self.glibc_minor}_{processor}"

    def debian_dependencies(self) -> list[str]:
        packages = {"glibc": [f"libc6 (>= 2.{self.glibc_minor})"], "musl": ["musl"]}.get(self.libc or "", [])
        return packages + (["libgcc-s1"] if "libgcc_s.so.1" in self.libraries else [])


def glibc_minor_of(symbol_version: str) -> int | None:
    numbered = re.fullmatch(r"GLIBC_2\.(\d+)(\.\d+)?", symbol_version)
    return int(numbered[1]) if numbered else GLIBC_MINOR_OF.get(symbol_version)


def read(binary: bytes) -> Program:
    parsed = binary.startswith(MAGIC_64_BIT_LITTLE_ENDIAN) and lief().ELF.parse(binary)
    if not parsed or parsed.header.identity[7] not in OS_ABIS_OF_LINUX:
        raise FormatError("it has the header of another platform")
    ends = [parsed.header.section_header_offset, *(it.file_offset + it.physical_size for it in parsed.segments)]
    if len(parsed.segments) != parsed.header.numberof_segments or max(ends) > len(binary):
        raise FormatError("it is truncated or corrupt")
    versions = (it.name for library in parsed.symbols_version_requirement for it in library.get_auxiliary_symbols())
    machine = parsed.header.machine_type.value
    return Program(machine, parsed.interpreter or None, tuple(parsed.libraries), tuple(versions))
