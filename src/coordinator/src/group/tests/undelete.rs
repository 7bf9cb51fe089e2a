//! The offsets of deleted topics that are kept, restored or erased.

use super::fixture::*;
use crate::entries::Marker;
use crate::group::api::*;
use crate::group::offsets::OffsetAndMetadata;
use crate::group::records::offset_commit;
use crate::kept_topics::{self, NEW, OLD, RETENTION_MS};
use crate::runtime::{StateMachine, TransactionResult};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_metadata::notes::deletions::DeletionState::{self, Erased, Kept, Restored};
use ottla_metadata::notes::inheritance::{Inheritance, InheritedEnd};
use ottla_record::generated::group::OffsetCommitValue;
use ottla_storage::log::Producer;
use std::collections::BTreeMap;
use std::sync::Arc;

const NONE: (i64, KafkaError) = (-1, KafkaError::None);

fn found(offset: i64) -> (i64, KafkaError) {
    (offset, KafkaError::None)
}

fn commit_to(f: &mut Fixture, topic: &str, topic_id: Uuid, offset: i64) {
    let mut request = commit(topic, offset);
    request.topics[0].topic_id = topic_id;
    assert_eq!(f.commit_offset(request), KafkaError::None);
}

/// A coordinator whose group has the offset 7 in "t", stored with `topic_id`.
fn with_offset(topic_id: Uuid) -> Fixture {
    let mut f = Fixture::new();
    commit_to(&mut f, "t", topic_id, 7);
    f
}

/// Gives the coordinator an image in which "t" is in this state, without an event. It is restored as "u".
fn learn(f: &mut Fixture, state: DeletionState) {
    let note = kept_topics::deletion(state, f.now.wall_ms).entry();
    let topics: &[_] = if state == Restored { &[("u", NEW)] } else { &[] };
    f.shard.state_mut().on_metadata(&kept_topics::image(&[(OLD, note)], topics));
}

fn announce(f: &mut Fixture, state: DeletionState) {
    learn(f, state);
    let deleted = (state == Kept).then(|| DeletedTopic { name: "t".into(), topic_id: OLD });
    f.send(GroupRequest::TopicsDeleted(Vec::from_iter(deleted)));
}

fn request(name: &str, topic_id: Uuid) -> OffsetFetchRequest {
    let topics = Some(vec![OffsetFetchTopic { name: name.into(), topic_id, partitions: vec![0] }]);
    OffsetFetchRequest { group_id: G.into(), topics, member_epoch: -1, ..Default::default() }
}

fn first(response: &OffsetFetchResponse) -> (i64, KafkaError) {
    response.topics.first().map_or(NONE, |topic| (topic.partitions[0].offset, topic.partitions[0].error))
}

fn fetch(f: &Fixture, name: &str, topic_id: Uuid) -> (i64, KafkaError) {
    first(&f.shard.state().offset_fetch(&request(name, topic_id)))
}

fn fetch_all(f: &Fixture) -> (i64, KafkaError) {
    first(&f.shard.state().offset_fetch(&OffsetFetchRequest { topics: None, ..request("", ZERO_UUID) }))
}

fn fetch_stable(f: &mut Fixture) -> (i64, KafkaError) {
    match f.call(GroupRequest::OffsetFetchStable(request("u", NEW))) {
        GroupResponse::OffsetFetch(response) => first(&response),
        other => panic!("{other:?}"),
    }
}

/// Returns the number of records that compaction would leave.
fn live_records(f: &Fixture) -> usize {
    BTreeMap::from_iter(f.log.iter().cloned()).into_values().flatten().count()
}

#[test]
fn an_offset_is_gone_with_its_topic_and_returns_with_it_even_if_its_group_was_deleted() {
    for topic_id in [OLD, ZERO_UUID] {
        let mut f = with_offset(topic_id);
        announce(&mut f, Kept);
        assert_eq!([fetch(&f, "t", ZERO_UUID), fetch_all(&f)], [NONE; 2]);
        f.call(GroupRequest::DeleteGroups(vec![G.into()]));
        f.fail_over();
        assert!(f.shard.state().list_groups(&[], &[]).is_empty());
        f.advance(5_000);
        announce(&mut f, Restored);
        let restored = f.shard.state().offsets().committed(G, "u", 0).unwrap();
        assert_eq!((restored.offset, restored.leader_epoch, &*restored.metadata), (7, 5, "m"));
        assert_eq!((restored.topic_id, restored.commit_timestamp_ms), (NEW, f.now.wall_ms));
        assert_eq!(live_records(&f), 1);
    }
}

#[test]
fn a_coordinator_that_missed_both_events_restores_the_offset_when_it_loads() {
    for topic_id in [OLD, ZERO_UUID] {
        let mut f = with_offset(topic_id);
        f.shard = f.replayed();
        learn(&mut f, Restored);
        let outcome = f.shard.on_loaded(f.high_watermark, f.now);
        f.settle(outcome);
        assert_eq!((f.committed("t"), f.committed("u"), live_records(&f)), (-1, 7, 1));
    }
}

#[test]
fn a_fetch_finds_the_offset_at_every_stage_of_its_return() {
    let mut f = with_offset(OLD);
    learn(&mut f, Restored);
    assert_eq!(fetch(&f, "u", NEW), found(7), "before it is kept");

    let mut f = with_offset(OLD);
    announce(&mut f, Kept);
    f.reject = Some(KafkaError::NotEnoughReplicas);
    announce(&mut f, Restored);
    assert_eq!([fetch(&f, "u", NEW), fetch_all(&f), fetch_stable(&mut f)], [found(7); 3]);
    (f.reject, f.commits_at_once) = (None, false);
    f.advance(1_000);
    assert!(f.high_watermark < f.log.len() as i64);
    assert_eq!([fetch(&f, "u", NEW), fetch_all(&f)], [found(7); 2]);
    f.commit();
    assert_eq!((f.committed("u"), live_records(&f)), (7, 1));
}

#[test]
fn no_offset_is_lost_wherever_the_log_stops_accepting_records() {
    for accepted in 1..=5 {
        let mut f = with_offset(OLD);
        (f.batch_records_max, f.log_records_max) = (1, accepted);
        announce(&mut f, Kept);
        announce(&mut f, Restored);
        f.fail_over();
        f.log_records_max = usize::MAX;
        announce(&mut f, Restored);
        assert_eq!((f.committed("u"), live_records(&f)), (7, 1), "{accepted}");
    }
}

#[test]
fn the_offsets_of_a_new_topic_with_the_name_and_of_the_restored_topic_stay() {
    let (mut f, other) = (with_offset(OLD), Uuid::from_u128(0x3000));
    announce(&mut f, Kept);
    commit_to(&mut f, "t", other, 1);
    learn(&mut f, Restored);
    commit_to(&mut f, "u", NEW, 2);
    announce(&mut f, Restored);
    assert_eq!([fetch(&f, "t", other), fetch(&f, "u", NEW)], [found(1), found(2)]);
    assert_eq!(live_records(&f), 2);
}

#[test]
fn a_kept_offset_goes_when_its_topic_is_erased_and_without_a_note_only_at_its_expiry() {
    let kept = |f: &Fixture| f.records().iter().rfind(|it| it.key.record_type() == 20341).unwrap().value.is_some();
    let mut f = with_offset(OLD);
    announce(&mut f, Kept);
    announce(&mut f, Erased);
    assert!(!kept(&f));

    let mut f = with_offset(OLD);
    announce(&mut f, Kept);
    f.shard.state_mut().on_metadata(&Arc::default());
    f.advance(u64::from(RETENTION_MS) - 1);
    assert!(kept(&f));
    f.advance(600_001);
    assert!(!kept(&f));
}

#[test]
fn an_offset_of_an_open_transaction_follows_its_result_before_or_after_the_undelete() {
    for (result, expected) in [(TransactionResult::Commit, 9), (TransactionResult::Abort, 7)] {
        for ends_before in [true, false] {
            let mut f = with_offset(OLD);
            let value =
                OffsetCommitValue { offset: 9, commit_timestamp: f.now.wall_ms, topic_id: OLD, ..Default::default() };
            let record = offset_commit(G, "t", 0, &OffsetAndMetadata::from_record(-1, value));
            f.log.push(crate::entries::Record::encode(&record).unwrap());
            f.shard.replay(1, 42, record, f.now);
            announce(&mut f, Kept);
            let end = |f: &mut Fixture| {
                let producer = Producer { id: 42, epoch: 0 };
                let marker = Marker { producer, result, coordinator_epoch: 0, transaction_version: 2 };
                f.send(GroupRequest::CompleteTransaction(marker));
            };
            if ends_before {
                end(&mut f);
                announce(&mut f, Restored);
            } else {
                announce(&mut f, Restored);
                assert_eq!(fetch(&f, "u", NEW), found(7));
                assert_eq!(fetch_stable(&mut f), (-1, KafkaError::UnstableOffsetCommit));
                end(&mut f);
            }
            assert_eq!((fetch_stable(&mut f), live_records(&f)), (found(expected), 1));
        }
    }
}

#[test]
fn an_offset_is_lowered_only_to_the_end_of_a_partition_that_has_lost_records() {
    for (end_offset, is_shortened, expected) in [(3, true, 3), (0, true, 0), (9, true, 7), (3, false, 7)] {
        let mut f = with_offset(OLD);
        announce(&mut f, Kept);
        let end = InheritedEnd { offset: end_offset, leader_epoch: Some(0) };
        let mut note = Inheritance { end, ..Inheritance::default() }.entries(0);
        note.extend(is_shortened.then(|| Inheritance::shortened_entry(0, 6)));
        note.push(kept_topics::deletion(Restored, f.now.wall_ms).entry());
        let note = Vec::from_iter(note.into_iter().map(|entry| (OLD, entry)));
        f.shard.state_mut().on_metadata(&kept_topics::image(&note, &[("u", NEW)]));
        assert_eq!(fetch(&f, "u", NEW), found(expected));
        f.send(GroupRequest::TopicsDeleted(Vec::new()));
        f.advance(1);
        let restored = f.shard.state().offsets().committed(G, "u", 0).unwrap();
        assert_eq!((restored.offset, restored.leader_epoch), (expected, if expected < 7 { -1 } else { 5 }));
    }
}

#[test]
fn a_group_has_read_nothing_of_a_kept_partition_in_which_it_has_no_offset() {
    for topic_id in [OLD, ZERO_UUID] {
        let mut f = with_offset(topic_id);
        let deletion = kept_topics::deletion(Kept, f.now.wall_ms);
        let positions = |f: &Fixture| Vec::from_iter(f.shard.state().lowest_kept_positions(&deletion, 2));
        learn(&mut f, Kept);
        assert_eq!(positions(&f), [(0, 7), (1, 0)]);
        announce(&mut f, Kept);
        assert_eq!(positions(&f), [(0, 7), (1, 0)]);
        assert_eq!(positions(&Fixture::new()), []);
    }
}
