//! Messages between nodes keep their released encoding, because clusters are upgraded one node at a time.
//!
//! The names of Rust's fields and variants are part of these bytes. `peer.txt` has a line for each message: a name, and the bytes in
//! hexadecimal. `OTTLA_REGENERATE=1 cargo test -p ottla-tests formats::peer` appends the lines of new samples, and changes no other.

use crate::harness::fixture::{Broker, find_coordinator};
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Encodable, Request as _};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_controller::raft::checkpoint::SnapshotId;
use ottla_controller::raft::snapshot;
use ottla_controller::raft::voters::Voter;
use ottla_controller::raft::wire::{MessageKind, PeerMessage, PeerSnapshot, VoterStatus};
use ottla_controller::voters::{AddVoter, RemoveVoter};
use ottla_controller::wire::{
    ControllerResponse, Greeting, OwnFields, Question, QuorumDescription, QuorumLeader, QuorumReplica, VoterRequest,
};
use ottla_metadata::acl::{Acl, Operation, PatternType, Permission, Principal, ResourceType};
use ottla_metadata::log_report::{LogEnd, LogReport, LogReports};
use ottla_metadata::notes::deletions::Outcome;
use ottla_metadata::notes::{Note, NoteKind};
use ottla_metadata::requests::undelete::{
    Expiring, GroupPositions, KeptLogReport, KeptLogs, Missing, OpenTransaction, UndeleteResponse, UndeleteTopic,
};
use ottla_metadata::requests::*;
use ottla_metadata::{ConfigResource, Endpoint, VersionRange};
use ottla_protocol::audit::Side;
use ottla_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use ottla_protocol::own_tag;
use ottla_registry::call::{Call, Reply, Sender};
use ottla_server::handlers::delegated;
use ottla_server::quorum::envelope;
use ottla_server::quorum::peers::FromPeer;
use ottla_server::shards::VERIFIER_CLIENT_ID;
use raft::eraftpb::{Entry, EntryType};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

pub(super) const TOPIC_ID: Uuid = Uuid::from_u128(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);
const DIRECTORY: Uuid = Uuid::from_u128(0x2122_2324_2526_2728_292a_2b2c_2d2e_2f30);
const OUTCOME: Outcome =
    Outcome { producer_id: 1, producer_epoch: 2, is_commit: true, coordinator_epoch: 3, transaction_version: 2 };

fn text(text: &str) -> String {
    text.to_owned()
}

fn rejection() -> ApiError {
    ApiError::new(KafkaError::InvalidRequest, "why")
}

fn endpoints() -> Vec<(String, String, u16)> {
    vec![(text("CONTROLLER"), text("host"), 9093)]
}

fn resource() -> ConfigResource {
    ConfigResource { resource_type: 2, name: text("topic") }
}

fn entity() -> BTreeMap<String, Option<String>> {
    BTreeMap::from([(text("client-id"), None), (text("user"), Some(text("ann")))])
}

fn hmac() -> Hmac {
    Hmac(Bytes::from_static(b"hmac"))
}

/// Returns ACLs that together cover every operation, resource type, pattern type and permission.
fn acls() -> Vec<Acl> {
    let acl = |(n, operation): (usize, &Operation)| Acl {
        resource_type: ResourceType::VALUES[n % 8],
        name: text("name"),
        pattern_type: PatternType::VALUES[n % 5],
        principal: text("User:ann"),
        host: text("*"),
        operation: *operation,
        permission: Permission::VALUES[n % 4],
    };
    Operation::VALUES[..16].iter().enumerate().map(acl).collect()
}

/// One report has every field, and the other has only those that are always written. `in_sync_epoch` is new in format
/// version 5, and is omitted if it is `None`.
fn log_reports(in_sync_epoch: Option<i32>) -> LogReports {
    let end = Some(LogEnd { in_sync_epoch, offset: 9, epochs: vec![(1, 0), (2, 5)], committed: 7, uncommitted: 8 });
    let all =
        LogReport { leader_epoch: 2, lost: 3, is_repairing: true, is_in_sync: true, refuses_truncation: true, end };
    LogReports::from([((TOPIC_ID, 0), all), ((TOPIC_ID, 1), LogReport::default())])
}

fn requests_of_nodes() -> Vec<(&'static str, Request)> {
    let listeners = vec![(text("SSL"), Endpoint { host: text("host"), port: 9092, security_protocol: 1 })];
    let features = vec![(text("metadata.version"), VersionRange { min: 7, max: 33 })];
    let broker = RegisterBroker {
        broker_id: 1,
        cluster_id: text("cluster"),
        incarnation_id: TOPIC_ID,
        listeners: listeners.clone(),
        features: features.clone(),
        rack: Some(text("rack")),
        log_dirs: vec![DIRECTORY],
        previous_broker_epoch: Some(2),
        same_process: true,
    };
    let controller = RegisterController { controller_id: 1, incarnation_id: TOPIC_ID, listeners, features };
    let heartbeat = BrokerHeartbeat {
        broker_id: 1,
        broker_epoch: 2,
        current_metadata_offset: 3,
        want_fence: true,
        want_shut_down: false,
        offline_log_dirs: vec![DIRECTORY],
        full_log_dirs: vec![TOPIC_ID],
        short_log_dirs: Vec::new(),
        cordoned_log_dirs: Some(vec![DIRECTORY, TOPIC_ID]),
        log_reports: None,
    };
    let with_reports =
        BrokerHeartbeat { short_log_dirs: vec![DIRECTORY], log_reports: Some(log_reports(None)), ..heartbeat.clone() };
    let with_epoch = BrokerHeartbeat { log_reports: Some(log_reports(Some(4))), ..heartbeat.clone() };
    let partitions = vec![AlterPartitionData {
        topic_id: TOPIC_ID,
        partition: 3,
        leader_epoch: 4,
        new_isr: vec![(5, 6)],
        leader_recovery_state: 1,
        partition_epoch: 7,
    }];
    let assignment = AssignReplicasToDirs {
        broker_id: 1,
        broker_epoch: 2,
        directories: vec![(DIRECTORY, vec![(TOPIC_ID, vec![3])])],
        made_anew: Some(BTreeSet::from([(TOPIC_ID, 3)])),
    };
    vec![
        ("RegisterBroker", Request::RegisterBroker(broker)),
        ("BrokerHeartbeat", Request::BrokerHeartbeat(heartbeat)),
        ("BrokerHeartbeat/reports", Request::BrokerHeartbeat(with_reports)),
        ("BrokerHeartbeat/in_sync_epoch", Request::BrokerHeartbeat(with_epoch)),
        ("FenceRefusingBroker", Request::FenceRefusingBroker { broker_id: 1, broker_epoch: 2 }),
        ("RegisterController", Request::RegisterController(controller)),
        ("AllocateProducerIds", Request::AllocateProducerIds { broker_id: 1, broker_epoch: 2 }),
        ("AlterPartition", Request::AlterPartition(AlterPartition { broker_id: 1, broker_epoch: 2, partitions })),
        ("AssignReplicasToDirs", Request::AssignReplicasToDirs(assignment)),
    ]
}

fn requests_about_topics() -> Vec<(&'static str, Request)> {
    let created = CreatableTopic {
        assignments: vec![(0, vec![1, 2])],
        configs: vec![(text("key"), Some(text("value")))],
        ..CreatableTopic::new("topic", 3, 2)
    };
    let grown = CreatePartitionsTopic { name: text("topic"), count: 4, assignments: Some(vec![vec![1, 2]]) };
    let elect = ElectLeaders { election_type: 1, topic_partitions: Some(vec![(text("topic"), vec![2])]) };
    let reassign = AlterPartitionReassignments {
        topics: vec![(text("topic"), vec![(0, Some(vec![1, 2])), (1, None)])],
        allow_replication_factor_change: true,
    };
    vec![
        ("CreateTopics", Request::CreateTopics(CreateTopics { topics: vec![created], validate_only: true })),
        (
            "DeleteTopics",
            Request::DeleteTopics(DeleteTopics {
                deleted_by: None,
                readable: Vec::new(),
                topics: vec![(Some(text("topic")), TOPIC_ID)],
            }),
        ),
        (
            "DeleteTopics/deleted_by",
            Request::DeleteTopics(DeleteTopics {
                topics: vec![],
                deleted_by: Some(text("User:ann")),
                readable: Vec::new(),
            }),
        ),
        ("UndeleteTopic", Request::UndeleteTopic(undelete_topic())),
        ("UndeleteTopic/replacement", Request::UndeleteTopic(replacing_undelete())),
        ("PurgeTopics", Request::PurgeTopics(vec![TOPIC_ID])),
        ("NoteOutcomes", Request::NoteOutcomes(vec![(TOPIC_ID, OUTCOME)])),
        ("CreatePartitions", Request::CreatePartitions(CreatePartitions { topics: vec![grown], validate_only: true })),
        ("ElectLeaders", Request::ElectLeaders(elect)),
        ("AlterPartitionReassignments", Request::AlterPartitionReassignments(reassign)),
    ]
}

fn requests_about_settings() -> Vec<(&'static str, Request)> {
    let ops = [OpType::Set, OpType::Delete, OpType::Append, OpType::Subtract];
    let ops = ops.map(|op| AlterConfigOp { name: text("key"), op, value: Some(text("value")) }).to_vec();
    let incremental =
        IncrementalAlterConfigs { resources: vec![(resource(), ops)], validate_only: true, via: Via::Broker };
    let whole = AlterConfigs {
        resources: vec![(resource(), BTreeMap::from([(text("key"), text("value"))]))],
        validate_only: true,
        via: Via::ControllerListener,
    };
    let quotas = AlterClientQuotas {
        alterations: vec![ClientQuotaAlteration { entity: entity(), ops: vec![(text("key"), Some(1.5))] }],
        unknown_hosts: BTreeSet::from([text("host")]),
        validate_only: true,
    };
    let ways = [UpgradeType::Upgrade, UpgradeType::SafeDowngrade, UpgradeType::UnsafeDowngrade];
    let updates =
        ways.map(|way| FeatureUpdate { feature: text("feature"), level: 1, upgrade_type: Some(way) }).to_vec();
    vec![
        ("IncrementalAlterConfigs", Request::IncrementalAlterConfigs(incremental)),
        ("AlterConfigs", Request::AlterConfigs(whole)),
        ("AlterClientQuotas", Request::AlterClientQuotas(quotas)),
        ("UpdateFeatures", Request::UpdateFeatures(UpdateFeatures { updates, validate_only: true })),
        ("UnregisterBroker", Request::UnregisterBroker { broker_id: 1 }),
        ("UnregisterController", Request::UnregisterController { controller_id: 1 }),
    ]
}

fn requests_about_security() -> Vec<(&'static str, Request)> {
    let upsertion = ScramUpsertion {
        user: text("ann"),
        mechanism: 1,
        iterations: 4096,
        salt: Bytes::from_static(b"salt"),
        salted_password: Bytes::from_static(b"salted"),
        keys: None,
    };
    let keys = Some((Bytes::from_static(b"stored"), Bytes::from_static(b"server")));
    let upsertions = vec![ScramUpsertion { keys, salted_password: Bytes::new(), ..upsertion.clone() }];
    let with_keys = AlterUserScramCredentials { deletions: Vec::new(), upsertions };
    let scram = AlterUserScramCredentials { deletions: vec![(text("bob"), 2)], upsertions: vec![upsertion] };
    let filter = Acl::coded([2, 2, 3, 1], [Some(text("name")), None, Some(text("*"))]);
    let token = CreateToken {
        owner: text("User:ann"),
        requester: text("User:bob"),
        renewers: vec![text("User:eve")],
        lifetime_ms_max: 1,
    };
    let note = Note { kind: NoteKind::Topic, name: text("topic"), text: Some(text("2 1")) };
    let removals = NoteKind::ALL.map(|kind| Note { kind, name: text("name"), text: None }).to_vec();
    let change =
        |change| Request::ChangeToken(ChangeToken { change, principal: text("User:ann"), hmac: hmac(), period_ms: 1 });
    vec![
        ("AlterUserScramCredentials", Request::AlterUserScramCredentials(scram)),
        ("AlterUserScramCredentials/keys", Request::AlterUserScramCredentials(with_keys)),
        ("CreateAcls", Request::CreateAcls(acls())),
        ("DeleteAcls", Request::DeleteAcls(vec![filter])),
        ("CreateToken", Request::CreateToken(token)),
        ("ChangeToken/Renew", change(TokenChange::Renew)),
        ("ChangeToken/Expire", change(TokenChange::Expire)),
        ("Reset", Request::Reset(Reset { deleted_topics: vec![TOPIC_ID], notes: vec![note] })),
        ("Reset/removals", Request::Reset(Reset { deleted_topics: Vec::new(), notes: removals })),
    ]
}

fn undelete_topic() -> UndeleteTopic {
    let open_transactions = vec![OpenTransaction { producer_id: 1, producer_epoch: 2, first_offset: 3 }];
    let report = KeptLogReport { open_transactions, deleted_prefix: Some((1, 2)), ..KeptLogReport::default() };
    UndeleteTopic {
        id: TOPIC_ID,
        name: text("topic"),
        allows_partial: true,
        configs: vec![(text("retention.ms"), text("-1"))],
        brokers: BTreeMap::from([(1, KeptLogs { reports: BTreeMap::from([(0, report)]), ..KeptLogs::default() })]),
        without_remote_segments: vec![2],
        replacement: None,
    }
}

/// Returns a request with the fields that format 8 does not have.
fn replacing_undelete() -> UndeleteTopic {
    let expiring = Some(Expiring { offsets: 1..2, settings: vec![text("retention.ms")], is_confirmed: true });
    let report = KeptLogReport { expiring, is_from_store: true, ..KeptLogReport::default() };
    let logs = KeptLogs {
        reports: BTreeMap::from([(0, report)]),
        groups: Some(GroupPositions { coordinators: 1, lowest: BTreeMap::from([(0, 2)]), subscribed: 3 }),
        store_errors: BTreeMap::from([(1, text("why"))]),
        has_offline_directory: true,
        ..KeptLogs::default()
    };
    let replacement = Some(DeleteTopics { readable: vec![text("topic")], ..DeleteTopics::default() });
    UndeleteTopic { brokers: BTreeMap::from([(1, logs)]), replacement, ..undelete_topic() }
}

fn questions() -> Vec<(String, Question)> {
    let cluster_id = Some(text("cluster"));
    let remove = RemoveVoter { cluster_id: cluster_id.clone(), voter_id: 1, directory_id: DIRECTORY };
    let add =
        AddVoter { cluster_id, voter_id: 1, directory_id: DIRECTORY, endpoints: endpoints(), ack_when_committed: true };
    let voter = Voter { id: 1, directory_id: DIRECTORY, endpoints: endpoints(), kraft_versions: (0, 1) };
    let requests = [requests_of_nodes(), requests_about_topics(), requests_about_settings(), requests_about_security()];
    let decide = |(name, request)| (format!("Decide/{name}"), Question::Decide(request));
    let mut all: Vec<_> = requests.into_iter().flatten().map(decide).collect();
    all.extend([
        (text("DescribeQuorum"), Question::DescribeQuorum),
        (text("ChangeVoters/Add"), Question::ChangeVoters(VoterRequest::Add(add))),
        (text("ChangeVoters/Remove"), Question::ChangeVoters(VoterRequest::Remove(remove))),
        (text("Greet"), Question::Greet(Greeting { voter, joins: true })),
    ]);
    all
}

fn responses() -> Vec<(&'static str, Response)> {
    let heartbeat = BrokerHeartbeatReply {
        is_caught_up: true,
        is_fenced: false,
        in_controlled_shutdown: true,
        should_shut_down: false,
        compares_logs: false,
    };
    let compares_logs = BrokerHeartbeatReply { compares_logs: true, ..heartbeat };
    let created = CreatableTopicResult {
        name: text("topic"),
        topic_id: TOPIC_ID,
        error: ApiError::NONE,
        num_partitions: 3,
        replication_factor: 2,
    };
    let deleted = DeletableTopicResult { name: Some(text("topic")), topic_id: TOPIC_ID, error: rejection() };
    let altered =
        AlteredPartition { leader_id: 1, leader_epoch: 2, isr: vec![3], leader_recovery_state: 1, partition_epoch: 4 };
    let altered = [Ok(altered), Err(KafkaError::FencedLeaderEpoch)];
    let altered = altered.map(|result| AlterPartitionResult { topic_id: TOPIC_ID, partition: 5, result }).to_vec();
    let by_partition = || vec![(text("topic"), vec![(1, rejection())])];
    let assigned = vec![(DIRECTORY, vec![(TOPIC_ID, vec![(1, KafkaError::UnknownTopicId)])])];
    let token = Response::TokenCreated { id: text("id"), hmac: hmac(), issue_ms: 1, expiry_ms: 2, max_ms: 3 };
    vec![
        ("Done", Response::Done),
        ("BrokerRegistered", Response::BrokerRegistered { broker_epoch: 1 }),
        ("BrokerHeartbeat", Response::BrokerHeartbeat(heartbeat)),
        ("BrokerHeartbeat/compares_logs", Response::BrokerHeartbeat(compares_logs)),
        ("CreateTopics", Response::CreateTopics(vec![created])),
        ("DeleteTopics", Response::DeleteTopics(vec![deleted])),
        ("CreatePartitions", Response::CreatePartitions(vec![(text("topic"), rejection())])),
        ("IncrementalAlterConfigs", Response::IncrementalAlterConfigs(vec![(resource(), rejection())])),
        ("ProducerIds", Response::ProducerIds { first_producer_id: 1000, count: 500 }),
        ("ElectLeaders", Response::ElectLeaders(by_partition())),
        ("AlterPartitionReassignments", Response::AlterPartitionReassignments(by_partition())),
        ("AlterPartition", Response::AlterPartition(altered)),
        ("AssignReplicasToDirs", Response::AssignReplicasToDirs(assigned)),
        ("AlterClientQuotas", Response::AlterClientQuotas(vec![(entity(), rejection())])),
        ("AlterUserScramCredentials", Response::AlterUserScramCredentials(vec![(text("ann"), rejection())])),
        ("CreateAcls", Response::CreateAcls(vec![ApiError::NONE, rejection()])),
        ("DeleteAcls", Response::DeleteAcls(vec![Ok(acls()[3..4].to_vec()), Err(rejection())])),
        (
            "Undeleted",
            Response::Undeleted(UndeleteResponse::Incomplete(vec![Missing::RemoteSegments { partition: 1 }])),
        ),
        ("TokenCreated", token),
        ("TokenChanged", Response::TokenChanged { expiry_ms: 1 }),
    ]
}

fn controller_responses() -> Vec<(String, ControllerResponse)> {
    let replica = |id| QuorumReplica {
        id,
        directory_id: DIRECTORY,
        log_end_offset: 5,
        last_fetch_timestamp: 6,
        last_caught_up_timestamp: 7,
    };
    let quorum = QuorumDescription {
        leader_id: 1,
        leader_epoch: 2,
        high_watermark: 3,
        voters: vec![replica(1)],
        observers: vec![replica(4)],
        nodes: vec![(1, endpoints())],
    };
    let decided = |(name, response)| (format!("Decided/{name}"), ControllerResponse::Decided((Ok(response), 9)));
    let mut all: Vec<_> = responses().into_iter().map(decided).collect();
    all.extend([
        (text("Decided/refusal"), ControllerResponse::Decided((Err(rejection()), -1))),
        (text("Quorum"), ControllerResponse::Quorum(quorum)),
        (text("VotersChanged"), ControllerResponse::VotersChanged(Ok(()))),
        (text("VotersChanged/refusal"), ControllerResponse::VotersChanged(Err(rejection()))),
        (text("Leader"), ControllerResponse::Leader(QuorumLeader { id: 1, epoch: 2, endpoints: endpoints() })),
        (text("NoController"), ControllerResponse::NoController),
    ]);
    all
}

fn raft_messages() -> Vec<(String, PeerMessage)> {
    use MessageKind::*;
    let entry = |entry_type| Entry {
        entry_type,
        index: 301,
        term: 4,
        context: Bytes::from_static(b"context"),
        data: Bytes::from_static(b"data"),
        ..Entry::default()
    };
    let entries = [EntryType::EntryNormal, EntryType::EntryConfChange, EntryType::EntryConfChangeV2].map(entry);
    let data = snapshot::pack(SnapshotId { end_offset: 8, epoch: 9 }, b"checkpoint");
    let message = |(n, kind): (usize, MessageKind)| {
        let message = PeerMessage {
            from: 1,
            to: 2,
            to_directory: TOPIC_ID,
            directory_id: DIRECTORY,
            incarnation: 3,
            standing: [VoterStatus::Member, VoterStatus::Joining, VoterStatus::New][n % 3],
            kind,
            term: 4,
            log_term: 5,
            index: 300,
            commit: 200,
            commit_term: 6,
            reject: kind == AppendResponse,
            reject_hint: 7,
            entries: if kind == Append { entries.to_vec() } else { Vec::new() },
            snapshot: (kind == Snapshot).then(|| PeerSnapshot { index: 10, term: 11, data: data.clone() }),
        };
        (format!("{kind:?}"), message)
    };
    let requests = [Append, RequestVote, RequestPreVote, Heartbeat, Snapshot];
    let responses = [AppendResponse, RequestVoteResponse, RequestPreVoteResponse, HeartbeatResponse];
    // In a member's request, `reject` marks the survivor of `ottla recover-quorum`.
    let of_survivor = PeerMessage { reject: true, ..message((0, RequestVote)).1 };
    // In a rejection, a `commit_term` of 1 asks for a snapshot.
    let wants_snapshot = PeerMessage { commit_term: 1, ..message((0, AppendResponse)).1 };
    let special = [(text("RequestVote/survivor"), of_survivor), (text("AppendResponse/snapshot"), wants_snapshot)];
    requests.into_iter().chain(responses).enumerate().map(message).chain(special).collect()
}

fn own_fields() -> [(&'static str, OwnFields); 5] {
    let all = OwnFields {
        authorizer: Some(text("settings")),
        has_same_authorizer: true,
        full_log_dirs: vec![DIRECTORY],
        short_log_dirs: Vec::new(),
        made_anew: Some(BTreeSet::from([(TOPIC_ID, 1)])),
        offset: Some(9),
        message: Some(text("why")),
        ..OwnFields::default()
    };
    let reports =
        OwnFields { short_log_dirs: vec![DIRECTORY], log_reports: Some(log_reports(None)), ..OwnFields::default() };
    let with_epoch = OwnFields { log_reports: Some(log_reports(Some(4))), ..OwnFields::default() };
    [
        ("tag/all", all),
        ("tag/default", OwnFields::default()),
        ("tag/reports", reports),
        ("tag/in_sync_epoch", with_epoch),
        ("tag/lease_suspended", OwnFields { is_lease_suspended: true, ..OwnFields::default() }),
    ]
}

fn response_fields() -> OwnFields {
    OwnFields { compares_logs: true, ..OwnFields::default() }
}

/// The body of a BrokerHeartbeat's response with [`response_fields`] in Ottla's tag.
fn tagged_response() -> Bytes {
    let body = bytes_of(|to| BrokerHeartbeatResponse::default().encode(to, 2).unwrap());
    own_tag::with(BrokerHeartbeatRequest::KEY, 2, Side::Response, &body, &response_fields().encode()).unwrap().freeze()
}

/// The header of an ApiVersions request by which a node announces that the connection is a node's.
fn header_of_node() -> Bytes {
    bytes_of(|to| {
        to.put_slice(b"\0\x12\0\x03\0\0\0\x01\0\x02id");
        own_tag::put_in_header(to);
    })
}

/// The body of a BrokerHeartbeat with these fields in Ottla's tag.
fn tagged_heartbeat(fields: &OwnFields) -> Bytes {
    let body = bytes_of(|to| BrokerHeartbeatRequest::default().encode(to, 2).unwrap());
    own_tag::with(BrokerHeartbeatRequest::KEY, 2, Side::Request, &body, &fields.encode()).unwrap().freeze()
}

fn schema_calls() -> [(String, (Sender, Call)); 2] {
    let call = Call { method: text("POST"), target: text("/subjects/s?normalize=true"), body: Bytes::from("{\n}") };
    [Sender::Broker, Sender::Port].map(|sender| (format!("schemas/call/{sender:?}"), (sender, call.clone())))
}

fn schema_reply() -> Reply {
    Reply { status: 404, body: Bytes::from("{}") }
}

/// A user's DeleteGroups, as the web UI's node passes it on.
fn delegated_request() -> Bytes {
    let sender = envelope::Sender {
        principal: Principal::user("ann"),
        address: [127, 0, 0, 1].into(),
        has_delegation_token: false,
        client_id: Some("ottla-ui".into()),
    };
    let body = envelope::Body { api_key: 42, version: 2, bytes: Bytes::from_static(b"\x02\x02g\0") };
    delegated::encode(&sender, &body).unwrap()
}

pub(super) fn bytes_of(write: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut out = BytesMut::new();
    write(&mut out);
    out.freeze()
}

fn file() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("formats/peer.txt")
}

pub(super) fn recorded() -> BTreeMap<String, Bytes> {
    let line = |line: &str| {
        let (name, hex) = line.split_once(' ').unwrap();
        let bytes = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap());
        (text(name), bytes.collect())
    };
    std::fs::read_to_string(file()).unwrap().lines().map(line).collect()
}

/// Every sample by its name, as this build writes it.
fn written() -> BTreeMap<String, Bytes> {
    let question = |(name, it): (String, Question)| (format!("question/{name}"), bytes_of(|to| it.encode(to).unwrap()));
    let response =
        |(name, it): (String, ControllerResponse)| (format!("answer/{name}"), bytes_of(|to| it.encode(to).unwrap()));
    let raft = |(name, it): (String, PeerMessage)| (format!("raft/{name}"), bytes_of(|to| it.encode(to)));
    let mut all: BTreeMap<_, _> = questions().into_iter().map(question).collect();
    all.extend(controller_responses().into_iter().map(response));
    all.extend(raft_messages().into_iter().map(raft));
    all.extend(own_fields().map(|(name, fields)| (text(name), tagged_heartbeat(&fields))));
    all.insert(text("tag/response"), tagged_response());
    all.insert(text("tag/header"), header_of_node());
    // A transaction coordinator recognizes the requests of partition leaders by this client id.
    all.insert(text("client_id/verifier"), VERIFIER_CLIENT_ID.into());
    all.extend(schema_calls().map(|(name, (sender, call))| (name, call.encode(sender).into())));
    all.insert(text("delegated/DeleteGroups"), delegated_request());
    all.insert(text("schemas/reply"), bytes_of(|to| schema_reply().encode(to)));
    let of_brokers = super::brokers::written().into_iter().chain(super::replicas::written());
    all.extend(of_brokers.map(|(name, bytes)| (text(name), bytes)));
    all
}

#[test]
fn every_message_between_nodes_is_written_as_in_the_release() {
    if std::env::var_os("OTTLA_REGENERATE").is_some() {
        let (known, mut lines) = (recorded(), std::fs::read_to_string(file()).unwrap());
        for (name, bytes) in written().into_iter().filter(|(name, _)| !known.contains_key(name)) {
            lines += &format!("{name} {bytes:x}\n");
        }
        std::fs::write(file(), lines).unwrap();
    }
    let (recorded, written) = (recorded(), written());
    assert_eq!(written.keys().collect::<Vec<_>>(), recorded.keys().collect::<Vec<_>>());
    for (name, bytes) in written {
        assert_eq!(bytes, recorded[&name], "{name}");
    }
}

#[test]
fn every_message_of_the_release_is_read_as_what_it_was() {
    assert_eq!(ottla_protocol::api::PEER, 0x4f74);
    let recorded = recorded();
    // A request's body begins with its kind and the cluster's id.
    let request = |kind: u8, name: String| {
        let body = bytes_of(|body| body.put_slice(&[&[kind, 0, 7], &b"cluster"[..], &recorded[&name]].concat()));
        FromPeer::decode(&body, "cluster").unwrap()
    };
    for (name, message) in raft_messages() {
        assert!(matches!(request(0, format!("raft/{name}")), FromPeer::Raft(read) if read == message), "{name}");
    }
    for (name, question) in questions() {
        let FromPeer::Question(read, None) = request(1, format!("question/{name}")) else { panic!("{name}") };
        assert_eq!(bytes_of(|to| read.encode(to).unwrap()), bytes_of(|to| question.encode(to).unwrap()), "{name}");
    }
    for (name, response) in controller_responses() {
        let read = ControllerResponse::decode(&recorded[&format!("answer/{name}")]).unwrap();
        assert_eq!(bytes_of(|to| read.encode(to).unwrap()), bytes_of(|to| response.encode(to).unwrap()), "{name}");
    }
    for (name, fields) in own_fields() {
        let tag = own_tag::find(BrokerHeartbeatRequest::KEY, 2, Side::Request, &recorded[name]).unwrap();
        assert_eq!(OwnFields::decode(tag), Ok(fields), "{name}");
    }
    let tag = own_tag::find(BrokerHeartbeatRequest::KEY, 2, Side::Response, &recorded["tag/response"]).unwrap();
    assert_eq!(OwnFields::decode(tag), Ok(response_fields()));
    assert!(own_tag::is_in_header(&recorded["tag/header"]));
    for (name, call) in schema_calls() {
        assert_eq!(Call::decode(&recorded[&name]), Some(call), "{name}");
    }
    assert_eq!(Reply::decode(recorded["schemas/reply"].clone()), Some(schema_reply()));
}

#[test]
fn a_request_that_the_release_delegates_gets_the_response_that_it_expects() {
    let broker = Broker::start();
    let mut client = broker.connect();
    find_coordinator(&mut client, "g");
    client.send_body(ottla_protocol::api::PEER, 0, &recorded()["delegated/DeleteGroups"]);
    // After the correlation id comes an Envelope's response. It holds a header, and GROUP_ID_NOT_FOUND for the group.
    let envelope = b"\x11\0\0\0\0\0\0\0\0\0\x02\x02g\0\x45\0\0\0\0\0";
    assert_eq!(client.receive_frame().unwrap()[4..], envelope[..]);
}

#[test]
fn every_kind_of_message_has_a_sample() {
    // serde's error for the unknown variant "?" lists all valid variants.
    let complaints = [
        ("question", Question::decode(b"\xa1?").unwrap_err()),
        ("question/Decide", Question::decode(b"\x81\xa6Decide\xa1?").unwrap_err()),
        ("question/ChangeVoters", Question::decode(b"\x81\xacChangeVoters\xa1?").unwrap_err()),
        ("answer", ControllerResponse::decode(b"\xa1?").unwrap_err()),
        ("answer/Decided", ControllerResponse::decode(b"\x81\xa7Decided\x92\x81\xa2Ok\xa1?\x00").unwrap_err()),
    ];
    let written = written();
    for (within, complaint) in complaints {
        let variants: Vec<&str> = complaint.split('`').skip(3).step_by(2).collect();
        assert!(variants.len() >= 2, "{complaint}");
        for name in variants.into_iter().map(|variant| format!("{within}/{variant}")) {
            assert!(written.keys().any(|key| *key == name || key.starts_with(&format!("{name}/"))), "{name}");
        }
    }
}
