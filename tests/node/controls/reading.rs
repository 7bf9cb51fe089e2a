//! The web UI's data on a topic: its latest records and the pages around them, filters, sizes, settings and lag.

use super::*;
use crate::harness::client::Client;
use crate::node::clock::{NEVER_FENCED, NEVER_IDLE};
use crate::node::consumer_groups::{beat, joining, standing};
use crate::node::groups::{commit, commit_request};
use crate::node::security::{SETTINGS, acl, connect_at};
use crate::node::transactions::Producer;
use kafka_protocol::messages::{CreateAclsRequest, ShareGroupHeartbeatRequest};
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use ottla_net::time::MovableClock;
use ottla_protocol::messages::StreamsGroupHeartbeatRequest;
use ottla_protocol::messages::streams_group_heartbeat_request::{Subtopology, TopicInfo, Topology};
use std::sync::Arc;
use std::time::Duration;

/// A partition and an offset.
type Place = (i64, i64);

fn places(page: &Value) -> Vec<Place> {
    let place = |it: &Value| (it["partition"].as_i64().unwrap(), it["offset"].as_i64().unwrap());
    page["records"].as_array().unwrap().iter().map(place).collect()
}

/// Pages through the topic `t` from one end, and returns the records in the order of the page "Earliest".
fn paged(node: &Controlled, from: &str, mut query: Value) -> Vec<Place> {
    let (edge, left) = if from == "latest" { ("before", "older") } else { ("cursor", "newer") };
    let mut pages = Vec::new();
    (query["topic"], query["from"]) = ("t".into(), from.into());
    loop {
        let page = node.ask("records", query.clone());
        assert_eq!(page["unavailable"], json!([]));
        pages.insert(if from == "latest" { 0 } else { pages.len() }, places(&page));
        if page[left] == 0 {
            return pages.concat();
        }
        query["from"] = json!({ edge: page[edge] });
    }
}

fn write(client: &mut Client, partition: i32, times: impl IntoIterator<Item = i64>) {
    let records = build(|b| {
        times.into_iter().for_each(|time| _ = b.append_kv(time, None, Some(format!(r#"{{"n":{time}}}"#).as_bytes())));
    });
    assert_eq!(produce_to(client, "t", partition, records).error_code, 0);
}

#[test]
fn the_latest_records_are_those_of_the_latest_times_even_after_a_late_one() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 4, &[("retention.ms", "-1")]);
    (0..4).for_each(|partition| write(&mut client, partition, (0..30).map(|at| 100 + 4 * at + i64::from(partition))));
    write(&mut client, 1, (1000..1020).chain([5]));
    let page = node.ask("records", json!({ "topic": "t", "from": "latest", "limit": 23 }));
    let wanted: Vec<_> = [(2, 29), (3, 29)].into_iter().chain((30..=50).map(|offset| (1, offset))).collect();
    assert_eq!(places(&page), wanted);
    assert_eq!((&page["older"], &page["newer"]), (&json!(118), &json!(0)));

    let older = node.ask("records", json!({ "topic": "t", "from": { "before": page["before"] }, "limit": 3 }));
    assert_eq!(places(&older), [(3, 28), (0, 29), (1, 29)]);
    let newer = node.ask("records", json!({ "topic": "t", "from": { "cursor": older["cursor"] }, "limit": 23 }));
    assert_eq!(places(&newer), wanted);
}

#[test]
fn newer_pages_merge_partitions_by_time_however_unevenly_they_contribute() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 4, &[("retention.ms", "-1")]);
    // Two partitions alternate at different rates. One precedes them, and one follows them.
    let mut wanted = Vec::new();
    for (partition, first, step, count) in [(0, 100, 6, 10), (1, 1000, 1, 15), (2, 101, 2, 30), (3, 0, 1, 15)] {
        write(&mut client, partition, (0..count).map(|offset| first + step * offset));
        wanted.extend((0..count).map(|offset| (first + step * offset, (i64::from(partition), offset))));
    }
    wanted.sort_unstable();
    let wanted: Vec<_> = wanted.into_iter().map(|(_, place)| place).collect();
    for limit in [1, 3, 12, 100] {
        let first = node.ask("records", json!({ "topic": "t", "from": "earliest", "limit": limit }));
        assert_eq!(places(&first), wanted[..wanted.len().min(limit)], "{limit}");
        assert_eq!(paged(&node, "earliest", json!({ "limit": limit })), wanted, "{limit}");
    }
}

#[test]
fn a_large_record_does_not_shrink_the_pages_before_it() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let settings = [("retention.ms", "-1"), ("compression.type", "zstd"), ("max.message.bytes", "9000000")];
    create(&mut client, "t", 4, &settings);
    write(&mut client, 0, 0..100);
    let large = build(|b| _ = b.append_kv(200, None, Some(&vec![b'x'; 5 << 20])));
    assert_eq!(produce_to(&mut client, "t", 1, large).error_code, 0);
    (2..4).for_each(|partition| write(&mut client, partition, [300]));
    let page = node.ask("records", json!({ "topic": "t", "from": "earliest", "limit": 80, "whole": true }));
    assert_eq!(places(&page), Vec::from_iter((0..80).map(|offset| (0, offset))));
}

#[test]
fn pages_have_each_record_once_with_times_out_of_order_gaps_and_transactions() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 3, &[("cleanup.policy", "compact"), ("segment.ms", "86400000")]);
    let mut wanted = Vec::new();
    for partition in 0..3 {
        // Compaction keeps the first ten offsets, whose keys are unique, and the last three.
        let count = 20 + 150 * i64::from(partition);
        for first in (0..count).step_by(10) {
            let records = build(|b| {
                for at in first..first + 10 {
                    let key = if at < 10 { at } else { 10 + at % 3 };
                    let time = now_ms() - (at * 7919 + i64::from(partition) * 31) % 1000 * 1000;
                    b.append_kv(time, Some(key.to_string().as_bytes()), Some(b"v"));
                }
            });
            assert_eq!(produce_to(&mut client, "t", partition, records).error_code, 0);
        }
        wanted.extend((0..10).chain(count - 3..count).map(|offset| (i64::from(partition), offset)));
    }
    node.advance(2 * DAY_MS);
    for (from, limit) in [("latest", 1), ("latest", 7), ("earliest", 7)] {
        let mut found = paged(&node, from, json!({ "limit": limit }));
        // The sort is stable, so the order within each partition is still checked.
        found.sort_by_key(|(partition, _)| *partition);
        assert_eq!(found, wanted, "{from} {limit}");
    }

    delete(&mut client, "t");
    let mut producer = Producer::first(&node.broker);
    assert_eq!([producer.write(), producer.end(false), producer.write(), producer.end(true), producer.write()], [0; 5]);
    wait_for("the markers", || producer.stable().0 == 4);
    let records = &node.ask("records", json!({ "topic": "t", "from": "latest" }))["records"];
    assert_eq!(each(records, "transaction"), json!(["aborted", null, "committed", null, "pending"]));
    assert_eq!(paged(&node, "latest", json!({ "limit": 2 })), [(0, 0), (0, 1), (0, 2), (0, 3), (0, 4)]);
}

#[test]
fn older_pages_get_past_records_that_fill_a_fetch() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    let value = "v".repeat(900_000);
    (0..7).for_each(|_| _ = produce(&mut client, "t", batch(&[&value])));
    let wanted: Vec<_> = (0..7).map(|offset| (0, offset)).collect();
    assert_eq!(paged(&node, "latest", json!({})), wanted);
    assert_eq!(paged(&node, "earliest", json!({ "whole": true })), wanted);
}

#[test]
fn a_page_waits_for_a_store_that_is_slower_than_a_fetch() {
    let dir = tempfile::tempdir().unwrap();
    let store = format!("rsm.config.storage.url=file://{}/store", dir.path().display());
    let settings = [
        &*store,
        "remote.fetch.max.wait.ms=1",
        "remote.log.manager.task.interval.ms=20",
        "log.retention.check.interval.ms=20",
        "log.initial.task.delay.ms=0",
        "rlmm.config.remote.log.metadata.topic.num.partitions=2",
    ];
    let node = Controlled::in_dir(dir, &settings, |_| ());
    let mut client = node.broker.connect();
    let tiered = [("remote.storage.enable", "true"), ("internal.segment.bytes", "100"), ("local.retention.ms", "1")];
    create(&mut client, "t", 1, &[&tiered[..], &[("retention.ms", "-1")]].concat());
    (0..6).for_each(|time| write(&mut client, 0, [1000 + time]));
    let earliest_local = list_offsets_request("t", &[(0, -4)]);
    wait_for("the local segments are gone", || client.call(&earliest_local, 9).topics[0].partitions[0].offset == 6);
    let wanted: Vec<_> = (0..6).map(|offset| (0, offset)).collect();
    for from in ["latest", "earliest"] {
        let page = node.ask("records", json!({ "topic": "t", "from": from }));
        assert_eq!(places(&page), wanted, "{page}");
    }
}

#[test]
fn a_search_finds_letters_that_json_has_as_escapes() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&[r#"{"to":{"name":"M\u00fcller"}}"#, r#"{"to":"M\u00f6ller"}"#, "Müller"]));
    assert_eq!(paged(&node, "latest", json!({ "search": "MÜLLER" })), [(0, 0), (0, 2)]);
}

#[test]
fn a_filter_selects_in_the_order_of_time_from_either_end_and_a_mistake_is_rejected() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 2, &[("retention.ms", "-1")]);
    for first in (0..600).step_by(100) {
        (0..2).for_each(|index| write(&mut client, index, (first..first + 100).map(|at| 2 * at + i64::from(index))));
    }
    let filter = "value.n = 3 or value.n >= 1198 or partition = 0 and offset = 300";
    for from in ["earliest", "latest"] {
        let found = paged(&node, from, json!({ "filter": filter, "limit": 3 }));
        assert_eq!(found, [(1, 1), (0, 300), (0, 599), (1, 599)], "{from}");
    }
    let until = json!({ "filter": filter, "until": { "0": 599, "1": 2 } });
    assert_eq!(paged(&node, "earliest", until), [(1, 1), (0, 300)]);
    let (status, why) = node.rejection("/api/records", json!({ "topic": "t", "filter": "n = 3" }));
    assert!(status == 400 && why.starts_with(r#"The filter has "n" where a field is needed"#), "{why}");
}

#[test]
fn a_long_is_shown_and_found_with_all_its_digits() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    for key in [(1_i64 << 53) + 1, 1 << 53] {
        let records = build(|b| _ = b.append_kv(now_ms(), Some(&key.to_be_bytes()), Some(&2.5_f64.to_be_bytes())));
        produce(&mut client, "t", records);
    }
    let record = node.ask("record", json!({ "topic": "t", "partition": 0, "offset": 0 }));
    assert_eq!(record["key"]["number"], json!({ "type": "long", "digits": "9007199254740993" }));
    assert_eq!(record["value"]["number"], json!({ "type": "double", "digits": "2.5" }));
    assert_eq!(paged(&node, "latest", json!({ "filter": "key = 9007199254740993 and value > 2" })), [(0, 0)]);
    assert_eq!(paged(&node, "latest", json!({ "search": "740992" })), [(0, 1)]);
}

#[test]
fn a_lag_has_every_assigned_partition_and_says_when_it_is_partial() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 3, &[]);
    create(&mut client, "unread", 1, &[]);
    (0..2).for_each(|partition| write(&mut client, partition, [now_ms(); 10]));
    find_coordinator(&mut client, "g");
    let (mut epoch, mut assigned) = standing(&mut client, &joining("g", "m"));
    wait_for("the assignment", || {
        if assigned.as_ref().is_some_and(|all| all.len() == 3) {
            return true;
        }
        (epoch, assigned) = standing(&mut client, &beat("g", "m", epoch));
        false
    });
    assert_eq!(commit(&mut client, &commit_request("g", "t", "m", epoch, &[(0, 4)]), 9), [(0, 0)]);
    let sums = || {
        let listed = node.ask("groups", json!({}))["groups"][0].take();
        let consumer = node.ask("consumers", json!({ "topic": "t" }))["groups"][0].take();
        [listed, consumer, node.ask("group", json!({ "group": "g" }))].map(|it| json!([it["lag"], it["partial"]]))
    };
    let offsets = &node.ask("group", json!({ "group": "g" }))["offsets"];
    assert_eq!(each(offsets, "committed"), json!([4, null, null]));
    assert_eq!((each(offsets, "end"), each(offsets, "lag")), (json!([10, 10, 0]), json!([6, null, 0])));
    assert_eq!(json!(sums()), json!([[6, true], [6, true], [6, true]]));
    assert_eq!(commit(&mut client, &commit_request("g", "t", "m", epoch, &[(1, 1)]), 9), [(1, 0)]);
    assert_eq!(json!(sums()), json!([[15, false], [15, false], [15, false]]));
    assert_eq!(node.ask("consumers", json!({ "topic": "unread" }))["groups"], json!([]));
}

#[test]
fn a_group_has_the_age_of_its_oldest_unread_record() {
    let clock = Arc::new(MovableClock::default());
    let node = Controlled::of(&[NEVER_IDLE, NEVER_FENCED], |options| options.clock = Some(Arc::clone(&clock)));
    let mut client = node.broker.connect();
    create(&mut client, "t", 3, &[]);
    for partition in 0..3 {
        write(&mut client, partition, [now_ms() - DAY_MS]);
        clock.advance(Duration::from_secs(3600));
    }
    find_coordinator(&mut client, "g");
    let committed = commit(&mut client, &commit_request("g", "t", "", -1, &[(0, 1), (1, 0), (2, 0)]), 9);
    assert_eq!(committed, [(0, 0), (1, 0), (2, 0)]);
    let hours = |it: &Value| it["age_ms"].as_i64().unwrap() / 3_600_000;
    let group = node.ask("group", json!({ "group": "g" }));
    assert_eq!(Vec::from_iter(group["offsets"].as_array().unwrap().iter().map(hours)), [0, 2, 1]);
    assert_eq!([hours(&group), hours(&node.ask("groups", json!({}))["groups"][0])], [2, 2]);
}

#[test]
fn a_topic_counts_each_member_of_a_share_group() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g");
    let join = ShareGroupHeartbeatRequest::default().with_group_id(group("g"));
    let join = join.with_subscribed_topic_names(Some(vec![name("t")]));
    let mut members = [join.clone().with_member_id(s("a")), join.with_member_id(s("b"))];
    wait_for("both members in the one partition", || {
        for member in &mut members {
            member.member_epoch = client.call(&*member, 1).member_epoch;
        }
        node.ask("consumers", json!({ "topic": "t" }))["groups"][0]["members"] == 2
    });
}

#[test]
fn a_streams_group_has_a_lag_and_hides_its_members_from_users_who_may_not_describe_its_changelog() {
    let mut node = Controlled::with(&[SETTINGS, &["group.streams.initial.rebalance.delay.ms=0"]].concat());
    let mut admin = connect_at(node.broker.address, "admin");
    create(&mut admin, "t", 2, &[]);
    create(&mut admin, "g-changelog", 2, &[]);
    create(&mut admin, "u", 1, &[]);
    (0..2).for_each(|partition| write(&mut admin, partition, [now_ms(); 10]));
    find_coordinator(&mut admin, "g");
    assert_eq!(commit(&mut admin, &commit_request("g", "t", "", -1, &[(0, 4)]), 9), [(0, 0)]);
    let part = Subtopology::default()
        .with_subtopology_id(s("0"))
        .with_source_topics(vec![s("t").into(), s("u").into()])
        .with_state_changelog_topics(vec![TopicInfo::default().with_name(s("g-changelog").into())]);
    let mut heartbeat = StreamsGroupHeartbeatRequest::default()
        .with_group_id(s("g").into())
        .with_member_id(s("m"))
        .with_rebalance_timeout_ms(600_000)
        .with_topology(Some(Topology::default().with_subtopologies(vec![part])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()));
    node.log_in("admin", "admin");
    wait_for("the tasks", || {
        let response = admin.call(&heartbeat, 0);
        assert_eq!(response.error_code, 0, "{response:?}");
        (heartbeat.member_epoch, heartbeat.topology) = (response.member_epoch, None);
        each(&node.ask("group", json!({ "group": "g" }))["offsets"], "lag") == json!([6, null, 0])
    });
    let assignment = &node.ask("group", json!({ "group": "g" }))["members"][0]["assignment"];
    assert_eq!(each(assignment, "partitions"), json!([[0, 1], [0]]));
    let rows = |node: &Controlled| {
        let responses = [node.ask("groups", json!({})), node.ask("consumers", json!({ "topic": "t" }))];
        json!(responses.map(|it| ["type", "members", "lag", "partial"].map(|field| it["groups"][0][field].clone())))
    };
    assert_eq!(rows(&node), json!([["streams", 1, 6, true], ["streams", 1, 6, true]]));

    let allow = |kind, name| acl(Permission::Allow, "alice", Operation::Describe, kind, name);
    let acls = vec![allow(ResourceType::Topic, "t"), allow(ResourceType::Topic, "u"), allow(ResourceType::Group, "g")];
    admin.call(&CreateAclsRequest::default().with_creations(acls), 3);
    node.log_in("alice", "alice");
    wait_for("the ACLs", || {
        node.send("POST", "/api/consumers", r#"{"topic":"t"}"#).0 == 200 && node.ask("groups", json!({}))["total"] == 1
    });
    assert_eq!(rows(&node), json!([["streams", null, 6, false], ["streams", null, 6, false]]));
    assert_eq!(node.rejection("/api/group", json!({ "group": "g" })).0, 403);
}

#[test]
fn topics_have_sizes_and_all_their_settings_and_are_sorted_across_pages() {
    let node = Controlled::with(&["log.retention.ms=7200000"]);
    let mut client = node.broker.connect();
    let batches = [("a", batch(&["v"])), ("b", batch(&["v"; 30])), ("c", batch(&["v"; 5]))];
    for (topic, records) in &batches {
        create(&mut client, topic, 2, &[("segment.ms", "3600000")]);
        produce(&mut client, topic, records.clone());
    }
    let listed = &node.ask("topics", json!({ "sort": "-size", "skip": 1, "limit": 2 }))["topics"];
    assert_eq!(each(listed, "name"), json!(["c", "a"]));
    assert_eq!(each(listed, "size"), json!([batches[2].1.len(), batches[0].1.len()]));
    let topic = node.ask("topic", json!({ "topic": "b" }));
    assert_eq!(each(&topic["partitions"], "size"), json!([batches[1].1.len(), 0]));
    for (name, value, source) in [
        ("segment.ms", "3600000", "topic"),
        ("retention.ms", "7200000", "broker"),
        ("retention.bytes", "-1", "default"),
    ] {
        let found = topic["configs"].as_array().unwrap().iter().find(|it| it["name"] == name);
        assert_eq!(found, Some(&json!({ "name": name, "value": value, "source": source })));
    }
}

#[test]
fn protobuf_defaults_are_shown_and_a_filter_accepts_both_names_of_a_field() {
    let seed = r#"
schemas:
  - subject: t-value
    type: PROTOBUF
    schema: |
      syntax = "proto3";
      message Order {
        enum State { OPEN = 0; SENT = 1; }
        string order_id = 1; bool paid = 2; State state = 3; int32 parcels = 4 [json_name = "n"]; optional int32 tip = 5;
      }
topics:
  - name: t
    partitions: 1
    records:
      - value: {order_id: a&b}
      - value: {orderId: c, paid: true, state: SENT, parcels: 2, tip: 0}
"#;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("seed.yaml");
    std::fs::write(&path, seed).unwrap();
    let node = Controlled::of(&[], |options| (options.seed, options.schema_registry) = (Some(path), Some("0".into())));
    let exported = node.ask("records", json!({ "topic": "t", "whole": true }));
    assert_eq!(exported["records"][0]["value"]["decoded"], r#"{"orderId":"a&b","paid":false,"state":"OPEN","n":0}"#);
    for (filter, offset) in [
        ("value.paid = false and value.state = OPEN", 0),
        ("value.parcels = 0 and value.n = 0", 0),
        ("value.order_id = c and value.orderId = c", 1),
        ("value.order_id != c", 0),
        ("value.tip exists", 1),
    ] {
        assert_eq!(paged(&node, "earliest", json!({ "filter": filter })), [(0, offset)], "{filter}");
    }
}
