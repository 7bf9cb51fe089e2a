"""Runs the checks of scripts/public-api on two small crates. It needs Rust, so it belongs to the suite `public-api`."""

import io
import runpy
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from types import SimpleNamespace

SCRIPTS = Path(__file__).resolve().parents[2] / "scripts"
sys.path.insert(0, str(SCRIPTS))
script = SimpleNamespace(**runpy.run_path(str(SCRIPTS / "public-api")))

SOURCES = {
    "inner": """
        pub mod log { #[derive(Clone)] pub struct Log { pub end: i64 } impl Log { pub fn read(&self, at: i64) {} } }
        pub mod net { pub fn bind() {} #[doc(hidden)] pub fn internal() {} }
        #[doc(hidden)] #[deprecated] pub fn wrapper() {}
    """,
    "outer": "pub use ottla_inner::log; pub use ottla_inner::net::*;",
}
REMOVED, CHANGED, ADDED = "no path is removed", "no signature changes", "no internal item is added"
SEMVER = "cargo-semver-checks ottla_inner"
# Each case replaces a text in the sources, and lists the checks that must fail.
CASES = [
    ("pub fn bind() {}", "", [REMOVED, SEMVER]),
    ("pub use ottla_inner::log;", "", [REMOVED]),
    ("pub use ottla_inner::net::*;", "", [REMOVED]),
    ("at: i64", "at: u64", [CHANGED]),
    ("end: i64", "end: u64", [CHANGED]),
    ("#[derive(Clone)]", "", [SEMVER]),
    ("impl Log {", "impl Log { pub fn new() {}", [ADDED]),
    ("impl Log {", "impl Log { pub(crate) fn a() {} #[doc(hidden)] pub fn b() {} #[deprecated] pub fn c() {}", []),
    ("fn internal()", "fn renamed()", []),
    ("at: i64", "offset: i64", []),
    ("pub fn bind()", "#[doc(hidden)] pub fn bind()", []),
    ("pub mod log", "#[doc(hidden)] pub mod log", []),
    ("pub fn read(&self, at: i64)", "#[doc(hidden)] pub fn read(&self, at: u64)", [CHANGED]),
    ("#[derive(Clone)]", "#[doc(hidden)]", [SEMVER]),
    ("fn wrapper()", "fn renamed()", [REMOVED, SEMVER]),
]


def document(folder, old="", new=""):
    for name, source in SOURCES.items():
        crate = folder / "src" / name
        (crate / "src").mkdir(parents=True)
        (crate / "src" / "lib.rs").write_text("#![allow(unused)]\n" + source.replace(old, new))
        dependency = 'dependencies.ottla-inner.path = "../inner"' if name == "outer" else ""
        # A version of its own keeps cargo from reusing another case's build.
        package = f'name = "ottla-{name}", version = "0.1.{folder.name}", edition = "2024"'
        (crate / "Cargo.toml").write_text(f"package = {{ {package} }}\n{dependency}\n")
    (folder / "Cargo.toml").write_text('workspace = { members = ["src/*"], resolver = "3" }\n[profile.dev]\n')
    subprocess.run(["cargo", "generate-lockfile", "--quiet", "--offline"], cwd=folder, check=True)
    return {crate: Path(shutil.move(file, folder)) for crate, file in script.document(folder).items()}


report = script.summary.Report("public-api-cases")
with tempfile.TemporaryDirectory() as temporary:
    root = Path(temporary).resolve()
    released = document(root / "0")
    for number, (old, new, expected) in enumerate(CASES, 1):
        current = document(root / str(number), old, new)
        checks = script.summary.Report("checks", io.StringIO())
        script.check_paths(checks, released, current)
        script.check_semver(checks, {"ottla_inner": released["ottla_inner"]}, current)
        report.check(f"{old!r} becomes {new!r}", checks.failed == expected, checks.out.getvalue() or "nothing failed")
sys.exit(report.close())
