//! Ottla's own notes for the next start. A release leaves one only if it ends at the right moment, so no archive has them.

use bytes::Bytes;
use ottla_base::storage::{DiskStorage, SyncMode};
use ottla_controller::raft::inheritance;
use ottla_controller::raft::wire::PeerSnapshot;
use ottla_storage::log::moving;
use ottla_storage::log_dirs::checkpoints;
use ottla_storage::log_manager::RecreatedLogs;

#[test]
fn notes_for_the_next_start_have_the_names_and_bytes_of_the_release() {
    let dir = tempfile::tempdir().unwrap();
    let disk = DiskStorage::new(SyncMode::Durable);

    std::fs::write(dir.path().join("ottla-made-anew"), "0\n1\ntopic 3 0\n").unwrap();
    assert!(RecreatedLogs::open(&disk, dir.path()).unwrap().contains(&("topic".to_owned(), 3)));

    inheritance::begin(&disk, dir.path(), &PeerSnapshot { index: 1, term: 2, data: Bytes::from("data") }).unwrap();
    let written = std::fs::read(dir.path().join("ottla-inheritance")).unwrap();
    assert_eq!(written, b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02data");

    let empty_files = [checkpoints::TRUNCATING, moving::KEPT, moving::REPLACED];
    assert_eq!(empty_files, ["ottla-truncating", ".ottla-kept", ".ottla-replaced"]);
}
