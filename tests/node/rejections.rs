//! A node rejects data that it cannot serve safely, and leaves it unchanged.

use crate::formats::{LAST_WITH_TIERED_TOPICS, of_cluster, options, unpack};
use crate::harness::fixture::*;
use crate::node::configs::alter_request;
use ottla_broker::boot::start;
use std::path::{Path, PathBuf};

const KAFKA_STORAGE_ERROR: i16 = 56;

fn released_directories() -> tempfile::TempDir {
    unpack(&Path::new(env!("CARGO_MANIFEST_DIR")).join("formats").join(LAST_WITH_TIERED_TOPICS))
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

#[test]
fn a_node_with_tiered_storage_and_no_store_does_not_start() {
    let dir = tempfile::tempdir().unwrap();
    let rejection = start(Broker::options(dir.path(), &["remote.log.storage.system.enable=true"])).unwrap_err().message;
    assert!(
        rejection.contains("tiered storage needs rsm.config.storage.backend.class, or rsm.config.storage.url"),
        "{rejection}"
    );
    assert!(!data(dir.path(), "").exists());
}

#[test]
fn a_tiered_topic_is_offline_and_keeps_its_start() {
    let dir = released_directories();
    let home = dir.path().join("tiered");
    let log = data(&home, "tiered-0");
    // Remove the first segment, as Kafka does once it is in the remote store.
    for ending in ["log", "index", "timeindex"] {
        std::fs::remove_file(log.join(format!("{:020}.{ending}", 0))).unwrap();
    }
    let before = files_in(&log);
    let broker = Broker::of(options(&home, &[]));
    let client = &mut broker.connect();
    assert_eq!(fetch(client, "tiered", 1).error_code, KAFKA_STORAGE_ERROR);
    assert_eq!(produce(client, "tiered", batch(&["d"])).error_code, KAFKA_STORAGE_ERROR);
    broker.stop();
    assert_eq!(files_in(&log), before);
    let starts = std::fs::read_to_string(data(&home, "log-start-offset-checkpoint")).unwrap_or_default();
    assert!(starts.lines().all(|line| !line.starts_with("tiered ") || line.trim_end() == "tiered 0 0"), "{starts}");
}

#[test]
fn a_tiered_topic_is_served_completely_once_tiering_is_switched_off() {
    let dir = released_directories();
    let broker = Broker::of(options(&dir.path().join("tiered"), &[]));
    let client = &mut broker.connect();
    let off = [("remote.storage.enable", 0, Some("false")), ("remote.log.delete.on.disable", 0, Some("true"))];
    assert_eq!(client.call(&alter_request(2, "tiered", &off), 1).responses[0].error_code, 0);
    for (offset, value) in (0..).zip(["a", "b", "c"]) {
        assert_eq!(read(client, "tiered", offset)[0], (offset, value.to_owned()));
    }
}

#[test]
fn a_controller_of_kafkas_quorum_serves_nothing_alone_and_keeps_its_log() {
    let dir = released_directories();
    // Node 1 ran Ottla before Kafka wrote to its directory. Node 2 has only ever run Kafka.
    for (id, has_raft_file) in [(1, true), (2, false)] {
        let home = dir.path().join(format!("cluster-stopped/{id}"));
        let metadata = data(&home, "__cluster_metadata-0");
        let state = r#"{"leaderId":1,"leaderEpoch":1000,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}"#;
        std::fs::write(metadata.join("quorum-state"), state).unwrap();
        let is_of_raft = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "raft");
        for file in files_in(&metadata).iter().filter(|file| !has_raft_file && is_of_raft(file)) {
            std::fs::remove_file(file).unwrap();
        }
        let segment = metadata.join(format!("{:020}.log", 0));
        let before = std::fs::read(&segment).unwrap();
        let mut settings = of_cluster(id, reserved_ports());
        settings.push("initial.broker.registration.timeout.ms=300".to_owned());
        let rejection = start(options(&home, &settings)).unwrap_err().message;
        assert!(rejection.contains("could not register within"), "{rejection}");
        assert_eq!(std::fs::read(&segment).unwrap(), before);
    }
}

#[test]
fn a_topic_with_a_colliding_directory_is_offline_and_deletes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let client = &mut broker.connect();
    create(client, "Orders", 1, &[]);
    assert_eq!(produce(client, "Orders", batch(&["first"])).error_code, 0);
    // Both names lead to one directory, as on a file system that ignores case.
    let ignores_case = data(dir.path(), "orders-0").exists();
    if !ignores_case {
        std::os::unix::fs::symlink("Orders-0", data(dir.path(), "orders-0")).unwrap();
    }
    let partitions =
        || -> Vec<_> { files_in(&data(dir.path(), "")).into_iter().filter(|path| path.is_dir()).collect() };
    let before = partitions();

    create(client, "orders", 1, &[]);
    assert_eq!(produce(client, "orders", batch(&["other"])).error_code, KAFKA_STORAGE_ERROR);
    delete(client, "orders");
    assert_eq!(partitions(), before);
    assert_eq!(read(client, "Orders", 0), [(0, "first".to_owned())]);

    create(client, "orders", 1, &[]);
    if !ignores_case {
        std::fs::remove_file(data(dir.path(), "orders-0")).unwrap();
    }
    delete(client, "Orders");
    // The replica was reported as offline, so the controller has to elect it again.
    wait_for("the freed name to work", || produce(client, "orders", batch(&["other"])).error_code == 0);
}

#[test]
fn a_directory_from_the_time_of_zookeeper_keeps_its_partitions() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(data(dir.path(), "orders-0")).unwrap();
    let meta = "version=0\nbroker.id=1\ncluster.id=b3R0bGEtY29tcGF0LXRlcw\n";
    std::fs::write(data(dir.path(), "meta.properties"), meta).unwrap();
    let rejection = start(Broker::options(dir.path(), &[])).unwrap_err().message;
    assert!(rejection.contains("was written by a Kafka with ZooKeeper"), "{rejection}");
    assert!(data(dir.path(), "orders-0").exists());
}
