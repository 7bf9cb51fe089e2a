//! Where this machine keeps the certificates of the authorities that it trusts. They are files on macOS too: its
//! keychain is not read, because only Apple's frameworks can, and a build without Apple's SDK cannot link those.

use crate::system::authorities as system;
use std::collections::HashSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::{env, fs, io};

/// Returns the files named by `SSL_CERT_FILE` and `SSL_CERT_DIR`, or the system's if neither is set. Unreadable paths
/// are included, so that the caller gets the error when it opens them.
pub fn pem_files() -> Vec<PathBuf> {
    let (file, dirs) = named_by_variables().unwrap_or_else(system::pem_locations);
    files_of(file, &dirs)
}

/// Returns the DER certificates in the system's certificate store, which only Windows has. `SSL_CERT_FILE` and
/// `SSL_CERT_DIR` replace the store.
pub fn stored_certificates() -> io::Result<Vec<Vec<u8>>> {
    if named_by_variables().is_some() { Ok(Vec::new()) } else { system::stored_certificates() }
}

fn named_by_variables() -> Option<(Option<PathBuf>, Vec<PathBuf>)> {
    named(env::var_os("SSL_CERT_FILE"), env::var_os("SSL_CERT_DIR"))
}

fn named(file: Option<OsString>, dirs: Option<OsString>) -> Option<(Option<PathBuf>, Vec<PathBuf>)> {
    let dirs: Vec<_> = dirs.iter().flat_map(env::split_paths).filter(|dir| !dir.as_os_str().is_empty()).collect();
    (file.is_some() || !dirs.is_empty()).then(|| (file.map(PathBuf::from), dirs))
}

fn files_of(file: Option<PathBuf>, dirs: &[PathBuf]) -> Vec<PathBuf> {
    let mut files = Vec::from_iter(file);
    for dir in dirs {
        match fs::read_dir(dir) {
            Ok(entries) => files.extend(entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file())),
            Err(_) => files.push(dir.clone()),
        }
    }
    // Remove duplicates, because `openssl rehash` links each file under a second name.
    let mut seen = HashSet::new();
    files.retain(|path| system::identity(path).map_or(true, |file| seen.insert(file)));
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn either_variable_replaces_the_places_of_the_system() {
        assert_eq!(named(None, None), None);
        assert_eq!(named(None, Some("".into())), None);
        assert_eq!(named(Some("a.pem".into()), None), Some((Some("a.pem".into()), vec![])));
        assert_eq!(named(None, env::join_paths(["a", "", "b"]).ok()), Some((None, vec!["a".into(), "b".into()])));
    }

    #[cfg(unix)]
    #[test]
    fn each_file_is_listed_once_and_so_is_a_place_that_is_missing() {
        let dir = tempfile::tempdir().unwrap();
        let [bundle, other, missing] = ["bundle.pem", "other.pem", "missing"].map(|name| dir.path().join(name));
        fs::write(&bundle, "").unwrap();
        fs::write(&other, "").unwrap();
        fs::create_dir(dir.path().join("folder")).unwrap();
        std::os::unix::fs::symlink(&bundle, dir.path().join("0a1b2c3d.0")).unwrap();
        std::os::unix::fs::symlink(&missing, dir.path().join("dangling.0")).unwrap();
        assert_eq!(files_of(Some(bundle.clone()), &[dir.path().into(), missing.clone()]), [bundle, other, missing]);
    }
}
