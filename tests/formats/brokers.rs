//! The messages on a broker's listener that are new in format version 5: those of `ottla accept-loss`, seeds and
//! diagnoses, and Ottla's tag in a Fetch response. Version 6 adds the record activity, the registry's strict mode and
//! the request for a history of chaos. [`super::peer`] compares their bytes with `peer.txt`.
//!
//! `observations.json` and `activity.json` are responses that have an entry in every table. The history of chaos is not
//! pinned, because the nodes of a development cluster run one binary.

use super::peer::{TOPIC_ID, bytes_of, recorded};
use super::{KEPT, NODES, TIME, schemas};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use bytes::Bytes;
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{BrokerId, FetchResponse};
use kafka_protocol::protocol::Encodable;
use ottla_broker::boot::Options;
use ottla_config::strict::Strictness;
use ottla_protocol::api::PEER;
use ottla_protocol::lost_offsets::{LostOffsetsRequest, LostOffsetsResponse};
use ottla_registry::admission;
use ottla_registry::call::{Call, Reply, Sender};
use ottla_registry::request::SEED_METHOD;
use ottla_server::handlers::observations::{self, Part};
use ottla_server::handlers::seeded_batches::Chunk;
use ottla_server::peers::fetched;
use ottla_server::testing::state::observer::{ClientConnection, ClientConnections};
use serde_json::{Value, json};

const OWN_TAG: i32 = 0x4f74;

/// Returns every sample by its name, as this build writes it.
pub(super) fn written() -> Vec<(&'static str, Bytes)> {
    let chunk = Chunk { topic_id: TOPIC_ID, partition: 0, log: 100..205, batches: batch_at_offset_100() };
    let import = r#"{"schemaType":"AVRO","schema":"\"int\"","references":[],"metadata":null,"ruleSet":null,"id":7,"version":3,"guid":null,"deleted":false,"dryRun":false}"#;
    let call = |method: &str, target: &str, body: &'static str| -> Bytes {
        Call { method: method.to_owned(), target: target.to_owned(), body: body.into() }.encode(Sender::Broker).into()
    };
    let mut all = vec![
        ("lost_offsets/request", loss_request().encode().unwrap().freeze()),
        ("seed/chunk", chunk.encode().into()),
        ("schemas/call/seed", call(SEED_METHOD, "/subjects/s/versions", import)),
        ("schemas/call/legacy", call("POST", "/subjects/s/versions?legacyFields=true", r#"{"schema":"\"int\""}"#)),
        ("observations/request", vec![observations::TAG, Part::Observations as u8].into()),
        ("connections/request", vec![observations::TAG, Part::Connections as u8].into()),
        ("connections/response", serde_json::to_vec(&connections()).unwrap().into()),
        (
            "fetch/purged_end",
            fetch_response(PartitionData::default().with_unknown_tagged_field(OWN_TAG, offset_bytes(9))),
        ),
        ("fetch/untagged", fetch_response(PartitionData::default())),
        ("activity/request", vec![observations::TAG, Part::Activity as u8].into()),
        ("chaos/request", Bytes::from_static(b"\x58[\"g\",[\"t\"]]")),
        ("schemas/call/strict", strict_call().encode(Sender::Broker).into()),
    ];
    all.extend(loss_responses().map(|(name, response)| (name, bytes_of(|to| response.encode(to).unwrap()))));
    all
}

/// A registration with an invalid namespace, as a strict node forwards it.
fn strict_call() -> Call {
    let schema = json!({ "type": "record", "name": "R", "namespace": "my-shop", "fields": [] });
    let body = json!({ "schema": schema.to_string() }).to_string().into();
    let mut call = Call { method: "POST".to_owned(), target: "/subjects/s/versions".to_owned(), body };
    let header = |name: &str| if name == "content-type" { "application/json" } else { "" };
    admission::admit(&mut call, Strictness::strict(None), header).unwrap();
    call
}

fn offset_bytes(offset: i64) -> Bytes {
    Bytes::copy_from_slice(&offset.to_be_bytes())
}

fn batch_at_offset_100() -> Bytes {
    [offset_bytes(100), batch_at(TIME, &["v"]).slice(8..)].concat().into()
}

fn loss_request() -> LostOffsetsRequest {
    LostOffsetsRequest { topic: "t".to_owned(), partition: 1, give_up: vec![2..3, 5..8] }
}

/// Each flag is set in a different combination of responses, so that swapping two flags changes the bytes.
fn loss_responses() -> [(&'static str, LostOffsetsResponse); 3] {
    let log = LostOffsetsResponse { is_compacted: true, offsets: 1..9, lost: vec![2..3, 5..8], ..Default::default() };
    let error = LostOffsetsResponse { error_code: 3, error_message: "why".to_owned(), ..Default::default() };
    [
        ("lost_offsets/leader", LostOffsetsResponse { is_leader: true, ..log.clone() }),
        ("lost_offsets/follower", LostOffsetsResponse { is_stale: true, ..log }),
        ("lost_offsets/error", error),
    ]
}

fn connections() -> ClientConnections {
    let anonymous = ClientConnection {
        node: 1,
        listener: "SSL".to_owned(),
        address: ([127, 0, 0, 1], 2).into(),
        client_id: "c".to_owned(),
        software: None,
        user: None,
        connected_ms: 3,
    };
    let named =
        ClientConnection { software: Some("kgo 1".to_owned()), user: Some("ann".to_owned()), ..anonymous.clone() };
    ClientConnections { listed: vec![anonymous, named], more: 4 }
}

fn fetch_response(partition: PartitionData) -> Bytes {
    let topic = FetchableTopicResponse::default().with_partitions(vec![partition]);
    bytes_of(|to| FetchResponse::default().with_responses(vec![topic]).encode(to, 17).unwrap())
}

/// Sends a request of Ottla's own API, and returns the body of the response.
fn call(client: &mut Client, request: &[u8]) -> Bytes {
    client.send_body(PEER, 0, request);
    client.receive_frame().unwrap().slice(4..)
}

#[test]
fn released_messages_between_brokers_are_decoded() {
    let recorded = recorded();
    assert_eq!(LostOffsetsRequest::decode(&recorded["lost_offsets/request"][1..]).unwrap(), loss_request());
    for (name, response) in loss_responses() {
        assert_eq!(LostOffsetsResponse::decode(&recorded[name]).unwrap(), response);
    }
    let decoded: ClientConnections = serde_json::from_slice(&recorded["connections/response"]).unwrap();
    assert_eq!(json!(decoded), json!(connections()));
    // The previous release sends this field beside the compaction report, and a follower skips it.
    let [tagged, untagged] =
        ["fetch/purged_end", "fetch/untagged"].map(|name| fetched::Response::decode(&recorded[name]));
    assert_eq!(tagged.unwrap(), untagged.unwrap());
}

#[test]
fn a_leader_appends_the_seeded_batches_of_a_release() {
    let (broker, recorded) = (Broker::start(), recorded());
    let client = &mut broker.connect();
    let topic_id = create(client, "t", 1, &[KEPT, ("ottla.seeding", "2:5:7000")]);
    // Only a node may send them. The header is followed by the name and version of the client's software.
    client.send_frame(&[&recorded["tag/header"][..], &b"\x02a\x021\0"[..]].concat());
    client.receive_frame().unwrap();
    let mut chunk = recorded["seed/chunk"].to_vec();
    chunk[1..17].copy_from_slice(&topic_id.as_u128().to_be_bytes());
    assert_eq!(call(client, &chunk)[..], [0, 0]);
    assert_eq!(super::all(&mut broker.connect(), "t"), [(100, "v".to_owned())]);
}

#[test]
fn the_registry_serves_an_import_and_an_old_client_that_a_release_forwards() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::of(super::options_with_registry(dir.path()));
    // The first write creates the registry's topic.
    assert_eq!(schemas::register(dir.path(), "other", &json!({ "schema": r#""long""# })), 1);
    let forward = |name: &str| -> Value {
        let reply = Reply::decode(call(&mut broker.connect(), &recorded()[name])).unwrap();
        serde_json::from_slice(&reply.body).unwrap()
    };
    let imported = forward("schemas/call/seed");
    assert_eq!((&imported["id"], &imported["version"]), (&json!(7), &json!(3)), "{imported}");
    assert_eq!(forward("schemas/call/legacy"), json!({ "id": 7 }));
}

#[test]
fn observations_are_exchanged_with_a_release() {
    let dir = tempfile::tempdir().unwrap();
    let admin_listener = Some("0".to_owned());
    let broker = Broker::of(Options { diagnoses: true, admin_listener, ..Broker::options(dir.path(), &[]) });
    let ask = |name: &str| serde_json::from_slice::<Value>(&call(&mut broker.connect(), &recorded()[name])).unwrap();
    assert_eq!(ask("connections/request")["more"], 0);

    let mut observations = broker.node().unwrap().node().observations().unwrap();
    assert_eq!(ask("observations/request")["node_id"], json!(observations)["node_id"]);
    // Decoding skips unknown fields, so only encoding the result again shows that none was dropped.
    let released: Value = serde_json::from_str(include_str!("observations.json")).unwrap();
    observations = serde_json::from_value(released.clone()).unwrap();
    assert_eq!(json!(observations), released);
}

#[test]
fn the_registry_checks_a_call_that_a_release_forwards_with_or_without_strict_mode() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::of(super::options_with_registry(dir.path()));
    // The first write creates the registry's topic.
    assert_eq!(schemas::register(dir.path(), "other", &json!({ "schema": r#""long""# })), 1);
    let status = |request: &[u8]| Reply::decode(call(&mut broker.connect(), request)).unwrap().status;
    assert_eq!(status(&recorded()["schemas/call/strict"]), 422);
    let unmarked = Call { target: "/subjects/s/versions".to_owned(), ..strict_call() };
    assert_eq!(status(&unmarked.encode(Sender::Broker)), 422);
}

#[test]
fn the_record_activity_is_exchanged_with_a_release() {
    let dir = tempfile::tempdir().unwrap();
    let admin_listener = Some("0".to_owned());
    let broker = Broker::of(Options { diagnoses: true, admin_listener, ..Broker::options(dir.path(), &[]) });
    let client = &mut broker.connect();
    create(client, "t", 1, &[]);
    assert_eq!(produce(client, "t", batch(&["a", "b"])).error_code, 0);
    let response: Value = serde_json::from_slice(&call(client, &recorded()["activity/request"])).unwrap();
    assert_eq!(response["writes"]["entries"][0][1]["fact"]["records"], 2, "{response}");

    let mut facts = broker.node().unwrap().node().testing.observer.as_ref().unwrap().activity().snapshot(|_| None, 0);
    let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    assert_eq!(response["started_ms"], parse(&serde_json::to_string(&facts).unwrap())["started_ms"]);
    // Decoding skips unknown fields, so only encoding the result again shows that none was dropped. Both steps use
    // text, because a `Value` holds a topic id only approximately.
    let released = include_str!("activity.json");
    facts = serde_json::from_str(released).unwrap();
    assert_eq!(parse(&serde_json::to_string(&facts).unwrap()), parse(released));
}

#[test]
fn a_request_for_the_history_of_chaos_gets_an_empty_response_without_chaos() {
    let broker = Broker::start();
    assert_eq!(call(&mut broker.connect(), &recorded()["chaos/request"]), Bytes::new());
}

#[test]
fn only_the_followers_of_a_compacted_topic_get_the_compaction_report() {
    /// The tag and the size of the field that followers of the previous release read.
    const REPORT: (i32, usize) = (20342, 29);
    let dir = tempfile::tempdir().unwrap();
    let brokers = super::start_cluster(NODES.map(|id| dir.path().join(id.to_string())));
    for (policy, expected) in [("compact", vec![REPORT]), ("delete", vec![])] {
        super::create_replicated(&mut brokers[0].connect(), policy, 1, 3, &[("cleanup.policy", policy)]);
        let fetch_as = |(broker, follower): (&Broker, i32)| {
            let request = fetch_request(&[(policy, 0, 0)]).with_replica_id(BrokerId(follower));
            broker.connect().call(&request, 12).responses.remove(0).partitions.remove(0)
        };
        let mut from_leader = None;
        wait_for("a leader", || {
            from_leader = brokers.iter().zip([2, 3, 1]).map(fetch_as).find(|partition| partition.error_code == 0);
            from_leader.is_some()
        });
        let fields = from_leader.unwrap().unknown_tagged_fields;
        assert_eq!(Vec::from_iter(fields.iter().map(|(tag, bytes)| (*tag, bytes.len()))), expected, "{policy}");
    }
    super::stop_cluster(brokers);
}
