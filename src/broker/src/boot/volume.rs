//! Where the data of a node without a file are: in the temporary directory, or in the volume of the image.
//! The image's scripts follow the same rule (`storage.sh`).

use rustix::fs::{Access, access};
use std::path::{Path, PathBuf};

/// `volume` is the image's. Somebody who has data or a mount at the usual place, or has chosen another temporary
/// directory, keeps it. So does a user who may not write the volume.
pub fn default_log_dir(volume: Option<&str>) -> PathBuf {
    let usual = std::env::temp_dir().join("ottla-logs");
    let is_wanted = |volume: &str| {
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let has_data = Path::new(volume).join("meta.properties").exists();
        usual.exists() || usual.parent() != Some(Path::new("/tmp")) || (keeps_tmp(&mounts) && !has_data)
    };
    let volume = volume.filter(|volume| !is_wanted(volume) && access(*volume, Access::WRITE_OK).is_ok());
    volume.map_or(usual, PathBuf::from)
}

/// Whether /tmp is a mount that outlives the container. With `--read-only`, podman mounts a tmpfs there unasked.
fn keeps_tmp(mounts: &str) -> bool {
    mounts.lines().any(|line| {
        let mut fields = line.split(' ').skip(3);
        let (root, point) = (fields.next(), fields.next());
        point == Some("/tmp") && !(root == Some("/") && line.contains(" - tmpfs "))
    })
}
