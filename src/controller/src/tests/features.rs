//! UpdateFeatures tests that involve older releases or other nodes, which a single node of this release cannot cover.

use super::*;
use UpgradeType::{SafeDowngrade, UnsafeDowngrade, Upgrade};
use ottla_metadata::features::{ELIGIBLE_LEADER_REPLICAS_VERSION, GROUP_VERSION, METADATA_VERSION};
use ottla_metadata::requests::{FeatureUpdate, UpdateFeatures, UpgradeType};
use ottla_metadata::snapshot::feature_level;
use ottla_metadata::{MetadataVersion, VersionedRecord};
use ottla_record::generated::metadata::MetadataRecord;

/// Creates a cluster with `metadata.version` at `level`, and all other features disabled.
fn at(level: i16) -> Fixture {
    let mut fixture = Fixture::empty();
    let features: Vec<String> = fixture.image().finalized_features().map(|(name, _)| name.to_owned()).collect();
    for name in features {
        let level = if name == METADATA_VERSION { level } else { 0 };
        fixture.replay(&[VersionedRecord::new(feature_level(&name, level), 0)]);
    }
    let cluster = ConfigResource::cluster();
    let record = crate::config_schema::config_record(&cluster, "min.insync.replicas".to_owned(), None);
    fixture.replay(&[record]);
    fixture
}

fn request(updates: &[(&str, i16, UpgradeType)]) -> Request {
    let update = |(feature, level, upgrade_type): &(&str, i16, UpgradeType)| FeatureUpdate {
        feature: (*feature).to_owned(),
        level: *level,
        upgrade_type: Some(*upgrade_type),
    };
    Request::UpdateFeatures(UpdateFeatures { updates: updates.iter().map(update).collect(), validate_only: false })
}

fn update(fixture: &mut Fixture, updates: &[(&str, i16, UpgradeType)]) -> Result<(), String> {
    match fixture.submit(request(updates)) {
        Ok(response) => {
            assert_eq!(response, Response::Done);
            Ok(())
        }
        Err(error) => {
            assert_eq!(error.error, KafkaError::InvalidUpdateVersion);
            Err(error.message.unwrap())
        }
    }
}

#[test]
fn metadata_version_is_downgraded_only_if_stored_metadata_is_unchanged() {
    let mut fixture = at(29);
    assert_eq!(update(&mut fixture, &[(METADATA_VERSION, 23, SafeDowngrade)]), Ok(()));
    assert_eq!(fixture.image().metadata_version(), Some(MetadataVersion(23)));
    let rejected = |reason: &str| Err(format!("Unsupported metadata.version downgrade from 23 to 22. {reason}"));
    assert_eq!(
        update(&mut fixture, &[(METADATA_VERSION, 22, SafeDowngrade)]),
        rejected("Refusing to perform the requested downgrade because it might delete metadata information.")
    );
    assert_eq!(
        update(&mut fixture, &[(METADATA_VERSION, 22, UnsafeDowngrade)]),
        rejected("Unsafe metadata downgrade is not supported in this version.")
    );
    assert_eq!(update(&mut fixture, &[(METADATA_VERSION, 30, Upgrade)]), Ok(()));
    assert_eq!(fixture.image().metadata_version(), Some(MetadataVersion(30)));
}

#[test]
fn elr_requires_its_metadata_version_and_a_cluster_level_min_isr() {
    let mut fixture = at(22);
    let up = (ELIGIBLE_LEADER_REPLICAS_VERSION, 1, Upgrade);
    let text = "Invalid update version 1 for feature eligible.leader.replicas.version. eligible.leader.replicas.version \
                could not be set to 1 because it depends on metadata.version level 23";
    assert_eq!(update(&mut fixture, &[up]), Err(text.to_owned()));
    let broker = ConfigResource::broker(3);
    let set = |resource: &ConfigResource, key: &str| {
        crate::config_schema::config_record(resource, key.to_owned(), Some("2".to_owned()))
    };
    fixture.replay(&[set(&broker, "min.insync.replicas"), set(&broker, "log.cleaner.threads")]);
    let decision = fixture.decide(request(&[up, (METADATA_VERSION, 30, Upgrade)])).unwrap();
    assert!(decision.atomic);
    fixture.replay(&decision.records);
    let image = fixture.image();
    assert!(image.is_elr_enabled());
    assert_eq!(image.config(&ConfigResource::cluster(), "min.insync.replicas"), Some("1"));
    assert_eq!(image.config(&broker, "min.insync.replicas"), None);
    assert_eq!(image.config(&broker, "log.cleaner.threads"), Some("2"));
    // An existing cluster-level value is kept.
    fixture.replay(&[set(&ConfigResource::cluster(), "min.insync.replicas")]);
    assert_eq!(update(&mut fixture, &[up]), Ok(()));
    assert_eq!(fixture.image().config(&ConfigResource::cluster(), "min.insync.replicas"), Some("2"));
}

fn supporting(metadata_version: i16) -> Vec<(String, VersionRange)> {
    let range = |min, max| VersionRange { min, max };
    vec![(METADATA_VERSION.to_owned(), range(7, metadata_version)), (KRAFT_VERSION.to_owned(), range(0, 1))]
}

#[test]
fn every_node_has_to_support_a_level() {
    let mut fixture = at(30);
    let mut old = registration(4, 4);
    old.features = supporting(30);
    fixture.submit(Request::RegisterBroker(old)).unwrap();
    let text = "Invalid update version 1 for feature group.version. Broker 4 does not support this feature.";
    assert_eq!(update(&mut fixture, &[(GROUP_VERSION, 1, Upgrade)]), Err(text.to_owned()));
    let mut fixture = at(25);
    let mut old = registration(4, 4);
    old.features = supporting(25);
    fixture.submit(Request::RegisterBroker(old)).unwrap();
    let text = "Invalid update version 26 for feature metadata.version. Broker 4 only supports versions 7-25";
    assert_eq!(update(&mut fixture, &[(METADATA_VERSION, 26, Upgrade)]), Err(text.to_owned()));
}

#[test]
fn kraft_version_is_raised_by_the_quorum() {
    let mut fixture = Fixture::empty();
    let image = fixture.loader.image().clone();
    let basis = basis_of(&image, 0);
    let asked = request(&[("kraft.version", 1, Upgrade)]);
    let decision = fixture.controller.decide(basis, &asked, fixture.now, &mut fixture.rng).unwrap();
    assert_eq!(decision.kraft_version, Some(1));
    assert!(matches!(decision.records[..], [VersionedRecord { record: MetadataRecord::NoOp(_), .. }]));
    let again = fixture.decide(asked).unwrap();
    assert_eq!((again.kraft_version, again.records.len()), (None, 1));
}

#[test]
fn kraft_version_is_raised_when_every_voter_is_known_to_support_it() {
    let directory = |id: i32, known| if known { Uuid::from_u128(id as u128) } else { ZERO_UUID };
    let voters = |known| {
        VoterSet::new(
            VoterSet::of_ids([1, 2])
                .iter()
                .map(|voter| Voter { directory_id: directory(voter.id, known), ..voter.clone() }),
        )
    };
    let mut fixture = Fixture::empty();
    let upgrade = |fixture: &mut Fixture, voters: &VoterSet| {
        let image = fixture.loader.image().clone();
        let basis = decide::Basis { voters, ..basis_of(&image, 0) };
        let asked = request(&[("kraft.version", 1, Upgrade)]);
        let decided = fixture.controller.decide(basis, &asked, fixture.now, &mut fixture.rng);
        decided.map(|decision| decision.kraft_version).map_err(|error| error.message.unwrap())
    };
    let text = "Invalid upgrade of kraft.version to KRAFT_VERSION_1 because not all of the voters support it";
    assert_eq!(upgrade(&mut fixture, &voters(true)), Err(text.to_owned()), "not registered");
    fixture
        .submit(Request::RegisterController(RegisterController {
            controller_id: 2,
            incarnation_id: Uuid::from_u128(2),
            listeners: Vec::new(),
            features: supported_features(),
        }))
        .unwrap();
    assert_eq!(upgrade(&mut fixture, &voters(false)), Err(text.to_owned()), "the directory id of voter 2 is unknown");
    assert_eq!(upgrade(&mut fixture, &voters(true)), Ok(Some(1)));
}

#[test]
fn first_error_in_java_hash_map_order_is_returned() {
    // This order was observed on a JVM.
    let order = [
        "group.version",
        "kraft.version",
        "metadata.version",
        "share.version",
        "streams.version",
        "transaction.version",
        "eligible.leader.replicas.version",
    ];
    let put = [order[0], order[1], order[2], order[5], order[3], order[4], order[6]];
    let mut fixture = Fixture::empty();
    for first in 0..order.len() {
        let put = put.iter().filter(|name| order[first..].contains(name));
        let updates: Vec<_> = put.map(|name| (*name, 99, Upgrade)).collect();
        let text = update(&mut fixture, &updates).unwrap_err();
        assert!(text.starts_with(&format!("Invalid update version 99 for feature {}.", order[first])), "{text}");
    }
}
