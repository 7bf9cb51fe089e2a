//! The logs of deleted topics: when they are removed, and how a restored topic adopts them.

use super::*;
use ottla_metadata::notes::deletions::{Deletion, DeletionState};
use ottla_metadata::notes::inheritance::{Inheritance, InheritedEnd};
use ottla_metadata::{MetadataLoader, MetadataVersion};
use ottla_record::generated::metadata::{ConfigRecord, MetadataRecord, TopicRecord};
use ottla_storage::log_dirs::names::kept_topic_id;

const KEEPING: &[&str] = &["deleted.topic.free.disk.percent=0"];

/// Returns an image with the note of topic 7. If that is restored, topic 8 has this `partition`.
fn image(state: DeletionState, expires_ms: i64, partition: Option<&PartitionRegistration>) -> Arc<MetadataImage> {
    image_with(state, expires_ms, partition, 2)
}

/// As [`image`], for a partition that was restored up to `end_offset`.
fn image_with(
    state: DeletionState,
    expires_ms: i64,
    partition: Option<&PartitionRegistration>,
    end_offset: i64,
) -> Arc<MetadataImage> {
    let (id, next_id, deleted_by) = (id_of(7), id_of(8), String::new());
    let deletion = Deletion { id, name: "t".into(), next_id, state, deleted_ms: 0, expires_ms, deleted_by };
    let end = InheritedEnd { offset: end_offset, leader_epoch: None };
    let entries = Inheritance { end, ..Inheritance::default() }.entries(0).into_iter().chain([deletion.entry()]);
    let resource = Deletion::resource(id);
    let record = |(name, value)| {
        let (resource_type, resource_name) = (resource.resource_type, resource.name.clone());
        MetadataRecord::Config(ConfigRecord { resource_type, resource_name, name, value: Some(value) })
    };
    let mut records = Vec::from_iter(entries.map(record));
    if let Some(partition) = partition {
        records.push(MetadataRecord::Topic(TopicRecord { name: "t".into(), topic_id: next_id }));
        records.push(partition.to_record(next_id, 0, MetadataVersion::MINIMUM, false).record);
    }
    let mut loader = MetadataLoader::default();
    records.iter().zip(0..).for_each(|(record, offset)| loader.replay(record, offset, 1, 0).unwrap());
    loader.publish().unwrap().0
}

/// Returns a node that has just deleted `t-0`, which had two records.
fn deleted(expires_ms: i64) -> (SimStorage, NodeRun) {
    let (disk, node, _) = start_leader(KEEPING, 2);
    node.manager.set_strays_aside();
    delete(&node, expires_ms);
    (disk, node)
}

fn delete(node: &NodeRun, expires_ms: i64) {
    let local = LocalReplicaChanges { deletes: vec![(id_of(7), Arc::from("t"), 0)], ..LocalReplicaChanges::default() };
    node.manager.apply(&local, &image(DeletionState::Kept, expires_ms, None));
}

fn is_kept(disk: &SimStorage) -> bool {
    scan_log_dir(disk, Path::new("/a")).unwrap().logs.iter().any(|log| kept_topic_id(&log.path) == Some(id_of(7)))
}

/// Applies the role that `partition` gives this node in the restored topic.
fn restore(node: &NodeRun, partition: Arc<PartitionRegistration>) -> Option<Arc<Replica>> {
    restore_up_to(node, partition, 2)
}

fn restore_up_to(node: &NodeRun, partition: Arc<PartitionRegistration>, end_offset: i64) -> Option<Arc<Replica>> {
    let image = image_with(DeletionState::Restored, 0, Some(&partition), end_offset);
    assert!(node.manager.remove_kept_logs(0, || Arc::clone(&image)));
    let mut local = LocalReplicaChanges::default();
    let roles = if partition.leader == 1 { &mut local.leaders } else { &mut local.followers };
    roles.push(LocalPartition { topic: "t".into(), topic_id: id_of(8), index: 0, partition });
    node.manager.apply(&local, &image);
    node.manager.get(id_of(8), 0)
}

#[test]
fn a_log_that_the_metadata_does_not_know_stays_until_its_own_expiry() {
    for (expires_ms, stays) in [(i64::MAX, true), (1, false)] {
        let (disk, node) = deleted(expires_ms);
        assert!(is_kept(&disk));
        node.manager.remove_kept_logs(0, || Arc::new(MetadataImage::empty()));
        assert_eq!(is_kept(&disk), stays);
    }
}

#[test]
fn a_restored_log_outlasts_its_expiry_and_is_adopted() {
    let (disk, node) = deleted(1);
    assert_eq!(end_of(&restore(&node, registration(&[1, 2], 1, 1)).unwrap()), 2);
    assert!(!is_kept(&disk) && !node.manager.has_kept_logs());
    assert!(!node.manager.recreated_logs().contains(&(id_of(8), 0)));
}

#[test]
fn a_leader_whose_kept_log_has_disappeared_reports_the_loss_instead_of_leading() {
    let (disk, node) = deleted(i64::MAX);
    scan_log_dir(&disk, Path::new("/a")).unwrap().logs.iter().for_each(|log| disk.remove_dir_all(&log.path).unwrap());
    let led = registration(&[1, 2], 1, 1);
    assert!(restore(&node, Arc::clone(&led)).is_none());
    assert_eq!(node.runtime.block_on(node.manager.take_assignments())[&(id_of(8), 0)], DIRECTORY_LOST);
    let leaderless = PartitionRegistration { leader: -1, leader_epoch: 2, ..PartitionRegistration::clone(&led) };
    assert_eq!(end_of(&restore(&node, Arc::new(leaderless)).unwrap()), 0);
    assert!(node.manager.recreated_logs().contains(&(id_of(8), 0)));
}

#[test]
fn a_log_is_kept_although_a_step_of_its_deletion_fails_for_a_moment() {
    let mut retried = 0;
    for step in 0..20 {
        let (disk, node, _) = start_leader(KEEPING, 2);
        node.manager.set_strays_aside();
        disk.fail_at(disk.ops() + step, ErrorKind::Interrupted);
        delete(&node, i64::MAX);
        disk.calm();
        retried += usize::from(!is_kept(&disk));
        node.manager.retry_leftovers();
        assert!(is_kept(&disk) && node.manager.has_kept_logs(), "{step}");
    }
    assert!(retried > 0);
}

#[test]
fn a_kept_log_waits_for_the_log_of_a_later_topic_with_its_name_to_go() {
    for is_listed in [true, false] {
        let (disk, node) = deleted(i64::MAX);
        let (dir, id) = (Path::new("/a/t-0"), ottla_base::ids::uuid_to_text(id_of(9)));
        disk.create_dir_all(dir).unwrap();
        disk.write_atomically(&dir.join("partition.metadata"), format!("version: 0\ntopic_id: {id}").as_bytes())
            .unwrap();
        let leave = || node.manager.add_leftover("t", 0, 0, Becomes::Away(DirKind::Delete));
        if is_listed {
            leave();
        }
        assert!(restore(&node, registration(&[1], 1, 1)).is_none() && is_kept(&disk));
        leave();
        node.manager.retry_leftovers();
        assert_eq!(end_of(&restore(&node, registration(&[1], 2, 1)).unwrap()), 2);
    }
}

#[test]
fn a_replica_adopts_no_record_beyond_the_end_of_the_restored_partition() {
    for end_offset in [0, 1] {
        let (_disk, node) = deleted(i64::MAX);
        assert_eq!(end_of(&restore_up_to(&node, registration(&[1, 2], 1, 1), end_offset).unwrap()), end_offset);
        assert!(!node.manager.recreated_logs().contains(&(id_of(8), 0)), "an accepted loss raises no alarm");
    }
}
