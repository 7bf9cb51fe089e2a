//! Consumer groups (KIP-848) on a running broker: settings, timeouts and restarts.
//!
//! Timeouts are hours long and the tests advance the clock, so a slow machine cannot change a result.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::clock::{NEVER_IDLE, with_clock};
use crate::node::configs::alter_request;
use crate::node::groups::{commit, commit_request, fetch_offsets, join_request};
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::*;
use ottla_base::ids::Uuid;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
const BROKER: i8 = 4;
const GROUP: i8 = 32;
const AT_ONCE: &str = "group.consumer.assignment.interval.ms=0";
/// The session timeout is ten hours, and a group may raise its own to a hundred.
const LONG_SESSIONS: [&str; 2] =
    ["group.consumer.session.timeout.ms=36000000", "group.consumer.max.session.timeout.ms=360000000"];

fn settings<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&LONG_SESSIONS[..], &[NEVER_IDLE], more].concat()
}

/// Connects, creates a topic `t` with two partitions, and returns the client and the topic id.
fn connect(broker: &Broker) -> (Client, Uuid) {
    let mut client = broker.connect();
    let topic_id = create(&mut client, "t", 2, &[]);
    find_coordinator(&mut client, "g");
    (client, topic_id)
}

pub(crate) fn beat(group_id: &str, member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    let request = ConsumerGroupHeartbeatRequest::default().with_group_id(group(group_id));
    request.with_member_id(s(member)).with_member_epoch(epoch)
}

/// Builds the heartbeat with which a member joins. Its rebalance timeout is two hours.
pub(crate) fn joining(group_id: &str, member: &str) -> ConsumerGroupHeartbeatRequest {
    beat(group_id, member, 0)
        .with_rebalance_timeout_ms(7_200_000)
        .with_subscribed_topic_names(Some(vec![name("t")]))
        .with_topic_partitions(Some(Vec::new()))
}

/// Sends a heartbeat. Returns the member epoch, and the assigned partitions if the response includes them.
pub(crate) fn standing(client: &mut Client, request: &ConsumerGroupHeartbeatRequest) -> (i32, Option<Vec<i32>>) {
    let response = client.call(request, 1);
    assert_eq!(response.error_code, 0, "{response:?}");
    let partitions = response.assignment.map(|it| it.topic_partitions.into_iter().flat_map(|it| it.partitions));
    (response.member_epoch, partitions.map(Iterator::collect))
}

fn describe(client: &mut Client, group_id: &str) -> consumer_group_describe_response::DescribedGroup {
    client.call(&ConsumerGroupDescribeRequest::default().with_group_ids(vec![group(group_id)]), 1).groups.remove(0)
}

fn has_members(client: &mut Client, group_id: &str, members: &[&str]) -> bool {
    let described = describe(client, group_id);
    described.error_code == 0 && described.members.iter().map(|it| it.member_id.as_str()).eq(members.iter().copied())
}

fn set(client: &mut Client, kind: i8, name: &str, configs: &[(&str, &str)]) -> i16 {
    let changes: Vec<_> = configs.iter().map(|(key, value)| (*key, 0, Some(*value))).collect();
    client.call(&alter_request(kind, name, &changes), 1).responses[0].error_code
}

#[test]
fn broker_settings_control_the_interval_the_assignors_and_the_size() {
    let keys =
        ["group.consumer.heartbeat.interval.ms=7000", "group.consumer.assignors=range", "group.consumer.max.size=1"];
    let broker = Broker::with(&settings(&keys));
    let (mut client, _) = connect(&broker);
    assert_eq!(client.call(&joining("g", "a").with_server_assignor(Some(s("uniform"))), 1).error_code, 112);
    assert_eq!(client.call(&joining("g", "a"), 1).heartbeat_interval_ms, 7_000);
    assert_eq!(describe(&mut client, "g").assignor_name.as_str(), "range");
    assert_eq!(client.call(&joining("g", "b"), 1).error_code, 81);
}

#[test]
fn the_migration_policy_says_which_way_a_group_with_members_may_change() {
    for (policy, upgrades, downgrades) in [
        ("bidirectional", true, true),
        ("upgrade", true, false),
        ("downgrade", false, true),
        ("disabled", false, false),
    ] {
        let broker = Broker::with(&settings(&[&format!("group.consumer.migration.policy={policy}")]));
        let (mut client, _) = connect(&broker);
        let classic = |group_id| join_request(group_id, "", &["range"]).with_session_timeout_ms(1_800_000);
        let classic = |group_id| classic(group_id).with_rebalance_timeout_ms(1_800_000);
        assert_eq!(client.call(&classic("up"), 3).error_code, 0);
        assert_eq!(client.call(&joining("up", "a"), 1).error_code, if upgrades { 0 } else { 69 }, "{policy}");

        standing(&mut client, &joining("down", "a"));
        assert_eq!(client.call(&classic("down"), 3).error_code, if policy == "disabled" { 23 } else { 0 }, "{policy}");
        standing(&mut client, &beat("down", "a", -1));
        assert_eq!(describe(&mut client, "down").error_code, if downgrades { 69 } else { 0 }, "{policy}");
    }
}

#[test]
fn a_session_ends_after_the_brokers_time_or_the_groups_own() {
    with_clock(&settings(&[]), |broker, clock| {
        let (mut client, _) = connect(broker);
        assert_eq!(set(&mut client, GROUP, "own", &[("consumer.session.timeout.ms", "360000001")]), 40);
        let own = [("consumer.session.timeout.ms", "108000000"), ("consumer.heartbeat.interval.ms", "9000")];
        assert_eq!(set(&mut client, GROUP, "own", &own), 0);
        wait_for("the group's settings", || client.call(&joining("own", "a"), 1).heartbeat_interval_ms == 9_000);
        assert_eq!(client.call(&joining("g", "a"), 1).heartbeat_interval_ms, 5_000);
        let (epoch, _) = standing(&mut client, &joining("g", "b"));
        clock.advance(9 * HOUR);
        standing(&mut client, &beat("g", "b", epoch));
        assert!(has_members(&mut client, "g", &["a", "b"]));
        clock.advance(2 * HOUR);
        wait_for("the removal of member a", || has_members(&mut client, "g", &["b"]));
        clock.advance(18 * HOUR);
        wait_for("the removal of member b", || has_members(&mut client, "g", &[]));
        assert!(has_members(&mut client, "own", &["a"]));
        clock.advance(2 * HOUR);
        wait_for("the end of the longer session", || has_members(&mut client, "own", &[]));
        assert_eq!(client.call(&beat("own", "a", 2), 1).error_code, 25);
    });
}

#[test]
fn a_live_member_that_keeps_a_partition_past_the_rebalance_timeout_is_fenced() {
    with_clock(&settings(&[AT_ONCE]), |broker, clock| {
        let (mut client, _) = connect(broker);
        assert_eq!(standing(&mut client, &joining("g", "a")), (2, Some(vec![0, 1])));
        assert_eq!(standing(&mut client, &joining("g", "b")), (3, Some(vec![])));
        assert_eq!(standing(&mut client, &beat("g", "a", 2)), (2, Some(vec![0])));
        clock.advance(HOUR);
        assert_eq!(standing(&mut client, &beat("g", "a", 2)), (2, None));
        assert_eq!(standing(&mut client, &beat("g", "b", 3)), (3, None));
        clock.advance(HOUR);
        wait_for("the fence", || has_members(&mut client, "g", &["b"]));
        assert_eq!(standing(&mut client, &beat("g", "b", 3)), (4, Some(vec![0, 1])));
    });
}

#[test]
fn targets_wait_for_the_assignment_interval_of_the_group_the_broker_or_the_cluster() {
    let keys = ["group.consumer.assignment.interval.ms=7200000", "group.consumer.max.assignment.interval.ms=7200000"];
    with_clock(&settings(&keys), |broker, clock| {
        let (mut client, _) = connect(broker);
        // Whether the second member of a new group has to wait.
        let waits = |client: &mut Client, group_id: &str| {
            standing(client, &joining(group_id, "a"));
            standing(client, &joining(group_id, &unique("member")));
            describe(client, group_id).group_state.as_str() == "Assigning"
        };
        assert!(waits(&mut client, "g"));
        clock.advance(HOUR);
        assert_eq!(standing(&mut client, &beat("g", "a", 2)), (2, None));
        clock.advance(HOUR);
        assert_eq!(standing(&mut client, &beat("g", "a", 2)), (2, Some(vec![0])));

        let key = "group.consumer.assignment.interval.ms";
        assert_eq!(set(&mut client, BROKER, "", &[(key, "0")]), 0);
        wait_for("the cluster's interval", || !waits(&mut client, &unique("g")));
        assert_eq!(set(&mut client, BROKER, "1", &[(key, "7200000")]), 0);
        wait_for("the broker's interval", || waits(&mut client, &unique("g")));
        assert_eq!(set(&mut client, GROUP, "own", &[("consumer.assignment.interval.ms", "0")]), 0);
        wait_for("the group's interval", || !waits(&mut client, "own"));
    });
}

#[test]
fn offsets_expire_unless_their_topic_is_subscribed_to_and_then_an_empty_group_is_deleted() {
    with_clock(&settings(&["offsets.retention.minutes=120"]), |broker, clock| {
        let (mut client, _) = connect(broker);
        create(&mut client, "other", 1, &[]);
        let (epoch, _) = standing(&mut client, &joining("g", "a"));
        for topic in ["t", "other"] {
            assert_eq!(commit(&mut client, &commit_request("g", topic, "a", epoch, &[(0, 7)]), 9), [(0, 0)]);
        }
        let offset = |client: &mut Client, topic| fetch_offsets(client, "g", topic, Some(&[0]))[0].1;
        assert_eq!(offset(&mut client, "other"), 7);
        clock.advance(3 * HOUR);
        wait_for("the end of the other offset", || offset(&mut client, "other") == -1);
        assert_eq!(offset(&mut client, "t"), 7);
        standing(&mut client, &beat("g", "a", -1));
        wait_for("the end of the group", || {
            clock.advance(HOUR);
            describe(&mut client, "g").error_code == 69
        });
        assert_eq!(offset(&mut client, "t"), -1);
    });
}

#[test]
fn members_resume_after_a_restart_during_reconciliation() {
    let (dir, settings) = (tempfile::tempdir().unwrap(), settings(&[AT_ONCE]));
    let broker = Broker::on(dir.path(), &settings);
    let (mut client, topic_id) = connect(&broker);
    standing(&mut client, &joining("g", "a"));
    standing(&mut client, &joining("g", "b").with_instance_id(Some(s("static"))));
    assert_eq!(standing(&mut client, &beat("g", "a", 2)), (2, Some(vec![0])));
    let (before, killed) = (describe(&mut client, "g"), crashed_copy(dir.path()));
    broker.stop();
    for dir in [dir.path(), killed.path()] {
        let broker = Broker::on(dir, &settings);
        let mut client = broker.connect();
        wait_for("the group", || describe(&mut client, "g").error_code == 0);
        assert_eq!(describe(&mut client, "g"), before);
        assert_eq!(standing(&mut client, &beat("g", "b", 3)), (3, None));
        assert_eq!(client.call(&joining("g", "c").with_instance_id(Some(s("static"))), 1).error_code, 111);
        let owned = TopicPartitions::default().with_topic_id(topic_id).with_partitions(vec![0]);
        assert_eq!(standing(&mut client, &beat("g", "a", 2).with_topic_partitions(Some(vec![owned]))), (3, None));
        assert_eq!(standing(&mut client, &beat("g", "b", 3)), (3, Some(vec![1])));
    }
}

#[test]
fn a_pattern_is_matched_and_finds_a_topic_that_is_made_later() {
    with_clock(&settings(&[AT_ONCE]), |broker, clock| {
        let (mut client, _) = connect(broker);
        create(&mut client, "not-t", 1, &[]);
        let request = joining("g", "a").with_subscribed_topic_names(None).with_subscribed_topic_regex(Some(s("t.*")));
        let count = |client: &mut Client| standing(client, &request).1.unwrap().len();
        wait_for("the first topic", || count(&mut client) == 2);
        create(&mut client, "t2", 3, &[]);
        wait_for("the second topic", || {
            clock.advance(Duration::from_secs(1));
            count(&mut client) == 5
        });
    });
}
