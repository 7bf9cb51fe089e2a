//! Administrative requests: OffsetDelete, DescribeProducers, DescribeLogDirs, ElectLeaders,
//! AlterPartitionReassignments, UnregisterBroker.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;
use ottla_protocol::messages::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, OffsetCommitRequest, describe_log_dirs_request,
    offset_commit_request,
};

fn commit(client: &mut Client, group_id: &str, topic: &str, partitions: &[i32]) {
    let partition = |index: &i32| {
        offset_commit_request::OffsetCommitRequestPartition::default()
            .with_partition_index(*index)
            .with_committed_offset(3)
    };
    let request = OffsetCommitRequest::default().with_group_id(s(group_id).into()).with_topics(vec![
        offset_commit_request::OffsetCommitRequestTopic::default()
            .with_name(s(topic).into())
            .with_partitions(partitions.iter().map(partition).collect()),
    ]);
    let response = client.call(&request, 8);
    assert!(response.topics[0].partitions.iter().all(|p| p.error_code == 0));
}

/// Returns (top-level error, [(topic, partition, error)]).
fn delete_offsets(client: &mut Client, group_id: &str, asked: &[(&str, &[i32])]) -> (i16, Vec<(String, i32, i16)>) {
    let mut request = OffsetDeleteRequest::default().with_group_id(group(group_id));
    for (topic, partitions) in asked {
        let partition = |index: &i32| OffsetDeleteRequestPartition::default().with_partition_index(*index);
        request.topics.push(
            OffsetDeleteRequestTopic::default()
                .with_name(name(topic))
                .with_partitions(partitions.iter().map(partition).collect()),
        );
    }
    let response = client.call(&request, 0);
    let mut results: Vec<_> = response
        .topics
        .iter()
        .flat_map(|t| t.partitions.iter().map(|p| (t.name.to_string(), p.partition_index, p.error_code)))
        .collect();
    results.sort();
    (response.error_code, results)
}

#[test]
fn offsets_are_deleted_where_nobody_subscribes() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let (read, unread, g) = (&unique("topic"), &unique("topic"), &unique("group"));
    for topic in [read, unread] {
        create(&mut client, topic, 2, &[]);
    }
    find_coordinator(&mut client, g);
    assert_eq!(delete_offsets(&mut client, g, &[(read, &[0])]), (69, vec![]), "there is no such group");
    assert_eq!(delete_offsets(&mut client, "", &[(read, &[0])]).0, 24);
    for topic in [read, unread] {
        commit(&mut client, g, topic, &[0, 1]);
    }
    let all: &[(&str, &[i32])] = &[(unread, &[0, 5]), ("nowhere", &[1])];
    let mut expected = vec![(unread.clone(), 0, 0), (unread.clone(), 5, 3), ("nowhere".to_owned(), 1, 3)];
    expected.sort();
    assert_eq!(delete_offsets(&mut client, g, all), (0, expected));
    let fetched = client.call(
        &OffsetFetchRequest::default().with_groups(vec![
            offset_fetch_request::OffsetFetchRequestGroup::default().with_group_id(group(g)).with_topics(None),
        ]),
        8,
    );
    let left: Vec<(String, i32)> = fetched.groups[0]
        .topics
        .iter()
        .flat_map(|t| t.partitions.iter().map(|p| (t.name.to_string(), p.partition_index)))
        .collect();
    assert!(left.contains(&(unread.clone(), 1)) && !left.contains(&(unread.clone(), 0)) && left.len() == 3, "{left:?}");

    // A member subscribes to one of the topics, whose offsets then cannot be deleted.
    let mut join = JoinGroupRequest::default()
        .with_group_id(group(g))
        .with_protocol_type(s("consumer"))
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(10_000);
    join.protocols = vec![
        join_group_request::JoinGroupRequestProtocol::default()
            .with_name(s("range"))
            .with_metadata(subscription(&[read])),
    ];
    let joined = client.call(&join, 3);
    assert_eq!(joined.error_code, 0);
    let expected = vec![(read.clone(), 0, 86)];
    assert_eq!(delete_offsets(&mut client, g, &[(read, &[0])]), (0, expected));
    assert_eq!(delete_offsets(&mut client, g, &[(unread, &[1])]), (0, vec![(unread.clone(), 1, 0)]));
}

#[test]
fn producers_with_state_are_described() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = &unique("topic");
    create(&mut client, topic, 1, &[]);
    let (id, epoch) = producer_id(&mut client);
    assert_eq!(produce(&mut client, topic, batch(&["no producer"])).error_code, 0);
    assert_eq!(produce(&mut client, topic, sequenced(id, epoch, 0, 5)).error_code, 0);
    let ask = |client: &mut Client, topic: &str, partitions: &[i32]| {
        let asked = describe_producers_request::TopicRequest::default()
            .with_name(name(topic))
            .with_partition_indexes(partitions.to_vec());
        client.call(&DescribeProducersRequest::default().with_topics(vec![asked]), 0).topics.remove(0).partitions
    };
    let found = ask(&mut client, topic, &[0, 7]);
    assert_eq!((found[0].error_code, found[0].active_producers.len()), (0, 1));
    let state = &found[0].active_producers[0];
    assert_eq!((state.producer_id.0, state.producer_epoch, state.last_sequence), (id, i32::from(epoch), 4));
    assert_eq!((state.coordinator_epoch, state.current_txn_start_offset), (-1, -1));
    assert!(state.last_timestamp > 0);
    assert_eq!((found[1].error_code, found[1].error_message.as_deref()), (3, None));
    let absent = ask(&mut client, "nowhere", &[0]).remove(0);
    assert_eq!(absent.error_message.as_deref(), Some("This server does not host this topic-partition."));
    let invalid = ask(&mut client, "not a name", &[0]).remove(0);
    assert_eq!(invalid.error_code, 17);
    assert!(invalid.error_message.is_some_and(|text: StrBytes| text.contains("not a name")));
}

#[test]
fn a_node_that_is_alone_has_nothing_to_elect_or_to_move() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = &unique("topic");
    create(&mut client, topic, 2, &[]);
    let elect = |client: &mut Client, kind: i8, asked: Option<&[(&str, &[i32])]>, version: i16| {
        let topics = asked.map(|asked| {
            let one = |(topic, partitions): &(&str, &[i32])| {
                elect_leaders_request::TopicPartitions::default()
                    .with_topic(name(topic))
                    .with_partitions(partitions.to_vec())
            };
            asked.iter().map(one).collect()
        });
        let request =
            ElectLeadersRequest::default().with_election_type(kind).with_topic_partitions(topics).with_timeout_ms(5000);
        let response = client.call(&request, version);
        assert_eq!(response.error_code, 0);
        let results = response.replica_election_results;
        results
            .into_iter()
            .flat_map(|t| t.partition_result)
            .map(|p| (p.partition_id, p.error_code, p.error_message.map(|m| m.to_string())))
            .collect::<Vec<_>>()
    };
    let not_needed = Some("Leader election not needed for topic partition.".to_owned());
    for (kind, version) in [(0, 0), (0, 1), (0, 2), (1, 1), (1, 2)] {
        let found = elect(&mut client, kind, Some(&[(topic, &[0, 7]), ("nowhere", &[0])]), version);
        let unknown = |text: String| Some(text);
        let expected = [
            (0, 84, not_needed.clone()),
            (7, 3, unknown(format!("No such partition as {topic}-7"))),
            (0, 3, unknown("No such topic as nowhere".to_owned())),
        ];
        assert_eq!(found, expected, "election {kind}, v{version}");
        assert_eq!(elect(&mut client, kind, None, version), []);
    }

    let mut alter = |index: i32, replicas: Option<&[i32]>, version: i16| {
        let partition = alter_partition_reassignments_request::ReassignablePartition::default()
            .with_partition_index(index)
            .with_replicas(replicas.map(|r| r.iter().copied().map(BrokerId).collect()));
        let asked = alter_partition_reassignments_request::ReassignableTopic::default()
            .with_name(name(topic))
            .with_partitions(vec![partition]);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![asked]).with_timeout_ms(5000);
        let response = client.call(&request, version);
        assert_eq!((response.error_code, response.error_message), (0, None));
        let partition = &response.responses[0].partitions[0];
        (partition.error_code, partition.error_message.as_ref().map(|m| m.to_string()))
    };
    for version in 0..=1 {
        assert_eq!(alter(0, Some(&[1]), version), (0, None), "it is there already");
        assert_eq!(alter(0, None, version), (85, None));
        let text = "The manual partition assignment includes broker 5, but no such broker is registered.";
        assert_eq!(alter(0, Some(&[5]), version), (39, Some(text.to_owned())));
        assert_eq!(alter(9, Some(&[1]), version), (3, Some(format!("Unable to find partition {topic}:9."))));
    }

    let unregister = UnregisterBrokerRequest::default().with_broker_id(BrokerId(77));
    let response = client.call(&unregister, 0);
    assert_eq!(response.error_code, 102);
    assert_eq!(response.error_message.as_deref(), Some("Broker ID 77 is not currently registered"));
}

#[test]
fn log_directories_are_described_with_their_partitions() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = &unique("topic");
    create(&mut client, topic, 3, &[]);
    let records = batch(&["some", "records"]);
    let size = records.len() as i64;
    assert_eq!(produce_to(&mut client, topic, 1, records).error_code, 0);
    // Returns (partition, size, lag) for each partition of the topic.
    let found = |response: &DescribeLogDirsResponse| -> Vec<(i32, i64, i64)> {
        let topics = response.results.iter().flat_map(|dir| &dir.topics).filter(|t| t.name.as_str() == topic);
        let mut found: Vec<_> = topics
            .flat_map(|t| &t.partitions)
            .map(|p| {
                assert!(!p.is_future_key);
                (p.partition_index, p.partition_size, p.offset_lag)
            })
            .collect();
        found.sort_unstable();
        found
    };
    for version in 1..=5 {
        let all = client.call(&DescribeLogDirsRequest::default().with_topics(None), version);
        assert_eq!(all.error_code, 0);
        assert!(all.results.iter().all(|dir| dir.error_code == 0 && dir.log_dir.starts_with('/') && !dir.is_cordoned));
        assert_eq!(found(&all), [(0, 0, 0), (1, size, 0), (2, 0, 0)], "v{version}");
        let space = (all.results[0].total_bytes, all.results[0].usable_bytes);
        assert!(
            if version < 4 { space == (-1, -1) } else { space.0 >= space.1 && space.1 > 0 },
            "v{version}: {space:?}"
        );
        let asked = describe_log_dirs_request::DescribableLogDirTopic::default()
            .with_topic(s(topic).into())
            .with_partitions(vec![1, 9]);
        let one = client.call(&DescribeLogDirsRequest::default().with_topics(Some(vec![asked])), version);
        assert_eq!(found(&one), [(1, size, 0)]);
        let none = client.call(&DescribeLogDirsRequest::default().with_topics(Some(vec![])), version);
        assert!(!none.results.is_empty() && none.results.iter().all(|dir| dir.topics.is_empty()));
    }
}
