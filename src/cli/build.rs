//! Determines the commit that `ottla --version` prints, and records the optimisation level.
//!
//! It also makes the linker pack relocations if the C library supports that (glibc 2.36 or later). A position-independent
//! program reads all relocations at startup, and unpacked they take over 1 MB. On Windows, it sets the size of the
//! main thread's stack.

use std::env;
use std::path::Path;
use std::process::Command;

const COMMIT_DIGITS: usize = 12;
/// The usual size on Linux and macOS. The linkers for Windows default to 1 or 2 MiB.
const STACK_BYTES: usize = 8 << 20;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rustc-env=OTTLA_BUILT_FROM={}", commit().unwrap_or_else(|| "unknown".to_owned()));
    println!("cargo:rustc-env=OTTLA_OPT_LEVEL={}", env::var("OPT_LEVEL").unwrap_or_default());
    let target = env::var("TARGET").unwrap_or_default();
    if target.contains("-windows-") {
        let option = if target.ends_with("-msvc") { "/STACK:" } else { "-Wl,--stack," };
        println!("cargo:rustc-link-arg-bins={option}{STACK_BYTES}");
        return;
    }
    // When cross-compiling, the target's C library may differ from this machine's.
    if env::var("HOST") == env::var("TARGET") && glibc().is_some_and(|version| version >= (2, 36)) {
        println!("cargo:rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

fn glibc() -> Option<(u32, u32)> {
    let text = output_of("getconf", &["GNU_LIBC_VERSION"])?;
    let (major, minor) = text.strip_prefix("glibc ")?.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

/// Takes the commit from `$OTTLA_COMMIT`, from git, or from the file that `git archive` fills in, in that order.
fn commit() -> Option<String> {
    println!("cargo:rerun-if-env-changed=OTTLA_COMMIT");
    println!("cargo:rerun-if-changed=commit.txt");
    let shortened = |id: String| {
        let is_id = id.len() >= 7 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_id.then(|| id.chars().take(COMMIT_DIGITS).collect())
    };
    let archived = || std::fs::read_to_string("commit.txt").ok().map(|id| id.trim().to_owned());
    let named = env::var("OTTLA_COMMIT").ok().and_then(shortened);
    named.or_else(|| checked_out().and_then(shortened)).or_else(|| archived().and_then(shortened))
}

fn checked_out() -> Option<String> {
    let git = |arguments: &[&str]| output_of("git", &[&["rev-parse"], arguments].concat());
    // If the sources were unpacked inside another repository, its commit does not describe them.
    git(&["--show-prefix"]).filter(|prefix| prefix == "src/cli/")?;
    for name in ["HEAD", "logs/HEAD", &git(&["--symbolic-full-name", "HEAD"])?] {
        // For a file that does not exist, cargo would run this at every build.
        if let Some(path) = git(&["--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    git(&["HEAD"])
}

fn output_of(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
