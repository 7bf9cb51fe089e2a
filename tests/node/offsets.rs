//! ListOffsets, OffsetForLeaderEpoch, DeleteRecords.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::*;

const T0: i64 = 1_700_000_000_000;

/// A topic with records at T0+10, T0+30, T0+20 (offsets 0 to 2, one batch) and T0+30 (offset 3).
fn topic(client: &mut Client) -> String {
    let topic = unique("offsets");
    create(client, &topic, 1, &[("retention.ms", "-1")]);
    let first = build(|b| {
        for at in [10, 30, 20] {
            b.append_kv(T0 + at, None, Some(b"v"));
        }
    });
    produce(client, &topic, first);
    produce(client, &topic, batch_at(T0 + 30, &["v"]));
    topic
}

#[test]
fn a_topic_that_is_asked_for_twice_has_one_entry() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    let mut request = list_offsets_request(&topic, &[(1, -1), (2, -1)]);
    request.topics.extend(list_offsets_request("missing", &[(0, -1)]).topics);
    request.topics.extend(list_offsets_request(&topic, &[(2, -1), (0, T0 + 30)]).topics);
    let topics = client.call(&request, 11).topics;
    assert_eq!(Vec::from_iter(topics.iter().map(|it| it.name.as_str())), [&*topic, "missing"]);
    let found = Vec::from_iter(topics[0].partitions.iter().map(|it| (it.partition_index, it.error_code, it.offset)));
    assert_eq!(found, [(1, 3, -1), (2, 42, -1), (0, 0, 1)]);
}

#[test]
fn long_names_are_told_apart_and_their_repeated_partitions_are_found() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let [one, other] = ['a', 'b'].map(|last| format!("{}{last}", "x".repeat(32_000)));
    let partitions = Vec::from_iter((0..10_000).map(|index| (index, -1)));
    let mut request = list_offsets_request(&one, &partitions);
    request.topics.extend(list_offsets_request(&other, &partitions).topics);
    request.topics.extend(list_offsets_request(&one, &[(7, -2)]).topics);
    let topics = client.call(&request, 11).topics;
    assert!(topics.iter().map(|it| it.name.as_str()).eq([&*one, &*other]));
    for (topic, repeated) in topics.iter().zip([vec![(7, 42)], vec![]]) {
        let errors = topic.partitions.iter().map(|it| (it.partition_index, it.error_code));
        assert_eq!((topic.partitions.len(), Vec::from_iter(errors.filter(|it| it.1 != 3))), (10_000, repeated));
    }
}

#[test]
fn special_timestamps_are_known_from_their_versions_on() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    // (timestamp asked for, first version, offset, timestamp returned)
    let cases =
        [(-1, 1, 4, -1), (-2, 1, 0, -1), (-3, 7, 1, T0 + 30), (-4, 8, 0, -1), (-5, 9, -1, -1), (-6, 11, -1, -1)];
    for version in 1..=11 {
        for (asked, since, offset, timestamp) in cases {
            let mut request = list_offsets_request(&topic, &[(0, asked)]);
            if version < 4 {
                request.topics[0].partitions[0].current_leader_epoch = -1;
            }
            let partition = client.call(&request, version).topics.remove(0).partitions.remove(0);
            let expected = if version >= since { (0, offset, timestamp) } else { (35, -1, -1) };
            assert_eq!(
                (partition.error_code, partition.offset, partition.timestamp),
                expected,
                "{asked} in v{version}"
            );
            let epoch = if version >= 4 && partition.error_code == 0 && offset >= 0 { 0 } else { -1 };
            assert_eq!(partition.leader_epoch, epoch, "{asked} in v{version}");
        }
        let unknown = client.call(&list_offsets_request(&topic, &[(0, -7)]), version);
        assert_eq!(unknown.topics[0].partitions[0].error_code, 35);
    }
}

#[test]
fn a_timestamp_finds_the_first_record_at_or_after_it() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    let cases = [
        (0, 0, T0 + 10),
        (T0 + 10, 0, T0 + 10),
        (T0 + 11, 1, T0 + 30),
        (T0 + 30, 1, T0 + 30),
        (T0 + 31, -1, -1),
        (i64::MAX, -1, -1),
    ];
    for (asked, offset, timestamp) in cases {
        let found = &list_offsets(&mut client, &topic, &[(0, asked)])[0];
        assert_eq!((found.error_code, found.offset, found.timestamp), (0, offset, timestamp), "{}", asked - T0);
    }
}

#[test]
fn each_partition_of_a_search_gets_its_own_result() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = unique("offsets");
    create(&mut client, &topic, 5, &[("retention.ms", "-1")]);
    // Partition N has N records, at T0, T0+1 and so on.
    for index in 0..5 {
        for at in 0..i64::from(index) {
            assert_eq!(produce_to(&mut client, &topic, index, batch_at(T0 + at, &["v"])).error_code, 0);
        }
    }
    let found = list_offsets(&mut client, &topic, &[(4, -3), (0, T0), (3, T0 + 2), (9, T0), (1, T0 + 1), (2, T0)]);
    let found = Vec::from_iter(found.iter().map(|it| (it.partition_index, it.error_code, it.offset)));
    assert_eq!(found, [(4, 0, 3), (0, 0, -1), (3, 0, 2), (9, 3, -1), (1, 0, -1), (2, 0, 0)]);
}

#[test]
fn brief_and_long_searches_of_one_request_keep_their_partitions() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = unique("offsets");
    create(&mut client, &topic, 4, &[("retention.ms", "-1")]);
    // The batches of the even partitions are too large for a brief search.
    for index in 0..4 {
        let value = "x".repeat(if index % 2 == 0 { 200_000 } else { 1 });
        assert_eq!(produce_to(&mut client, &topic, index, batch_at(T0 + i64::from(index), &[&value])).error_code, 0);
    }
    let found = list_offsets(&mut client, &topic, &[(0, T0), (1, T0), (2, -3), (3, -3)]);
    let found = Vec::from_iter(found.iter().map(|it| (it.partition_index, it.error_code, it.timestamp - T0)));
    assert_eq!(found, [(0, 0, 0), (1, 0, 1), (2, 0, 2), (3, 0, 3)]);
}

#[test]
fn the_largest_timestamp_of_an_empty_partition_is_none() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = unique("offsets");
    create(&mut client, &topic, 1, &[]);
    for (asked, offset) in [(-1, 0), (-2, 0), (-3, -1), (-4, 0), (0, -1)] {
        let found = &list_offsets(&mut client, &topic, &[(0, asked)])[0];
        assert_eq!((found.error_code, found.offset, found.timestamp), (0, offset, -1), "{asked}");
    }
}

#[test]
fn a_partition_that_is_asked_for_twice_is_an_invalid_request() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = unique("offsets");
    create(&mut client, &topic, 2, &[]);
    let mut found = list_offsets(&mut client, &topic, &[(0, -1), (1, -1), (0, -2)]);
    found.sort_by_key(|p| p.partition_index);
    let codes: Vec<(i32, i16)> = found.iter().map(|p| (p.partition_index, p.error_code)).collect();
    assert!(codes.contains(&(0, 42)) && codes.contains(&(1, 0)), "{codes:?}");
    assert!(!codes.contains(&(0, 0)));
}

#[test]
fn both_isolation_levels_end_at_the_same_place_without_transactions() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    for isolation in [0, 1] {
        let mut request = list_offsets_request(&topic, &[(0, -1)]);
        request.isolation_level = isolation;
        assert_eq!(client.call(&request, 10).topics[0].partitions[0].offset, 4);
    }
}

#[test]
fn leader_epochs_are_checked() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    for (epoch, error) in [(-1, 0), (0, 0), (1, 75)] {
        let mut request = list_offsets_request(&topic, &[(0, -1)]);
        request.topics[0].partitions[0].current_leader_epoch = epoch;
        assert_eq!(client.call(&request, 4).topics[0].partitions[0].error_code, error);
        let (code, ..) = end_of_epoch(&mut client, &topic, epoch, 0);
        assert_eq!(code, error);
    }
    assert_eq!(list_offsets(&mut client, &topic, &[(5, -1)])[0].error_code, 3);
    let absent = unique("absent");
    assert_eq!(list_offsets(&mut client, &absent, &[(0, -1)])[0].error_code, 3);
}

fn end_of_epoch(client: &mut Client, topic: &str, current: i32, asked: i32) -> (i16, i32, i64) {
    let partition = offset_for_leader_epoch_request::OffsetForLeaderPartition::default()
        .with_current_leader_epoch(current)
        .with_leader_epoch(asked);
    let topic = offset_for_leader_epoch_request::OffsetForLeaderTopic::default()
        .with_topic(name(topic))
        .with_partitions(vec![partition]);
    let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]).with_replica_id(BrokerId(-1));
    let mut response = client.call(&request, 4);
    let partition = response.topics.remove(0).partitions.remove(0);
    (partition.error_code, partition.leader_epoch, partition.end_offset)
}

#[test]
fn the_end_of_an_epoch_is_where_the_next_begins() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    assert_eq!(end_of_epoch(&mut client, &topic, -1, 0), (0, 0, 4));
    assert_eq!(end_of_epoch(&mut client, &topic, -1, 7), (0, -1, -1), "an epoch newer than the leader's");
    assert_eq!(end_of_epoch(&mut client, &topic, -1, -1), (0, -1, -1));
    assert_eq!(end_of_epoch(&mut client, &unique("absent"), -1, 0), (3, -1, -1));
}

fn delete_records(client: &mut Client, topic: &str, index: i32, offset: i64) -> (i16, i64) {
    let partition =
        delete_records_request::DeleteRecordsPartition::default().with_partition_index(index).with_offset(offset);
    let topic =
        delete_records_request::DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_timeout_ms(10_000).with_topics(vec![topic]);
    let mut response = client.call(&request, 2);
    let partition = response.topics.remove(0).partitions.remove(0);
    (partition.error_code, partition.low_watermark)
}

#[test]
fn deleted_records_are_gone_for_every_reader() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    assert_eq!(delete_records(&mut client, &topic, 0, 0), (0, 0));
    assert_eq!(delete_records(&mut client, &topic, 0, 2), (0, 2));
    assert_eq!(delete_records(&mut client, &topic, 0, 1), (0, 2), "the log start offset never decreases");
    assert_eq!(fetch(&mut client, &topic, 1).error_code, 1);
    let partition = fetch(&mut client, &topic, 2);
    assert_eq!((partition.error_code, partition.log_start_offset), (0, 2));
    assert_eq!(list_offsets(&mut client, &topic, &[(0, -2)])[0].offset, 2);
    assert_eq!(list_offsets(&mut client, &topic, &[(0, 0)])[0].offset, 2);
    assert_eq!(delete_records(&mut client, &topic, 0, -1), (0, 4), "up to the high watermark");
    assert_eq!(list_offsets(&mut client, &topic, &[(0, -2)])[0].offset, 4);
    assert_eq!(fetch(&mut client, &topic, 4).error_code, 0);
    assert_eq!(produce(&mut client, &topic, batch(&["v"])).base_offset, 4);
}

#[test]
fn invalid_record_deletions_are_rejected() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = topic(&mut client);
    assert_eq!(delete_records(&mut client, &topic, 0, 5), (1, -1));
    assert_eq!(delete_records(&mut client, &topic, 0, -2), (1, -1));
    assert_eq!(delete_records(&mut client, &topic, 1, 0), (3, -1));
    assert_eq!(delete_records(&mut client, &unique("absent"), 0, 0), (3, -1));
    let compacted = unique("offsets");
    create(&mut client, &compacted, 1, &[("cleanup.policy", "compact")]);
    assert_eq!(delete_records(&mut client, &compacted, 0, 0), (44, -1));
    let both = unique("offsets");
    create(&mut client, &both, 1, &[("cleanup.policy", "compact,delete")]);
    assert_eq!(delete_records(&mut client, &both, 0, 0), (0, 0));
    let neither = unique("offsets");
    create(&mut client, &neither, 1, &[("cleanup.policy", "")]);
    assert_eq!(delete_records(&mut client, &neither, 0, 0), (0, 0));
    find_coordinator(&mut client, "any");
    assert_eq!(delete_records(&mut client, "__consumer_offsets", 0, 0).0, 17);
}
