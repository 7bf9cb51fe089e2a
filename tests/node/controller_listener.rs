//! Compares the responses of a controller listener with those of a broker listener.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request;
use ottla_controller::raft::wire::{MessageKind, PeerMessage, PeerSnapshot};
use ottla_protocol::api::{Api, Listener};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const LOGGER: i8 = 8;
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;

fn advertised(client: &mut Client) -> Vec<(i16, i16, i16)> {
    let request = ApiVersionsRequest::default().with_client_software_name(s("a")).with_client_software_version(s("1"));
    let response = client.call(&request, 4);
    assert_eq!(response.error_code, 0);
    response.api_keys.iter().map(|api| (api.api_key, api.min_version, api.max_version)).collect()
}

#[test]
fn each_kind_of_listener_advertises_its_own_apis() {
    let broker = Broker::with(&[]);
    let at_broker = advertised(&mut broker.connect());
    let at_controller = advertised(&mut broker.connect_to_controller());
    let is_kafkas = |key: i16, listener| Api::of(key).is_some_and(|api| api.is_on(listener));
    assert!(at_broker.iter().all(|(key, ..)| is_kafkas(*key, Listener::Broker)));
    for (key, min, max) in &at_controller {
        let api = Api::of(*key).unwrap();
        assert!(api.is_on(Listener::Controller), "{}", api.name);
        assert_eq!((*min, *max), (api.min_version, api.max_version), "{}", api.name);
    }
    for (key, ..) in at_broker.iter().filter(|(key, ..)| is_kafkas(*key, Listener::Controller)) {
        let is_fetch = *key == FetchRequest::KEY;
        assert!(is_fetch || at_controller.iter().any(|(other, ..)| other == key), "{key} on the controller's listener");
    }
    assert!(!at_controller.iter().any(|(key, ..)| [0, 3, 74].contains(key)));
}

#[test]
fn an_api_of_brokers_closes_a_connection_to_a_controller() {
    let broker = Broker::with(&[]);
    let mut controller = broker.connect_to_controller();
    controller.send(&MetadataRequest::default().with_topics(Some(vec![])), 12);
    assert!(controller.is_closed());
    let mut controller = broker.connect_to_controller();
    controller.send(&ListGroupsRequest::default(), 4);
    assert!(controller.is_closed());
}

fn cluster(client: &mut Client, version: i16, endpoint_type: i8) -> DescribeClusterResponse {
    let request = DescribeClusterRequest::default();
    client.call(&if version > 0 { request.with_endpoint_type(endpoint_type) } else { request }, version)
}

fn rejection(response: &DescribeClusterResponse) -> (i16, String, usize, i32) {
    let text = response.error_message.as_ref().map(ToString::to_string).unwrap_or_default();
    (response.error_code, text, response.brokers.len(), response.controller_id.0)
}

#[test]
fn each_kind_of_listener_describes_its_own_endpoints() {
    let broker = Broker::with(&[]);
    let (mut at_broker, mut at_controller) = (broker.connect(), broker.connect_to_controller());
    let of_brokers = cluster(&mut at_broker, 2, 1);
    let of_controllers = cluster(&mut at_controller, 2, 2);
    for (response, port) in
        [(&of_brokers, broker.address.port()), (&of_controllers, broker.controller_address().port())]
    {
        assert_eq!((response.error_code, response.controller_id.0), (0, 1));
        let node = &response.brokers[0];
        assert_eq!((response.brokers.len(), node.broker_id.0, node.port), (1, 1, i32::from(port)));
        assert_eq!((node.rack.is_none(), node.is_fenced), (true, false));
    }
    assert_eq!(of_brokers.cluster_id, of_controllers.cluster_id);
    assert_eq!((of_brokers.endpoint_type, of_controllers.endpoint_type), (1, 2));

    let wrong = |own: &str, other: &str, code| {
        let text =
            format!("The request was sent to an endpoint of type {own}, but we wanted an endpoint of type {other}");
        (code, text, 0, -1)
    };
    assert_eq!(rejection(&cluster(&mut at_broker, 2, 2)), wrong("BROKER", "CONTROLLER", 114));
    assert_eq!(rejection(&cluster(&mut at_controller, 1, 1)), wrong("CONTROLLER", "BROKER", 114));
    assert_eq!(rejection(&cluster(&mut at_controller, 0, 1)), wrong("CONTROLLER", "BROKER", 42));
    let unknown = (115, "Unsupported endpoint type 7".to_owned(), 0, -1);
    assert_eq!(rejection(&cluster(&mut at_broker, 1, 7)), unknown);
    assert_eq!(rejection(&cluster(&mut at_controller, 2, 7)), unknown);
}

#[test]
fn a_controller_with_two_listeners_is_described_where_it_was_asked() {
    let broker = Broker::with(&[
        "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,SECOND://localhost:0",
        "advertised.listeners=PLAINTEXT://127.0.0.1:0,SECOND://example.org:0",
        "controller.listener.names=CONTROLLER,SECOND",
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:PLAINTEXT",
    ]);
    let node = broker.node().unwrap();
    for (listener, host) in [("CONTROLLER", "127.0.0.1"), ("SECOND", "example.org")] {
        let address = node.addresses_of(listener)[0];
        let response = cluster(&mut Client::connect(address), 1, 2);
        let controller = &response.brokers[0];
        assert_eq!((controller.host.as_str(), controller.port), (host, i32::from(address.port())));
    }
}

#[test]
fn topics_and_the_quorum_are_the_same_through_both_listeners() {
    let broker = Broker::with(&[]);
    let (mut client, mut controller) = (broker.connect(), broker.connect_to_controller());
    let created = controller.call(&create_request("made-there", 2, &[("retention.ms", "5000")]), 7);
    assert_eq!(created.topics[0].error_code, 0);
    let id = created.topics[0].topic_id;
    wait_for("the topic", || {
        let asked = metadata_request::MetadataRequestTopic::default().with_name(Some(name("made-there")));
        let request = MetadataRequest::default().with_topics(Some(vec![asked]));
        let topics = client.call(&request, 12).topics;
        topics[0].error_code == 0 && topics[0].topic_id == id && topics[0].partitions.len() == 2
    });
    let partition = PartitionData::default();
    let topic = TopicData::default().with_topic_name(name("__cluster_metadata")).with_partitions(vec![partition]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let (here, there) = (client.call(&request, 2), controller.call(&request, 2));
    let voters = |response: &DescribeQuorumResponse| {
        let partition = &response.topics[0].partitions[0];
        let ids: Vec<_> = partition.current_voters.iter().map(|v| (v.replica_id.0, v.replica_directory_id)).collect();
        (partition.error_code, partition.leader_id.0, partition.leader_epoch, ids)
    };
    assert_eq!(voters(&here), voters(&there));
    assert_eq!(here.nodes, there.nodes);
    delete(&mut controller, "made-there");
}

fn alter(client: &mut Client, kind: i8, resource: &str, changes: &[(&str, i8, Option<&str>)]) -> (i16, String) {
    let configs = changes.iter().map(|(key, op, value)| {
        AlterableConfig::default().with_name(s(key)).with_config_operation(*op).with_value(value.map(s))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(s(resource))
        .with_configs(configs.collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let result = client.call(&request, 1).responses.remove(0);
    (result.error_code, result.error_message.map(|m| m.to_string()).unwrap_or_default())
}

#[test]
fn a_controller_alters_configurations_without_the_checks_of_a_broker() {
    let broker = Broker::with(&[]);
    let (mut client, mut controller) = (broker.connect(), broker.connect_to_controller());
    let ok = (0, String::new());
    // A broker rejects changes to read-only settings. Only brokers know which settings those are.
    let read_only = [("log.dir", SET, Some("/nowhere"))];
    assert_eq!(alter(&mut client, BROKER, "1", &read_only).0, 42);
    assert_eq!(alter(&mut controller, BROKER, "1", &read_only), ok);
    assert_eq!(alter(&mut controller, BROKER, "1", &[("log.dir", DELETE, None)]), ok);
    // The last entry for a setting wins, and a null value is the same as leaving it unset.
    let twice = [("log.retention.bytes", SET, Some("x")), ("log.retention.bytes", SET, None)];
    assert_eq!(alter(&mut client, BROKER, "1", &twice).0, 42);
    assert_eq!(alter(&mut controller, BROKER, "1", &twice), ok);
    assert_eq!(alter(&mut controller, TOPIC, "", &[]), (42, "Default topic resources are not allowed.".into()));
    let unregistered = (102, "No node with id 9 found.".to_owned());
    assert_eq!(alter(&mut controller, BROKER, "9", &[("log.retention.bytes", SET, Some("1"))]), unregistered);
    let subset = "When updating cordoned.log.dirs via controllers,  the new value must be a subset of the current configuration value.";
    let cordon = [("cordoned.log.dirs", SET, Some("/nowhere"))];
    assert_eq!(alter(&mut controller, BROKER, "1", &cordon), (40, subset.to_owned()));
    assert_eq!(alter(&mut controller, BROKER, "1", &[("cordoned.log.dirs", SET, Some(""))]), ok);
    let other = (42, "Unexpected node id. Expected 1, but received 2".to_owned());
    assert_eq!(alter(&mut controller, LOGGER, "2", &[("root", SET, Some("INFO"))]), other);
    let append = (42, "APPEND operation is not allowed for the BROKER_LOGGER resource".to_owned());
    assert_eq!(alter(&mut controller, LOGGER, "1", &[("root", APPEND, Some("INFO"))]), append);
}

#[test]
fn a_resource_that_is_named_twice_is_returned_once() {
    let broker = Broker::with(&[]);
    let mut controller = broker.connect_to_controller();
    assert_eq!(controller.call(&create_request("t", 1, &[]), 7).topics[0].error_code, 0);
    let resource = |kind, name: &str| {
        let config = alter_configs_request::AlterableConfig::default().with_name(s("retention.ms"));
        alter_configs_request::AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(s(name))
            .with_configs(vec![config.with_value(Some(s("1000")))])
    };
    let resources = vec![resource(TOPIC, "t"), resource(TOPIC, "t"), resource(LOGGER, "1"), resource(77, "x")];
    let response = controller.call(&AlterConfigsRequest::default().with_resources(resources), 2);
    let mut returned: Vec<(i8, i16, String)> = response
        .responses
        .into_iter()
        .map(|r| (r.resource_type, r.error_code, r.error_message.unwrap_or_default().to_string()))
        .collect();
    returned.sort();
    assert_eq!(
        returned,
        [
            (TOPIC, 42, "Duplicate resource.".to_owned()),
            (LOGGER, 42, "Unexpected resource type BROKER_LOGGER.".to_owned()),
            (77, 35, "Unknown resource type 77.".to_owned()),
        ]
    );
}

#[test]
fn an_envelope_hides_no_request_that_is_too_large() {
    let broker = Broker::with(&["queued.max.request.bytes=100000", "socket.request.max.bytes=100000"]);
    let mut client = broker.connect_to_controller();
    let mut ask = |count: usize| {
        let request = DeleteTopicsRequest::default().with_topic_names(vec![name(""); count]);
        let mut body = bytes::BytesMut::new();
        kafka_protocol::protocol::Encodable::encode(&request, &mut body, 5).unwrap();
        let inner = crate::harness::client::frame(DeleteTopicsRequest::KEY, 5, 1, &body).slice(4..);
        let envelope = EnvelopeRequest::default()
            .with_request_principal(Some(b"\0\0\x05User\x02a\0\0"[..].into()))
            .with_client_host_address([127, 0, 0, 1][..].into())
            .with_request_data(inner);
        client.call(&envelope, 0).error_code
    };
    assert_eq!(ask(1), 0);
    assert_eq!(ask(50_000), 42);
}

#[test]
fn a_voters_snapshot_may_fill_a_frame() {
    let broker = Broker::with(&[]);
    let running = broker.node().unwrap();
    let id = &running.node().cluster_id;
    let mut body = bytes::BytesMut::from(&[&[0], &(id.len() as u16).to_be_bytes()[..], id.as_bytes()].concat()[..]);
    let snapshot = Some(PeerSnapshot { index: 1, term: 1, data: vec![0; 99 << 20].into() });
    // The message is addressed to another voter. Raft drops it, and the connection stays open.
    PeerMessage { kind: MessageKind::Snapshot, from: 2, to: 3, snapshot, ..PeerMessage::default() }.encode(&mut body);
    let mut client = broker.connect_to_controller();
    client.send_body(ottla_protocol::api::PEER, 0, &body);
    client.send(&ApiVersionsRequest::default(), 0);
    assert!(!client.is_closed());
}
