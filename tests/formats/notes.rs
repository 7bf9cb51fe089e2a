//! Ottla's own marker files for the next startup. A release leaves one only if it ends at the right moment, or only in
//! a pod of Strimzi or on a broker without a controller, so no archive has them.

use crate::harness::fixture::*;
use crate::node::strimzi::{METADATA, Place};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_broker::boot::Options;
use ottla_controller::raft::inheritance;
use ottla_controller::raft::metadata_log::MetadataLogConfig;
use ottla_controller::raft::observer::Observer;
use ottla_controller::raft::quorum_state::{self, QuorumState};
use ottla_controller::raft::wire::PeerSnapshot;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_storage::log::{OffsetAndEpoch, moving};
use ottla_storage::log_dirs::checkpoints;
use ottla_storage::log_manager::RecreatedLogs;
use std::path::Path;
use std::sync::Arc;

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

#[test]
fn the_second_line_of_quorum_state_is_that_of_the_release() {
    let json =
        r#"{"leaderId":1,"leaderEpoch":2,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#;
    let file = format!("{json}\nwritten by Ottla\n");
    assert!(quorum_state::is_ottlas(&file));
    assert_eq!(QuorumState::parse(&file).unwrap().to_file(1), file);
}

fn has_stray(dir: &Path) -> bool {
    std::fs::read_dir(dir).unwrap().any(|entry| entry.unwrap().file_name().to_string_lossy().ends_with("-stray"))
}

#[test]
fn metadata_that_a_release_has_noted_as_committed_is_set_aside_and_not_truncated() {
    for is_noted in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        Broker::on(dir.path(), &[]).stop();
        let (log_dir, now) = (data(dir.path(), ""), Now::default());
        let disk = Arc::new(DiskStorage::new(SyncMode::Ephemeral));
        if is_noted {
            std::fs::write(log_dir.join(METADATA).join("ottla-committed"), "00000000000000001000\n").unwrap();
        }
        let mut observer = Observer::open(disk, &log_dir, MetadataLogConfig::default(), now).unwrap();
        let (end, Some(epoch)) = observer.position() else { panic!("the metadata log is empty") };
        observer.on_diverging(epoch + 1, OffsetAndEpoch { offset: end - 1, epoch }, now).unwrap();
        assert_eq!(has_stray(&log_dir), is_noted);
    }
}

#[test]
fn startup_removes_the_unfinished_files_of_a_release() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    create(&mut broker.connect(), "t", 1, &[]);
    assert_eq!(produce(&mut broker.connect(), "t", batch(&["kept"])).error_code, 0);
    broker.stop();
    let files = ["repair-1f-fetched.deleted", "repair-1f-0.deleted", "aside.deleted"];
    let paths = files.map(|file| data(dir.path(), "t-0").join(file));
    paths.iter().for_each(|path| std::fs::write(path, batch(&["unfinished"])).unwrap());
    let broker = Broker::on(dir.path(), &[]);
    assert_eq!(read(&mut broker.connect(), "t", 0), [(0, "kept".to_owned())]);
    assert_eq!(paths.map(|path| path.exists()), [false; 3]);
}

#[test]
fn a_topic_that_a_release_has_begun_to_seed_gets_its_records() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    // The writer's node id, broker epoch and producer id, and the checksum of the topic's declaration.
    create(&mut broker.connect(), "t", 1, &[("ottla.seeding", "1:5:7000:2307256854")]);
    broker.stop();
    let seed = dir.path().join("seed.yaml");
    let topic = "{name: t, partitions: 1, config: {retention.ms: -1}, records: [{key: k, value: v}]}";
    std::fs::write(&seed, format!("topics: [{topic}]")).unwrap();
    let broker = Broker::of(Options { seed: Some(seed), ..Broker::options(dir.path(), &[]) });
    assert_eq!(read(&mut broker.connect(), "t", 0), [(0, "v".to_owned())]);
}

#[test]
fn a_resumed_seed_with_offsets_uses_the_start_time_that_a_release_has_stored() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    // The checksum covers the offsets too, and is followed by the default timestamp of the records.
    create(&mut broker.connect(), "t", 1, &[super::KEPT, ("ottla.seeding", "1:5:7000:2454469536:1700000000123")]);
    broker.stop();
    let seed = dir.path().join("seed.yaml");
    let topic = "{name: t, partitions: 1, keep_offsets: true, records: [{partition: 0, offset: 100, value: v}]}";
    std::fs::write(&seed, format!("topics: [{topic}]")).unwrap();
    let broker = Broker::of(Options { seed: Some(seed), ..Broker::options(dir.path(), &[]) });
    assert_eq!(read(&mut broker.connect(), "t", 100), [(100, "v".to_owned())]);
    assert_eq!(list_offsets(&mut broker.connect(), "t", &[(0, 0)])[0].timestamp, 1_700_000_000_123);
}

/// Returns why the pod does not start.
fn rejection(place: &Place) -> String {
    place.start_on(Arc::new(DiskStorage::new(SyncMode::Ephemeral)), &[]).unwrap_err()
}

#[test]
fn a_pod_misses_a_volume_that_a_release_has_noted() {
    let place = Place::new();
    place.fill();
    let note = place.volume(0).join("ottla-volumes");
    std::fs::write(note, "JEXY6aqzQY-32P5TStzaFg /removed/kafka-log0\n").unwrap();
    std::fs::remove_dir_all(place.volume(0).join(METADATA)).unwrap();
    let rejection = rejection(&place);
    assert!(rejection.contains("/removed/kafka-log0"), "{rejection}");
}

#[test]
fn a_pod_that_a_release_has_admitted_is_not_taken_for_a_killed_kafka() {
    let place = Place::new();
    place.fill();
    std::fs::remove_file(place.volume(0).join(".kafka_cleanshutdown")).unwrap();
    let file = place.volume(0).join(METADATA).join(quorum_state::FILE_NAME);
    std::fs::write(&file, "\nanother line\n").unwrap();
    let rejection = rejection(&place);
    assert!(rejection.contains("OTTLA_ACCEPT_KILLED_KAFKA"), "{rejection}");
    std::fs::write(&file, "\nadmitted to a pod of Ottla\n").unwrap();
    place.assert_filled();
}

#[test]
fn a_pod_undoes_a_move_of_the_metadata_log_that_a_release_has_begun() {
    let place = Place::new();
    place.fill();
    let [original, copy] =
        ["original-stray", "copy-delete"].map(|suffix| place.volume(0).join(format!("{METADATA}.{suffix}")));
    std::fs::rename(place.volume(0).join(METADATA), &original).unwrap();
    std::fs::create_dir(&copy).unwrap();
    place.assert_filled();
    assert_eq!((original.exists(), copy.exists()), (false, false));
}
