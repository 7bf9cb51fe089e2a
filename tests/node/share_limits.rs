//! A share consumer's quota and size limit.

use crate::harness::fixture::*;
use crate::node::quotas;
use crate::node::share_partitions::{EARLIEST, Member, SETTINGS, configure, prepare};
use ottla_protocol::messages::ShareFetchRequest;
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};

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
        let response = client.call(&fetch_as_new_member(&member), 2);
        assert!(response.error_code == 0 && response.throttle_time_ms > 0, "{response:?}");
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let mut counts: Vec<_> = partitions.flat_map(|it| &it.acquired_records).map(|it| it.delivery_count).collect();
        counts.dedup();
        counts
    })
}

fn fetch_as_new_member(peer: &Member) -> ShareFetchRequest {
    ShareFetchRequest::default()
        .with_group_id(Some(s("g").into()))
        .with_member_id(Some(s(&unique("m"))))
        .with_max_wait_ms(600_000)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_max_records(500)
        .with_batch_size(500)
        .with_topics(vec![
            FetchTopic::default().with_topic_id(peer.topic_id).with_partitions(vec![FetchPartition::default()]),
        ])
}

#[test]
fn a_throttled_share_consumer_gets_its_records() {
    assert_eq!(["0", "1"].map(delivery_counts), [[[1], [2]]; 2]);
}

#[test]
fn the_partitions_of_a_share_fetch_get_equal_parts_of_its_size_limit() {
    let broker = Broker::with(SETTINGS);
    let client = &mut broker.connect();
    create(client, "t", 2, &[]);
    configure(client, &[EARLIEST]);
    let record = batch(&["v"]);
    for partition in [0, 1].repeat(100) {
        assert_eq!(produce_to(client, "t", partition, record.clone()).error_code, 0);
    }
    let mut request = fetch_as_new_member(&Member::join(&broker));
    request.max_bytes = 2 * record.len() as i32;
    request.topics[0].partitions.push(FetchPartition::default().with_partition_index(1));
    // A partition whose state is still loading gets no part.
    wait_for("a batch of each partition", || {
        let response = client.call(&request, 2);
        assert_eq!(response.error_code, 0);
        request.share_session_epoch += 1;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.filter(|it| !it.acquired_records.is_empty()).count() == 2
    });
}
