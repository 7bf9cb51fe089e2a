//! What a reset leaves, and what a snapshot brings back.

use super::*;
use crate::node::groups::{commit, commit_request, fetch_offsets};
use crate::node::transactions::Producer;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::*;
use ottla_base::scram::ScramMechanism;
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
fn a_snapshot_is_rejected_while_a_transaction_stays_open() {
    let node = Controlled::of(&[], keep_default_waits);
    assert_eq!(Producer::first(&node.broker).write(), 0);
    assert!(
        node.rejection("/control/snapshots", json!({ "name": "s" })).1.contains("a transaction is open, as in t-0")
    );
}

#[test]
fn a_snapshot_brings_back_offsets_gaps_and_aborted_transactions() {
    let node = Controlled::with(&["log.segment.delete.delay.ms=3600000"]);
    let (mut producer, mut client) = (Producer::first(&node.broker), node.broker.connect());
    assert_eq!([producer.write(), producer.end(false), producer.write()], [0; 3]);
    assert_eq!(producer.end(true), 0);
    create(&mut client, "compacted", 1, &[("cleanup.policy", "compact"), ("segment.ms", "1000000")]);
    let _ = ["a", "b", "a"].map(|key| produce(&mut client, "compacted", keyed(key, key)));
    node.advance(2_000_000);
    for (topic, start) in [("cut", 1), ("emptied", 3)] {
        create(&mut client, topic, 2, &[]);
        produce(&mut client, topic, batch(&["a", "b", "c"]));
        let topic = DeleteRecordsTopic::default().with_name(name(topic));
        let topic = topic.with_partitions(vec![DeleteRecordsPartition::default().with_offset(start)]);
        client.call(&DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000), 2);
    }
    find_coordinator(&mut client, "g");
    assert_eq!(commit(&mut client, &commit_request("g", "cut", "", -1, &[(0, 2)]), 8), [(0, 0)]);
    node.control("snapshots", json!({ "name": "s" }));
    let state = || {
        ["t", "compacted", "cut", "emptied"].map(|topic| {
            let mut described = node.ask("topic", json!({ "topic": topic }));
            // Records below the log start offset use disk space until their segment is deleted. A snapshot omits them.
            described["partitions"]
                .as_array_mut()
                .unwrap()
                .iter_mut()
                .for_each(|partition| _ = partition["size"].take());
            (described["id"].take(), [described, node.ask("records", json!({ "topic": topic }))])
        })
    };
    let before = state();
    assert_eq!(each(&before[0].1[1]["records"], "transaction"), json!(["aborted", null, "committed", null]));
    assert_eq!(each(&before[1].1[1]["records"], "offset"), json!([1, 2]));
    for _ in 0..2 {
        produce(&mut client, "cut", batch(&["later"]));
        create(&mut client, "later", 1, &[]);
        node.control("reset", json!({ "snapshot": "s" }));
        assert_eq!(state(), before);
        assert_eq!(fetch_offsets(&mut client, "g", "cut", None), [(0, 2, "note".to_owned(), 0)]);
        assert_eq!(produce(&mut client, "emptied", batch(&["d"])).base_offset, 3);
    }
    node.control("reset", json!({}));
    assert_eq!(node.ask("topics", json!({ "internal": true }))["total"], 0);
    let files = || std::fs::read_dir(node.dir.path().join("data")).unwrap().map(|it| it.unwrap().file_name());
    wait_for("the files to go", || files().all(|name| !name.to_string_lossy().ends_with("-delete")));
    assert_eq!(each(&node.call("GET", "/control/snapshots", json!({}))["snapshots"], "topics"), json!([4]));
    node.call("DELETE", "/control/snapshots/s", json!({}));
    assert_eq!(node.rejection("/control/reset", json!({ "snapshot": "s" })).0, 404);
}

#[test]
fn an_existing_producer_continues_and_shares_no_id_with_a_new_one() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    let (id, epoch) = producer_id(&mut client);
    let mut write = |sequence| produce(&mut client, "t", sequenced(id, epoch, sequence, 1));
    write(0);
    node.control("snapshots", json!({ "name": "s" }));
    write(1);
    node.control("reset", json!({ "snapshot": "s" }));
    let written = write(2);
    assert_eq!((written.error_code, written.base_offset), (0, 1));
    assert_ne!(producer_id(&mut client).0, id);
}

#[test]
fn a_busy_client_never_sees_a_partly_restored_snapshot() {
    let node = Controlled::with(&[]);
    let (mut client, is_over) = (node.broker.connect(), AtomicBool::new(false));
    create(&mut client, "t", 3, &[]);
    produce(&mut client, "t", batch(&["kept"]));
    node.control("snapshots", json!({ "name": "s" }));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name("t")));
            let metadata =
                MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
            while !is_over.load(Ordering::Relaxed) {
                client.call(&metadata, 12);
                assert_ne!(produce(&mut client, "t", batch(&["new"])).base_offset, 0);
            }
        });
        let statuses: Vec<_> = (0..20).map(|_| node.send("POST", "/control/reset", r#"{"snapshot":"s"}"#)).collect();
        is_over.store(true, Ordering::Relaxed);
        assert!(statuses.iter().all(|(status, _)| *status == 200), "{statuses:?}");
    });
    assert_eq!(read(&mut node.broker.connect(), "t", 0)[0], (0, "kept".to_owned()));
}

#[test]
fn settings_return_to_those_of_the_start_or_of_the_snapshot() {
    use crate::node::security::{SETTINGS, acl, connect_at};
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    use ottla_metadata::acl::{Operation, Permission, ResourceType};
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    let mut set = |text: &str| {
        let salted_password = ScramMechanism::Sha256.salted_password(text, b"salt", 4096).into();
        let user = alter_user_scram_credentials_request::ScramCredentialUpsertion::default()
            .with_name(s("carol"))
            .with_mechanism(1);
        let user = user.with_iterations(4096).with_salt(b"salt"[..].into()).with_salted_password(salted_password);
        admin.call(&AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]), 0);
        let entry = acl(Permission::Allow, "carol", Operation::Read, ResourceType::Topic, text);
        admin.call(&CreateAclsRequest::default().with_creations(vec![entry]), 3);
        let config = AlterableConfig::default().with_name(s("log.retention.ms")).with_value(Some(s(text)));
        let brokers = AlterConfigsResource::default().with_resource_type(4).with_configs(vec![config]);
        admin.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![brokers]), 1);
        let rate = OpData::default().with_key(s("producer_byte_rate")).with_value(text.parse().unwrap());
        let client = EntityData::default().with_entity_type(s("client-id")).with_entity_name(Some(s(text)));
        admin.call(
            &AlterClientQuotasRequest::default()
                .with_entries(vec![EntryData::default().with_entity(vec![client]).with_ops(vec![rate])]),
            1,
        );
    };
    let metadata = std::sync::Arc::clone(&node.broker.node().unwrap().node().metadata);
    let state = || {
        let image = metadata.image_full();
        let acls: Vec<_> = image.acls().map(|it| ottla_metadata::acl::Acl::of(it).owned()).collect();
        let (configs, quotas) = (Vec::from_iter(image.config_resources()), Vec::from_iter(image.client_quotas()));
        let users: Vec<_> = image.scram_credentials().map(|it| &it.stored_key).collect();
        [format!("{acls:?}"), format!("{configs:?}"), format!("{quotas:?}"), format!("{users:?}")]
    };
    let at_start = state();
    set("1000000");
    let at_snapshot = state();
    assert!(at_start.iter().zip(&at_snapshot).all(|(before, after)| before != after));
    node.log_in("admin", "admin");
    node.control("snapshots", json!({ "name": "s" }));
    set("2000000");
    for (body, wanted, status) in [(json!({ "snapshot": "s" }), &at_snapshot, 200), (json!({}), &at_start, 401)] {
        node.log_in("admin", "admin");
        node.control("reset", body);
        assert_eq!(&state(), wanted);
        node.log_in("carol", "1000000");
        assert_eq!(node.send("POST", "/api/node", "").0, status);
        node.log_in("carol", "2000000");
        assert_eq!(node.send("POST", "/api/node", "").0, 401);
    }
}
