//! What the controls keep across a restart: snapshots, and the settings of the first start.

use super::*;
use crate::node::groups::{commit, commit_request, fetch_offsets};
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_metadata::ConfigResource;
use std::os::unix::fs::PermissionsExt;

const KEY: &str = "log.retention.ms";

/// Starts a node on what a `kill -9` of this one would leave, after `change` has modified its data directory.
fn after_crash(node: &Controlled, change: impl FnOnce(&std::path::Path)) -> Controlled {
    let dir = crashed_copy(node.dir.path());
    change(&data(dir.path(), ""));
    Controlled::in_dir(dir, &[], as_in_a_cluster)
}

/// Lists the node among its own peers, as `ottla cluster` does. A node never connects to its own address.
fn as_in_a_cluster(options: &mut Options) {
    options.admin_peers = vec![(1, "127.0.0.1:0".into())];
}

fn set(node: &Controlled, value: &str) {
    let config = AlterableConfig::default().with_name(s(KEY)).with_value(Some(s(value)));
    let brokers = AlterConfigsResource::default().with_resource_type(4).with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![brokers]);
    assert_eq!(node.broker.connect().call(&request, 1).responses[0].error_code, 0);
}

fn setting(node: &Controlled) -> Option<String> {
    let image = node.broker.node().unwrap().node().metadata.image_full();
    image.configs(&ConfigResource::cluster())?.get(KEY).cloned()
}

fn snapshots(node: &Controlled) -> Value {
    node.call("GET", "/control/snapshots", json!({}))["snapshots"].take()
}

#[test]
fn snapshots_and_the_first_settings_survive_a_crash() {
    let node = Controlled::of(&[], as_in_a_cluster);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["kept"]));
    find_coordinator(&mut client, "g");
    assert_eq!(commit(&mut client, &commit_request("g", "t", "", -1, &[(0, 1)]), 8), [(0, 0)]);
    set(&node, "1000000");
    for name in ["Seeded", "seeded", "deleted"] {
        node.control("snapshots", json!({ "name": name }));
        produce(&mut client, "t", batch(&["later"]));
    }
    node.call("DELETE", "/control/snapshots/deleted", json!({}));
    set(&node, "2000000");
    for file in ["ottla-snapshot-+Seeded.bin", "ottla-first-settings"] {
        assert_eq!(data(node.dir.path(), file).metadata().unwrap().permissions().mode() & 0o077, 0, "{file}");
    }

    let restarted = after_crash(&node, |_| ());
    assert_eq!(each(&snapshots(&restarted), "name"), json!(["Seeded", "seeded"]));
    assert_eq!(snapshots(&restarted), snapshots(&node));
    restarted.control("reset", json!({ "snapshot": "Seeded" }));
    let mut client = restarted.broker.connect();
    assert_eq!(read(&mut client, "t", 0), [(0, "kept".to_owned())]);
    assert_eq!(fetch_offsets(&mut client, "g", "t", None), [(0, 1, "note".to_owned(), 0)]);
    assert_eq!(setting(&restarted).as_deref(), Some("1000000"));
    restarted.control("reset", json!({}));
    assert_eq!(setting(&restarted), None);
}

#[test]
fn a_reset_keeps_what_was_set_before_the_start_of_a_node_of_its_own() {
    let node = Controlled::with(&[]);
    set(&node, "1000000");
    let restarted = Controlled::in_dir(crashed_copy(node.dir.path()), &[], |_| ());
    restarted.control("reset", json!({}));
    assert_eq!(setting(&restarted).as_deref(), Some("1000000"));
}

#[test]
fn a_corrupt_snapshot_is_rejected_by_name_and_changes_nothing() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    let names = ["empty", "flipped", "torn"];
    names.iter().for_each(|name| drop(node.control("snapshots", json!({ "name": name }))));
    produce(&mut client, "t", batch(&["later"]));
    let restarted = after_crash(&node, |dir| {
        let corruptions: [fn(&mut Vec<u8>); 3] = [Vec::clear, |it| it[100] ^= 1, |it| it.truncate(it.len() - 1)];
        for (name, corruption) in names.into_iter().zip(corruptions) {
            let path = dir.join(format!("ottla-snapshot-{name}.bin"));
            let mut bytes = std::fs::read(&path).unwrap();
            corruption(&mut bytes);
            std::fs::write(path, bytes).unwrap();
        }
    });
    for name in names {
        let (status, said) = restarted.rejection("/control/reset", json!({ "snapshot": name }));
        assert!(status == 409 && said.contains(&format!("ottla-snapshot-{name}.bin cannot be read")), "{said}");
    }
    assert_eq!(read(&mut restarted.broker.connect(), "t", 0), [(0, "later".to_owned())]);
    restarted.call("DELETE", "/control/snapshots/empty", json!({}));
    restarted.control("snapshots", json!({ "name": "flipped" }));
    let errors = each(&snapshots(&restarted), "error");
    assert!(errors[0].is_null() && errors[1].is_string() && errors[2].is_null(), "{errors}");
}

#[test]
fn a_snapshot_that_cannot_be_written_leaves_the_older_one() {
    let node = Controlled::with(&[]);
    let before = node.control("snapshots", json!({ "name": "s" }));
    create(&mut node.broker.connect(), "t", 1, &[]);
    std::fs::create_dir(data(node.dir.path(), "ottla-snapshot.staged")).unwrap();
    let (status, said) = node.rejection("/control/snapshots", json!({ "name": "s" }));
    assert!(status == 503 && said.contains("the snapshot cannot be written in"), "{said}");
    assert_eq!(snapshots(&node), json!([before]));
}
