//! The system's files of CA certificates.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The bundle that comes with macOS. openssl-probe knows those of Linux.
const BUNDLE_OF_MACOS: &str = "/etc/ssl/cert.pem";

/// Returns a bundle, and directories with more files.
pub fn pem_locations() -> (Option<PathBuf>, Vec<PathBuf>) {
    let found = openssl_probe::probe();
    (found.cert_file.or_else(|| Path::new(BUNDLE_OF_MACOS).canonicalize().ok()), found.cert_dir)
}

pub fn stored_certificates() -> io::Result<Vec<Vec<u8>>> {
    Ok(Vec::new())
}

/// Returns a value that a file shares with the links to it.
pub fn identity(path: &Path) -> io::Result<(u64, u64)> {
    path.metadata().map(|file| (file.dev(), file.ino()))
}
