//! A share consumer that exceeds its quota.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::quotas;
use crate::node::share_partitions::{EARLIEST, Member, SETTINGS, prepare};
use ottla_protocol::generated::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::generated::{ShareFetchRequest, ShareFetchResponse};

/// Returns the delivery counts in the first two throttled responses, with a delivery limit of 2.
fn delivery_counts(strict: &str) -> [Vec<i16>; 2] {
    let dir = tempfile::tempdir().unwrap();
    let mut options = Broker::options(dir.path(), SETTINGS);
    options.environment.push(("OTTLA_STRICT".into(), strict.into()));
    options.overrides.push("group.share.min.record.lock.duration.ms=1000".into());
    let broker = Broker::of(options);
    let settings = [EARLIEST, ("share.delivery.count.limit", "2"), ("share.record.lock.duration.ms", "1000")];
    let mut client = prepare(&broker, &settings);
    let member = Member::join(&broker);
    quotas::set(&mut client, &[("client-id", None)], &[("consumer_byte_rate", Some(1.0))]);
    // The broker stops reading from a throttled connection. The second one waits until the first one's locks expire.
    let mut clients = [broker.connect(), broker.connect()];
    clients.each_mut().map(|client| {
        let response = fetch_as_new_member(client, &member);
        assert!(response.error_code == 0 && response.throttle_time_ms > 0, "{response:?}");
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let mut counts: Vec<_> = partitions.flat_map(|it| &it.acquired_records).map(|it| it.delivery_count).collect();
        counts.dedup();
        counts
    })
}

fn fetch_as_new_member(client: &mut Client, peer: &Member) -> ShareFetchResponse {
    let request = ShareFetchRequest {
        group_id: Some(s("g")),
        member_id: Some(s(&unique("m"))),
        max_wait_ms: 600_000,
        min_bytes: 1,
        max_bytes: 1 << 20,
        max_records: 500,
        batch_size: 500,
        topics: vec![FetchTopic { topic_id: peer.topic_id, partitions: vec![FetchPartition::default()] }],
        ..ShareFetchRequest::default()
    };
    client.call(&request, 2)
}

#[test]
fn a_throttled_share_consumer_gets_its_records_by_default() {
    assert_eq!(delivery_counts("0"), [vec![1], vec![2]]);
}

#[test]
fn strict_mode_withholds_the_records_except_at_their_last_delivery() {
    assert_eq!(delivery_counts("1"), [vec![], vec![2]]);
}
