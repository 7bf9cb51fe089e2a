//! Checks that the deprecated items of the crates below the broker still work.

#![allow(deprecated)]

use ottla_base::clock::Now;
use ottla_base::config::SecurityProtocol;
use ottla_base::config::dynamic::dynamic_names;
use ottla_base::config::topic::TopicSettings;
use ottla_base::ids::Uuid;
use ottla_base::storage::SimStorage;
use ottla_metadata::MetadataVersion;
use ottla_record::batch::BatchBuilder;
use ottla_record::compression::{CompressionType, Decompressor, is_limit_reached};
use ottla_registry::parsed::Parsed;
use ottla_replication::partition::{FetchWait, Fetched, Follow, Partition};
use ottla_security::{Credentials, JavaOptions, Keys};
use ottla_storage::log::{Log, LogConfig, OpenParams};
use serde_json::{Value, json};
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

const NOW: Now = Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000, ahead_ms: 0 };

#[test]
fn dynamic_names_leave_out_read_only_settings() {
    let names = dynamic_names();
    assert!(names.contains("log.retention.ms") && !names.contains("node.id"));
}

#[test]
fn the_compaction_lag_limits_the_segment_age_of_a_compacted_topic() {
    let settings =
        |compact| TopicSettings { compact, segment_ms: 9, max_compaction_lag_ms: 5, ..TopicSettings::default() };
    assert_eq!([false, true].map(|compact| settings(compact).segment_ms_max()), [9, 5]);
}

#[test]
fn elr_is_supported_from_its_metadata_version() {
    assert_eq!([22, 23].map(|level| MetadataVersion(level).is_elr_supported()), [false, true]);
}

#[test]
fn a_reached_limit_differs_from_other_errors() {
    let mut decompressor = Decompressor::new(CompressionType::None, b"abc", 2).unwrap();
    assert!(is_limit_reached(&decompressor.read_to_end(&mut Vec::new()).unwrap_err()));
    assert!(!is_limit_reached(&io::ErrorKind::InvalidData.into()));
}

#[test]
fn protobuf_is_decoded_with_defaults_and_with_field_names() {
    let schema = r#"syntax = "proto3"; message M { int32 user_id = 1; int32 count = 2; }"#;
    let parsed = Parsed::of_answer(&json!({"schemaType": "PROTOBUF", "schema": schema})).unwrap();
    let value = |text: String| serde_json::from_str::<Value>(&text).unwrap();
    // The first message of the schema, with 7 in field 1.
    let payload = b"\x00\x08\x07";
    assert_eq!(value(parsed.decode_with_defaults(payload).unwrap()), json!({"userId": 7, "count": 0}));
    assert_eq!(value(parsed.decode_with_field_names(payload).unwrap()), json!({"user_id": 7, "count": 0}));
}

#[test]
fn a_schema_id_is_read_from_a_prefix() {
    use ottla_registry::validation::SchemaId;
    assert_eq!([SchemaId::read(b"\0\0\0\0\x07x"), SchemaId::read(b"plain")], [Some(SchemaId::Id(7)), None]);
}

#[test]
fn credentials_take_their_mechanism_from_the_given_setting() {
    let login = r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";"#;
    let settings = [("own.mechanism", "PLAIN"), ("sasl.jaas.config", login)];
    let keys =
        Keys::new(settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into(), JavaOptions::default());
    let credentials = Credentials::new(&keys, SecurityProtocol::SaslPlaintext, "own.mechanism").unwrap();
    assert!(credentials.tls.is_none() && credentials.sasl.is_some());
    assert!(Credentials::new(&keys, SecurityProtocol::Plaintext, "own.mechanism").unwrap().sasl.is_none());
}

struct NoWait;

impl FetchWait for NoWait {
    fn on_readable(&self, _: u64) -> bool {
        true
    }

    fn is_done(&self) -> bool {
        true
    }
}

#[test]
fn a_follower_appends_a_response_without_a_compaction_report() {
    let params = OpenParams::default();
    let log = Log::open(Arc::new(SimStorage::new()), Path::new("/t-0"), LogConfig::default(), params, NOW).unwrap();
    let mut follower = Partition::<(), NoWait>::new(Uuid::from_u128(9), 2, log, 1, Arc::default());
    follower.follow(1, 0);
    let records =
        BatchBuilder::new(0).partition_leader_epoch(0).append_kv(NOW.wall_ms, None, Some(b"v")).build().unwrap();
    let fetched = Fetched { records, high_watermark: 1, log_start_offset: 0, diverging: None, purged_end: None };
    let asked = follower.fetch_position().unwrap();
    assert_eq!(follower.on_fetched(&asked, &fetched, NOW).unwrap(), Follow::On);
    assert_eq!(follower.log().log_end_offset(), 1);
}
