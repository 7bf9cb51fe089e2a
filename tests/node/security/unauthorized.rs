//! A user without any ACL changes nothing, whatever duplicate or invalid entries its requests have.
//!
//! [`requests`] has every API that changes something, and [`REGISTRY_CALLS`] every such route of the schema registry.

use super::*;
use crate::harness::client::frame;
use crate::node::admin_listener::send;
use crate::node::groups::{commit, commit_request, join_request, sync_request};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use ottla_base::ids::{TRANSACTION_STATE_TOPIC, Uuid};
use ottla_broker::apis::{APIS, by_key};
use ottla_protocol::api::{Listener, PEER};
use ottla_registry::call::{Call, Sender};
use ottla_registry::request::{Route, SEED_METHOD};
use std::collections::{BTreeSet, HashSet};
use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;

/// Every API must be either here or in [`requests`].
const READ_ONLY: &[&str] = &[
    "ApiVersions",
    "ConsumerGroupDescribe",
    "DescribeAcls",
    "DescribeClientQuotas",
    "DescribeCluster",
    "DescribeConfigs",
    "DescribeDelegationToken",
    "DescribeGroups",
    "DescribeLogDirs",
    "DescribeProducers",
    "DescribeQuorum",
    "DescribeShareGroupOffsets",
    "DescribeTopicPartitions",
    "DescribeTransactions",
    "DescribeUserScramCredentials",
    "FetchSnapshot",
    "ListConfigResources",
    "ListGroups",
    "ListOffsets",
    "ListPartitionReassignments",
    "ListTransactions",
    "OffsetFetch",
    "OffsetForLeaderEpoch",
    "ReadShareGroupStateSummary",
    "SaslAuthenticate",
    "SaslHandshake",
    "ShareGroupDescribe",
    "StreamsGroupDescribe",
];

/// The authorization errors for a topic, a group, the cluster and a transactional id, and three for delegation tokens.
const DENIALS: [i16; 7] = [29, 30, 31, 53, 63, 64, 65];
const INVALID_REQUEST: i16 = 42;
const MODES: [&str; 2] = ["0", "1"];
/// A topic setting that only strict mode rejects.
const EXTRA_SETTING: &str = "confluent.value.schema.validation";
const INVALID_NAME: &str = "not valid";

#[test]
fn every_api_is_classified_as_changing_or_read_only() {
    let changing = BTreeSet::from_iter(requests(&Targets::default()).iter().map(|probe| probe.key));
    for api in APIS {
        let places = usize::from(changing.contains(&api.key)) + usize::from(READ_ONLY.contains(&api.name));
        assert_eq!(places, 1, "add {} either to `requests` or to READ_ONLY", api.name);
    }
    assert_eq!(changing.len() + READ_ONLY.len(), APIS.len());
}

#[test]
fn no_request_of_a_user_without_acls_changes_anything() {
    for strict in MODES {
        let node = Guarded::start(strict);
        let mut targets = node.create_topic_and_token();
        // There are no internal topics yet, so a request that creates one is noticed.
        node.assert_all_rejected(&targets, Path::Broker);
        node.create_groups_and_transaction(&mut targets);
        node.assert_all_rejected(&targets, Path::Broker);
        node.assert_all_rejected(&targets, Path::Controller);
        node.trust_anonymous_as_broker();
        node.assert_all_rejected(&targets, Path::Envelope);
    }
}

#[test]
fn delete_topics_rejects_invalid_entries_before_it_checks_permissions() {
    let node = Guarded::start("0");
    let id = create(&mut node.admin(), "t", 1, &[]);
    let entries = [(Some("t"), Uuid::nil()), (None, id)].repeat(2).into_iter().chain([(Some("t"), id)]);
    let request = DeleteTopicsRequest::default().with_topics(entries.map(topic_to_delete).collect());
    let response = connect_as(&node.broker, "alice").call(&request.with_timeout_ms(60_000), 6);
    let results = response.responses.iter().map(|it| (it.error_code, it.error_message.as_deref().unwrap()));
    let messages =
        ["Duplicate topic name.", "Duplicate topic id.", "You may not specify both topic name and topic id."];
    assert_eq!(Vec::from_iter(results), messages.map(|message| (INVALID_REQUEST, message)));
}

#[test]
fn strict_mode_hides_no_duplicate_resource_from_the_controller() {
    let node = Guarded::start("1");
    create(&mut node.admin(), "t", 1, &[]);
    add(&node.broker, &[acl(Permission::Allow, "ANONYMOUS", Operation::AlterConfigs, ResourceType::Topic, "t")]);
    let before = node.state();
    let resources = vec![config_change((2, "t", "retention.ms", "1")), config_change((2, "t", EXTRA_SETTING, "true"))];
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources);
    let response = node.broker.connect_to_controller().call(&request, 1);
    assert_eq!(Vec::from_iter(response.responses.iter().map(|it| it.error_code)), [INVALID_REQUEST]);
    assert_eq!(node.state(), before);
}

#[test]
fn only_a_peer_with_cluster_action_is_exempt_from_the_request_quota() {
    let node = Guarded::start("0");
    create(&mut node.admin(), "t", 1, &[]);
    let as_follower = |user| {
        let request = fetch_request(&[("t", 0, 0)]).with_replica_id(BrokerId(2));
        connect_as(&node.broker, user).call(&request, 12).throttle_time_ms
    };
    let as_broker = || {
        let mut body = BytesMut::new();
        AllocateProducerIdsRequest::default().encode(&mut body, 0).unwrap();
        let (key, side) = (AllocateProducerIdsRequest::KEY, ottla_protocol::audit::Side::Request);
        let fields = ottla_controller::wire::OwnFields::default().encode();
        let mut client = node.broker.connect_to_controller();
        client.send_body(key, 0, &ottla_protocol::own_tag::with(key, 0, side, &body, &fields).unwrap());
        client.receive::<AllocateProducerIdsRequest>(0).throttle_time_ms
    };
    // Any request exceeds this quota.
    for user in ["alice", "ANONYMOUS"] {
        crate::node::quotas::set(&mut node.admin(), &[("user", Some(user))], &[("request_percentage", Some(1e-9))]);
    }
    wait_for("the quotas", || as_follower("alice") > 0 && as_broker() > 0);
    node.trust_anonymous_as_broker();
    add(&node.broker, &[cluster_action("alice")]);
    assert_eq!((as_follower("alice"), as_broker()), (0, 0));
}

#[test]
fn a_control_is_authorized_before_its_body_is_parsed() {
    let node = Guarded::of("0", |options| options.test_controls = true);
    assert_eq!(["alice", "admin"].map(|user| node.http("admin", user, "POST", "/control/reset", "{")), [403, 400]);
}

#[test]
fn after_a_reset_only_an_authorized_transactional_batch_recreates_the_transaction_topic() {
    let guarded = Guarded::of("0", |options| options.test_controls = true);
    let node = guarded.broker.node().unwrap().node();
    create(&mut guarded.admin(), "t", 1, &[]);
    add(&guarded.broker, &[acl(Permission::Allow, "bob", Operation::Write, ResourceType::TransactionalId, "x")]);
    // A reset leaves this flag set, and no transaction topic.
    node.testing.controls.as_ref().unwrap().has_forgotten_clients.store(true, Ordering::Relaxed);
    let write = |user: &str, is_transactional: bool| {
        let records =
            build(|b| _ = b.producer(7, 0, 0).transactional(is_transactional).append_kv(now_ms(), None, Some(b"v")));
        let request = produce_request("t", 0, records, -1).with_transactional_id(Some(TransactionalId(s("x"))));
        connect_as(&guarded.broker, user).call(&request, 12).responses[0].partition_responses[0].error_code
    };
    let has_topic = || node.metadata.latest().topic(TRANSACTION_STATE_TOPIC).is_some();
    for (user, is_transactional) in [("alice", false), ("alice", true), ("bob", true)] {
        let code = write(user, is_transactional);
        assert!(DENIALS.contains(&code) && !has_topic(), "{user}, transactional: {is_transactional}, error {code}");
    }
    write("admin", true);
    wait_for("the transaction topic", has_topic);
}

const SCHEMA: &str = r#"{"schema":"\"string\""}"#;

/// The method, the target and a valid body.
const REGISTRY_CALLS: &[(&str, &str, &str)] = &[
    ("POST", "/subjects/t-value/versions", SCHEMA),
    ("POST", "/subjects/new-value/versions?normalize=true&normalize=true", SCHEMA),
    ("POST", "/subjects/:.team:t-value/versions", SCHEMA),
    ("POST", "/contexts/.team/contexts/./subjects/new-value/versions", SCHEMA),
    (SEED_METHOD, "/subjects/new-value/versions", SCHEMA),
    ("DELETE", "/subjects/t-value", ""),
    ("DELETE", "/subjects/t-value?permanent=true", ""),
    ("DELETE", "/subjects/t-value/versions/1", ""),
    ("DELETE", "/subjects/t-value/versions/latest", ""),
    ("DELETE", "/contexts/.team", ""),
    ("PUT", "/config", r#"{"compatibility":"NONE"}"#),
    ("PUT", "/config/t-value", r#"{"compatibility":"NONE"}"#),
    ("PUT", "/config/new-value", r#"{"alias":"t-value"}"#),
    ("DELETE", "/config", ""),
    ("DELETE", "/config/t-value", ""),
    ("PUT", "/mode", r#"{"mode":"READONLY"}"#),
    ("PUT", "/mode/t-value", r#"{"mode":"READONLY"}"#),
    ("DELETE", "/mode", ""),
    ("DELETE", "/mode/t-value", ""),
];

#[test]
fn every_changing_route_of_the_registry_has_a_call() {
    // A new route does not compile until it is classified here.
    const CHANGING_ROUTES: usize = 8;
    let is_changing = |route: &Route| match route {
        Route::DeleteContext(_)
        | Route::Register(_)
        | Route::Seed(_)
        | Route::Delete(..)
        | Route::SetConfig(_)
        | Route::DeleteConfig(_)
        | Route::SetMode(_)
        | Route::DeleteMode(_) => true,
        Route::Fixed(_)
        | Route::ClusterId
        | Route::ServerVersion
        | Route::Contexts
        | Route::Subjects
        | Route::Schemas
        | Route::Schema(..)
        | Route::Versions(_)
        | Route::Version(..)
        | Route::LookUp(_)
        | Route::Check(..)
        | Route::Config(_)
        | Route::Mode(_) => false,
    };
    let mut routes = HashSet::new();
    for (method, target, body) in REGISTRY_CALLS {
        let request = ottla_registry::request::Request::of(&registry_call(method, target, body)).unwrap();
        assert!(is_changing(&request.route) && request.permission().is_some(), "{method} {target}");
        routes.insert(std::mem::discriminant(&request.route));
    }
    assert_eq!(routes.len(), CHANGING_ROUTES);
}

#[test]
fn no_registry_call_of_a_user_without_acls_changes_anything() {
    for strict in MODES {
        let node = Guarded::start(strict);
        // `_schemas` does not exist yet, so a call that creates it is noticed.
        node.assert_registry_rejects_all();
        for (method, target, body) in [
            ("POST", "/subjects/t-value/versions", SCHEMA),
            ("PUT", "/config", r#"{"compatibility":"FULL"}"#),
            ("PUT", "/config/t-value", r#"{"compatibility":"FULL"}"#),
            ("PUT", "/mode/t-value", r#"{"mode":"READWRITE"}"#),
        ] {
            let before = node.state();
            assert_eq!(node.http("registry", "admin", method, target, body), 200, "{method} {target}");
            assert_ne!(node.state(), before, "the state must show {method} {target}");
        }
        node.assert_registry_rejects_all();
    }
}

fn registry_call(method: &str, target: &str, body: &str) -> Call {
    Call { method: method.into(), target: target.into(), body: Bytes::copy_from_slice(body.as_bytes()) }
}

/// The way by which a request reaches its handler.
#[derive(Clone, Copy, Debug)]
enum Path {
    /// From alice to the broker listener.
    Broker,
    /// From ANONYMOUS to the controller listener.
    Controller,
    /// From a broker to the controller listener, in the name of alice.
    Envelope,
}

/// What the requests try to change.
#[derive(Default)]
struct Targets {
    topic_id: Uuid,
    token_hmac: Bytes,
    member_id: StrBytes,
    producer_id: i64,
    broker_epoch: i64,
    cluster_id: StrBytes,
}

#[derive(Debug, PartialEq)]
struct State {
    metadata_offset: i64,
    /// The start and end offsets of every log. Those of internal topics cover offsets, share states and schemas.
    logs: BTreeSet<(String, i32, i64, i64)>,
    groups_and_transactions: String,
}

/// A node with an authorizer and a schema registry.
struct Guarded {
    broker: Broker,
    strict: &'static str,
    dir: tempfile::TempDir,
}

impl Guarded {
    fn start(strict: &'static str) -> Guarded {
        Guarded::of(strict, |_| ())
    }

    fn of(strict: &'static str, change: fn(&mut ottla_broker::boot::Options)) -> Guarded {
        let more = [
            crate::node::clock::NEVER_FENCED,
            "transaction.state.log.num.partitions=1",
            "share.coordinator.state.topic.num.partitions=1",
        ];
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), &[SETTINGS, &more].concat());
        options.environment.push(("OTTLA_STRICT".into(), strict.into()));
        (options.admin_listener, options.admin_file) = (Some("0".into()), Some(dir.path().join("admin")));
        (options.schema_registry, options.schema_registry_file) = (Some("0".into()), Some(dir.path().join("registry")));
        change(&mut options);
        let broker = Broker::of(options);
        // This record is written in the background, and would look like a change.
        let metadata = &broker.node().unwrap().node().metadata;
        wait_for("the controller's registration", || metadata.image().controllers().count() == 1);
        Guarded { broker, strict, dir }
    }

    fn admin(&self) -> Client {
        connect_as(&self.broker, "admin")
    }

    fn create_topic_and_token(&self) -> Targets {
        let (mut admin, node) = (self.admin(), self.broker.node().unwrap().node());
        let topic_id = create(&mut admin, "t", 1, &[]);
        assert_eq!(produce(&mut admin, "t", batch(&["a", "b"])).error_code, 0);
        add(&self.broker, &[acl(Permission::Allow, "bob", Operation::Read, ResourceType::Topic, "t")]);
        let token = admin.call(&CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1), 3);
        assert_eq!(token.error_code, 0);
        let broker_epoch = node.metadata.image().broker(1).unwrap().epoch;
        Targets {
            topic_id,
            token_hmac: token.hmac,
            broker_epoch,
            cluster_id: s(&node.cluster_id),
            ..Targets::default()
        }
    }

    /// Creates the group "g" with a member, the groups "empty" and "share" with offsets, and the open transaction "x".
    fn create_groups_and_transaction(&self, targets: &mut Targets) {
        let mut admin = self.admin();
        find_coordinator(&mut admin, "g");
        let joined =
            until_accepted(&mut admin, &join_request("g", "", &["range"]).with_session_timeout_ms(1_800_000), 3);
        until_accepted(&mut admin, &sync_request("g", &joined.member_id, 1, &[(&joined.member_id, "mine")]), 5);
        targets.member_id = joined.member_id;
        wait_for("a commit", || commit(&mut admin, &commit_request("empty", "t", "", -1, &[(0, 1)]), 8) == [(0, 0)]);
        until_accepted(&mut admin, &alter_share_offsets(vec![("t", 0)]), 0);

        until_accepted(&mut admin, &FindCoordinatorRequest::default().with_key_type(1).with_key(s("x")), 3);
        targets.producer_id = until_accepted(&mut admin, &init_producer_id(Some("x")), 5).producer_id.0;
        until_accepted(&mut admin, &add_partitions(targets, vec![("t", 0)]), 3);
        // The broker uses a block of producer ids before it has applied that record, which would look like a change.
        let metadata = &self.broker.node().unwrap().node().metadata;
        wait_for("the block of producer ids", || metadata.latest().next_producer_id() > 0);
    }

    fn trust_anonymous_as_broker(&self) {
        add(&self.broker, &[cluster_action("ANONYMOUS")]);
    }

    fn state(&self) -> State {
        let (mut admin, node) = (self.admin(), self.broker.node().unwrap().node());
        let groups = until_accepted(&mut admin, &ListGroupsRequest::default(), 5).groups;
        let transactions = until_accepted(&mut admin, &ListTransactionsRequest::default(), 0).transaction_states;
        let group_ids = groups.iter().map(|it| it.group_id.clone()).collect();
        let transactional_ids = transactions.iter().map(|it| it.transactional_id.clone()).collect();
        let members = admin.call(&DescribeGroupsRequest::default().with_groups(group_ids), 5);
        let described =
            admin.call(&DescribeTransactionsRequest::default().with_transactional_ids(transactional_ids), 0);
        let logs = node.replicas.all().into_iter().map(|replica| {
            let view = replica.view();
            (replica.topic.to_string(), replica.index, view.log.log_start_offset, view.log.log_end_offset)
        });
        State {
            metadata_offset: node.metadata.latest().last_change_offset(),
            logs: logs.collect(),
            groups_and_transactions: format!("{groups:?} {members:?} {described:?}"),
        }
    }

    fn assert_all_rejected(&self, targets: &Targets, path: Path) {
        let before = self.state();
        let mut client = match path {
            Path::Broker => connect_as(&self.broker, "alice"),
            Path::Controller | Path::Envelope => self.broker.connect_to_controller(),
        };
        for probe in requests(targets) {
            let api = by_key(probe.key).unwrap();
            let mut response = match path {
                Path::Broker if api.is_served_on(Listener::Broker) => probe.send(&mut client),
                Path::Controller if api.is_served_on(Listener::Controller) => probe.send(&mut client),
                Path::Envelope if api.is_forwardable() => {
                    let response = client.call(&probe.in_envelope("alice"), 0);
                    assert_eq!(response.error_code, 0, "{}", probe.text);
                    response.response_data.unwrap()
                }
                _ => continue,
            };
            let response = (probe.decode)(&mut response, probe.version);
            let what =
                format!("OTTLA_STRICT={}, {path:?}, v{}: {}\n{response}", self.strict, probe.version, probe.text);
            let codes = error_codes(&response);
            assert!(!codes.is_empty() && !codes.contains(&0), "something succeeded: {what}");
            assert!(!probe.is_valid || codes.iter().all(|code| DENIALS.contains(code)), "not a denial: {what}");
            assert_eq!(self.state(), before, "{what}");
        }
    }

    fn assert_registry_rejects_all(&self) {
        let before = self.state();
        let mut alice = connect_as(&self.broker, "alice");
        for (method, target, valid) in REGISTRY_CALLS {
            let fields = valid.strip_prefix('{').and_then(|it| it.strip_suffix('}')).unwrap_or(r#""a":1"#);
            let duplicate = format!("{{{fields},{fields}}}");
            let with_invalid = format!(r#"{{{fields},{fields},"alias":7,"schemaType":"NONE"}}"#);
            for body in [*valid, &duplicate, &with_invalid, "{"] {
                let what = format!("OTTLA_STRICT={}: {method} {target} {body}", self.strict);
                // HTTP cannot carry the method of seeds.
                if *method != SEED_METHOD {
                    assert_eq!(self.http("registry", "alice", method, target, body), 403, "{what}");
                }
                for sender in [Sender::Port, Sender::Broker] {
                    alice.send_body(PEER, 0, &registry_call(method, target, body).encode(sender));
                    // The status follows the correlation id.
                    assert_eq!(alice.receive_frame().unwrap().slice(4..).get_u16(), 403, "forwarded: {what}");
                }
                assert_eq!(self.state(), before, "{what}");
            }
        }
    }

    /// Sends a request to the port whose URL is in `file`, and returns the status.
    fn http(&self, file: &str, user: &str, method: &str, target: &str, body: &str) -> u16 {
        let url = std::fs::read_to_string(self.dir.path().join(file)).unwrap();
        let address: SocketAddr = url.trim().strip_prefix("http://").unwrap().parse().unwrap();
        let login = STANDARD.encode(format!("{user}:{user}"));
        let head = format!("Host: localhost\r\nConnection: close\r\nAuthorization: Basic {login}");
        let content = format!("Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let response = send(address, &format!("{method} {target} HTTP/1.1\r\n{head}\r\n{content}"));
        response.get(9..12).unwrap_or_else(|| panic!("no response to {method} {target}")).parse().unwrap()
    }
}

fn cluster_action(user: &str) -> AclCreation {
    acl(Permission::Allow, user, Operation::ClusterAction, ResourceType::Cluster, "kafka-cluster")
}

/// Retries a request, because strict mode rejects the first use of a coordinator or of producer ids.
fn until_accepted<R: Request<Response: Debug>>(client: &mut Client, request: &R, version: i16) -> R::Response {
    let mut accepted = None;
    wait_for_ok("a response without errors", || {
        let text = format!("{:#?}", accepted.insert(client.call(request, version)));
        if error_codes(&text).iter().all(|code| *code == 0) { Ok(()) } else { Err(text) }
    });
    accepted.unwrap()
}

/// Returns the error codes in a response that was formatted with `{:#?}`, which works for every API. A top-level code
/// of 0 is left out, because it says nothing about the entries.
fn error_codes(response: &str) -> Vec<i16> {
    let code = |line: &str| {
        let (field, value) = line.trim().split_once(": ")?;
        ["error_code", "partition_error_code"].contains(&field).then(|| value.trim_end_matches(',').parse().unwrap())
    };
    response.lines().filter(|line| *line != "    error_code: 0,").filter_map(code).collect()
}

/// An encoded request of any API.
struct Probe {
    key: i16,
    version: i16,
    body: Bytes,
    text: String,
    /// Whether a missing permission is the only reason to reject the request.
    is_valid: bool,
    /// Decodes a response with its header, and formats it for [`error_codes`].
    decode: fn(&mut Bytes, i16) -> String,
}

impl Probe {
    fn of<R: Request<Response: Debug> + Debug>(version: i16, request: &R) -> Probe {
        let (mut body, text) = (BytesMut::new(), format!("{request:?}"));
        request.encode(&mut body, version).unwrap_or_else(|error| panic!("v{version} of {text}: {error}"));
        let decode = |response: &mut Bytes, version| {
            ResponseHeader::decode(response, R::Response::header_version(version)).unwrap();
            format!("{:#?}", R::Response::decode(response, version).unwrap())
        };
        Probe { key: R::KEY, version, body: body.freeze(), text, is_valid: true, decode }
    }

    fn send(&self, client: &mut Client) -> Bytes {
        client.send_body(self.key, self.version, &self.body);
        client.receive_frame().unwrap_or_else(|error| panic!("no response to {}: {error}", self.text))
    }

    fn in_envelope(&self, user: &str) -> EnvelopeRequest {
        // The version of the format, two compact strings, the flag for delegation tokens, and no tagged fields.
        let principal = [&[0, 0, 5][..], b"User", &[user.len() as u8 + 1], user.as_bytes(), &[0, 0]].concat();
        EnvelopeRequest::default()
            .with_request_data(frame(self.key, self.version, 1, &self.body).slice(4..))
            .with_request_principal(Some(principal.into()))
            .with_client_host_address(Bytes::from_static(&[127, 0, 0, 1]))
    }
}

#[derive(Default)]
struct Table(Vec<Probe>);

impl Table {
    /// Adds a request that has no list of entries.
    fn one<R: Request<Response: Debug> + Debug>(&mut self, version: i16, request: R) {
        self.0.push(Probe::of(version, &request));
    }

    /// Adds requests with the `valid` entry alone, duplicated, and beside each of the `invalid` ones.
    fn list<E: Copy, R>(&mut self, version: i16, valid: E, invalid: &[E], request: impl Fn(Vec<E>) -> R)
    where
        R: Request<Response: Debug> + Debug,
    {
        self.one(version, request(vec![valid]));
        let mixed = invalid.iter().flat_map(|&invalid| {
            [vec![valid, invalid], vec![invalid, valid], vec![valid, valid, invalid], vec![valid, invalid, invalid]]
        });
        for entries in mixed.chain([vec![valid, valid]]) {
            self.0.push(Probe { is_valid: false, ..Probe::of(version, &request(entries)) });
        }
    }
}

/// Builds a message from its default, which is the only way for kafka-protocol's types.
macro_rules! message {
    ($kind:ty { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::field_reassign_with_default, reason = "most of these types cannot be written out")]
        let message = {
            let mut message = <$kind>::default();
            $(message.$field = $value;)*
            message
        };
        message
    }};
}

fn each<E, T>(entries: Vec<E>, convert: impl Fn(E) -> T) -> Vec<T> {
    entries.into_iter().map(convert).collect()
}

type NamedPartition = (&'static str, i32);

const PARTITION: NamedPartition = ("t", 0);
const INVALID_PARTITIONS: &[NamedPartition] = &[("t", -1), (INVALID_NAME, 0)];
const TIMEOUT_MS: i32 = 60_000;

/// Returns the requests of all APIs that change something.
fn requests(targets: &Targets) -> Vec<Probe> {
    let mut table = Table::default();
    for add in [topics, records, configs, groups, share_groups, transactions, security, cluster, between_nodes] {
        add(&mut table, targets);
    }
    table.0
}

impl Targets {
    /// Returns a valid partition by topic id, and invalid ones.
    fn partitions_by_id(&self) -> ((Uuid, i32), [(Uuid, i32); 3]) {
        ((self.topic_id, 0), [(self.topic_id, -1), (Uuid::nil(), 0), (Uuid::from_u128(77), 0)])
    }
}

fn topics(table: &mut Table, targets: &Targets) {
    let invalid = [("new", EXTRA_SETTING), ("new", "unknown"), (INVALID_NAME, ""), ("__cluster_metadata", "")];
    table.list(7, ("new", "preallocate"), &invalid, |entries| {
        let topics = each(entries, |(topic, setting)| create_request(topic, 1, &[(setting, "true")]).topics.remove(0));
        message!(CreateTopicsRequest { topics: topics, timeout_ms: TIMEOUT_MS })
    });
    table.list(3, ("t", 2), &[("t", 0), (INVALID_NAME, 2)], |entries| {
        let topics = each(entries, |(topic, count)| {
            message!(create_partitions_request::CreatePartitionsTopic {
                name: name(topic),
                count: count,
                assignments: None
            })
        });
        message!(CreatePartitionsRequest { topics: topics, timeout_ms: TIMEOUT_MS })
    });
    table.list(5, "t", &["", INVALID_NAME], |entries| {
        message!(DeleteTopicsRequest { topic_names: each(entries, name), timeout_ms: TIMEOUT_MS })
    });
    let (id, nil) = (targets.topic_id, Uuid::nil());
    let (by_name, by_id) = ((Some("t"), nil), (None, id));
    for (valid, same_topic) in [(by_name, by_id), (by_id, by_name)] {
        let invalid = [same_topic, (None, nil), (Some("t"), id), (Some("other"), id), (None, Uuid::from_u128(77))];
        table.list(6, valid, &invalid, |entries| {
            message!(DeleteTopicsRequest { topics: each(entries, topic_to_delete), timeout_ms: TIMEOUT_MS })
        });
    }
    // These two create topics automatically.
    for valid in ["new", "__consumer_offsets"] {
        table.list(12, (valid, nil), &[(INVALID_NAME, nil), (valid, id)], |entries| {
            let topics = each(entries, |(topic, id)| {
                message!(metadata_request::MetadataRequestTopic { name: Some(name(topic)), topic_id: id })
            });
            message!(MetadataRequest { topics: Some(topics), allow_auto_topic_creation: true })
        });
    }
    let share_key = "share:AAAAAAAAAAAAAAAAAAAATQ:0";
    for (key_type, key) in [(0, "g"), (1, "x"), (2, share_key)] {
        table.list(6, key, &[""], |keys| {
            message!(FindCoordinatorRequest { key_type: key_type, coordinator_keys: each(keys, s) })
        });
    }
}

fn topic_to_delete((topic, id): (Option<&str>, Uuid)) -> delete_topics_request::DeleteTopicState {
    message!(delete_topics_request::DeleteTopicState { name: topic.map(name), topic_id: id })
}

fn records(table: &mut Table, targets: &Targets) {
    let valid = batch(&["a"]);
    let data = |topic, index, bytes| produce_request(topic, index, valid.slice(..bytes), -1).topic_data.remove(0);
    let request = |topics| message!(ProduceRequest { acks: -1, timeout_ms: TIMEOUT_MS, topic_data: topics });
    let all = valid.len();
    table.list(12, ("t", 0, all), &[("t", 0, 20), ("t", -1, all), (INVALID_NAME, 0, all)], |entries| {
        request(each(entries, |(topic, index, bytes)| data(topic, index, bytes)))
    });
    let (by_id, invalid_ids) = targets.partitions_by_id();
    table.list(13, by_id, &invalid_ids, |entries| {
        request(each(entries, |(id, index)| data("", index, all).with_topic_id(id)))
    });
    // A follower's fetch can advance the high watermark, and change the ISR.
    table.list(12, PARTITION, INVALID_PARTITIONS, |entries| {
        fetch_request(&each(entries, |(topic, index)| (topic, index, 2))).with_replica_id(BrokerId(2))
    });
    table.list(2, ("t", 1), &[("t", -7), (INVALID_NAME, 1), ("__remote_log_metadata", 1)], |entries| {
        let topics = each(entries, |(topic, offset)| {
            let partition = message!(delete_records_request::DeleteRecordsPartition { offset: offset });
            message!(delete_records_request::DeleteRecordsTopic { name: name(topic), partitions: vec![partition] })
        });
        message!(DeleteRecordsRequest { topics: topics, timeout_ms: TIMEOUT_MS })
    });
}

/// The type and the name of a resource, and a setting with its value.
type Setting = (i8, &'static str, &'static str, &'static str);

fn configs(table: &mut Table, _: &Targets) {
    let resources: [Setting; 5] = [
        (2, "t", "retention.ms", "1"),
        (4, "1", "log.retention.ms", "1"),
        (4, "", "log.retention.ms", "1"),
        (16, "metrics", "interval.ms", "1000"),
        (32, "g", "consumer.session.timeout.ms", "50000"),
    ];
    let incremental = |entries| message!(IncrementalAlterConfigsRequest { resources: each(entries, config_change) });
    for valid @ (kind, resource, ..) in resources {
        let invalid = [(kind, resource, EXTRA_SETTING, "true"), (77, resource, "unknown", "1")];
        table.list(1, valid, &invalid, incremental);
        table.list(2, valid, &invalid, |entries| {
            use alter_configs_request::{AlterConfigsResource, AlterableConfig};
            let resources = each(entries, |(kind, resource, setting, value)| {
                let configs = vec![message!(AlterableConfig { name: s(setting), value: Some(s(value)) })];
                message!(AlterConfigsResource { resource_type: kind, resource_name: s(resource), configs: configs })
            });
            message!(AlterConfigsRequest { resources: resources })
        });
    }
    table.list(1, (8, "1", "root", "ERROR"), &[(8, "1", "root", "LOUD"), (8, "x", "root", "ERROR")], incremental);
    table.list(1, ("user", 1.0), &[("user", -1.0), ("unknown", 1.0)], |entries| {
        let entry =
            |(kind, rate)| crate::node::quotas::entry(&[(kind, Some("bob"))], &[("producer_byte_rate", Some(rate))]);
        message!(AlterClientQuotasRequest { entries: each(entries, entry) })
    });
}

fn config_change((kind, resource, setting, value): Setting) -> incremental_alter_configs_request::AlterConfigsResource {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let configs = vec![message!(AlterableConfig { name: s(setting), value: Some(s(value)) })];
    message!(AlterConfigsResource { resource_type: kind, resource_name: s(resource), configs: configs })
}

fn groups(table: &mut Table, targets: &Targets) {
    let member = targets.member_id.as_str();
    table.list(3, "range", &[""], |protocols| join_request("g", "", &protocols));
    table.list(5, (member, "other"), &[("", "")], |assignments| sync_request("g", member, 1, &assignments));
    table.one(4, message!(HeartbeatRequest { group_id: group("g"), generation_id: 1, member_id: s(member) }));
    table.list(5, member, &["unknown"], |ids| {
        let members = each(ids, |id| message!(leave_group_request::MemberIdentity { member_id: s(id) }));
        message!(LeaveGroupRequest { group_id: group("g"), members: members })
    });
    let offset = |topic, index| commit_request("empty", topic, "", -1, &[(index, 2)]).topics.remove(0);
    let request = |topics| commit_request("empty", "", "", -1, &[]).with_topics(topics);
    table.list(9, PARTITION, INVALID_PARTITIONS, |entries| {
        request(each(entries, |(topic, index)| offset(topic, index)))
    });
    let (by_id, invalid_ids) = targets.partitions_by_id();
    table.list(10, by_id, &invalid_ids, |entries| {
        request(each(entries, |(topic_id, index)| offset("", index).with_topic_id(topic_id)))
    });
    table.list(0, PARTITION, INVALID_PARTITIONS, |entries| {
        use offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
        let topics = each(entries, |(topic, index)| {
            let partition = message!(OffsetDeleteRequestPartition { partition_index: index });
            message!(OffsetDeleteRequestTopic { name: name(topic), partitions: vec![partition] })
        });
        message!(OffsetDeleteRequest { group_id: group("empty"), topics: topics })
    });
    for valid in ["empty", "share"] {
        table.list(2, valid, &["", "g"], |ids| message!(DeleteGroupsRequest { groups_names: each(ids, group) }));
    }
    table.list(1, "t", &[INVALID_NAME], |topics| {
        message!(ConsumerGroupHeartbeatRequest {
            group_id: group("new"),
            member_id: s("member"),
            rebalance_timeout_ms: TIMEOUT_MS,
            subscribed_topic_names: Some(each(topics, name)),
            topic_partitions: Some(Vec::new()),
        })
    });
    table.list(1, "changelog", &[INVALID_NAME, "__consumer_offsets"], |changelogs| {
        use streams_group_heartbeat_request::{Subtopology, TopicInfo, Topology};
        let subtopology = message!(Subtopology {
            subtopology_id: s("0"),
            source_topics: vec![name("t")],
            state_changelog_topics: each(changelogs, |topic| message!(TopicInfo { name: name(topic) })),
        });
        message!(StreamsGroupHeartbeatRequest {
            group_id: group("new"),
            member_id: s("member"),
            rebalance_timeout_ms: TIMEOUT_MS,
            topology: Some(message!(Topology { subtopologies: vec![subtopology] })),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            process_id: Some(s("process")),
        })
    });
    table.one(0, message!(StreamsGroupTopologyDescriptionUpdateRequest { group_id: group("new") }));
}

fn share_groups(table: &mut Table, targets: &Targets) {
    table.list(1, "t", &[INVALID_NAME], |topics| {
        let topics = Some(each(topics, name));
        message!(ShareGroupHeartbeatRequest {
            group_id: group("share"),
            member_id: s("m"),
            subscribed_topic_names: topics
        })
    });
    table.list(0, PARTITION, INVALID_PARTITIONS, alter_share_offsets);
    table.list(0, "t", &[INVALID_NAME], |topics| {
        use delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic as Topic;
        let topics = each(topics, |topic| message!(Topic { topic_name: name(topic) }));
        message!(DeleteShareGroupOffsetsRequest { group_id: group("share"), topics: topics })
    });
    let (by_id, invalid_ids) = targets.partitions_by_id();
    table.list(2, by_id, &invalid_ids, |entries| {
        use share_fetch_request::{FetchPartition, FetchTopic};
        let topics = each(entries, |(topic_id, index)| {
            message!(FetchTopic {
                topic_id: topic_id,
                partitions: vec![message!(FetchPartition { partition_index: index })],
            })
        });
        message!(ShareFetchRequest {
            group_id: Some(group("share")),
            member_id: Some(s("m")),
            max_records: 1,
            topics: topics
        })
    });
    table.list(2, by_id, &invalid_ids, |entries| {
        use share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch};
        let topics = each(entries, |(topic_id, partition_index)| {
            let batches = vec![message!(AcknowledgementBatch { acknowledge_types: vec![1] })];
            let partition = AcknowledgePartition::default()
                .with_partition_index(partition_index)
                .with_acknowledgement_batches(batches);
            message!(AcknowledgeTopic { topic_id: topic_id, partitions: vec![partition] })
        });
        message!(ShareAcknowledgeRequest {
            group_id: Some(group("share")),
            member_id: Some(s("m")),
            share_session_epoch: 1,
            topics: topics
        })
    });
    macro_rules! state_request {
        ($request:ident, $module:ident::$topic:ident) => {
            table.list(0, by_id, &invalid_ids, |entries| {
                let topics = each(entries, |(id, index)| {
                    let partition = message!($module::PartitionData { partition: index });
                    message!($module::$topic { topic_id: id, partitions: vec![partition] })
                });
                message!($request { group_id: s("share"), topics: topics })
            })
        };
    }
    state_request!(InitializeShareGroupStateRequest, initialize_share_group_state_request::InitializeStateData);
    // A read records the leader epoch.
    state_request!(ReadShareGroupStateRequest, read_share_group_state_request::ReadStateData);
    state_request!(WriteShareGroupStateRequest, write_share_group_state_request::WriteStateData);
    state_request!(DeleteShareGroupStateRequest, delete_share_group_state_request::DeleteStateData);
}

fn alter_share_offsets(entries: Vec<NamedPartition>) -> AlterShareGroupOffsetsRequest {
    use alter_share_group_offsets_request::{
        AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    };
    let topics = each(entries, |(topic, index)| {
        let partition = message!(AlterShareGroupOffsetsRequestPartition { partition_index: index });
        message!(AlterShareGroupOffsetsRequestTopic { topic_name: name(topic), partitions: vec![partition] })
    });
    message!(AlterShareGroupOffsetsRequest { group_id: group("share"), topics: topics })
}

fn transactions(table: &mut Table, targets: &Targets) {
    let (id, producer) = (|| TransactionalId(s("x")), ProducerId(targets.producer_id));
    for transactional_id in [None, Some("x"), Some("new"), Some("")] {
        table.one(5, init_producer_id(transactional_id));
    }
    table.list(3, PARTITION, INVALID_PARTITIONS, |entries| add_partitions(targets, entries));
    table.list(5, PARTITION, INVALID_PARTITIONS, |entries| {
        let transactions = each(entries, |entry| {
            message!(add_partitions_to_txn_request::AddPartitionsToTxnTransaction {
                transactional_id: id(),
                producer_id: producer,
                topics: add_partitions(targets, vec![entry]).v3_and_below_topics,
            })
        });
        message!(AddPartitionsToTxnRequest { transactions: transactions })
    });
    table.one(
        4,
        message!(AddOffsetsToTxnRequest { transactional_id: id(), producer_id: producer, group_id: group("g") }),
    );
    table.one(5, message!(EndTxnRequest { transactional_id: id(), producer_id: producer }));
    table.list(2, PARTITION, INVALID_PARTITIONS, |entries| {
        use write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
        let markers = each(entries, |(topic, index)| {
            let topic = message!(WritableTxnMarkerTopic { name: name(topic), partition_indexes: vec![index] });
            message!(WritableTxnMarker { producer_id: producer, topics: vec![topic] })
        });
        message!(WriteTxnMarkersRequest { markers: markers })
    });
    let commit = |entries: Vec<(&str, Uuid, i32)>| {
        use txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
        let topics = each(entries, |(topic, topic_id, index)| {
            let partitions = vec![message!(TxnOffsetCommitRequestPartition { partition_index: index })];
            message!(TxnOffsetCommitRequestTopic { name: name(topic), topic_id: topic_id, partitions: partitions })
        });
        message!(TxnOffsetCommitRequest {
            transactional_id: id(),
            group_id: group("empty"),
            producer_id: producer,
            topics: topics
        })
    };
    table.list(5, PARTITION, INVALID_PARTITIONS, |entries| {
        commit(each(entries, |(topic, index)| (topic, Uuid::nil(), index)))
    });
    let (by_id, invalid_ids) = targets.partitions_by_id();
    table.list(6, by_id, &invalid_ids, |entries| commit(each(entries, |(id, index)| ("", id, index))));
}

fn init_producer_id(transactional_id: Option<&str>) -> InitProducerIdRequest {
    let id = transactional_id.map(|id| TransactionalId(s(id)));
    message!(InitProducerIdRequest { transactional_id: id, transaction_timeout_ms: 900_000 })
}

fn add_partitions(targets: &Targets, entries: Vec<NamedPartition>) -> AddPartitionsToTxnRequest {
    let topics = each(entries, |(topic, index)| {
        message!(add_partitions_to_txn_request::AddPartitionsToTxnTopic { name: name(topic), partitions: vec![index] })
    });
    message!(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: TransactionalId(s("x")),
        v3_and_below_producer_id: ProducerId(targets.producer_id),
        v3_and_below_topics: topics,
    })
}

fn security(table: &mut Table, targets: &Targets) {
    table.list(3, (Operation::All, "t"), &[(Operation::All, ""), (Operation::Any, "t")], |entries| {
        let entry = |(operation, topic)| acl(Permission::Allow, "alice", operation, ResourceType::Topic, topic);
        message!(CreateAclsRequest { creations: each(entries, entry) })
    });
    table.list(3, "User:bob", &["no principal"], |principals| {
        // The code 1 matches anything.
        let filters = each(principals, |principal| {
            message!(delete_acls_request::DeleteAclsFilter {
                resource_type_filter: 1,
                resource_name_filter: None,
                pattern_type_filter: 1,
                principal_filter: Some(s(principal)),
                host_filter: None,
                operation: 1,
                permission_type: 1,
            })
        });
        message!(DeleteAclsRequest { filters: filters })
    });
    table.list(0, ("admin", 4096), &[("admin", 1), ("", 4096)], |entries| {
        let upsertions = each(entries, |(user, iterations)| {
            message!(alter_user_scram_credentials_request::ScramCredentialUpsertion {
                name: s(user),
                mechanism: 1,
                iterations: iterations,
                salt: Bytes::from_static(b"salt"),
                salted_password: Bytes::from_static(&[7; 32]),
            })
        });
        message!(AlterUserScramCredentialsRequest { upsertions: upsertions })
    });
    // As in Kafka, a user needs no ACL to create a token for itself. So these tokens are another user's.
    table.list(3, "User", &["Group"], |kinds| {
        use create_delegation_token_request::CreatableRenewers;
        let renewer = |kind| message!(CreatableRenewers { principal_type: s(kind), principal_name: s("alice") });
        message!(CreateDelegationTokenRequest {
            owner_principal_type: Some(s("User")),
            owner_principal_name: Some(s("admin")),
            renewers: each(kinds, renewer),
            max_lifetime_ms: -1,
        })
    });
    table.one(2, message!(RenewDelegationTokenRequest { hmac: targets.token_hmac.clone(), renew_period_ms: 1 }));
    table
        .one(2, message!(ExpireDelegationTokenRequest { hmac: targets.token_hmac.clone(), expiry_time_period_ms: -1 }));
}

fn cluster(table: &mut Table, targets: &Targets) {
    table.list(2, PARTITION, INVALID_PARTITIONS, |entries| {
        let topics = each(entries, |(topic, index)| {
            message!(elect_leaders_request::TopicPartitions { topic: name(topic), partitions: vec![index] })
        });
        message!(ElectLeadersRequest { topic_partitions: Some(topics), timeout_ms: TIMEOUT_MS })
    });
    table.list(1, ("t", 1), &[("t", -1), (INVALID_NAME, 1)], |entries| {
        use alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
        let topics = each(entries, |(topic, broker)| {
            let partition = message!(ReassignablePartition { replicas: Some(vec![BrokerId(broker)]) });
            message!(ReassignableTopic { name: name(topic), partitions: vec![partition] })
        });
        message!(AlterPartitionReassignmentsRequest { topics: topics, timeout_ms: TIMEOUT_MS })
    });
    table.list(2, PARTITION, INVALID_PARTITIONS, |entries| {
        use alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
        let topics = each(entries, |(topic, index)| {
            message!(AlterReplicaLogDirTopic { name: name(topic), partitions: vec![index] })
        });
        message!(AlterReplicaLogDirsRequest {
            dirs: vec![message!(AlterReplicaLogDir { path: s("/data"), topics: topics })]
        })
    });
    table.list(2, ("streams.version", 0), &[("streams.version", -1), ("unknown", 1)], |entries| {
        let updates = each(entries, |(feature, level)| {
            use update_features_request::FeatureUpdateKey;
            message!(FeatureUpdateKey { feature: s(feature), max_version_level: level, upgrade_type: 3 })
        });
        message!(UpdateFeaturesRequest { feature_updates: updates })
    });
    table.one(0, message!(UnregisterBrokerRequest { broker_id: BrokerId(1) }));
    table.one(0, message!(UnregisterControllerRequest { controller_id: 1 }));
    let cluster_id = || Some(targets.cluster_id.clone());
    table.one(1, message!(AddRaftVoterRequest { cluster_id: cluster_id(), voter_id: 2, timeout_ms: TIMEOUT_MS }));
    table.one(0, message!(RemoveRaftVoterRequest { cluster_id: cluster_id(), voter_id: 1 }));
    table.one(0, message!(UpdateRaftVoterRequest { cluster_id: cluster_id(), voter_id: 1 }));
}

fn between_nodes(table: &mut Table, targets: &Targets) {
    let (broker, epoch) = (BrokerId(1), targets.broker_epoch);
    let (by_id, invalid_ids) = targets.partitions_by_id();
    table.list(2, by_id, &invalid_ids, |entries| {
        use alter_partition_request::{PartitionData, TopicData};
        let topics = each(entries, |(id, index)| {
            let partition = message!(PartitionData { partition_index: index, new_isr: vec![broker] });
            message!(TopicData { topic_id: id, partitions: vec![partition] })
        });
        message!(AlterPartitionRequest { broker_id: broker, broker_epoch: epoch, topics: topics })
    });
    table.list(0, by_id, &invalid_ids, |entries| {
        use assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
        let topics = each(entries, |(id, index)| {
            message!(TopicData { topic_id: id, partitions: vec![message!(PartitionData { partition_index: index })] })
        });
        let directories = vec![message!(DirectoryData { id: Uuid::from_u128(777), topics: topics })];
        message!(AssignReplicasToDirsRequest { broker_id: broker, broker_epoch: epoch, directories: directories })
    });
    table.list(4, Uuid::from_u128(777), &[Uuid::nil()], |log_dirs| {
        let cluster_id = targets.cluster_id.clone();
        message!(BrokerRegistrationRequest { broker_id: BrokerId(2), cluster_id: cluster_id, log_dirs: log_dirs })
    });
    table.one(1, message!(BrokerHeartbeatRequest { broker_id: broker, broker_epoch: epoch, want_fence: true }));
    table.one(0, message!(ControllerRegistrationRequest { controller_id: 2 }));
    table.one(0, message!(AllocateProducerIdsRequest { broker_id: broker, broker_epoch: epoch }));
    table.one(0, Probe::of(7, &create_request("new", 1, &[])).in_envelope("admin"));
}
