"""Builds the static binary of a release: musl and the linker come with Rust, the C compiler is a pinned Zig."""

import os
import platform
import subprocess
from pathlib import Path

from . import cache

TARGETS = ["x86_64-unknown-linux-musl", "aarch64-unknown-linux-musl"]
NATIVE = f"{platform.machine()}-unknown-linux-musl"
BUILT = cache.ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
ZIG = "ziglang==0.15.2"


def zig() -> Path:
    def install(folder: Path) -> None:
        cache.command(["python3", "-m", "pip", "install", "-q", "--only-binary", ":all:", "--target", folder, ZIG], tries=3)

    return cache.ensure("zig", [ZIG], install) / "ziglang"


def environment(target: str) -> dict[str, str]:
    """No path, time or flag of this machine gets into the binary."""
    sysroot = Path(subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip())
    if not (sysroot / "lib" / "rustlib" / target).is_dir():
        cache.command(["rustup", "target", "add", target], tries=3)
    # The sources must be unpacked before their place is known.
    cache.command(["cargo", "fetch", "--locked", "--target", target], tries=3, cwd=cache.ROOT)
    home = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    commit = subprocess.check_output(["rustc", "-vV"], text=True).split("commit-hash:")[1].split()[0]
    places = {BUILT: "target", sysroot / "lib/rustlib/src/rust": f"/rustc/{commit}"}
    places |= dict.fromkeys(sorted(home.glob("registry/src/*")), "crates")
    # For profiles and core files: unwind tables, names with types (v0), and the id by which tools match the file of symbols.
    flags = ["-Clinker=rust-lld", "-Cforce-unwind-tables=yes", "-Csymbol-mangling-version=v0", "-Clink-arg=--build-id=sha1"]
    flags += [f"--remap-path-prefix={place}={name}" for place, name in places.items()]
    suffix = target.replace("-", "_")
    return {
        **{name: value for name, value in os.environ.items() if not name.startswith(("CARGO_PROFILE_", "CFLAGS"))},
        "CARGO_ENCODED_RUSTFLAGS": "\x1f".join(flags),
        "PATH": f"{zig()}{os.pathsep}{os.environ['PATH']}",
        "ZIG_GLOBAL_CACHE_DIR": str(BUILT / "zig"),
        "SOURCE_DATE_EPOCH": "0",
        # Zig does not know the target by the name that the crate cc would tell it.
        "CRATE_CC_NO_DEFAULTS": "1",
        f"CC_{suffix}": f"zig cc -target {target.replace('-unknown', '')}",
        f"AR_{suffix}": "zig ar",
        f"CFLAGS_{suffix}": "-O3 -g0 -DNDEBUG -fPIC -ffunction-sections -fdata-sections -Wno-date-time",
    }


def build(target: str) -> Path:
    """The binary, with its symbols."""
    command = ["cargo", "build", "--profile", "dist", "--locked", "--target", target, "-p", "ottla", "--bin", "ottla"]
    if subprocess.run(command, cwd=cache.ROOT, env=environment(target), check=False).returncode:
        raise SystemExit(1)
    return BUILT / target / "dist" / "ottla"


def split_symbols(linked: Path, binary: Path) -> Path:
    """Writes `linked` without its symbols to `binary`, and the symbols to the file beside it that is returned."""
    # Rust's own objcopy knows every processor. It does not find Rust's LLVM by itself.
    libraries = Path(subprocess.check_output(["rustc", "--print", "sysroot"], text=True).strip()) / "lib"
    objcopy = next(libraries.glob("rustlib/*/bin/rust-objcopy"))
    env = {**os.environ, "LD_LIBRARY_PATH": str(libraries)}
    symbols = binary.with_suffix(".debug")
    cache.command([objcopy, "--only-keep-debug", linked, symbols], env=env)
    cache.command([objcopy, "--strip-all", f"--add-gnu-debuglink={symbols}", linked, binary], env=env)
    return symbols
