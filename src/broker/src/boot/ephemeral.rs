//! The temporary directory of an ephemeral node or cluster, which is removed at shutdown.

use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_disk::DiskStorage;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Shorter ids could name `ottla-logs` or `ottla-cluster`, whose data may still wait to be moved to the state directory.
const ID_LENGTHS: RangeInclusive<usize> = 8..=32;
const REMOVE_ATTEMPTS: usize = 50;
const REMOVE_BACKOFF: Duration = Duration::from_millis(20);
const REMOVING_THREADS_MAX: usize = 16;
const DIRS_PER_THREAD_MIN: usize = 4;

pub fn dir(id: &str) -> PathBuf {
    std::env::temp_dir().join(format!("ottla-{id}"))
}

/// Like [`remove`], but removes several partitions at once. A file system that discards freed blocks can make each
/// directory wait for the disk. Precondition: the node has claimed `dir`, so no other user can replace it with a link.
pub(super) fn remove_claimed(dir: &Path) {
    let entries = std::fs::read_dir(dir).ok().filter(|_| !dir.is_symlink()).into_iter().flatten().flatten();
    let dirs = Vec::from_iter(entries.filter(|it| it.file_type().is_ok_and(|it| it.is_dir())).map(|it| it.path()));
    let shares = dirs.chunks(dirs.len().div_ceil(REMOVING_THREADS_MAX).max(DIRS_PER_THREAD_MIN));
    std::thread::scope(|scope| {
        for share in shares {
            let removing = move || share.iter().for_each(|dir| _ = std::fs::remove_dir_all(dir));
            _ = std::thread::Builder::new().name("remover".into()).spawn_scoped(scope, removing);
        }
    });
    // This also removes whatever the threads have left.
    remove(dir);
}

/// Removes the directory if it can. It retries for about a second, because a starting node may still be adding files,
/// and on Windows a virus scanner may hold one.
pub fn remove(dir: &Path) {
    for _ in 0..REMOVE_ATTEMPTS {
        if std::fs::remove_dir_all(dir).is_ok() || !dir.is_dir() {
            return;
        }
        DiskStorage::close_within(dir);
        std::thread::sleep(REMOVE_BACKOFF);
    }
}

pub fn random_id() -> String {
    uuid_to_text(random_uuid(&mut Rng::from_entropy()))
}

/// Validates an id that the caller has chosen so that it can find the directory again.
pub fn parse_id(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_plain && ID_LENGTHS.contains(&text.len()) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "it must have {} to {} characters, and only letters, digits, - and _",
        ID_LENGTHS.start(),
        ID_LENGTHS.end()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claimed_directory_is_removed_without_following_links() {
        let root = tempfile::tempdir().unwrap();
        let [claimed, other, link] = ["claimed", "other", "link"].map(|name| root.path().join(name));
        (0..20).for_each(|index| std::fs::create_dir_all(claimed.join(format!("t-{index}/inner"))).unwrap());
        std::fs::create_dir_all(other.join("kept")).unwrap();
        // Windows may not permit links.
        _ = ottla_os::file::symlink(&other, &link).and(ottla_os::file::symlink(&other, &claimed.join("link")));
        remove_claimed(&link);
        remove_claimed(&claimed);
        assert!(!claimed.exists() && other.join("kept").exists());
    }

    #[test]
    fn an_id_names_no_directory_whose_data_are_kept() {
        for id in ["logs", "cluster", "", "../../home", "logs/////", "cluster/node-1"] {
            assert!(parse_id(id).is_err(), "{id}");
        }
        assert!(parse_id(&random_id()).is_ok());
    }
}
