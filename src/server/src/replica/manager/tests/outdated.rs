//! The outdated logs that a startup finds: partial copies of a move, strays, and replicas that were removed.

use super::*;
use ottla_metadata::MetadataLoader;
use ottla_record::generated::metadata::{
    MetadataRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
};

/// When the logs are created.
const CREATED_MS: i64 = 1_000;

/// Returns the disk of a stopped node. `t-0` has two records in `/a`, and a future log in `/b` has the first of them.
fn disk_with_move(leader_epoch: i32) -> SimStorage {
    let disk = disk();
    disk.set_clock_ms(CREATED_MS);
    let run = || {
        let node = start(&disk, &[]);
        node.append(&node.lead(7, leader_epoch).unwrap()).unwrap();
        node.manager.recreated_logs_reported(&node.manager.recreated_logs()).unwrap();
        node.manager.shut_down(1);
    };
    run();
    let current = Path::new("/a/t-0");
    let read = |file: DirEntry| (disk.read(&current.join(&file.name)).unwrap(), file.name);
    let files: Vec<_> = disk.read_dir(current).unwrap().into_iter().map(read).collect();
    run();
    // A future log is written after its source.
    disk.set_clock_ms(CREATED_MS + 1);
    let future = Path::new("/b/t-0.1-future");
    disk.create_dir_all(future).unwrap();
    files.iter().for_each(|(bytes, name)| disk.write_atomically(&future.join(name), bytes).unwrap());
    disk
}

/// Returns the logs in both directories that are not being deleted.
fn kept(disk: &SimStorage) -> Vec<DirKind> {
    let logs = DIRS.iter().flat_map(|dir| scan_log_dir(disk, Path::new(dir)).unwrap().logs);
    logs.map(|log| log.name.kind).filter(|kind| *kind != DirKind::Delete).collect()
}

/// Starts a node that replays the creation of `t-0` on the brokers 1 and 2, and then `records`.
fn start_after(disk: &SimStorage, records: Vec<MetadataRecord>, log_time_ms: i64) -> NodeRun {
    let topic = TopicRecord { name: "t".into(), topic_id: id_of(7) };
    let partition = PartitionRecord {
        topic_id: id_of(7),
        partition_id: 0,
        replicas: vec![1, 2],
        directories: vec![Uuid::from_u128(1); 2],
        isr: vec![2],
        leader: 2,
        leader_epoch: 0,
        partition_epoch: 0,
        ..PartitionRecord::default()
    };
    let created = [MetadataRecord::Topic(topic), MetadataRecord::Partition(partition)];
    let mut loader = MetadataLoader::default();
    for (record, offset) in created.iter().chain(&records).zip(0..) {
        loader.replay(record, offset, 1, log_time_ms).unwrap();
    }
    let (image, _) = loader.publish().unwrap();
    let node = start(disk, &["log.segment.delete.delay.ms=3600000"]);
    node.manager.delete_removed(&Vec::from_iter(image.removals().cloned()), &image);
    node
}

fn reassign(replicas: &[i32]) -> MetadataRecord {
    MetadataRecord::PartitionChange(PartitionChangeRecord {
        topic_id: id_of(7),
        partition_id: 0,
        replicas: Some(replicas.to_vec()),
        directories: Some(vec![Uuid::from_u128(1); replicas.len()]),
        ..PartitionChangeRecord::default()
    })
}

#[test]
fn a_replayed_deletion_removes_the_logs_of_that_topic_id() {
    let disk = disk_with_move(0);
    let node = start_after(&disk, vec![MetadataRecord::RemoveTopic(RemoveTopicRecord { topic_id: id_of(7) })], 0);
    // The topic was also created again.
    assert_eq!(end_of(&node.lead(8, 0).unwrap()), 0);
    node.manager.set_strays_aside();
    assert_eq!(kept(&disk), [DirKind::Live]);
}

#[test]
fn a_replayed_reassignment_removes_a_log_unless_the_log_is_newer() {
    let later_ms = 2 * CREATED_MS;
    // In the last two cases the replica came back, and the controllers were restored from an earlier backup.
    for (leader_epoch, moved_ms, left) in
        [(0, later_ms, &[][..]), (0, CREATED_MS - 1, &[DirKind::Stray]), (1, later_ms, &[DirKind::Stray])]
    {
        let disk = disk_with_move(leader_epoch);
        let node = start_after(&disk, vec![reassign(&[2])], moved_ms);
        node.manager.set_strays_aside();
        assert_eq!(kept(&disk), left, "leader epoch {leader_epoch}, moved at {moved_ms}");
    }
}

#[test]
fn a_replica_that_was_moved_away_and_back_keeps_its_log() {
    let node = start_after(&disk_with_move(0), vec![reassign(&[2]), reassign(&[2, 1])], 2 * CREATED_MS);
    assert_eq!(end_of(&node.lead(7, 1).unwrap()), 2);
}

#[test]
fn a_stray_returns_as_the_complete_log_and_is_compared_before_it_leads() {
    let disk = disk_with_move(0);
    start(&disk, &[]).manager.set_strays_aside();
    assert_eq!(kept(&disk), [DirKind::Stray]);
    let node = start(&disk, &[]);
    assert_eq!(end_of(&node.lead_for(&[1, 2], "t", 7, 1, 1).unwrap()), 2);
    assert_eq!(node.manager.recreated_logs(), BTreeSet::from([(id_of(7), 0)]));
}

#[test]
fn a_future_log_that_is_the_last_copy_is_kept_as_a_stray() {
    let disk = disk_with_move(0);
    disk.remove_dir_all(Path::new("/a/t-0")).unwrap();
    start(&disk, &[]).manager.set_strays_aside();
    assert_eq!(kept(&disk), [DirKind::Stray]);
}

#[test]
fn a_future_log_that_replaces_a_lost_one_is_compared_before_it_leads() {
    let disk = disk_with_move(0);
    disk.remove_dir_all(Path::new("/a/t-0")).unwrap();
    // The first process ends before it has told the controller.
    for epoch in [1, 2] {
        let node = start(&disk, &[]);
        assert_eq!(end_of(&node.lead_for(&[1, 2], "t", 7, epoch, 2).unwrap()), 1);
        assert_eq!(node.manager.recreated_logs(), BTreeSet::from([(id_of(7), 0)]));
    }
}
