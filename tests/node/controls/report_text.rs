//! `/control/report` and the report directory, from which the test packages get the text that they print.

use super::*;
use std::path::Path;

fn with_report_dir(dir: &Path, settings: &[&str]) -> Controlled {
    let variable = ("OTTLA_REPORT_DIR".to_owned(), dir.to_str().unwrap().to_owned());
    Controlled::of(settings, |options| options.environment.push(variable))
}

fn report(node: &Controlled, path: &str) -> [String; 2] {
    let response = node.call("GET", path, json!({}));
    ["text", "problems"].map(|field| response[field].as_str().unwrap().to_owned())
}

fn headings(report: &str) -> Vec<&str> {
    report.lines().filter(|line| !line.starts_with("  ")).collect()
}

#[test]
fn the_text_has_every_section_and_the_problems_omit_the_activity() {
    let dir = tempfile::tempdir().unwrap();
    let node = with_report_dir(dir.path(), &[]);
    assert_eq!(report(&node, "/control/report")[1], "");

    std::fs::write(dir.path().join("warnings"), "[1] node 2: WARN before it was killed (a)\n").unwrap();
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    client.call(&produce_request("t", 0, batch(&["a"]), 1), 12);
    node.control("faults", json!({ "api": "Produce", "error": "NOT_ENOUGH_REPLICAS" }));
    assert_eq!(produce(&mut client, "t", batch(&["b"])).error_code, 19);

    let [text, problems] = report(&node, "/control/report");
    let mut expected = vec![
        "ottla: diagnoses:",
        "ottla: what happened to the records:",
        "ottla: the broker's last warnings:",
        "ottla: the last failed requests:",
    ];
    assert_eq!(headings(&text), expected, "{text}");
    expected.remove(1);
    assert_eq!(headings(&problems), expected, "{problems}");
    for part in ["  unsafe-producer: ", "  [1] node 2: WARN before", "Produce failed with NOT_ENOUGH_REPLICAS"] {
        assert!(text.contains(part) && problems.contains(part), "{part} in {text}");
    }
}

#[test]
fn a_mark_leaves_out_the_records_of_earlier_tests() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["a", "b"]));
    let mark = node.control("mark", json!({}))["mark"].take();
    produce(&mut client, "t", batch(&["c"]));
    let [all, _] = report(&node, "/control/report");
    assert!(all.contains("wrote 3 records"), "{all}");
    let [own, _] = report(&node, &format!("/control/report/{mark}"));
    assert!(own.contains("  Since this test began:\n") && own.contains("wrote 1 record"), "{own}");
    assert_eq!(node.send("GET", "/control/report/soon", "{}").0, 400);
}

#[test]
fn only_the_last_twenty_warnings_are_shown() {
    let dir = tempfile::tempdir().unwrap();
    let node = with_report_dir(dir.path(), &[]);
    let lines = Vec::from_iter((10..40).map(|time| format!("[{time}] node 1: WARN slow (a)\n")));
    std::fs::write(dir.path().join("warnings"), lines.concat()).unwrap();
    let expected = format!("ottla: the broker's last warnings:\n  {}", lines[10..].join("  "));
    assert_eq!(report(&node, "/control/report")[1], expected);
}

#[test]
fn the_startup_warnings_are_those_about_unknown_settings() {
    let dir = tempfile::tempdir().unwrap();
    let _node = with_report_dir(dir.path(), &["num.partitons=3", "nonsense=1"]);
    let text = std::fs::read_to_string(dir.path().join("startup-warnings")).unwrap();
    let [mistyped, unknown] = text.lines().collect::<Vec<_>>()[..] else { panic!("{text}") };
    assert!(mistyped.ends_with("is not a broker setting: did you mean num.partitions?"), "{text}");
    assert_eq!(unknown, "These configurations '[nonsense]' were supplied but are not used yet.");
}

#[test]
fn a_restart_is_disclosed_until_a_reset() {
    let as_in_a_cluster = |options: &mut Options| options.admin_peers = vec![(1, "127.0.0.1:0".into())];
    let write = |node: &Controlled| {
        assert_eq!(produce(&mut node.broker.connect(), "t", batch(&["a"])).error_code, 0);
        let [text, _] = report(node, "/control/report");
        ["so these figures are incomplete", "Nobody read this topic"].map(|part| text.contains(part))
    };
    let node = Controlled::of(&[], as_in_a_cluster);
    create(&mut node.broker.connect(), "t", 1, &[]);
    assert_eq!(write(&node), [false, true]);
    let restarted = Controlled::in_dir(crashed_copy(node.dir.path()), &[], as_in_a_cluster);
    // This waits until the partition has a leader.
    restarted.control("records", json!({ "topic": "t", "count": 1 }));
    assert_eq!(write(&restarted), [true, false]);
    restarted.control("reset", json!({ "keep_topics": true }));
    assert_eq!(write(&restarted), [false, true]);
}

#[test]
fn the_text_begins_with_the_headers_of_a_new_dead_letter() {
    let node = Controlled::with(&[]);
    let put = |topic: &str, headers: Value| {
        node.control("produce", json!({ "topic": topic, "create": true, "retry": true, "headers": headers }))
    };
    put("earlier.dlq", json!([["error", "of another test"]]));
    let mark = node.control("mark", json!({}))["mark"].take();
    put("orders", json!([["error", "no dead letter"]]));
    put("orders.DLT", json!([["error", "not the last"]]));
    put("orders.DLT", json!([["trace", null], ["kafka_dlt-exception-message", "no price\n"]]));
    let [text, problems] = report(&node, &format!("/control/report/{mark}"));
    let expected = r#"ottla: the headers of the last dead letters:
  offset 1 of orders.DLT-0:
    "kafka_dlt-exception-message": "no price\n"
    "trace": null
ottla: what happened"#;
    assert!(text.starts_with(expected), "{text}");
    assert_eq!(problems, "");
}

#[test]
fn the_headers_of_a_dead_letter_need_the_permission_to_read_it() {
    let mut node = Controlled::with(security::SETTINGS);
    node.log_in("admin", "admin");
    node.control("produce", json!({ "topic": "dlq", "create": true, "retry": true, "headers": [["error", "secret"]] }));
    node.allow_alice(Operation::Alter, ResourceType::Cluster, "kafka-cluster");
    node.allow_alice(Operation::Describe, ResourceType::Topic, "dlq");
    node.log_in("alice", "alice");
    let [text, _] = report(&node, "/control/report");
    assert!(text.contains("topic \"dlq\"") && !text.contains("secret"), "{text}");
    node.allow_alice(Operation::Read, ResourceType::Topic, "dlq");
    assert!(report(&node, "/control/report")[0].contains("secret"));
}
