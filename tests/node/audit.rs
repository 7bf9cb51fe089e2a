//! The audit log, for every API. The test has its own process, because a process has one log.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::configs::alter_request;
use crate::node::groups::{commit, commit_request, stable};
use crate::node::{admin_listener, features, followers, moves, observers, quotas, security, share_partitions};
use kafka_protocol::messages::*;
use ottla_broker::apis::APIS;
use ottla_metadata::ConfigResource;
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use ottla_metadata::audit::Requester;
use ottla_protocol::api::PEER;
use ottla_registry::call::{Call, Reply, Sender};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

/// The APIs that the test does not show to be logged, with the reason. A new API belongs here or into the test.
const OTHERS: [(&str, &str); 7] = [
    (
        "they change nothing",
        "Fetch ListOffsets OffsetFetch DescribeGroups ListGroups ApiVersions OffsetForLeaderEpoch DescribeAcls \
         DescribeConfigs DescribeLogDirs DescribeDelegationToken ListPartitionReassignments DescribeClientQuotas \
         DescribeUserScramCredentials DescribeQuorum FetchSnapshot DescribeCluster DescribeProducers \
         DescribeTransactions ListTransactions ConsumerGroupDescribe ListConfigResources DescribeTopicPartitions \
         ShareGroupDescribe ReadShareGroupState ReadShareGroupStateSummary StreamsGroupDescribe \
         DescribeShareGroupOffsets",
    ),
    ("they change only the connection", "SaslHandshake SaslAuthenticate"),
    (
        "they are the ordinary work of producers and consumers",
        "Produce InitProducerId AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit ShareFetch ShareAcknowledge",
    ),
    (
        "they change the members of a group, which its coordinator logs",
        "JoinGroup SyncGroup Heartbeat LeaveGroup ConsumerGroupHeartbeat ShareGroupHeartbeat \
         StreamsGroupTopologyDescriptionUpdate",
    ),
    ("its topics are created and logged as those of Metadata are", "StreamsGroupHeartbeat"),
    (
        "they are bookkeeping between nodes",
        "AllocateProducerIds AssignReplicasToDirs InitializeShareGroupState WriteShareGroupState DeleteShareGroupState",
    ),
    (
        "they need several controllers, so the unit tests of the controller's `audit` show them",
        "AddRaftVoter RemoveRaftVoter UpdateRaftVoter UnregisterController",
    ),
];

const SECRET: &str = "hunter-two";
const ADMIN: &str = r#""User:admin" at 127.0.0.1"#;
const ANONYMOUS: &str = r#""User:ANONYMOUS" at 127.0.0.1 with client id "test""#;
const CLUSTER: &str = "The cluster ";

static WRITTEN: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct Output;

impl std::io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        WRITTEN.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn written() -> String {
    String::from_utf8(WRITTEN.lock().unwrap().clone()).unwrap()
}

fn lines(is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let all = written();
    let audited = all.lines().filter_map(|line| line.strip_prefix(" INFO kafka.audit.logger: "));
    audited.filter(|line| is_wanted(line)).map(str::to_owned).collect()
}

#[derive(Default)]
struct Log {
    /// The start of the lines that are expected next.
    requester: String,
    /// The number of clients' lines that have been checked.
    checked: usize,
    shown_apis: BTreeSet<&'static str>,
}

impl Log {
    /// Asserts that clients have made exactly these changes since the last call. Each is given by its beginning.
    #[track_caller]
    fn has(&mut self, apis: &'static str, changes: &[&str]) {
        let new = || lines(|line| !line.starts_with(CLUSTER)).split_off(self.checked);
        wait_for_ok(apis, || if new().len() >= changes.len() { Ok(()) } else { Err(format!("{:#?}", new())) });
        let new = new();
        let is_same = |(line, change): (&String, &&str)| line.starts_with(&format!("{} {change}", self.requester));
        assert!(new.len() == changes.len() && new.iter().zip(changes).all(is_same), "{apis}: {new:#?}");
        self.checked += new.len();
        self.shown_apis.extend(apis.split_whitespace());
    }

    /// Asserts that the cluster has made this change once.
    #[track_caller]
    fn has_own(&mut self, api: &'static str, change: &str) {
        let found = || lines(|line| line.starts_with(&format!("{CLUSTER}{change}")));
        wait_for(change, || !found().is_empty());
        assert_eq!(found().len(), 1, "{:#?}", found());
        self.shown_apis.insert(api);
    }

    fn expect_admin(&mut self, client_id: &str) {
        self.requester = format!("{ADMIN} with client id {client_id:?}");
    }
}

#[test]
fn every_change_is_logged_once_with_its_requester() {
    in_own_process("node::audit::every_change_is_logged_once_with_its_requester", || {
        tracing_subscriber::fmt().without_time().with_writer(|| Output).init();
        let log = &mut Log::default();
        let dir = tempfile::tempdir().unwrap();
        let broker = start_secured(dir.path());
        log.has_own("ControllerRegistration", "registered controller 1 at ");
        log.expect_admin("test");
        let admin = &mut security::connect_at(broker.address, "admin");
        topics(log, admin, dir.path());
        settings(log, admin);
        access(log, admin);
        offsets(log, &broker);
        share_offsets(log, admin);
        assert_eq!(features::update(admin, &[("group.version", 0, 2)]).0, 0);
        log.has("UpdateFeatures", &[r#"changed feature "group.version" from level 1 to 0"#]);
        over_http(log, dir.path());
        broker.stop();
        start_secured(dir.path()).stop();
        log.has("", &[]);
        forwarded_schema_calls(log);
        two_brokers(log);
        assert!(!written().contains(SECRET));

        let listed = OTHERS.iter().flat_map(|(_, apis)| apis.split_whitespace());
        let mut covered = Vec::from_iter(listed.chain(log.shown_apis.iter().copied()));
        let mut advertised = Vec::from_iter(APIS.iter().map(|api| api.name));
        covered.sort_unstable();
        advertised.sort_unstable();
        assert_eq!(covered, advertised, "each API must be shown to be logged, or be listed with a reason");
    });
}

fn start_secured(dir: &Path) -> Broker {
    let dirs = format!("log.dirs={},{}", data(dir, "a").display(), data(dir, "b").display());
    let mut options = Broker::options(dir, &[security::SETTINGS, share_partitions::SETTINGS, &[&dirs]].concat());
    (options.admin_listener, options.admin_file) = (Some("0".into()), Some(dir.join("admin")));
    (options.schema_registry, options.schema_registry_file) = (Some("0".into()), Some(dir.join("registry")));
    (options.ui, options.ui_write) = (true, true);
    Broker::of(options)
}

fn topics(log: &mut Log, admin: &mut Client, dir: &Path) {
    assert_eq!(admin.call(&create_request("t", 1, &[]).with_validate_only(true), 7).topics[0].error_code, 0);
    assert_ne!(admin.call(&create_request("t", 1, &[("retention.ms", "x")]), 7).topics[0].error_code, 0);
    let id = ottla_base::ids::uuid_to_text(create(admin, "t", 1, &[("retention.ms", "7654321")]));
    let created =
        format!(r#"created topic "t" with id {id}, 1 partition, replication factor 1, "retention.ms"="7654321""#);
    log.has("CreateTopics", &[&created]);

    let grown = create_partitions_request::CreatePartitionsTopic::default().with_name(name("t")).with_count(3);
    let request = CreatePartitionsRequest::default().with_topics(vec![grown.with_assignments(None)]);
    admin.call(&request.with_timeout_ms(60_000), 3);
    log.has("CreatePartitions", &[r#"changed the partition count of topic "t" from 1 to 3"#]);

    produce(admin, "t", batch(&["a", "b"]));
    let partition = delete_records_request::DeleteRecordsPartition::default().with_offset(1);
    let topic = delete_records_request::DeleteRecordsTopic::default().with_name(name("t"));
    let request = DeleteRecordsRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]);
    for _ in 0..2 {
        admin.call(&request, 2);
    }
    log.has(
        "DeleteRecords",
        &[r#"deleted records of partition 0 of topic "t", and moved its start offset from 0 to 1"#],
    );

    let producer = producer_id(admin).0;
    let topic = write_txn_markers_request::WritableTxnMarkerTopic::default().with_name(name("t"));
    let marker = write_txn_markers_request::WritableTxnMarker::default()
        .with_producer_id(ProducerId(producer))
        .with_topics(vec![topic.with_partition_indexes(vec![1, 9])]);
    admin.call(&WriteTxnMarkersRequest::default().with_markers(vec![marker]), 1);
    log.has(
        "WriteTxnMarkers",
        &[&format!(r#"aborted the transaction of producer {producer} in partition 1 of topic "t""#)],
    );

    let mut dirs = [data(dir, "a"), data(dir, "b")];
    dirs.sort_by_key(|dir| !dir.join("t-2").is_dir());
    dirs.iter().for_each(|dir| assert_eq!(moves::alter(admin, dir, "t", 2), 0));
    let [old, new] = dirs.map(|dir| dir.display().to_string());
    let moved = format!(r#"changed the log directory of partition 2 of topic "t" on broker 1 from {old:?} to {new:?}"#);
    log.has("AlterReplicaLogDirs", &[&moved]);

    create(admin, "gone", 2, &[]);
    delete(admin, "gone");
    log.has("DeleteTopics", &[r#"created topic "gone""#, r#"deleted topic "gone" with id "#]);
}

fn settings(log: &mut Log, admin: &mut Client) {
    let mut set = |kind, resource, key, value| {
        let request = alter_request(kind, resource, &[(key, 0, Some(value))]);
        for request in [request.clone().with_validate_only(true), request.clone(), request] {
            assert_eq!(admin.call(&request, 1).responses[0].error_code, 0, "{key}");
        }
    };
    set(ConfigResource::TOPIC, "t", "retention.ms", "8765432");
    set(ConfigResource::GROUP, "a\n\"b", "consumer.session.timeout.ms", "50000");
    set(ConfigResource::BROKER, "", "log.cleaner.threads", "2");
    set(ConfigResource::BROKER, "1", "listener.name.other.ssl.key.password", SECRET);
    set(ConfigResource::BROKER, "1", "plugin.unknown", SECRET);
    set(ConfigResource::BROKER_LOGGER, "1", "kafka.audit.logger", "WARN");
    log.has(
        "IncrementalAlterConfigs",
        &[
            r#"changed "retention.ms" of topic "t" from "7654321" to "8765432""#,
            r#"changed "consumer.session.timeout.ms" of group "a\n\"b" from unset to "50000""#,
            r#"changed "log.cleaner.threads" of all brokers from unset to "2""#,
            r#"changed "listener.name.other.ssl.key.password" of broker "1" from unset to [hidden]"#,
            r#"changed "plugin.unknown" of broker "1" from unset to [hidden]"#,
            r#"changed the level of logger "kafka.audit.logger" on node 1 from INFO to WARN"#,
        ],
    );
    let resource = alter_configs_request::AlterConfigsResource::default().with_resource_type(ConfigResource::TOPIC);
    admin.call(&AlterConfigsRequest::default().with_resources(vec![resource.with_resource_name(s("t"))]), 2);
    log.has("AlterConfigs", &[r#"changed "retention.ms" of topic "t" from "8765432" to unset"#]);

    quotas::set(admin, &[("user", Some("bob")), ("client-id", None)], &[("producer_byte_rate", Some(1000.0))]);
    let changed = r#"changed quota "producer_byte_rate" of the default client-id and user "bob" from unset to 1000"#;
    log.has("AlterClientQuotas", &[changed]);
}

fn access(log: &mut Log, admin: &mut Client) {
    use alter_user_scram_credentials_request::{ScramCredentialDeletion, ScramCredentialUpsertion};
    const ACL: &str = r#"the ACL ALLOW READ on LITERAL TOPIC "t" for "User:bob" at host "*""#;
    let acl = security::acl(Permission::Allow, "bob", Operation::Read, ResourceType::Topic, "t");
    admin.call(&CreateAclsRequest::default().with_creations(vec![acl]), 3);
    log.has("CreateAcls", &[&format!("added {ACL}")]);
    let any = delete_acls_request::DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    admin.call(&DeleteAclsRequest::default().with_filters(vec![any]), 3);
    log.has("DeleteAcls", &[&format!("removed {ACL}")]);

    let password = ScramCredentialUpsertion::default().with_name(s("carol")).with_mechanism(1).with_iterations(4096);
    let password = password.with_salt(SECRET.into()).with_salted_password(SECRET.into());
    for _ in 0..2 {
        admin.call(&AlterUserScramCredentialsRequest::default().with_upsertions(vec![password.clone()]), 0);
    }
    let deletion = ScramCredentialDeletion::default().with_name(s("carol")).with_mechanism(1);
    admin.call(&AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]), 0);
    let changes =
        ["added", "changed", "removed"].map(|verb| format!(r#"{verb} the SCRAM_SHA_256 password of user "carol""#));
    log.has("AlterUserScramCredentials", &changes.each_ref().map(String::as_str));

    let created = admin.call(&CreateDelegationTokenRequest::default(), 3);
    let token = format!(r#"delegation token "{}" of "User:admin""#, created.token_id);
    let expiry = created.expiry_timestamp_ms;
    log.has("CreateDelegationToken", &[&format!("created {token} with expiry timestamp {expiry}")]);
    let renewal = RenewDelegationTokenRequest::default().with_hmac(created.hmac.clone());
    let renewed = admin.call(&renewal.with_renew_period_ms(3_600_000), 2).expiry_timestamp_ms;
    log.has("RenewDelegationToken", &[&format!("changed the expiry timestamp of {token} from {expiry} to {renewed}")]);
    admin.call(&ExpireDelegationTokenRequest::default().with_hmac(created.hmac).with_expiry_time_period_ms(-1), 2);
    log.has("ExpireDelegationToken", &[&format!("removed {token}")]);
}

fn offsets(log: &mut Log, broker: &Broker) {
    let connect = || security::connect_at(broker.address, "admin");
    let set = |client: &mut Client, group, offset| {
        assert_eq!(commit(client, &commit_request(group, "t", "", -1, &[(0, offset)]), 8), [(0, 0)]);
    };
    let reset = |group: &str, values: &str| {
        format!(r#"reset the offset of group "{group}" in partition 0 of topic "t" {values}"#)
    };
    let client = &mut connect();
    let (member, generation) = stable(client, "joined");
    log.has_own("FindCoordinator", r#"created topic "__consumer_offsets""#);

    // Ordinary commits: of a member, and of a consumer that assigns its partitions, also after it has reconnected.
    assert_eq!(commit(client, &commit_request("joined", "t", &member, generation, &[(0, 5)]), 8), [(0, 0)]);
    client.call(&LeaveGroupRequest::default().with_group_id(group("joined")).with_member_id(member), 2);
    set(client, "assigned", 5);
    set(client, "assigned", 6);
    set(&mut connect(), "assigned", 7);
    log.has("", &[]);

    set(&mut connect(), "assigned", 2);
    set(&mut connect(), "joined", 9);
    client.call(&DescribeGroupsRequest::default().with_groups(vec![group("assigned")]), 5);
    set(client, "assigned", 3);
    let resets = [reset("assigned", "from 7 to 2"), reset("joined", "from 5 to 9"), reset("assigned", "from 2 to 3")];
    log.has("OffsetCommit", &resets.each_ref().map(String::as_str));
    // librdkafka's admin client has no mark, and keeps its connection. A consumer may have rewound in the same way.
    let script = &mut connect();
    for (group, offset) in [("assigned", 1), ("assigned", 4), ("joined", 11), ("joined", 12), ("assigned", 3)] {
        set(script, group, offset);
    }
    let resets = [reset("assigned", "from 3 to 1"), reset("joined", "from 9 to 11"), reset("assigned", "from 4 to 3")];
    log.has("", &resets.each_ref().map(String::as_str));
    assert_eq!(commit(&mut connect(), &commit_request("joined", "t", "", -1, &[(1, 4)]), 8), [(1, 0)]);
    log.has("", &[r#"reset the offset of group "joined" in partition 1 of topic "t" from unset to 4"#]);
    let java = &mut connect();
    java.id = "adminclient-1";
    set(java, "new", 1);
    log.expect_admin(java.id);
    log.has("", &[&reset("new", "from unset to 1")]);
    log.expect_admin("test");

    let partitions =
        [0, 1].map(|index| offset_delete_request::OffsetDeleteRequestPartition::default().with_partition_index(index));
    let topic = offset_delete_request::OffsetDeleteRequestTopic::default().with_name(name("t"));
    let topics = vec![topic.with_partitions(partitions.into())];
    client.call(&OffsetDeleteRequest::default().with_group_id(group("assigned")).with_topics(topics), 0);
    log.has("OffsetDelete", &[r#"deleted the offset of group "assigned" in partition 0 of topic "t", which was 3"#]);
    client.call(&DeleteGroupsRequest::default().with_groups_names(vec![group("absent"), group("joined")]), 2);
    log.has("DeleteGroups", &[r#"deleted group "joined""#]);
}

fn share_offsets(log: &mut Log, admin: &mut Client) {
    use alter_share_group_offsets_request::{
        AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    };
    for offset in [1, 2] {
        let partitions = vec![AlterShareGroupOffsetsRequestPartition::default().with_start_offset(offset)];
        let topic =
            AlterShareGroupOffsetsRequestTopic::default().with_topic_name(name("t")).with_partitions(partitions);
        admin.call(&AlterShareGroupOffsetsRequest::default().with_group_id(group("share")).with_topics(vec![topic]), 0);
    }
    let reset = r#"reset the offset of share group "share" in partition 0 of topic "t" from"#;
    log.has("AlterShareGroupOffsets", &[reset, &format!("{reset} 1 to 2")]);
    let topic = delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic::default();
    let topics = vec![topic.with_topic_name(name("t"))];
    admin.call(&DeleteShareGroupOffsetsRequest::default().with_group_id(group("share")).with_topics(topics), 0);
    log.has("DeleteShareGroupOffsets", &[r#"deleted the offsets of share group "share" in topic "t""#]);
}

fn over_http(log: &mut Log, dir: &Path) {
    let send = |port: &str, line: &str, body: &str| {
        let url = std::fs::read_to_string(dir.join(port)).unwrap();
        let address = url.trim().strip_prefix("http://").unwrap().parse().unwrap();
        // The login is admin:admin.
        let head = "Host: localhost\r\nConnection: close\r\nAuthorization: Basic YWRtaW46YWRtaW4=";
        let content = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
        let response = admin_listener::send(address, &format!("{line} HTTP/1.1\r\n{head}\r\n{content}\r\n\r\n{body}"));
        assert!(response.starts_with("HTTP/1.1 200"), "{line}: {response}");
    };
    send("admin", "POST /api/write/create_topic", r#"{"topic": "clicked"}"#);
    log.expect_admin("ottla-ui");
    log.has("", &[r#"created topic "clicked""#]);

    log.requester = ADMIN.to_owned();
    let mut call = |line, body, changes: &[&str]| {
        send("registry", line, body);
        log.has("", changes);
    };
    let schema = r#"{"schema": "\"int\""}"#;
    call("POST /subjects/s/versions", schema, &[r#"registered version 1 of subject "s" with schema id 1"#]);
    call("POST /subjects/s/versions", schema, &[]);
    let level = r#"changed "compatibilityLevel" of the schema registry from unset to "NONE""#;
    call("PUT /config", r#"{"compatibility": "NONE"}"#, &[level]);
    call("DELETE /subjects/s", "", &[r#"soft-deleted subject "s" up to version 1"#]);
    call(
        "DELETE /subjects/s?permanent=true",
        "",
        &[r#"permanently deleted version 1 of subject "s" with schema id 1"#],
    );
    let mode = r#"changed the mode of the schema registry from unset to "READONLY""#;
    call("PUT /mode", r#"{"mode": "READONLY"}"#, &[mode]);
}

/// Without an authorizer, any client has a broker's permissions.
fn forwarded_schema_calls(log: &mut Log) {
    let broker = Broker::with(&[
        "listeners=INSIDE://127.0.0.1:0,OUTSIDE://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
        "advertised.listeners=INSIDE://127.0.0.1:0,OUTSIDE://127.0.0.1:0",
        "listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name=INSIDE",
    ]);
    let named = Requester { principal: "User:bob".into(), address: [10, 0, 0, 7].into(), client_id: String::new() };
    for (listener, level, logged) in [("INSIDE", "NONE", r#""User:bob" at 10.0.0.7"#), ("OUTSIDE", "FULL", ANONYMOUS)] {
        let body = format!(r#"{{"compatibility": "{level}"}}"#).into();
        let call = Call { method: "PUT".into(), target: "/config".into(), body }.with_requester(Some(&named));
        let mut client = Client::connect(broker.node().unwrap().addresses_of(listener)[0]);
        // The first call only creates `_schemas`, and leaves the retry to the forwarding broker.
        wait_for("the registry's leader", || {
            client.send_body(PEER, 0, &call.encode(Sender::Broker));
            Reply::decode(client.receive_frame().unwrap().slice(4..)).unwrap().status == 200
        });
        log.requester = logged.to_owned();
        log.has("", &[r#"changed "compatibilityLevel" of the schema registry"#]);
    }
}

/// The client talks to the broker that is not the controller.
fn two_brokers(log: &mut Log) {
    let (first, dir) = (Broker::start(), tempfile::tempdir().unwrap());
    let second = observers::second(&first, dir.path(), &[]);
    log.has_own("BrokerRegistration", "registered broker 2 with epoch ");
    log.has_own("BrokerHeartbeat", "unfenced broker 2");
    let client = &mut second.connect();
    log.requester = ANONYMOUS.to_owned();

    let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name("auto")));
    client.call(&MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true), 12);
    log.has("Metadata", &[r#"created topic "auto""#]);
    followers::replicated_on(client, "r", 1, [1, 2]);
    log.has("Envelope", &[r#"created topic "r""#]);

    let changed = |verb: &str, values: &str| format!(r#"{verb} partition 0 of topic "r" from {values}"#);
    followers::reassign(client, "r", &[2, 1]);
    let changes = [changed("reassigned", "replicas [1, 2] to [2, 1]"), changed("changed the leader of", "1 to 2")];
    log.has("AlterPartitionReassignments ElectLeaders", &changes.each_ref().map(String::as_str));
    followers::reassign(client, "r", &[2]);
    log.has("", &[&changed("reassigned", "replicas [2, 1] to [2]")]);
    followers::reassign(client, "r", &[2, 1]);
    log.has("", &[&changed("began to reassign", "replicas [2] to [2, 1]")]);
    log.has_own("AlterPartition", &changed("reassigned", "replicas [2] to [2, 1]"));

    second.stop();
    log.has_own("BrokerHeartbeat", "fenced broker 2");
    first.connect().call(&UnregisterBrokerRequest::default().with_broker_id(BrokerId(2)), 0);
    log.has("UnregisterBroker", &["unregistered broker 2"]);
}
