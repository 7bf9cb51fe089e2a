//! Fault injection: each API that supports an injected error, with each selector, and the side effects of other faults.

use super::*;
use crate::harness::client::Client;
use crate::node::groups::{commit_request, join_request};
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::Request;
use ottla_protocol::audit::error_codes;
use ottla_protocol::messages::*;

/// No handler would return this error by itself.
const INJECTED: (&str, i16) = ("POLICY_VIOLATION", 44);

fn encoded<R: Request>(request: R, version: i16) -> (i16, i16, Bytes) {
    let mut body = BytesMut::new();
    request.encode(&mut body, version).unwrap();
    (R::KEY, version, body.freeze())
}

/// Builds a request about partition 0 of topic t, group g and transactional id x. Where an API can name only one of
/// these, `selector` chooses it.
fn request_of(api: &str, selector: &str) -> (i16, i16, Bytes) {
    let (t, g, x) = (name("t"), group("g"), TransactionalId(s("x")));
    match api {
        "Produce" => {
            let records = build(|b| _ = b.producer(1, 0, 0).transactional(true).append_kv(0, None, None));
            encoded(produce_request("t", 0, records, -1).with_transactional_id(Some(x)), 12)
        }
        "Fetch" => encoded(fetch_request(&[("t", 0, 0)]), 12),
        "ListOffsets" => encoded(list_offsets_request("t", &[(0, -1)]), 11),
        "Metadata" => {
            let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(t));
            encoded(MetadataRequest::default().with_topics(Some(vec![topic])), 12)
        }
        "OffsetCommit" => encoded(commit_request("g", "t", "", -1, &[(0, 0)]), 9),
        "OffsetFetch" => encoded(OffsetFetchRequest::default().with_group_id(g.0.into()), 7),
        "FindCoordinator" => {
            let (kind, key) = if selector == "transactional_id" { (1, x.0) } else { (0, g.0) };
            encoded(FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![key]), 6)
        }
        "JoinGroup" => encoded(join_request("g", "unknown", &["range"]), 9),
        "Heartbeat" => encoded(HeartbeatRequest::default().with_group_id(g), 4),
        "LeaveGroup" => encoded(LeaveGroupRequest::default().with_group_id(g), 5),
        "SyncGroup" => encoded(SyncGroupRequest::default().with_group_id(g), 4),
        "DescribeGroups" => encoded(DescribeGroupsRequest::default().with_groups(vec![g]), 6),
        "CreateTopics" => encoded(create_request("t", 1, &[]), 7),
        "DeleteTopics" => encoded(DeleteTopicsRequest::default().with_topic_names(vec![t]), 5),
        "DeleteRecords" => {
            let topic = delete_records_request::DeleteRecordsTopic::default().with_name(t);
            encoded(
                DeleteRecordsRequest::default().with_topics(vec![topic.with_partitions(vec![Default::default()])]),
                2,
            )
        }
        "InitProducerId" => {
            encoded(InitProducerIdRequest::default().with_transactional_id((selector != "client_id").then_some(x)), 5)
        }
        "AddPartitionsToTxn" => {
            let topic = add_partitions_to_txn_request::AddPartitionsToTxnTopic::default().with_name(t);
            let request = AddPartitionsToTxnRequest::default().with_v3_and_below_transactional_id(x);
            encoded(request.with_v3_and_below_topics(vec![topic.with_partitions(vec![0])]), 3)
        }
        "AddOffsetsToTxn" => encoded(AddOffsetsToTxnRequest::default().with_transactional_id(x).with_group_id(g), 4),
        "EndTxn" => encoded(EndTxnRequest::default().with_transactional_id(x), 5),
        "TxnOffsetCommit" => {
            let partitions = vec![Default::default()];
            let topics = vec![
                txn_offset_commit_request::TxnOffsetCommitRequestTopic::default()
                    .with_name(t.0.into())
                    .with_partitions(partitions),
            ];
            encoded(
                TxnOffsetCommitRequest::default()
                    .with_transactional_id(x.0.into())
                    .with_group_id(g.0.into())
                    .with_topics(topics),
                5,
            )
        }
        "DescribeConfigs" => {
            let topic = describe_configs_request::DescribeConfigsResource::default().with_resource_type(2);
            encoded(DescribeConfigsRequest::default().with_resources(vec![topic.with_resource_name(t.0)]), 4)
        }
        "CreatePartitions" => {
            let topic = create_partitions_request::CreatePartitionsTopic::default().with_name(t);
            encoded(CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000), 3)
        }
        "DeleteGroups" => encoded(DeleteGroupsRequest::default().with_groups_names(vec![g.0.into()]), 2),
        "IncrementalAlterConfigs" => {
            let topic = incremental_alter_configs_request::AlterConfigsResource::default().with_resource_type(2);
            encoded(IncrementalAlterConfigsRequest::default().with_resources(vec![topic.with_resource_name(t.0)]), 1)
        }
        "OffsetDelete" => encoded(OffsetDeleteRequest::default().with_group_id(g), 0),
        "DescribeProducers" => {
            let topic = describe_producers_request::TopicRequest::default().with_name(t);
            encoded(DescribeProducersRequest::default().with_topics(vec![topic.with_partition_indexes(vec![0])]), 0)
        }
        "DescribeTransactions" => encoded(DescribeTransactionsRequest::default().with_transactional_ids(vec![x]), 0),
        "ConsumerGroupHeartbeat" => encoded(ConsumerGroupHeartbeatRequest::default().with_group_id(g), 1),
        "ConsumerGroupDescribe" => encoded(ConsumerGroupDescribeRequest::default().with_group_ids(vec![g]), 1),
        "DescribeTopicPartitions" => {
            let topic = describe_topic_partitions_request::TopicRequest::default().with_name(t);
            encoded(DescribeTopicPartitionsRequest::default().with_topics(vec![topic]), 0)
        }
        "ShareGroupHeartbeat" => encoded(ShareGroupHeartbeatRequest::default().with_group_id(g), 1),
        "ShareFetch" => {
            encoded(ShareFetchRequest::default().with_group_id(Some(g.0.into())).with_member_id(Some(s("m"))), 2)
        }
        "ShareAcknowledge" => {
            encoded(ShareAcknowledgeRequest::default().with_group_id(Some(g.0.into())).with_member_id(Some(s("m"))), 2)
        }
        "StreamsGroupHeartbeat" => encoded(StreamsGroupHeartbeatRequest::default().with_group_id(g.0.into()), 0),
        other => panic!("{other} takes errors, and has no request here"),
    }
}

fn is_failed(client: &mut Client, (key, version, body): &(i16, i16, Bytes)) -> bool {
    client.send_body(*key, *version, body);
    let header = 4 + ottla_protocol::api::Api::of(*key).unwrap().response_header_version(*version) as usize;
    let mut codes = Vec::new();
    error_codes(*key, *version, &client.receive_frame().unwrap()[header..], |code| codes.push(code)).unwrap();
    codes.contains(&INJECTED.1)
}

fn allowed(said: &str) -> Vec<String> {
    said.rsplit_once(": ").unwrap().1.split(", ").map(str::to_owned).collect()
}

#[test]
fn every_api_that_takes_an_error_gives_it_to_what_is_selected_and_to_nothing_else() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    let own_id = node.ask("requests", json!({}))["requests"][0]["client_id"].clone();
    let apis = allowed(&node.rejection("/control/faults", json!({ "api": "*", "error": INJECTED.0 })).1);
    assert!(apis.len() > 30, "{apis:?}");
    let selectors = [
        ("client_id", own_id),
        ("topic", json!("t")),
        ("group", json!("g")),
        ("transactional_id", json!("x")),
        ("partition", json!(0)),
    ];
    let mut wrong = Vec::new();
    for (api, (selector, value)) in apis.iter().flat_map(|api| selectors.iter().map(move |it| (api, it))) {
        let request = request_of(api, selector);
        let other = if value.is_string() { json!("other") } else { json!(1) };
        for (value, expected) in [(&other, [false, false]), (value, [true, false])] {
            let mut fault = json!({ "api": api, "error": INJECTED.0, "times": 1, *selector: value });
            fault["topic"] = if *selector == "partition" { json!("t") } else { fault["topic"].take() };
            let (status, said) = node.send("POST", "/control/faults", &fault.to_string());
            assert!(status == 200 || said.contains("cannot be selected by"), "{said}");
            if status == 200 && [(); 2].map(|()| is_failed(&mut client, &request)) != expected {
                wrong.push(fault);
            }
            node.call("DELETE", "/control/faults", json!({}));
        }
    }
    assert!(wrong.is_empty(), "{}", Value::from(wrong));
}

#[test]
fn the_rest_of_a_request_is_served_and_a_request_counts_as_one_hit() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let ids = ["a", "b"].map(|topic| create(&mut client, topic, 2, &[]));
    node.control("faults", json!({ "api": "Produce", "topic": "a", "error": "NOT_ENOUGH_REPLICAS", "times": 1 }));
    node.control("faults", json!({ "api": "Produce", "topic": "b", "partition": 1, "error": "MESSAGE_TOO_LARGE" }));
    let partitions =
        [0, 1].map(|index| produce_request("", index, batch(&["v"]), -1).topic_data.remove(0).partition_data.remove(0));
    let topics = ids.map(|id| {
        produce_request::TopicProduceData::default().with_topic_id(id).with_partition_data(partitions.to_vec())
    });
    let request = produce_request("", 0, batch(&["v"]), -1).with_topic_data(topics.into());
    let mut codes = || {
        let mut topics = client.call(&request, 13).responses;
        topics.sort_by_key(|topic| topic.topic_id != ids[0]);
        topics.iter().flat_map(|topic| &topic.partition_responses).map(|it| it.error_code).collect::<Vec<_>>()
    };
    assert_eq!([codes(), codes()], [[19, 19, 0, 0], [0, 0, 0, 10]]);
    assert_eq!(each(&node.ask("topics", json!({}))["topics"], "records"), json!([2, 3]));
    let listed = &node.call("GET", "/control/faults", json!({}))["faults"];
    assert_eq!([each(listed, "hits"), each(listed, "active")], [json!([1, 1]), json!([false, true])]);
    assert_eq!(node.call("DELETE", "/control/faults/2", json!({}))["hits"], 1);
    assert_eq!((codes(), node.send("DELETE", "/control/faults/2", "").0), (vec![0; 4], 404));
    let logged = &node.ask("requests", json!({ "errors_only": true }))["requests"];
    assert_eq!(
        [each(logged, "fault"), each(logged, "errors")],
        [json!([2, 1]), json!([["MESSAGE_TOO_LARGE"], ["NOT_ENOUGH_REPLICAS"]])]
    );
}

#[test]
fn a_lost_reply_leaves_the_work_done_and_a_disconnect_does_not() {
    let node = Controlled::with(&[]);
    create(&mut node.broker.connect(), "t", 1, &[]);
    for (effect, topic, end) in
        [("disconnect", None, 0), ("disconnect", Some("t"), 0), ("lose_reply", None, 1), ("lose_reply", Some("t"), 2)]
    {
        node.control("faults", json!({ "api": "Produce", "topic": topic, effect: true, "times": 1 }));
        let mut client = node.broker.connect();
        client.send(&produce_request("t", 0, batch(&["v"]), -1), 12);
        assert!(client.is_closed());
        assert_eq!(end_offset(&mut node.broker.connect(), "t"), end, "{effect} {topic:?}");
    }
}

#[test]
fn a_delay_and_a_period_end_by_the_clock() {
    let clock = std::sync::Arc::new(ottla_net::time::MovableClock::default());
    let settings = [crate::node::clock::NEVER_IDLE, crate::node::clock::NEVER_FENCED];
    let node = Controlled::of(&settings, |options| options.clock = Some(clock.clone()));
    let (mut client, mut other) = (node.broker.connect(), node.broker.connect());
    create(&mut client, "t", 1, &[]);
    node.control("faults", json!({ "api": "Produce", "delay_ms": 3_600_000, "for_ms": 3_000_000 }));
    client.send(&produce_request("t", 0, batch(&["v"]), -1), 12);
    wait_for("the work", || end_offset(&mut other, "t") == 1);
    client.stream().set_nonblocking(true).unwrap();
    assert!(client.stream().peek(&mut [0]).is_err());
    crate::node::clock::advance_until_heard(&clock, &mut client);
    assert_eq!(client.receive::<ProduceRequest>(12).responses[0].partition_responses[0].base_offset, 0);
    let listed = &node.call("GET", "/control/faults", json!({}))["faults"][0];
    assert_eq!((&listed["hits"], &listed["active"]), (&json!(1), &json!(false)));
}

#[test]
fn racing_connections_share_the_hits_of_a_fault() {
    let node = Controlled::with(&[]);
    create(&mut node.broker.connect(), "t", 1, &[]);
    node.control("faults", json!({ "api": "Produce", "error": "NOT_ENOUGH_REPLICAS", "times": 150 }));
    std::thread::scope(|scope| {
        for mut client in [(); 4].map(|()| node.broker.connect()) {
            scope.spawn(move || (0..50).for_each(|_| drop(produce(&mut client, "t", batch(&["v"])))));
        }
    });
    assert_eq!(end_offset(&mut node.broker.connect(), "t"), 50);
}

#[test]
fn members_of_a_consumer_group_get_new_partitions_only_when_all_have_revoked() {
    use crate::node::consumer_groups::{beat, joining, standing};
    let node = Controlled::with(&["group.consumer.assignment.interval.ms=0"]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 2, &[]);
    find_coordinator(&mut client, "g");
    let mut epochs = ["a", "b"].map(|member| standing(&mut client, &joining("g", member)).0);
    // Each member reports an empty assignment, which acknowledges any revocation.
    let mut returned = |at: usize| {
        let (epoch, partitions) =
            standing(&mut client, &beat("g", ["a", "b"][at], epochs[at]).with_topic_partitions(Some(Vec::new())));
        epochs[at] = epoch;
        partitions.map(|all| all.len())
    };
    let _ = [0, 0, 1, 1].map(&mut returned);
    node.control("rebalance", json!({ "group": "g" }));
    assert!([0, 0, 0].map(&mut returned).iter().all(|count| *count != Some(1)));
    assert_ne!(returned(1), Some(1));
    assert_eq!([1, 0].map(returned), [Some(1), Some(1)]);
}

#[test]
fn batches_after_a_rejected_first_batch_do_not_overtake_it() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    let (id, epoch) = producer_id(&mut client);
    node.control("faults", json!({ "api": "Produce", "error": "NOT_ENOUGH_REPLICAS", "times": 1 }));
    let codes =
        [0, 1, 2, 0, 1, 2].map(|sequence| produce(&mut client, "t", sequenced(id, epoch, sequence, 1)).error_code);
    assert_eq!(codes, [19, 45, 45, 0, 0, 0]);
}

#[test]
fn a_broker_is_known_by_its_connection_and_not_by_its_name() {
    let node = Controlled::with(&[]);
    let request = request_of("Metadata", "topic");
    create(&mut node.broker.connect(), "t", 1, &[]);
    node.control("faults", json!({ "api": "Metadata", "error": INJECTED.0 }));
    for (client_id, is_announced) in [("broker-1-fetcher-0", false), ("a-new-task", true)] {
        let mut frame = BytesMut::from(&[0, 3, 0, 12, 0, 0, 0, 0, 0, client_id.len() as u8][..]);
        frame.extend_from_slice(client_id.as_bytes());
        match is_announced {
            true => ottla_protocol::own_tag::put_in_header(&mut frame),
            false => frame.extend_from_slice(&[0]),
        }
        frame.extend_from_slice(&request.2);
        let mut client = node.broker.connect();
        client.send_frame(&frame);
        let code = client.receive::<MetadataRequest>(12).topics[0].error_code;
        assert_eq!(code, if is_announced { 0 } else { INJECTED.1 }, "{client_id}");
        assert_eq!(is_failed(&mut client, &request), !is_announced, "a later request after {client_id}");
    }
}
