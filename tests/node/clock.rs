//! Tests that advance a node's clock, so that timeouts of minutes or days expire immediately.

use crate::harness::fixture::*;
use kafka_protocol::messages::{ApiVersionsRequest, DescribeGroupsRequest, FetchRequest};
use ottla_broker::boot::Options;
use ottla_net::time::MovableClock;
use std::sync::Arc;
use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const NEVER_IDLE: &str = "connections.max.idle.ms=-1";
/// With the default timeout, two advances between two heartbeats fence the broker. Its coordinators then load again,
/// which restarts their timers.
pub(crate) const NEVER_FENCED: &str = "broker.session.timeout.ms=2000000000";

pub(crate) fn with_clock(settings: &[&str], test: impl FnOnce(&Broker, &MovableClock)) {
    let (dir, clock) = (tempfile::tempdir().unwrap(), Arc::new(MovableClock::default()));
    let options = Broker::options(dir.path(), &[&[NEVER_FENCED], settings].concat());
    let broker = Broker::of(Options { clock: Some(Arc::clone(&clock)), ..options });
    test(&broker, &clock);
}

/// Advances the clock until the node sends something or closes the connection. One step may not suffice, because the
/// node may read its clock only afterwards.
pub(crate) fn advance_until_heard(clock: &MovableClock, client: &mut crate::harness::client::Client) {
    client.stream().set_nonblocking(true).unwrap();
    wait_for("a response or a disconnect", || {
        clock.advance(HOUR);
        client.stream().peek(&mut [0]).is_ok()
    });
    client.stream().set_nonblocking(false).unwrap();
}

#[test]
fn an_idle_connection_is_closed_by_the_clock_of_its_own_node() {
    with_clock(&[], |broker, clock| {
        let other = Broker::with(&[]);
        let (mut idle, mut elsewhere) = (broker.connect(), other.connect());
        assert_eq!(elsewhere.call(&ApiVersionsRequest::default(), 0).error_code, 0);
        advance_until_heard(clock, &mut idle);
        assert!(idle.is_closed());
        assert_eq!(elsewhere.call(&ApiVersionsRequest::default(), 0).error_code, 0);
    });
}

#[test]
fn a_fetch_that_may_wait_for_an_hour_gets_a_response_after_it() {
    with_clock(&[NEVER_IDLE], |broker, clock| {
        let mut client = broker.connect();
        create(&mut client, "t", 1, &[]);
        client.send(&fetch_request(&[("t", 0, 0)]).with_min_bytes(1).with_max_wait_ms(3_600_000), 12);
        advance_until_heard(clock, &mut client);
        let partition = &client.receive::<FetchRequest>(12).responses[0].partitions[0];
        assert_eq!((partition.error_code, partition.high_watermark), (0, 0));
    });
}

#[test]
fn after_a_week_records_and_groups_are_gone() {
    with_clock(&[NEVER_IDLE], |broker, clock| {
        let mut client = broker.connect();
        create(&mut client, "t", 1, &[]);
        produce(&mut client, "t", batch(&["old"]));
        crate::node::groups::stable(&mut client, "g");
        clock.advance(6 * 24 * HOUR);
        assert_eq!(read(&mut client, "t", 0), [(0, "old".to_owned())]);
        wait_for("retention, and the end of the group", || {
            clock.advance(HOUR);
            let described = client.call(&DescribeGroupsRequest::default().with_groups(vec![group("g")]), 5);
            fetch(&mut client, "t", 0).error_code == 1 && described.groups[0].group_state.as_str() == "Dead"
        });
    });
}
