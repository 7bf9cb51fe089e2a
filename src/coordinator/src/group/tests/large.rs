//! Tests of groups whose operations are too expensive for a network thread or too large for one batch, and of repeated
//! joins.

use super::fixture::{Fixture, G, commit, version};
use crate::group::GroupConfig;
use crate::group::api::{GroupRequest, GroupResponse};
use crate::group::consumer::api::{Heartbeat, ResolvedRegexes};
use crate::group::consumer::assignor::{Assignor, Subscriber};
use crate::group::modern::Partitions;
use crate::group::share::api as share;
use crate::group::streams::api as streams;
use crate::group::streams::topology::{Subtopology, Topology};
use crate::runtime::{Appended, Outcome, STEPS_LARGE, StateMachine};
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::loader::MetadataLoader;
use ottla_record::generated::metadata::{MetadataRecord, PartitionRecord, TopicRecord};
use std::cell::Cell;
use std::sync::Arc;

const INTERVAL_MS: u64 = 1_000;

fn names(count: usize) -> Vec<String> {
    (0..count).map(|at| format!("t{at}")).collect()
}

/// Gives the cluster the requested number of topics from [`names`], each with the requested number of partitions.
pub(super) fn set_topics(f: &mut Fixture, topics: usize, partitions: i32) {
    let mut metadata = MetadataLoader::new(MetadataImage::empty());
    for (topic_id, name) in (1..).map(Uuid::from_u128).zip(names(topics)) {
        let partition =
            |partition_id| PartitionRecord { topic_id, partition_id, replicas: vec![1], ..Default::default() }.into();
        let topic = MetadataRecord::from(TopicRecord { name, topic_id });
        for record in [topic].into_iter().chain((0..partitions).map(partition)) {
            metadata.replay(&record, metadata.image().last_offset() + 1, 1, 0).unwrap();
        }
    }
    f.shard.state_mut().on_metadata(&metadata.publish().unwrap().0);
}

pub(super) fn with_topics(topics: usize, partitions: i32) -> Fixture {
    let mut config = GroupConfig::default();
    config.streams.initial_delay.default = 0;
    let mut f = Fixture::with(config);
    set_topics(&mut f, topics, partitions);
    f
}

pub(super) fn beat(member: usize, member_epoch: i32) -> Heartbeat {
    let (group_id, member_id) = (G.into(), format!("m{member}"));
    Heartbeat { group_id, member_id, member_epoch, rebalance_timeout_ms: -1, ..Heartbeat::default() }
}

pub(super) fn joining(member: usize, topics: usize) -> Heartbeat {
    Heartbeat { rebalance_timeout_ms: 60_000, topic_names: Some(names(topics)), owned: Some(vec![]), ..beat(member, 0) }
}

pub(super) fn request(heartbeat: Heartbeat) -> GroupRequest {
    GroupRequest::ConsumerHeartbeat(version(1), Box::new(heartbeat))
}

/// Sends a consumer heartbeat, and returns the member epoch in its response.
pub(super) fn send(f: &mut Fixture, heartbeat: Heartbeat) -> Result<i32, KafkaError> {
    let GroupResponse::ConsumerHeartbeat(response) = f.call(request(heartbeat)) else { panic!() };
    response.map(|heartbeat_result| heartbeat_result.member_epoch).map_err(|error| error.error)
}

/// Builds a consumer group in which only the first member has a target assignment, and the next heartbeat computes a
/// new assignment.
fn before_assignment(members: usize, topics: usize, partitions: i32) -> Fixture {
    let mut f = with_topics(topics, partitions);
    (0..members).for_each(|member| assert_eq!(send(&mut f, joining(member, topics)), Ok(2)));
    f.advance(INTERVAL_MS);
    f
}

fn is_large(f: &Fixture, request: &GroupRequest) -> bool {
    f.shard.state().steps(request, f.now) >= STEPS_LARGE
}

#[test]
fn only_requests_that_may_compute_a_large_assignment_are_estimated_as_large() {
    let mut f = before_assignment(50, 50, 1);
    assert!(is_large(&f, &request(beat(1, 2))), "targets are due");
    let epoch = send(&mut f, beat(1, 2)).unwrap();
    send(&mut f, beat(1, epoch)).unwrap();
    assert!(!is_large(&f, &request(beat(1, epoch))));
    assert!(!is_large(&f, &GroupRequest::OffsetCommit(version(9), commit("t0", 1))));
    assert!(is_large(&f, &request(joining(50, 1))) && is_large(&f, &request(beat(1, -1))));
    set_topics(&mut f, 50, 2);
    assert!(is_large(&f, &request(beat(1, epoch))), "its topics may have changed");

    assert!(!is_large(&before_assignment(5, 5, 5), &request(joining(5, 5))));
    let f = with_topics(1, 2_000);
    assert!(is_large(&f, &request(joining(0, 1))) && is_large(&f, &share_join()));
    assert!(is_large(&f, &GroupRequest::StreamsHeartbeat(version(1), Box::new(streams_join("a")))));
}

#[test]
fn timers_beyond_the_step_budget_stay_due() {
    let mut f = before_assignment(200, 1, 1);
    f.now = f.now.plus_ms(60_000);
    let mut end = f.shard.end_offset();
    f.shard.settle_within(Outcome::empty(), f.now, STEPS_LARGE, |entries| {
        let base_offset = end;
        end += entries.records().len() as i64;
        Ok(Appended { base_offset, high_watermark: end })
    });
    let left = f.shard.state().consumer_group(G).unwrap().members.len();
    assert!((180..200).contains(&left) && f.shard.is_due(f.now), "{left}");
}

#[test]
fn the_assignment_interval_begins_when_the_computation_ends() {
    let mut f = before_assignment(2, 1, 4);
    let (began, epoch) = (f.now, send(&mut f, joining(2, 1)).unwrap());
    f.now = began.plus_ms(3 * INTERVAL_MS);
    f.shard.state_mut().on_finished(began, f.now);
    f.advance(INTERVAL_MS - 1);
    assert_eq!(send(&mut f, joining(3, 1)), Ok(epoch));
    f.advance(1);
    assert_eq!(send(&mut f, joining(4, 1)), Ok(epoch + 2));
}

#[test]
fn topics_are_looked_up_once_for_each_subscription() {
    let (matched, named, lookups) = (names(100), [names(3), names(3)], Cell::new(0));
    let (ids, before) = (names(40), Partitions::EMPTY);
    let subscriber = |at: usize| {
        let topics = named.get(at).map_or([&[][..], &matched[..]], |named| [&named[..], &matched[..0]]);
        Subscriber { id: &ids[at], instance_id: None, topics, before: &before }
    };
    let lookup = |name: &str| {
        lookups.set(lookups.get() + 1);
        Some((Uuid::from_u128(name[1..].parse().unwrap()), 1))
    };
    let targets = Assignor::Uniform.assign(&(0..40).map(subscriber).collect::<Vec<_>>(), false, &lookup);
    assert_eq!((lookups.get(), targets.iter().map(|it| it.all().len()).sum()), (103, 100));
}

#[test]
fn targets_that_are_too_large_for_a_batch_are_the_same_records_in_parts() {
    let (mut whole, mut parts) = (before_assignment(20, 2, 20), before_assignment(20, 2, 20));
    parts.batch_records_max = 3;
    parts.commits_at_once = false;
    let token = parts.send(request(joining(20, 1)));
    parts.commit_to(parts.log.len() as i64 - 1);
    assert_eq!(parts.take(token), None, "the answer waits for the last part");
    parts.commit();
    assert_eq!(parts.take(token), Some(whole.call(request(joining(20, 1)))));
    assert_eq!(parts.log, whole.log);
}

#[test]
fn targets_of_which_only_a_part_is_written_are_computed_again() {
    for written in 1..20 {
        let mut f = before_assignment(20, 1, 40);
        (f.batch_records_max, f.log_records_max) = (3, f.log.len() + written);
        assert_eq!(send(&mut f, beat(1, 2)), Err(KafkaError::CoordinatorNotAvailable));
        assert_eq!(f.shard.uncommitted(), 0);
        f.fail_over();
        set_topics(&mut f, 1, 40);
        f.log_records_max = usize::MAX;
        assert_eq!(send(&mut f, beat(1, 2)), Ok(21));
        let targets = &f.shard.state().consumer_group(G).unwrap().target_assignment;
        let mut given: Vec<i32> = targets.values().flat_map(|it| it.all()).map(|one| one.partition).collect();
        given.sort_unstable();
        assert_eq!(given, (0..40).collect::<Vec<_>>(), "{written}");
    }
}

#[test]
fn many_resolved_regexes_or_offset_tombstones_are_split_into_batches() {
    let mut f = with_topics(10, 1);
    for (member, name) in names(10).into_iter().enumerate() {
        send(&mut f, Heartbeat { topic_regex: Some(name), ..joining(member, 0) }).unwrap();
    }
    f.batch_records_max = 3;
    let topics = names(10).into_iter().map(|name| (name.clone(), vec![name])).collect();
    let response =
        f.call(GroupRequest::ResolvedRegexes(ResolvedRegexes { group_id: G.into(), metadata_offset: 0, topics }));
    assert_eq!(response, GroupResponse::Done(KafkaError::None));
    assert!(names(10).iter().all(|name| f.shard.state().consumer_group(G).unwrap().is_subscribed_to(name)));

    let mut f = Fixture::new();
    names(10).iter().for_each(|name| assert_eq!(f.commit_offset(commit(name, 1)), KafkaError::None));
    f.batch_records_max = 3;
    let response = f.call(GroupRequest::DeleteGroups(vec![G.into()]));
    assert_eq!(response, GroupResponse::DeleteGroups(vec![(G.into(), KafkaError::None)]));
    assert_eq!((f.shard.state().group_ids().count(), f.shard.state().offsets().count_of_group(G)), (0, 0));
}

fn share_request(operation: share::Operation) -> GroupRequest {
    GroupRequest::Share(Box::new(share::Request { group_id: G.into(), operation }))
}

pub(super) fn share_join() -> GroupRequest {
    let heartbeat = share::Heartbeat { member_id: "m".into(), topic_names: Some(names(1)), ..Default::default() };
    share_request(share::Operation::Heartbeat(heartbeat))
}

#[test]
fn a_retried_first_share_initialization_still_uses_auto_offset_reset() {
    let starts = |f: &mut Fixture| match f.call(share_join()) {
        GroupResponse::Share(Ok(share::OperationResult::Heartbeat(heartbeat_result))) => heartbeat_result.to_initialize,
        other => panic!("{other:?}"),
    };
    let offsets = |starts: &[share::Start]| starts.iter().map(|it| (it.partition, it.offset)).collect::<Vec<_>>();
    let mut f = with_topics(1, 1);
    assert_eq!(offsets(&starts(&mut f)), [(0, -1)]);
    f.advance(30_000);
    let again = starts(&mut f);
    assert_eq!(offsets(&again), [(0, -1)]);
    f.call(share_request(share::Operation::Initialized(share::Start::partitions(&again))));
    // A partition that is added later starts at offset 0, even if its initialization is retried.
    set_topics(&mut f, 1, 2);
    assert_eq!(offsets(&starts(&mut f)), [(1, 0)]);
    f.advance(30_000);
    assert_eq!(offsets(&starts(&mut f)), [(1, 0)]);
}

pub(super) fn streams_join(member_id: &str) -> streams::Heartbeat {
    let part = Subtopology { subtopology_id: "0".into(), source_topics: names(1), ..Subtopology::default() };
    streams::Heartbeat {
        group_id: G.into(),
        member_id: member_id.into(),
        process_id: Some(member_id.into()),
        endpoint: Some(streams::Endpoint { host: member_id.into(), port: 1 }),
        endpoint_epoch: -1,
        topology: Some(Topology { epoch: 0, subtopologies: vec![part] }),
        owned: [const { Some(Vec::new()) }; 3],
        ..streams::Heartbeat::default()
    }
}

pub(super) fn send_streams(
    f: &mut Fixture,
    heartbeat: streams::Heartbeat,
) -> Result<Box<streams::HeartbeatResult>, KafkaError> {
    let response = f.call(GroupRequest::StreamsHeartbeat(version(1), Box::new(heartbeat)));
    let GroupResponse::StreamsHeartbeat(response) = response else { panic!("{response:?}") };
    response.map_err(|error| error.error)
}

#[test]
fn endpoint_partitions_are_recomputed_only_when_the_member_or_its_topics_change() {
    let of_first = |f: &mut Fixture, asker| send_streams(f, streams_join(asker)).unwrap().endpoints.unwrap().remove(0);
    let mut f = with_topics(1, 4);
    assert_eq!(of_first(&mut f, "a").partition_count(), 4);
    let (once, again) = (of_first(&mut f, "b"), of_first(&mut f, "c"));
    assert!(Arc::ptr_eq(&once, &again) && once.endpoint.host == "a");
    set_topics(&mut f, 1, 3);
    assert_eq!(of_first(&mut f, "c").partition_count(), 3);
    f.advance(INTERVAL_MS);
    of_first(&mut f, "a");
    assert_eq!(of_first(&mut f, "c").partition_count(), 1);
}

#[test]
fn a_static_member_may_repeat_its_join_and_another_may_not_take_its_place() {
    let mut f = with_topics(1, 2);
    let of = |member| Heartbeat { instance_id: Some("i".into()), ..joining(member, 1) };
    let first = f.call(request(of(0)));
    assert_eq!((f.call(request(of(0))), send(&mut f, beat(0, 2))), (first, Ok(2)));
    assert_eq!(send(&mut f, of(1)), Err(KafkaError::UnreleasedInstanceId));

    let mut f = with_topics(1, 2);
    let mut join = |member| {
        let heartbeat = streams::Heartbeat { instance_id: Some("i".into()), ..streams_join(member) };
        send_streams(&mut f, heartbeat).map(|heartbeat_result| (heartbeat_result.member_epoch, heartbeat_result.tasks))
    };
    let first = join("a").unwrap();
    assert_eq!((join("a"), join("b")), (Ok(first), Err(KafkaError::UnreleasedInstanceId)));
}
