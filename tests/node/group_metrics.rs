//! What `/metrics` says of groups that are in use. `scripts/compat metrics` compares the names with Kafka's.

use crate::harness::fixture::*;
use crate::node::admin_listener::{assert_shown, get};
use crate::node::configs::alter_request;
use crate::node::groups::{commit, commit_request};
use crate::node::large_groups::joining;
use kafka_protocol::messages::ShareGroupHeartbeatRequest;
use ottla_broker::boot::Options;
use ottla_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use ottla_protocol::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use ottla_protocol::messages::{ShareFetchRequest, StreamsGroupHeartbeatRequest};

const GROUP: i8 = 32;
/// The name has characters that a label must escape.
const SHARERS: &str = "the \"queue\"";

#[test]
fn groups_are_counted_by_protocol_and_state_with_what_they_do() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let options = Broker::options(dir.path(), &["share.coordinator.state.topic.num.partitions=1"]);
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..options });
    let (mut client, mut sharer) = (broker.connect(), broker.connect());
    let topic_id = create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g");
    produce(&mut client, "t", batch(&["a", "b", "c", "d"]));

    assert_eq!(commit(&mut client, &commit_request("simple", "t", "", -1, &[(0, 1)]), 8), [(0, 0)]);
    assert_eq!(client.call(&joining("g", "a", 1), 1).error_code, 0);
    let part = Subtopology::default().with_subtopology_id(s("0")).with_source_topics(vec![s("missing").into()]);
    let streams = StreamsGroupHeartbeatRequest::default()
        .with_group_id(s("streams").into())
        .with_member_id(s("a"))
        .with_rebalance_timeout_ms(600_000)
        .with_topology(Some(Topology::default().with_subtopologies(vec![part])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()));
    assert_eq!(client.call(&streams, 0).error_code, 0);

    let earliest = alter_request(GROUP, SHARERS, &[("share.auto.offset.reset", 0, Some("earliest"))]);
    assert_eq!(client.call(&earliest, 1).responses[0].error_code, 0);
    let join = ShareGroupHeartbeatRequest::default().with_group_id(group(SHARERS)).with_member_id(s("a"));
    let join = join.with_subscribed_topic_names(Some(vec![name("t")]));
    wait_for("a partition", || client.call(&join, 1).assignment.is_some_and(|it| !it.topic_partitions.is_empty()));
    let fetch = |share_session_epoch, acknowledgement_batches| {
        ShareFetchRequest::default()
            .with_group_id(Some(s(SHARERS).into()))
            .with_member_id(Some(s("a")))
            .with_share_session_epoch(share_session_epoch)
            .with_max_bytes(1 << 20)
            .with_max_records(100)
            .with_batch_size(100)
            .with_topics(vec![FetchTopic::default().with_topic_id(topic_id).with_partitions(vec![
                FetchPartition::default().with_partition_index(0).with_acknowledgement_batches(acknowledgement_batches),
            ])])
    };
    let mut epoch = -1;
    wait_for("the records", || {
        epoch += 1;
        let response = sharer.call(&fetch(epoch, Vec::new()), 1);
        response.responses.iter().flat_map(|it| &it.partitions).any(|it| !it.acquired_records.is_empty())
    });
    let said = AcknowledgementBatch::default().with_last_offset(2).with_acknowledge_types(vec![1, 1, 3]);
    assert_eq!(sharer.call(&fetch(epoch + 1, vec![said]), 1).error_code, 0);

    let value = |series: &str| {
        let page = get(address, "/metrics");
        let found = page.lines().find_map(|line| line.strip_prefix(&format!("kafka_server_{series} ")));
        found.unwrap_or_else(|| panic!("no {series} in {page}")).parse::<f64>().unwrap()
    };
    for (series, expected) in [
        ("group_coordinator_metrics_protocol_classic_group_count", 1),
        ("group_coordinator_metrics_protocol_consumer_group_count", 1),
        ("group_coordinator_metrics_state_stable_consumer_group_count", 1),
        ("group_coordinator_metrics_state_empty_consumer_group_count", 0),
        ("group_coordinator_metrics_state_stable_share_group_count", 1),
        ("group_coordinator_metrics_state_notready_streams_group_count", 1),
        ("group_coordinator_metrics_consumer_group_rebalance_count", 1),
        ("group_coordinator_metrics_streams_group_rebalance_count", 1),
        ("group_coordinator_metrics_offset_commit_count", 1),
        ("group_coordinator_metrics_offset_count", 1),
        ("group_coordinator_metrics_state_active_num_partitions", 2),
        ("share_coordinator_metrics_state_active_num_partitions", 1),
        ("sharesessioncache_sharesessionscount", 1),
        ("sharesessioncache_sharepartitionscount", 1),
        (r#"sharegroupmetrics_recordacknowledgements_total{ackType="Accept"}"#, 2),
        (r#"sharegroupmetrics_recordacknowledgements_total{ackType="Reject"}"#, 1),
        (r#"sharepartitionmetrics_inflightmessagecount{group="the \"queue\"",partition="0",topic="t"}"#, 1),
    ] {
        assert_eq!(value(series), f64::from(expected), "{series}");
    }
    for line in [
        r#"kafka_consumergroup_current_offset{consumergroup="simple",partition="0",topic="t"} 1.0"#,
        r#"kafka_consumergroup_lag{consumergroup="simple",partition="0",topic="t"} 3.0"#,
        r#"kafka_consumergroup_lag{consumergroup="the \"queue\"",partition="0",topic="t"} 1.0"#,
        "ottla_consumergroup_lag_unknown_partitions 0.0",
    ] {
        assert_shown(address, line);
    }
    assert!(value("group_coordinator_metrics_share_group_rebalance_count") >= 2.0);
    assert!(value("share_coordinator_metrics_write_total") >= 1.0);
    drop(sharer);
    wait_for("the end of the session", || value("sharesessioncache_sharesessionevictions_total") == 1.0);
}

#[test]
fn groups_with_huge_names_do_not_make_the_page_huge_or_hide_the_lag_of_others() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..Broker::options(dir.path(), &[]) });
    let mut client = broker.connect();
    create(&mut client, "t", 20, &[]);
    let offsets: Vec<(i32, i64)> = (0..20).map(|partition| (partition, 0)).collect();
    for group_id in (0..30).map(|index| format!("{index:a>30000}")).chain(["z".to_owned()]) {
        find_coordinator(&mut client, &group_id);
        let responses = commit(&mut client, &commit_request(&group_id, "t", "", -1, &offsets), 8);
        assert!(responses.iter().all(|(_, error)| *error == 0), "{responses:?}");
    }
    let page = get(address, "/metrics");
    assert!(page.contains(r#"kafka_consumergroup_lag{consumergroup="z",partition="19",topic="t"} 0"#));
    // Only 557 of the 600 partitions of the groups with long names fit into 16 MiB.
    assert!(page.contains("\nottla_consumergroup_lag_unknown_partitions 43.0\n"));
}
