//! The directory of a node with logins: ACLs, a delegation token, transactions, and a group of each kind with its member.

use super::{KEPT, TIME, committed};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::groups::join_request;
use crate::node::security::{self, acl, connect_at, log_in};
use base64::Engine;
use bytes::Bytes;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_base::ids::Uuid;
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use ottla_protocol::messages::*;
use std::net::SocketAddr;

const MEMBER: &str = "member";
const ACCEPT: i8 = 1;
const REJECT: i8 = 3;

/// Returns the node's settings, with timeouts so long that no session or transaction expires during a test.
pub(super) fn settings() -> Vec<String> {
    let mut all: Vec<String> = security::SETTINGS.iter().map(|setting| (*setting).to_owned()).collect();
    for kind in ["consumer", "share", "streams"] {
        all.push(format!("group.{kind}.session.timeout.ms=36000000"));
        all.push(format!("group.{kind}.max.session.timeout.ms=36000000"));
        all.push(format!("group.{kind}.assignment.interval.ms=0"));
    }
    all.extend(
        [
            "group.streams.initial.rebalance.delay.ms=0",
            "transaction.max.timeout.ms=36000000",
            "transaction.state.log.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1",
        ]
        .map(str::to_owned),
    );
    all
}

/// Stores everything that [`check`] looks for.
pub(super) fn fill(address: SocketAddr) {
    let client = &mut connect_at(address, "admin");
    let topic_id = create(client, "queue", 1, &[KEPT]);
    for value in ["a", "b", "c", "d", "e"] {
        assert_eq!(produce(client, "queue", batch_at(TIME, &[value])).error_code, 0);
    }
    let may_read = acl(Permission::Allow, "alice", Operation::Read, ResourceType::Topic, "queue");
    assert_eq!(client.call(&CreateAclsRequest::default().with_creations(vec![may_read]), 3).results[0].error_code, 0);
    assert_eq!(connect_at(address, "alice").call(&CreateDelegationTokenRequest::default(), 3).error_code, 0);
    find_coordinator(client, "classic");
    fill_transactions(client);
    fill_classic_and_consumer_groups(client);
    fill_streams_group(client);
    fill_share_group(client, topic_id);
}

/// Checks that the data of [`fill`] is present and still usable. `round` counts the earlier calls.
pub(super) fn check(address: SocketAddr, round: i32) {
    let client = &mut connect_at(address, "admin");
    let tokens = client.call(&DescribeDelegationTokenRequest::default().with_owners(None), 3).tokens;
    let [token] = &tokens[..] else { panic!("{tokens:?}") };
    let password = base64::engine::general_purpose::STANDARD.encode(&token.hmac);
    let options = format!("username='{}' password='{password}' tokenauth=true", token.token_id);
    let holder = &mut Client::connect(address);
    assert_eq!(log_in(holder, "SCRAM-SHA-256", &options).error_code, 0);
    assert_eq!((fetch(holder, "queue", 0).error_code, fetch(holder, "transactions", 0).error_code), (0, 29));
    assert_eq!(fetch(&mut connect_at(address, "bob"), "queue", 0).error_code, 29);

    wait_for("the groups", || client.call(&ListGroupsRequest::default(), 5).error_code == 0);
    check_transactions(client, round);
    check_classic_and_consumer_groups(client);
    check_streams_group(client);
    check_share_group(client);
}

fn transactional_id() -> TransactionalId {
    TransactionalId(s("x"))
}

/// Returns the producer's next epoch.
fn end_transaction(client: &mut Client, producer: ProducerId, epoch: i16, commits: bool) -> i16 {
    let request = EndTxnRequest::default().with_transactional_id(transactional_id()).with_committed(commits);
    let ended = client.call(&request.with_producer_id(producer).with_producer_epoch(epoch), 5);
    assert_eq!(ended.error_code, 0);
    wait_for("the markers", || transaction(client).transaction_state.starts_with("Complete"));
    ended.producer_epoch
}

fn transaction(client: &mut Client) -> describe_transactions_response::TransactionState {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![transactional_id()]);
    client.call(&request, 0).transaction_states.remove(0)
}

/// Writes a committed, an aborted and an open transaction. The open one includes an offset of the group `pending`.
fn fill_transactions(client: &mut Client) {
    create(client, "transactions", 1, &[KEPT]);
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(transactional_id().0);
    wait_for("a coordinator", || client.call(&find, 3).error_code == 0);
    let init = InitProducerIdRequest::default().with_transactional_id(Some(transactional_id()));
    let given = client.call(&init.with_transaction_timeout_ms(36_000_000), 5);
    let (producer, mut epoch) = (given.producer_id, given.producer_epoch);
    for commits in [Some(true), Some(false), None] {
        let records = build(|b| {
            b.producer(producer.0, epoch, 0).transactional(true).append_kv(now_ms(), None, Some(b"v"));
        });
        let request = produce_request("transactions", 0, records, -1).with_transactional_id(Some(transactional_id()));
        assert_eq!(client.call(&request, 12).responses[0].partition_responses[0].error_code, 0);
        if let Some(commits) = commits {
            epoch = end_transaction(client, producer, epoch, commits);
        }
    }
    let partition = txn_offset_commit_request::TxnOffsetCommitRequestPartition::default().with_committed_offset(4);
    let topic = txn_offset_commit_request::TxnOffsetCommitRequestTopic::default()
        .with_name(s("queue").into())
        .with_partitions(vec![partition]);
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(transactional_id().0.into())
        .with_group_id(s("pending").into())
        .with_producer_id(producer.0.into())
        .with_producer_epoch(epoch)
        .with_topics(vec![topic]);
    assert_eq!(client.call(&request, 5).topics[0].partitions[0].error_code, 0);
}

/// The last stable offset, and where aborted transactions begin.
fn stable(client: &mut Client) -> (i64, Vec<i64>) {
    let read = client.call(&fetch_request(&[("transactions", 0, 0)]).with_isolation_level(1), 12);
    let read = &read.responses[0].partitions[0];
    (read.last_stable_offset, read.aborted_transactions.iter().flatten().map(|it| it.first_offset).collect())
}

fn check_transactions(client: &mut Client, round: i32) {
    if round == 0 {
        assert_eq!((stable(client), committed(client, "pending", "queue")), ((4, vec![2]), Some(-1)));
        let open = transaction(client);
        assert_eq!((open.transaction_state.as_str(), open.producer_epoch), ("Ongoing", 2));
        end_transaction(client, open.producer_id, open.producer_epoch, true);
    }
    assert_eq!((stable(client), committed(client, "pending", "queue")), ((6, vec![2]), Some(4)));
}

fn consumer_heartbeat(epoch: i32) -> ConsumerGroupHeartbeatRequest {
    let request = ConsumerGroupHeartbeatRequest::default().with_group_id(group("consumer"));
    request.with_member_id(s(MEMBER)).with_member_epoch(epoch)
}

fn fill_classic_and_consumer_groups(client: &mut Client) {
    let joined = client.call(&join_request("classic", "", &["range"]).with_session_timeout_ms(1_800_000), 3);
    let assignment = SyncGroupRequestAssignment::default().with_member_id(joined.member_id.clone());
    let sync = SyncGroupRequest::default()
        .with_group_id(group("classic"))
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_assignments(vec![assignment.with_assignment(Bytes::from_static(b"assigned"))]);
    assert_eq!(client.call(&sync, 3).error_code, 0);

    let join = consumer_heartbeat(0)
        .with_rebalance_timeout_ms(36_000_000)
        .with_subscribed_topic_names(Some(vec![name("queue")]))
        .with_topic_partitions(Some(Vec::new()));
    assert_eq!(client.call(&join, 1).error_code, 0);
}

fn check_classic_and_consumer_groups(client: &mut Client) {
    let classic =
        client.call(&DescribeGroupsRequest::default().with_groups(vec![group("classic")]), 5).groups.remove(0);
    let [member] = &classic.members[..] else { panic!("{classic:?}") };
    assert_eq!((classic.group_state.as_str(), &member.member_assignment[..]), ("Stable", &b"assigned"[..]));
    let heartbeat = HeartbeatRequest::default().with_group_id(group("classic")).with_generation_id(1);
    assert_eq!(client.call(&heartbeat.with_member_id(member.member_id.clone()), 4).error_code, 0);

    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group("consumer")]);
    let consumer = client.call(&describe, 1).groups.remove(0);
    let [member] = &consumer.members[..] else { panic!("{consumer:?}") };
    let assigned = &member.assignment.topic_partitions[0];
    assert_eq!((assigned.topic_name.as_str(), &assigned.partitions[..]), ("queue", &[0][..]));
    let response = client.call(&consumer_heartbeat(member.member_epoch), 1);
    assert_eq!((response.error_code, response.member_epoch), (0, member.member_epoch));
}

fn streams_heartbeat(member_epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(s("streams").into())
        .with_member_id(s(MEMBER))
        .with_member_epoch(member_epoch)
}

fn fill_streams_group(client: &mut Client) {
    let subtopology = streams_group_heartbeat_request::Subtopology::default()
        .with_subtopology_id(s("0"))
        .with_source_topics(vec![s("queue").into()]);
    let join = streams_heartbeat(0)
        .with_rebalance_timeout_ms(36_000_000)
        .with_process_id(Some(s("process")))
        .with_topology(Some(streams_group_heartbeat_request::Topology::default().with_subtopologies(vec![subtopology])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()));
    assert_eq!(client.call(&join, 0).error_code, 0);
}

fn check_streams_group(client: &mut Client) {
    let describe = StreamsGroupDescribeRequest::default().with_group_ids(vec![s("streams").into()]);
    let streams = client.call(&describe, 0).groups.remove(0);
    let [member] = &streams.members[..] else { panic!("{streams:?}") };
    let task = &member.assignment.active_tasks[0];
    assert_eq!((member.process_id.as_str(), task.subtopology_id.as_str()), ("process", "0"));
    assert_eq!(task.partitions, [0]);
    let response = client.call(&streams_heartbeat(member.member_epoch), 0);
    assert_eq!((response.error_code, response.member_epoch), (0, member.member_epoch));
}

fn share_heartbeat(epoch: i32) -> ShareGroupHeartbeatRequest {
    let request = ShareGroupHeartbeatRequest::default().with_group_id(group("share"));
    request.with_member_id(s(MEMBER)).with_member_epoch(epoch)
}

/// Sends ShareFetch, and returns the acquired offsets. Epoch 0 opens a session.
fn acquire(client: &mut Client, topic_id: Uuid, share_session_epoch: i32) -> Vec<i64> {
    let request = ShareFetchRequest::default()
        .with_share_session_epoch(share_session_epoch)
        .with_group_id(Some(s("share").into()))
        .with_member_id(Some(s(MEMBER)))
        .with_max_wait_ms(60_000)
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_max_records(10)
        .with_batch_size(10)
        .with_topics(vec![
            share_fetch_request::FetchTopic::default()
                .with_topic_id(topic_id)
                .with_partitions(vec![Default::default()]),
        ]);
    let fetched = client.call(&request, 1).responses.remove(0).partitions.remove(0);
    assert_eq!(fetched.error_code, 0);
    fetched.acquired_records.iter().flat_map(|range| range.first_offset..=range.last_offset).collect()
}

/// Returns the id of the topic that the member is assigned.
pub(super) fn join_share_group(client: &mut Client) -> Uuid {
    let mut response = client.call(&share_heartbeat(0).with_subscribed_topic_names(Some(vec![name("queue")])), 1);
    let mut topic_id = None;
    wait_for("an assignment", || {
        topic_id = response.assignment.as_ref().and_then(|it| Some(it.topic_partitions.first()?.topic_id));
        response = client.call(&share_heartbeat(response.member_epoch), 1);
        topic_id.is_some()
    });
    topic_id.unwrap()
}

pub(super) fn leave_share_group(client: &mut Client) {
    assert_eq!(client.call(&share_heartbeat(-1), 1).error_code, 0);
}

/// Acquires five records as a share consumer, accepts offsets 0 and 1, and rejects offset 3.
pub(super) fn fill_share_group(client: &mut Client, topic_id: Uuid) {
    const GROUP: i8 = 32;
    super::set_config(client, GROUP, "share", "share.auto.offset.reset", "earliest");
    assert_eq!(join_share_group(client), topic_id);
    assert_eq!(acquire(client, topic_id, 0), [0, 1, 2, 3, 4]);
    let batch = |(first_offset, last_offset, kind)| {
        share_acknowledge_request::AcknowledgementBatch::default()
            .with_first_offset(first_offset)
            .with_last_offset(last_offset)
            .with_acknowledge_types(vec![kind])
    };
    let acknowledgement_batches = [(0, 1, ACCEPT), (3, 3, REJECT)].map(batch).to_vec();
    let partitions = vec![
        share_acknowledge_request::AcknowledgePartition::default()
            .with_partition_index(0)
            .with_acknowledgement_batches(acknowledgement_batches),
    ];
    let request = ShareAcknowledgeRequest::default()
        .with_group_id(Some(s("share").into()))
        .with_member_id(Some(s(MEMBER)))
        .with_share_session_epoch(1)
        .with_topics(vec![
            share_acknowledge_request::AcknowledgeTopic::default().with_topic_id(topic_id).with_partitions(partitions),
        ]);
    assert_eq!(client.call(&request, 1).responses[0].partitions[0].error_code, 0);
}

fn check_share_group(client: &mut Client) {
    let share =
        client.call(&ShareGroupDescribeRequest::default().with_group_ids(vec![group("share")]), 1).groups.remove(0);
    let [member] = &share.members[..] else { panic!("{share:?}") };
    let response = client.call(&share_heartbeat(member.member_epoch), 1);
    assert_eq!((response.error_code, response.member_epoch), (0, member.member_epoch));
    check_unacknowledged(client, member.assignment.topic_partitions[0].topic_id);
}

/// Checks that the member gets only the records that [`fill_share_group`] has left.
pub(super) fn check_unacknowledged(client: &mut Client, topic_id: Uuid) {
    let mut acquired = acquire(client, topic_id, 0);
    if !acquired.contains(&4) {
        // A fetch may stop at an acknowledged record, so a second one is needed.
        acquired.extend(acquire(client, topic_id, 1));
    }
    assert_eq!(acquired, [2, 4]);
}
