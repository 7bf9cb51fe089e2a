"""Builds the binary of a release. musl and the linker come with Rust, the C compiler is a pinned Zig.

A binary for macOS needs nothing of Apple's SDK: lists of symbols stand in for its libraries. On a Mac it is built with
Apple's tools. A binary for Windows is compiled and linked by the machine's MinGW-w64.
"""

import os
import platform
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from . import cache, macho

TARGETS = [
    "x86_64-unknown-linux-musl",
    "aarch64-unknown-linux-musl",
    "x86_64-apple-darwin",
    "aarch64-apple-darwin",
    "x86_64-pc-windows-gnu",
]
ON_MACOS = sys.platform == "darwin"
NATIVE = platform.machine().replace("arm64", "aarch64") + ("-apple-darwin" if ON_MACOS else "-unknown-linux-musl")
BUILT = cache.ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
MINGW = "x86_64-w64-mingw32-gcc"
ZIG = "ziglang==0.15.2"
# This release of Zig lists what the C library of macOS 11 exports. Later ones list only a newer library.
ZIG_WITH_MACOS_11 = "ziglang==0.10.1.post1"
# chrono, a dependency of object_store, gets the time zone from this framework. The stub lists only functions that every
# macOS version has, so a call to any other function fails to link.
FRAMEWORK = "System/Library/Frameworks/CoreFoundation.framework/CoreFoundation.tbd"
FRAMEWORK_SYMBOLS = f"""--- !tapi-tbd
tbd-version: 4
targets: [ x86_64-macos, arm64-macos ]
install-name: {macho.CORE_FOUNDATION}
current-version: 150
compatibility-version: 150
exports:
  - targets: [ x86_64-macos, arm64-macos ]
    symbols: [ _CFRelease, _CFStringGetBytes, _CFStringGetCStringPtr, _CFStringGetLength,
               _CFTimeZoneCopySystem, _CFTimeZoneGetName, _CFTimeZoneResetSystem ]
...
"""


def is_for_macos(target: str) -> bool:
    return target.endswith("-apple-darwin")


def is_for_windows(target: str) -> bool:
    return "-windows-" in target


def binary_name(target: str) -> str:
    return "ottla.exe" if is_for_windows(target) else "ottla"


def zig() -> Path:
    return cache.ensure("zig", [ZIG], lambda folder: cache.pip_install(ZIG, folder)) / "ziglang"


def macos_libraries() -> Path:
    """Builds a substitute for Apple's SDK, with which a function that is missing from macOS 11 fails to link."""

    def install(folder: Path) -> None:
        cache.pip_install(ZIG_WITH_MACOS_11, folder / "zig")
        (folder / "usr/lib").mkdir(parents=True)
        # Rust links all four libraries. No iconv function is called, and libc and libm are aliases of libSystem in the
        # real SDK too.
        for name in ("System", "c", "m", "iconv"):
            shutil.copy(folder / "zig/ziglang/lib/libc/darwin/libSystem.11.tbd", folder / f"usr/lib/lib{name}.tbd")
        shutil.rmtree(folder / "zig")
        (folder / FRAMEWORK).parent.mkdir(parents=True)
        (folder / FRAMEWORK).write_text(FRAMEWORK_SYMBOLS)

    return cache.ensure("macos-libraries", [ZIG_WITH_MACOS_11, FRAMEWORK_SYMBOLS], install)


def environment(target: str, more_flags: Sequence[str] = ()) -> dict[str, str]:
    """Returns a build environment that keeps this machine's paths, time and flags out of the binary."""
    sysroot = Path(subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip())
    if not (sysroot / "lib" / "rustlib" / target).is_dir():
        cache.command(["rustup", "target", "add", "--toolchain", sysroot.name, target], tries=3)
    # The sources must be unpacked before their path is known.
    cache.command(["cargo", "fetch", "--locked", "--target", target], tries=3, cwd=cache.ROOT)
    home = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    commit = subprocess.check_output(["rustc", "-vV"], text=True).split("commit-hash:")[1].split()[0]
    places = {BUILT: "target", sysroot / "lib/rustlib/src/rust": f"/rustc/{commit}"}
    places |= dict.fromkeys(sorted(home.glob("registry/src/*")), "crates")
    # Profilers and debuggers need unwind tables, and symbol names that include type parameters (v0 mangling).
    flags = ["-Cforce-unwind-tables=yes", "-Csymbol-mangling-version=v0"]
    env = {name: value for name, value in os.environ.items() if not name.startswith(("CARGO_PROFILE_", "CFLAGS"))}
    env["SOURCE_DATE_EPOCH"] = "0"
    of_c = f"CFLAGS_{target.replace('-', '_')}"
    if is_for_windows(target):
        flags.append("-Clink-arg=-Wl,--no-insert-timestamp")
    elif not is_for_macos(target):
        # Include the build id, which tools use to find the symbol file.
        flags = ["-Clinker=rust-lld", *flags, "-Clink-arg=--build-id=sha1"]
        # With full RELRO, rustc calls functions through a table, whose 50,000 entries are relocated at every startup.
        # "partial" makes the calls direct, and -znow gives the linker the same options as "full" does.
        flags += ["-Crelro-level=partial", "-Clink-arg=-znow", "-Clink-arg=-zpack-relative-relocs"]
        env |= zig_as_compiler(target, target.replace("-unknown", ""))
    else:
        # Without -S the linker lists the paths of the object files, and the binary's id depends on them.
        flags.append("-Clink-arg=-Wl,-S" if ON_MACOS else "-Clink-arg=-S")
        flags.append("-Clink-arg=-Wl,-dead_strip_dylibs" if ON_MACOS else "-Clink-arg=-dead_strip_dylibs")
        env["MACOSX_DEPLOYMENT_TARGET"] = macho.MACOS_MIN
        if not ON_MACOS:
            flags.append("-Clinker=rust-lld")
            env |= zig_as_compiler(target, f"{target.partition('-')[0]}-macos.{macho.MACOS_MIN}-none")
            env["SDKROOT"] = str(macos_libraries())
    flags += [f"--remap-path-prefix={place}={name}" for place, name in places.items()]
    # AWS-LC's errors name their source files. CFLAGS is split at spaces, so a path with a space cannot be remapped.
    maps = [f"-ffile-prefix-map={place}={name}" for place, name in places.items() if " " not in str(place)]
    env[of_c] = " ".join([env.get(of_c, ""), *maps])
    return {**env, "CARGO_ENCODED_RUSTFLAGS": "\x1f".join([*flags, *more_flags])}


def zig_as_compiler(target: str, name_in_zig: str) -> dict[str, str]:
    suffix = target.replace("-", "_")
    return {
        "PATH": f"{zig()}{os.pathsep}{os.environ['PATH']}",
        "ZIG_GLOBAL_CACHE_DIR": str(BUILT / "zig"),
        # Zig does not recognize the target name that the cc crate would pass.
        "CRATE_CC_NO_DEFAULTS": "1",
        f"CC_{suffix}": f"zig cc -target {name_in_zig}",
        f"AR_{suffix}": "zig ar",
        f"CFLAGS_{suffix}": "-O3 -g0 -DNDEBUG -fPIC -ffunction-sections -fdata-sections -Wno-date-time",
    }


def build(target: str, more_flags: Sequence[str] = (), directory: Path = BUILT) -> Path:
    """Builds the binary for `target` in `directory`, and returns the path of the unstripped file."""
    if is_for_windows(target) and not shutil.which(MINGW):
        sys.exit(f"the build for Windows needs {MINGW}: on Debian or Ubuntu, install gcc-mingw-w64-x86-64-win32")
    command = ["cargo", "build", "--profile", "dist", "--locked", "--target", target, "-p", "ottla", "--bin", "ottla"]
    command += ["--target-dir", str(directory)]
    if subprocess.run(command, cwd=cache.ROOT, env=environment(target, more_flags), check=False).returncode:
        raise SystemExit(1)
    return directory / target / "dist" / binary_name(target)


def split_symbols(linked: Path, binary: Path) -> Path:
    """Writes `linked` without symbols to `binary`. Returns the symbol file, which is written next to it."""
    # Rust's objcopy supports every architecture, but it needs the library path to find Rust's LLVM.
    libraries = Path(subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip()) / "lib"
    objcopy = next(libraries.glob("rustlib/*/bin/rust-objcopy"))
    env = {**os.environ, "LD_LIBRARY_PATH": str(libraries), "DYLD_FALLBACK_LIBRARY_PATH": str(libraries)}
    symbols = binary.with_suffix(".debug")
    if macho.is_one(linked) or linked.suffix == ".exe":
        # For Mach-O and PE, the symbol file is the unstripped program. objcopy signs a Mach-O file if its input was.
        shutil.copy(linked, symbols)
        cache.command([objcopy, "--strip-all", linked, binary], env=env)
        return symbols
    cache.command([objcopy, "--only-keep-debug", linked, symbols], env=env)
    cache.command([objcopy, "--strip-all", f"--add-gnu-debuglink={symbols}", linked, binary], env=env)
    return symbols
