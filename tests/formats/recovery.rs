//! What format version 5 stores for the next recovery: checksums in checkpoints, and a manifest's entry about the ISR.
//!
//! A node that ignored them could still serve intact data, so these tests call the code that reads each file.

use super::corrupt::MANIFEST;
use super::{Released, has_format_5, unpack_all};
use crate::harness::client::Client;
use crate::harness::fixture::{data, wait_for};
use ottla_base::clock::Now;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_storage::log::{Log, LogConfig, OpenParams};
use ottla_storage::log_dirs::checkpoints::{self, CheckpointError};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Fills a cluster and stops its third node. Returns the other two once they have stored that they remained in the ISR.
pub(super) fn fill_degraded(binary: &str, homes: &[PathBuf; 3]) -> [Released; 2] {
    let [first, second, third] = Released::start_cluster(binary, homes);
    super::fill_cluster(&mut Client::connect(first.address));
    third.end("-TERM");
    wait_for("the manifests", || homes[..2].iter().all(|home| stored_in_sync_epoch(home).is_some()));
    [first, second]
}

fn stored_in_sync_epoch(home: &Path) -> Option<i32> {
    let manifest = fs::read_to_string(data(home, "replicated-0").join(MANIFEST)).ok()?;
    manifest.split_once("in-sync ")?.1.split(' ').next()?.parse().ok()
}

pub(super) fn disk() -> Arc<DiskStorage> {
    Arc::new(DiskStorage::new(SyncMode::Ephemeral))
}

pub(super) fn open_log(dir: &Path, params: OpenParams) -> Log {
    Log::open(disk(), dir, LogConfig::default(), params, Now::default()).unwrap()
}

/// Flips the last bit of a checkpoint's checksum, and returns the original text.
fn corrupt_checksum(path: &Path) -> String {
    let original = fs::read_to_string(path).unwrap();
    let (start, end) = original.split_at(original.len() - 2);
    assert!([" \n", "\t\n"].contains(&end), "{} has no checksum", path.display());
    fs::write(path, [start, if end == " \n" { "\t\n" } else { " \n" }].concat()).unwrap();
    original
}

#[test]
fn offset_checkpoints_are_verified_and_written_with_the_released_checksum() {
    for dir in unpack_all(has_format_5) {
        let log_dir = &dir.path().join("stopped/data");
        for kind in ["recovery-point", "log-start", "replication", "cleaner"] {
            let name = &format!("{kind}-offset-checkpoint");
            let offsets = checkpoints::read(&*disk(), log_dir, name).unwrap();
            let original = corrupt_checksum(&log_dir.join(name));
            let corrupt = checkpoints::read(&*disk(), log_dir, name);
            assert!(matches!(corrupt, Err(CheckpointError::Checksum { .. })), "{name}: {corrupt:?}");
            checkpoints::write(&*disk(), log_dir, name, &offsets).unwrap();
            assert_eq!(fs::read_to_string(log_dir.join(name)).unwrap(), original);
        }
    }
}

#[test]
fn a_corrupt_leader_epoch_checkpoint_is_rebuilt_with_the_released_checksum() {
    for dir in unpack_all(has_format_5) {
        let partition = dir.path().join("stopped/data/codecs-0");
        let path = partition.join("leader-epoch-checkpoint");
        let original = corrupt_checksum(&path);
        open_log(&partition, OpenParams { clean_shutdown: true, ..OpenParams::default() });
        assert_eq!(fs::read_to_string(path).unwrap(), original);
    }
}

#[test]
fn a_killed_replica_of_a_release_knows_when_it_was_in_the_isr() {
    for dir in unpack_all(has_format_5) {
        for id in [1, 2] {
            let home = &dir.path().join(format!("degraded-killed/{id}"));
            let stored = stored_in_sync_epoch(home).unwrap();
            let params = OpenParams { clean_shutdown: false, is_replicated: true, ..OpenParams::default() };
            assert_eq!(open_log(&data(home, "replicated-0"), params).in_sync_epoch(), Some(stored));
        }
    }
}

#[test]
fn a_cluster_that_a_release_has_left_with_a_smaller_isr_opens() {
    unpack_all(has_format_5).iter().for_each(|dir| super::check_clusters(dir.path(), "degraded"));
}
