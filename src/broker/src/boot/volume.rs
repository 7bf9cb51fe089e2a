//! The data directory of a node without a properties file: in the temporary directory, or in the image's volume. The
//! image's scripts follow the same rule (`storage.sh`).

use ottla_os::file::{is_lasting_mount, is_writable};
use std::path::{Path, PathBuf};

/// Returns the default of `log.dirs`. The image's `volume` is not used if the usual directory has data or is a mount,
/// if another temporary directory was chosen, or if the volume is not writable.
pub fn default_log_dir(volume: Option<&str>) -> PathBuf {
    let usual = temporary_log_dir();
    let is_wanted = |volume: &str| {
        let has_data = Path::new(volume).join("meta.properties").exists();
        usual.exists() || usual.parent() != Some(Path::new("/tmp")) || (is_lasting_mount("/tmp") && !has_data)
    };
    let volume = volume.filter(|volume| !is_wanted(volume) && is_writable(Path::new(volume)));
    volume.map_or(usual, PathBuf::from)
}

pub(super) fn temporary_log_dir() -> PathBuf {
    std::env::temp_dir().join("ottla-logs")
}
