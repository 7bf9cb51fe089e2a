//! Feature levels: updates, rejected updates, and persistence across restarts.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::*;
use ottla_base::clock::{Clock, SystemClock};
use ottla_controller::raft::format::write_bootstrap;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_metadata::VersionedRecord;
use ottla_record::generated::metadata::{FeatureLevelRecord, MetadataRecord};
use ottla_storage::log_dirs::meta_properties::MetaProperties;
use std::collections::BTreeMap;

const PREFIX: &str = "The update failed for all features since the following feature had an error: ";

/// Finalized levels, and the epoch that they have.
fn finalized(client: &mut Client) -> (BTreeMap<String, i16>, i64) {
    let request = ApiVersionsRequest::default().with_client_software_name(s("t")).with_client_software_version(s("1"));
    let response = client.call(&request, 4);
    let level = |key: &api_versions_response::FinalizedFeatureKey| {
        assert_eq!(key.min_version_level, key.max_version_level);
        (key.name.to_string(), key.max_version_level)
    };
    (response.finalized_features.iter().map(level).collect(), response.finalized_features_epoch)
}

fn request(updates: &[(&str, i16, i8)]) -> UpdateFeaturesRequest {
    let update = |(feature, level, kind): &(&str, i16, i8)| {
        FeatureUpdateKey::default().with_feature(s(feature)).with_max_version_level(*level).with_upgrade_type(*kind)
    };
    UpdateFeaturesRequest::default().with_timeout_ms(60_000).with_feature_updates(updates.iter().map(update).collect())
}

pub(crate) fn update(client: &mut Client, updates: &[(&str, i16, i8)]) -> (i16, Option<String>) {
    let response = client.call(&request(updates), 2);
    (response.error_code, response.error_message.map(|text| text.to_string()))
}

fn rejected(text: &str) -> (i16, Option<String>) {
    (95, Some(format!("{PREFIX}{text}")))
}

const DONE: (i16, Option<String>) = (0, None);

#[test]
fn a_level_goes_down_and_up_and_everybody_sees_it() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let (before, epoch) = finalized(&mut client);
    assert_eq!(before["transaction.version"], 2);
    assert_eq!(update(&mut client, &[("transaction.version", 1, 2), ("group.version", 0, 3)]), DONE);
    let (after, later) = finalized(&mut client);
    let mut expected = before.clone();
    expected.insert("transaction.version".to_owned(), 1);
    expected.remove("group.version");
    assert_eq!(after, expected, "level 0 is that of a feature that is not there");
    assert!(later > epoch, "{later} after {epoch}");
    let mut controller = broker.connect_to_controller();
    assert_eq!(finalized(&mut controller).0, expected);
    assert_eq!(update(&mut controller, &[("group.version", 1, 1), ("transaction.version", 2, 1)]), DONE);
    assert_eq!(finalized(&mut client).0, before);
}

#[test]
fn validate_only_and_partly_invalid_updates_change_nothing() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let before = finalized(&mut client).0;
    let response = client.call(&request(&[("group.version", 0, 2)]).with_validate_only(true), 2);
    assert_eq!((response.error_code, response.error_message), (0, None));
    let text =
        "Invalid update version 3 for feature transaction.version. Local controller 1 only supports versions 0-2";
    let both = [("group.version", 0, 2), ("transaction.version", 3, 1)];
    assert_eq!(update(&mut client, &both), rejected(text));
    assert_eq!(finalized(&mut client).0, before);
    let text = "Unsupported metadata.version downgrade from 33 to 29. \
                Unsafe metadata downgrade is not supported in this version.";
    assert_eq!(update(&mut client, &[("metadata.version", 29, 3)]), rejected(text));
    let text = "Invalid update version 2 for feature transaction.version. Can't downgrade to a newer version.";
    assert_eq!(update(&mut client, &[("transaction.version", 1, 2)]), DONE);
    assert_eq!(update(&mut client, &[("transaction.version", 2, 2)]), rejected(text));
    // If a request names a feature twice, the last entry applies.
    assert_eq!(update(&mut client, &[("transaction.version", 9, 1), ("transaction.version", 2, 1)]), DONE);
}

#[test]
fn the_first_version_knows_no_downgrades() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let down = FeatureUpdateKey::default().with_feature(s("group.version")).with_allow_downgrade(true);
    let response = client.call(&request(&[]).with_feature_updates(vec![down]), 0);
    let text = "Invalid update version 0 for feature group.version. Can't downgrade the version of this feature without \
                setting the upgrade type to either safe or unsafe downgrade.";
    assert_eq!((response.error_code, response.error_message.map(|t| t.to_string())), rejected(text));
    assert!(response.results.is_empty());
    let response = client.call(&request(&[("group.version", 1, 1)]), 1);
    let results: Vec<_> = response.results.iter().map(|r| (r.feature.as_str(), r.error_code)).collect();
    assert_eq!((response.error_code, results), (0, vec![("group.version", 0)]));
    assert_eq!(response.results[0].error_message.as_deref(), Some("NONE"));
}

#[test]
fn levels_are_kept_by_a_stopped_node_and_by_a_crashed_one() {
    let dir = tempfile::tempdir().unwrap();
    // This setting makes the node write a metadata snapshot after every few records.
    let settings = ["metadata.log.max.record.bytes.between.snapshots=1"];
    let broker = Broker::on(dir.path(), &settings);
    let mut client = broker.connect();
    assert_eq!(update(&mut client, &[("transaction.version", 1, 2), ("share.version", 0, 2)]), DONE);
    let levels = finalized(&mut client).0;
    assert_eq!((levels.get("transaction.version"), levels.get("share.version")), (Some(&1), None));
    drop(client);
    broker.stop();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    assert_eq!(finalized(&mut client).0, levels);
    assert_eq!(update(&mut client, &[("streams.version", 0, 3)]), DONE);
    let levels = finalized(&mut client).0;
    let crashed = crashed_copy(dir.path());
    drop(client);
    broker.stop();
    let broker = Broker::on(crashed.path(), &[]);
    assert_eq!(finalized(&mut broker.connect()).0, levels);
}

#[test]
fn a_static_quorum_becomes_a_dynamic_one() {
    let mut dir = tempfile::tempdir().unwrap();
    let settings = ["controller.quorum.bootstrap.servers=", "controller.quorum.voters=1@127.0.0.1:9093"];
    let broker = Broker::on(dir.path(), &settings);
    let mut client = broker.connect();
    assert_eq!(finalized(&mut client).0.get("kraft.version"), None);
    let up = [("kraft.version", 1, 1)];
    let only_asked = client.call(&request(&up).with_validate_only(true), 2);
    assert_eq!(only_asked.error_code, 0);
    assert_eq!(finalized(&mut client).0.get("kraft.version"), None);
    assert_eq!(update(&mut client, &up), DONE);
    assert_eq!(finalized(&mut client).0["kraft.version"], 1);
    assert_eq!(update(&mut client, &up), DONE, "there already");
    let text = "Invalid update version 0 for feature kraft.version. Can't downgrade the version of this feature.";
    assert_eq!(update(&mut client, &[("kraft.version", 0, 2)]), rejected(text));
    let voters = |client: &mut Client| {
        let partition = describe_quorum_request::PartitionData::default();
        let topic = describe_quorum_request::TopicData::default()
            .with_topic_name(name("__cluster_metadata"))
            .with_partitions(vec![partition]);
        let response = client.call(&DescribeQuorumRequest::default().with_topics(vec![topic]), 2);
        response.topics[0].partitions[0].current_voters.iter().map(|v| v.replica_directory_id).collect::<Vec<_>>()
    };
    let known = voters(&mut client);
    assert!(!known[0].is_nil());
    let crashed = crashed_copy(dir.path());
    drop(client);
    broker.stop();
    for copy in [None, Some(crashed)] {
        if let Some(copy) = copy {
            dir = copy;
        }
        let broker = Broker::on(dir.path(), &settings);
        let mut client = broker.connect();
        assert_eq!(finalized(&mut client).0["kraft.version"], 1);
        assert_eq!(voters(&mut client), known);
        create(&mut client, "t", 1, &[]);
        drop(client);
        broker.stop();
    }
}

/// Formats a directory as `kafka-storage format --release-version 3.6` does.
fn format_as_3_6(data: &std::path::Path) {
    std::fs::create_dir_all(data).unwrap();
    let storage = DiskStorage::new(SyncMode::Ephemeral);
    let level = FeatureLevelRecord { name: "metadata.version".to_owned(), feature_level: 14 };
    let records = [VersionedRecord::new(MetadataRecord::FeatureLevel(level), 0)];
    write_bootstrap(&storage, data, &records, None, SystemClock::new().now()).unwrap();
    let properties = MetaProperties::new("b3R0bGEtY29tcGF0LXRlcw", 1, ottla_base::ids::Uuid::from_u128(1 << 100));
    properties.write(&storage, data, SystemClock::new().now()).unwrap();
}

#[test]
fn a_node_of_an_older_level_registers_again_when_the_level_is_raised() {
    let dir = tempfile::tempdir().unwrap();
    format_as_3_6(&dir.path().join("data"));
    let settings = ["controller.quorum.bootstrap.servers=", "controller.quorum.voters=1@127.0.0.1:9093"];
    let broker = Broker::on(dir.path(), &settings);
    let mut client = broker.connect();
    let only = |level| BTreeMap::from([("metadata.version".to_owned(), level)]);
    assert_eq!(finalized(&mut client).0, only(14));
    create(&mut client, "before", 1, &[]);
    produce(&mut client, "before", batch(&["a"]));
    let image = || broker.node().unwrap().node().metadata.image_full();
    assert_eq!((image().controllers().count(), image().broker(1).unwrap().directories.len()), (0, 0));
    let epoch = image().broker(1).unwrap().epoch;
    assert_eq!(update(&mut client, &[("metadata.version", 15, 1)]), DONE);
    wait_for("the controller's registration", || image().controllers().count() == 1);
    assert_eq!(image().broker(1).unwrap().directories.len(), 0);
    let all = [("metadata.version", 30, 1), ("group.version", 1, 1), ("transaction.version", 2, 1)];
    assert_eq!(update(&mut client, &all), DONE);
    wait_for("the broker's directories", || image().broker(1).unwrap().directories.len() == 1);
    let registered = image().broker(1).unwrap().clone();
    assert!(registered.epoch == epoch && !registered.fenced, "the broker epoch must stay: {registered:?}");
    create(&mut client, "after", 1, &[]);
    assert_eq!(read(&mut client, "before", 0), [(0, "a".to_owned())]);
    drop(client);
    broker.stop();
    let broker = Broker::on(dir.path(), &settings);
    let mut client = broker.connect();
    assert_eq!(finalized(&mut client).0["metadata.version"], 30);
    assert_eq!(read(&mut client, "before", 0), [(0, "a".to_owned())]);
}

#[test]
fn a_directory_is_shown_as_cordoned_from_the_level_that_has_it() {
    let dir = tempfile::tempdir().unwrap();
    format_as_3_6(&dir.path().join("data"));
    let settings =
        ["controller.quorum.bootstrap.servers=", "controller.quorum.voters=1@127.0.0.1:9093", "cordoned.log.dirs=*"];
    let broker = Broker::of(Broker::options(dir.path(), &settings));
    let request = ottla_protocol::messages::DescribeLogDirsRequest::default().with_topics(None);
    let is_cordoned = || broker.connect().call(&request, 5).results[0].is_cordoned;
    assert!(!is_cordoned());
    assert_eq!(update(&mut broker.connect(), &[("metadata.version", 30, 1)]), DONE);
    assert!(is_cordoned());
}
