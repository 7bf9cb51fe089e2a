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

pub fn dir(id: &str) -> PathBuf {
    std::env::temp_dir().join(format!("ottla-{id}"))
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
    fn an_id_names_no_directory_whose_data_are_kept() {
        for id in ["logs", "cluster", "", "../../home", "logs/////", "cluster/node-1"] {
            assert!(parse_id(id).is_err(), "{id}");
        }
        assert!(parse_id(&random_id()).is_ok());
    }
}
