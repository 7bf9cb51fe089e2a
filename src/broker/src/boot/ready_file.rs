//! The ready file (`--ready-file`), which exists while the node serves and says where clients connect first.

use super::error::{StartError, failed};
use std::path::Path;

/// Writes `bootstrap` to `path`. The file is written under another name and renamed, so that nobody reads half of it.
pub fn write_ready_file(path: &Path, bootstrap: &str) -> Result<(), StartError> {
    let mut temporary = path.as_os_str().to_owned();
    // The suffix is appended: the ready files of several nodes may differ only in their extensions.
    temporary.push(".tmp");
    let written = std::fs::write(&temporary, format!("{bootstrap}\n"))
        .and_then(|()| ottla_os::file::rename(Path::new(&temporary), path));
    written.map_err(|e| failed(format!("the ready file {} cannot be written: {e}", path.display())))
}

/// Removes a ready file left by a killed process, which would wrongly indicate that this node is ready.
pub(super) fn remove_stale(path: &Path) -> Result<(), StartError> {
    match ottla_os::file::remove(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(failed(format!("the ready file {} cannot be removed: {error}", path.display())))
        }
        _ => Ok(()),
    }
}
