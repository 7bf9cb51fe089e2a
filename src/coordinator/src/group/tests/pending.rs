//! Tests of how soon a member whose assignment is pending is asked back.

use super::fixture::{Fixture, G};
use super::large::{beat, joining, request, send_streams, set_topics, share_join, streams_join, with_topics};
use crate::group::GroupConfig;
use crate::group::api::{GroupRequest, GroupResponse};
use crate::group::consumer::api::{Heartbeat, HeartbeatResult, ResolvedRegexes};
use crate::group::share::api as share;
use crate::group::streams::topology::InternalTopic;

fn send(f: &mut Fixture, heartbeat: Heartbeat) -> HeartbeatResult {
    let GroupResponse::ConsumerHeartbeat(response) = f.call(request(heartbeat)) else { panic!() };
    response.unwrap()
}

fn by_pattern() -> Heartbeat {
    Heartbeat { topic_regex: Some("t0".into()), ..joining(0, 0) }
}

fn resolve(f: &mut Fixture) {
    let topics = vec![("t0".into(), vec!["t0".into()])];
    f.call(GroupRequest::ResolvedRegexes(ResolvedRegexes { group_id: G.into(), metadata_offset: i64::MAX, topics }));
}

#[test]
fn a_member_is_asked_back_ever_later_until_its_pattern_is_resolved() {
    let mut f = with_topics(1, 1);
    let joined = send(&mut f, by_pattern());
    assert_eq!(joined.heartbeat_interval_ms, 100);
    let intervals = [800, 7_200, 40_000].map(|ms| {
        f.advance(ms);
        send(&mut f, beat(0, joined.member_epoch)).heartbeat_interval_ms
    });
    assert_eq!(intervals, [100, 1_000, 5_000]);

    let mut f = with_topics(1, 1);
    let epoch = send(&mut f, by_pattern()).member_epoch;
    resolve(&mut f);
    let assigned = send(&mut f, beat(0, epoch));
    assert_eq!((assigned.assignment.unwrap().len(), assigned.heartbeat_interval_ms), (1, 5_000));
}

#[test]
fn a_second_member_is_asked_back_until_it_has_its_partition() {
    let mut f = with_topics(1, 2);
    assert_eq!(send(&mut f, joining(0, 1)).heartbeat_interval_ms, 5_000);
    assert_eq!(send(&mut f, joining(1, 1)).heartbeat_interval_ms, 100, "the target assignment is not due yet");
    f.advance(1_000);
    assert_eq!(send(&mut f, beat(1, 2)).heartbeat_interval_ms, 125, "the first member has not released it");
    let owned = send(&mut f, beat(0, 2)).assignment;
    send(&mut f, Heartbeat { owned, ..beat(0, 2) });
    let assigned = send(&mut f, beat(1, 3));
    assert_eq!((assigned.assignment.unwrap().len(), assigned.heartbeat_interval_ms), (1, 5_000));
}

#[test]
fn a_member_that_has_missed_a_response_gets_it_after_it_reconnects() {
    let retry = |member, epoch| Heartbeat { has_reconnected: true, ..beat(member, epoch) };
    let mut f = with_topics(1, 2);
    send(&mut f, joining(0, 1));
    send(&mut f, joining(1, 1));
    f.advance(1_000);
    assert_eq!([send(&mut f, beat(1, 2)).member_epoch, send(&mut f, retry(1, 2)).member_epoch], [3, 3]);
    let kept = send(&mut f, beat(0, 2)).assignment.unwrap();
    assert_eq!(send(&mut f, retry(0, 2)).assignment.as_ref(), Some(&kept));
    assert_eq!(send(&mut f, beat(1, 3)).assignment, None, "a retry releases nothing");
    send(&mut f, Heartbeat { owned: Some(kept), ..beat(0, 2) });
    let assigned = send(&mut f, beat(1, 3)).assignment.unwrap();
    assert_eq!((assigned.len(), send(&mut f, retry(1, 3)).assignment), (1, Some(assigned)));
}

#[test]
fn the_members_of_a_large_group_are_asked_back_later() {
    let mut f = with_topics(1, 1);
    let intervals = Vec::from_iter((0..150).map(|member| send(&mut f, joining(member, 1)).heartbeat_interval_ms));
    assert_eq!([intervals[99], intervals[149]], [100, 150]);
}

#[test]
fn a_share_consumer_gets_its_partitions_at_once_unless_the_waits_are_kafkas() {
    for (shortens_waits, wanted) in [(true, (100, 1)), (false, (5_000, 0))] {
        let mut config = GroupConfig::default();
        config.share.membership.shortens_waits = shortens_waits;
        let mut f = Fixture::with(config);
        set_topics(&mut f, 1, 1);
        let join = |f: &mut Fixture| match f.call(share_join()) {
            GroupResponse::Share(Ok(share::OperationResult::Heartbeat(result))) => result,
            other => panic!("{other:?}"),
        };
        let first = join(&mut f);
        let operation = share::Operation::Initialized(share::Start::partitions(&first.to_initialize));
        f.call(GroupRequest::Share(Box::new(share::Request { group_id: G.into(), operation })));
        let second = join(&mut f);
        assert_eq!((first.heartbeat_interval_ms, second.assignment.unwrap().len()), wanted);
        assert_eq!(second.heartbeat_interval_ms, 5_000);
    }
}

#[test]
fn a_streams_member_is_asked_back_while_its_internal_topics_are_created() {
    let mut f = with_topics(1, 1);
    let mut join = streams_join("a");
    let changelog = InternalTopic { name: "changelog".into(), ..InternalTopic::default() };
    join.topology.as_mut().unwrap().subtopologies[0].state_changelog_topics.push(changelog);
    let joined = send_streams(&mut f, join).unwrap();
    assert_eq!((joined.to_create.len(), joined.heartbeat_interval_ms, joined.creation_backoff_ms), (1, 100, 10_000));
}

#[test]
fn a_development_node_gives_a_streams_member_kafkas_time_for_its_source_topics() {
    let mut config = GroupConfig::default();
    config.streams.membership.heartbeat_interval.default = 100;
    config.streams.has_development_heartbeats = true;
    let mut f = Fixture::with(config);
    assert_eq!(send_streams(&mut f, streams_join("a")).unwrap().heartbeat_interval_ms, 5_000);
    set_topics(&mut f, 1, 1);
    assert_eq!(send_streams(&mut f, streams_join("a")).unwrap().heartbeat_interval_ms, 100);
}
