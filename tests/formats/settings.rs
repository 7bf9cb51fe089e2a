//! The directory of a node with settings that format version 6 is the first to store: topic settings that only an older
//! Kafka accepts, and the choice of `rpk cluster config set auto_create_topics_enabled`.

use super::{KEPT, Released, TIME, all, config, has_format_6, set_config, start_three_times, unpack_all};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_broker::boot::Options;
use ottla_server::testing::state::as_version;
use std::path::Path;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
/// One value below Kafka 4.4's minimum, and the three settings that Kafka 4.0 has removed.
const OF_OLDER_KAFKA: [(&str, &str); 4] = [
    ("segment.bytes", "10000"),
    ("message.downconversion.enable", "false"),
    ("message.format.version", "3.0"),
    ("message.timestamp.difference.max.ms", "9000000000000000000"),
];

/// Returns the options of a node of `redpanda start`, which the name of its controller listener identifies.
fn as_redpanda(home: &Path) -> Options {
    let settings = [
        "listeners=PLAINTEXT://127.0.0.1:0,RPC_CONTROLLER://127.0.0.1:0",
        "controller.listener.names=RPC_CONTROLLER",
        "listener.security.protocol.map=RPC_CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    ];
    super::options(home, &settings.map(str::to_owned))
}

fn as_older_kafka(home: &Path) -> Options {
    let mut options = Options { as_version: as_version::parse("3.6").unwrap(), ..as_redpanda(home) };
    options.environment.push(("OTTLA_STRICT".to_owned(), "1".to_owned()));
    options
}

pub(super) fn fill(binary: &str, home: &Path) -> Released {
    let node = Released::of(binary, home, as_older_kafka(home));
    let client = &mut Client::connect(node.address);
    create(client, "old", 1, &[&OF_OLDER_KAFKA[..], &[KEPT]].concat());
    // Version 9 is the newest that Kafka 3.6 has.
    let response = client.call(&produce_request("old", 0, batch_at(TIME, &["v"]), -1), 9);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    set_config(client, BROKER, "", "redpanda.auto_create_topics_enabled", "false");
    node
}

#[test]
fn the_settings_of_an_older_kafka_outlast_a_start_without_them() {
    for dir in unpack_all(has_format_6) {
        for name in ["settings-stopped", "settings-killed"] {
            let home = &dir.path().join(name);
            let change_another = |broker: &Broker, round: i32| {
                let client = &mut broker.connect();
                assert_eq!(all(client, "old"), [(0, "v".to_owned())]);
                set_config(client, TOPIC, "old", "max.message.bytes", &(5000 + round).to_string());
            };
            start_three_times(home, || as_redpanda(home), change_another);

            let broker = Broker::of(as_older_kafka(home));
            for (key, value) in OF_OLDER_KAFKA {
                assert_eq!(config(&mut broker.connect(), TOPIC, "old", key), value, "{key}");
            }
        }
    }
}

#[test]
fn auto_creation_that_rpk_of_a_release_has_disabled_stays_disabled() {
    for dir in unpack_all(has_format_6) {
        for end in ["stopped", "killed"] {
            let broker = Broker::of(as_redpanda(&dir.path().join(format!("settings-{end}"))));
            let client = &mut broker.connect();
            assert_eq!(config(client, BROKER, "1", "auto.create.topics.enable"), "false");
            let topics = vec![MetadataRequestTopic::default().with_name(Some(name("new")))];
            let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(true);
            assert_eq!(client.call(&request, 12).topics[0].error_code, UNKNOWN_TOPIC_OR_PARTITION);
        }
    }
}
