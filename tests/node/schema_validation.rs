//! Schema validation at the broker, with raw requests. Stock serializers and clusters are in the suite `schema-registry`.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::admin_listener::send;
use crate::node::configs::{alter, describe};
use crate::node::followers::{Follower, replicated_on};
use bytes::Bytes;
use kafka_protocol::messages::ProduceRequest;
use ottla_base::ids::Uuid;
use ottla_broker::boot::Options;
use ottla_record::batch::Record;
use ottla_record::compression::Compression;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;

const KEYS: (&str, &str) = ("confluent.key.schema.validation", "true");
const VALUES: (&str, &str) = ("confluent.value.schema.validation", "true");
const STRATEGY: &str = "confluent.value.subject.name.strategy";
const RECORD_NAME: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
const TOPIC_RECORD_NAME: &str = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";

const NOT_ENOUGH_REPLICAS: i16 = 19;
const INVALID_CONFIG: i16 = 40;
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
const INVALID_RECORD: i16 = 87;

/// A broker with a registry port and metrics.
struct Validating {
    client: Client,
    registry: SocketAddr,
    admin: SocketAddr,
    broker: Broker,
    _dir: tempfile::TempDir,
}

/// A schema's id and its GUID, each in the wire format.
struct Registered {
    id: Vec<u8>,
    guid: Vec<u8>,
}

impl Validating {
    fn start() -> Validating {
        Validating::with(|_| ())
    }

    fn with(change: fn(&mut Options)) -> Validating {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), &["broker.session.timeout.ms=600000"]);
        options.schema_registry = Some("0".into());
        options.schema_registry_file = Some(dir.path().join("registry"));
        options.admin_listener = Some("0".into());
        options.admin_file = Some(dir.path().join("admin"));
        change(&mut options);
        let broker = Broker::of(options);
        let address = |file: &str| {
            let url = std::fs::read_to_string(dir.path().join(file)).unwrap();
            url.trim().strip_prefix("http://").unwrap().parse().unwrap()
        };
        Validating {
            client: broker.connect(),
            registry: address("registry"),
            admin: address("admin"),
            broker,
            _dir: dir,
        }
    }

    fn call(&self, line: &str, body: &Value) -> Value {
        serde_json::from_str(&http(self.registry, line, &body.to_string())).unwrap()
    }

    fn register(&self, subject: &str, schema: &Value) -> Registered {
        let response = self.call(&format!("POST /subjects/{subject}/versions"), schema);
        let guid = Uuid::try_parse(response["guid"].as_str().unwrap()).unwrap();
        Registered { id: framed(response["id"].as_i64().unwrap() as i32), guid: [&[1][..], guid.as_bytes()].concat() }
    }

    /// The indexes and the texts of the rejected records.
    fn rejections(&mut self, topic: &str, records: &Bytes) -> Vec<(i32, String)> {
        let response = produce(&mut self.client, topic, records.clone());
        assert_eq!(response.error_code, if response.record_errors.is_empty() { 0 } else { INVALID_RECORD });
        let errors = response.record_errors.into_iter();
        errors.map(|error| (error.batch_index, error.batch_index_error_message.unwrap().to_string())).collect()
    }

    /// Why a record with this value is rejected.
    fn rejection(&mut self, topic: &str, value: &[u8]) -> Option<String> {
        self.rejections(topic, &of_values(&[value])).pop().map(|(_, text)| text)
    }

    fn count(&self, series: &str) -> f64 {
        let page = http(self.admin, "GET /metrics", "");
        let value = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.unwrap_or_else(|| panic!("no {series} in {page}")).parse().unwrap()
    }
}

/// The body of a response with the status 200.
fn http(address: SocketAddr, line: &str, body: &str) -> String {
    let head = "Host: localhost\r\nConnection: close\r\nContent-Type: application/json";
    let response = send(address, &format!("{line} HTTP/1.1\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
    assert!(response.starts_with("HTTP/1.1 200"), "{line}: {response}");
    response.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn avro(name: &str) -> Value {
    json!({ "schema": json!({ "type": "record", "name": name, "namespace": "shop", "fields": [] }).to_string() })
}

fn framed(id: i32) -> Vec<u8> {
    [&[0][..], &id.to_be_bytes()].concat()
}

fn of_values(values: &[&[u8]]) -> Bytes {
    build(|batch| values.iter().for_each(|value| _ = batch.append_kv(now_ms(), None, Some(value))))
}

fn indexes(rejections: &[(i32, String)]) -> Vec<i32> {
    rejections.iter().map(|(index, _)| *index).collect()
}

#[test]
fn only_schemas_of_the_topics_subjects_pass_and_a_rejected_batch_leaves_nothing() {
    let mut node = Validating::start();
    create(&mut node.client, "t", 1, &[KEYS, VALUES]);
    let rejection = node.rejection("t", &framed(1)).unwrap();
    assert!(rejection.contains("_schemas does not exist") && rejection.contains("--schema-registry"), "{rejection}");

    let key = node.register("t-key", &avro("Key"));
    assert!(node.rejection("t", &framed(2)).is_some());
    let value = node.register("t-value", &avro("Order"));
    assert_eq!(value.id, framed(2));
    assert_eq!(node.rejection("t", &value.id), None, "the refusal from before the registration is not remembered");

    let good_header = [("__value_schema_id", Some(&key.guid[..])), ("__value_schema_id", Some(&value.guid[..]))];
    let bad_header = [("__value_schema_id", Some(&key.guid[..]))];
    let unknown = framed(-7);
    let record = |key, value, headers| Record { timestamp: now_ms(), key, value, headers };
    let plain = Some(&b"plain text"[..]);
    let good = [
        record(Some(&key.id[..]), Some(&value.id[..]), &[][..]),
        record(Some(&key.guid), None, &bad_header),
        record(None, plain, &good_header),
    ];
    let bad = [
        record(None, plain, &[]),
        record(None, Some(&key.id), &[]),
        record(None, Some(&value.id), &bad_header),
        record(plain, Some(&unknown), &[]),
        record(None, Some(&[]), &[]),
        record(None, Some(&value.id[..4]), &[]),
    ];
    for compression in [Compression::None, Compression::Snappy] {
        let batch = |records: &[Record<'_>]| {
            build(|batch| {
                batch.compression(compression);
                records.iter().for_each(|record| _ = batch.append(*record));
            })
        };
        let end = end_offset(&mut node.client, "t");
        let rejections = node.rejections("t", &batch(&[&good[..], &bad].concat()));
        assert_eq!(indexes(&rejections), [3, 4, 5, 6, 7, 8]);
        assert!(rejections[0].1.starts_with("The value has no schema id"), "{rejections:?}");
        assert_eq!(rejections[1].1, "The value has the schema id 1, which is not registered under the subject t-value");
        assert_eq!(end_offset(&mut node.client, "t"), end);
        assert_eq!(node.rejections("t", &batch(&good)), []);
        assert_eq!(end_offset(&mut node.client, "t"), end + 3);
    }
    assert_eq!(node.count("ottla_schema_validation_refused_batches_total{topic=\"t\"}"), 4.0);

    assert_eq!(alter(&mut node.client, "t", &[(VALUES.0, 1, None)]).0, 0);
    assert_eq!(node.rejection("t", b"plain text"), None);
}

#[test]
fn large_batches_and_those_with_many_ids_are_bounded() {
    let mut node = Validating::start();
    create(&mut node.client, "t", 1, &[VALUES]);
    let large = [node.register("t-value", &avro("Order")).id, vec![0; 5 << 20]].concat();
    let batch = build(|batch| {
        batch.compression(Compression::Snappy);
        batch.append_kv(now_ms(), None, Some(&large)).append_kv(now_ms(), None, Some(b"plain text"));
    });
    assert_eq!(indexes(&node.rejections("t", &batch)), [1]);

    let ids: Vec<Vec<u8>> = (100..1101).map(framed).collect();
    let ids: Vec<&[u8]> = ids.iter().map(Vec::as_slice).collect();
    let named = node.rejections("t", &of_values(&ids[..1000])).len();
    assert!((1..=8).contains(&named), "{named}");
    let response = produce(&mut node.client, "t", of_values(&ids));
    assert_eq!(response.error_code, INVALID_RECORD);
    assert_eq!(response.error_message.unwrap().as_str(), "The batch has more than 1000 different schema ids");
}

#[test]
fn the_strategy_or_an_alias_names_the_subject() {
    let mut node = Validating::start();
    create(&mut node.client, "by-record", 1, &[VALUES, (STRATEGY, RECORD_NAME)]);
    create(&mut node.client, "both", 1, &[VALUES, (STRATEGY, TOPIC_RECORD_NAME)]);
    create(&mut node.client, "aliased", 1, &[VALUES]);
    let protobuf = "syntax = \"proto3\"; package shop; message Shelf { message Gift {} }";
    for (name, schema) in [
        ("shop.Order", avro("Order")),
        ("shop.Shelf.Gift", json!({ "schemaType": "PROTOBUF", "schema": protobuf })),
        ("Invoice", json!({ "schemaType": "JSON", "schema": r#"{"title":"Invoice"}"# })),
    ] {
        let registered = node.register(name, &schema);
        assert_eq!(node.rejection("by-record", &registered.id), None, "{name}");
        assert!(node.rejection("both", &registered.id).unwrap().contains(&format!("both-{name}")));
        node.register(&format!("both-{name}"), &schema);
        assert_eq!(node.rejection("both", &registered.guid), None, "{name}");
    }
    let misnamed = node.register("by-record-value", &avro("Other"));
    assert!(node.rejection("by-record", &misnamed.id).unwrap().ends_with("under the subject shop.Other"));
    assert!(node.rejection("by-record", &framed(99)).unwrap().ends_with("which is not registered"));

    assert!(node.rejection("aliased", &misnamed.id).is_some());
    node.call("PUT /config/aliased-value", &json!({ "alias": "by-record-value" }));
    assert_eq!(node.rejection("aliased", &misnamed.id), None);
}

#[test]
fn an_id_with_two_schemas_passes_only_if_the_topics_subject_decides() {
    let mut node = Validating::start();
    create(&mut node.client, "orders", 1, &[VALUES]);
    create(&mut node.client, "other", 1, &[VALUES]);
    create(&mut node.client, "by-record", 1, &[VALUES, (STRATEGY, RECORD_NAME)]);
    let canary = node.register("shop.Canary", &avro("Canary"));
    let key = r#"{"keytype":"SCHEMA","subject":"orders-value","version":1,"magic":1}"#;
    let value = json!({ "id": 1, "schema": avro("Order")["schema"] }).to_string();
    let mirrored = build(|batch| _ = batch.append_kv(now_ms(), Some(key.as_bytes()), Some(value.as_bytes())));
    assert_eq!(produce(&mut node.client, "_schemas", mirrored).error_code, 0);

    assert_eq!(node.rejection("orders", &canary.id), None);
    for topic in ["other", "by-record"] {
        let why = node.rejection(topic, &canary.id).unwrap();
        assert!(["id 1 ", "shop.Canary", "orders-value"].iter().all(|word| why.contains(word)), "{why}");
    }
    assert_eq!(node.rejection("by-record", &canary.guid), None);
}

#[test]
fn an_id_counts_only_in_the_topics_context() {
    let mut node = Validating::start();
    let context = ("confluent.schema.validation.context.name", ".sales");
    create(&mut node.client, "t", 1, &[VALUES, context]);
    create(&mut node.client, "by-record", 1, &[VALUES, context, (STRATEGY, RECORD_NAME)]);
    create(&mut node.client, "plain", 1, &[VALUES]);
    let of_default = node.register("t-value", &avro("Other"));
    assert!(node.rejection("t", &of_default.id).unwrap().ends_with("under the subject :.sales:t-value"));
    let of_sales = node.register(":.sales:t-value", &avro("Order"));
    assert_eq!(of_sales.id, of_default.id);
    assert_eq!((node.rejection("t", &of_sales.id), node.rejection("t", &of_sales.guid)), (None, None));
    assert!(node.rejection("t", &of_default.guid).is_some());

    node.register("shop.Other", &avro("Other"));
    assert!(node.rejection("by-record", &of_sales.id).unwrap().ends_with("under the subject :.sales:shop.Order"));
    node.register(":.sales:shop.Order", &avro("Order"));
    assert_eq!(node.rejection("by-record", &of_sales.id), None);

    node.register(":.sales:plain-value", &avro("Order"));
    assert!(node.rejection("plain", &of_sales.id).is_some());
    node.call("PUT /config/plain-value", &json!({ "alias": ":.sales:plain-value" }));
    assert_eq!(node.rejection("plain", &of_sales.id), None);
}

#[test]
fn a_deleted_schema_is_rejected_soon_and_a_reset_one_at_once() {
    let mut node = Validating::start();
    create(&mut node.client, "t", 1, &[VALUES]);
    let first = node.register("t-value", &avro("Order"));
    assert_eq!(node.rejection("t", &first.id), None);
    delete(&mut node.client, "_schemas");
    assert_eq!(node.register("other-value", &avro("Other")).id, first.id);
    assert!(node.rejection("t", &first.id).is_some());

    let second = node.register("t-value", &avro("Order"));
    assert_eq!(node.rejection("t", &second.id), None);
    node.call("DELETE /subjects/t-value", &json!({}));
    wait_for("the refusal", || {
        // The cache is refreshed only every few seconds. The sleep limits how many records are written until then.
        std::thread::sleep(Duration::from_millis(100));
        node.rejection("t", &second.id).is_some()
    });
}

#[test]
fn a_producer_retries_in_order_while_the_registry_does_not_respond() {
    let mut node = Validating::with(keep_default_waits);
    let _silent = Follower::join(&node.broker);
    replicated_on(&mut node.client, "_schemas", 1, [2, 1]);
    // Broker 2 never fetches, so the topic that is validated needs acks=1.
    replicated_on(&mut node.client, "t", 1, [1, 2]);
    assert_eq!(alter(&mut node.client, "t", &[(VALUES.0, 0, Some("true"))]).0, 0);
    let (producer, epoch) = producer_id(&mut node.client);
    let request = |sequence: i32, value: Option<&[u8]>| {
        let batch = build(|batch| _ = batch.producer(producer, epoch, sequence).append_kv(now_ms(), None, value));
        produce_request("t", 0, batch, 1)
    };
    let mut send_both = |first: ProduceRequest| {
        node.client.send(&first, 12);
        // A tombstone needs no look-up, and the log would take it as this producer's first batch.
        node.client.send(&request(1, None), 12);
        [(); 2].map(|()| node.client.receive::<ProduceRequest>(12).responses.remove(0).partition_responses.remove(0))
    };
    let [first, second] = send_both(request(0, Some(&framed(1))));
    assert_eq!((first.error_code, second.error_code), (NOT_ENOUGH_REPLICAS, OUT_OF_ORDER_SEQUENCE_NUMBER));
    assert!(first.error_message.unwrap().contains("_schemas"));
    let [first, second] = send_both(request(0, None));
    assert_eq!((first.base_offset, second.base_offset), (0, 1));
    assert_eq!(node.count("ottla_schema_validation_deferred_batches_total"), 1.0);
}

#[test]
fn a_batch_that_waits_for_the_registry_keeps_its_place_on_the_connection() {
    let mut node = Validating::start();
    create(&mut node.client, "t", 1, &[VALUES]);
    let id = node.register("t-value", &avro("Order")).id;
    let tombstone = build(|batch| _ = batch.append_kv(now_ms(), Some(b"k"), None));
    node.client.send(&produce_request("t", 0, of_values(&[&id]), -1), 12);
    node.client.send(&produce_request("t", 0, tombstone.clone(), -1), 12);
    let mut offset = || node.client.receive::<ProduceRequest>(12).responses[0].partition_responses[0].base_offset;
    assert_eq!([offset(), offset()], [0, 1]);
}

#[test]
fn the_settings_are_checked_stored_and_shown_only_where_they_are_set() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    let created = client.call(&create_request("t", 1, &[VALUES]), 7).topics.remove(0).configs.unwrap();
    assert!(created.is_sorted_by_key(|config| config.name.to_string()));
    assert_eq!(created.iter().filter(|config| config.name.starts_with("confluent.")).count(), 1);
    create(&mut client, "plain", 1, &[]);
    for (key, value) in
        [(KEYS.0, "yes"), (STRATEGY, "com.example.Own"), ("confluent.schema.validation.context.name", "a:b")]
    {
        let (code, message) = alter(&mut client, "t", &[(key, 0, Some(value))]);
        assert!(code == INVALID_CONFIG && message.contains(key) && message.contains(value), "{code}: {message}");
    }
    broker.stop();

    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    let mut shown = |topic: &str| -> Vec<_> {
        let own = describe(&mut client, 2, topic, None).configs.into_iter();
        let own = own.filter(|config| config.name.starts_with("confluent."));
        own.map(|config| (config.name, config.value, config.config_source, config.config_type)).collect()
    };
    assert_eq!(shown("t"), [(s(VALUES.0), Some(s("true")), 1, 1)]);
    assert_eq!(shown("plain"), []);
    assert_eq!(produce(&mut client, "t", batch(&["plain text"])).error_code, INVALID_RECORD);
}
