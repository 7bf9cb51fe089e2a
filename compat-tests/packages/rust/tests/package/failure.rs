//! What a failed test shows. The ignored tests here run as children of the others.

use crate::{config, has_ui, send_with, wait_until};
use ottla_test::{Broker, Controls, Options};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// An unknown key makes the broker warn.
fn options() -> Options {
    Options::new().set("num.partitons", 3)
}

fn fail_after_a_failed_request(controls: &Controls, servers: &str) {
    let _fault = controls.fault("Produce").times(1).error("NOT_ENOUGH_REPLICAS").unwrap();
    send_with(config(servers).set("acks", "1"), "orders");
    panic!("on purpose");
}

#[tokio::test]
#[ignore = "fails on purpose; another test runs it as a child"]
async fn own_broker() {
    let broker = options().start().unwrap();
    fail_after_a_failed_request(&broker, broker.bootstrap_servers());
}

#[test]
#[ignore = "fails on purpose; another test runs it as a child"]
fn own_cluster() {
    let cluster = options().start_cluster(1).unwrap();
    fail_after_a_failed_request(&cluster, cluster.bootstrap_servers());
}

#[test]
#[ignore = "fails on purpose; another test runs it as a child"]
fn shared_broker() {
    static KAFKA: LazyLock<Broker> = LazyLock::new(|| options().start().unwrap());
    send_with(config(KAFKA.bootstrap_servers()).set("client.id", "earlier-client"), "orders");
    let _report = KAFKA.report_on_panic();
    fail_after_a_failed_request(&KAFKA, KAFKA.bootstrap_servers());
}

#[test]
#[ignore = "fails on purpose; another test runs it as a child"]
fn killed_broker() {
    let broker = options().start().unwrap();
    broker.kill().unwrap();
    panic!("on purpose");
}

#[test]
#[ignore = "needs OTTLA_UI; another test runs it as a child"]
fn passes_with_the_ui() {
    assert!(has_ui(Broker::start().unwrap().admin_url()));
}

fn child(test: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--ignored", "--exact", &format!("failure::{test}")]);
    command
}

/// What the harness shows of a failed test, and what went around it.
fn output(command: &mut Command, code: i32) -> (String, String) {
    let done = command.output().unwrap();
    assert_eq!(done.status.code(), Some(code), "{done:?}");
    (String::from_utf8(done.stdout).unwrap(), String::from_utf8(done.stderr).unwrap())
}

#[test]
fn a_panic_shows_diagnoses_warnings_and_failed_requests() {
    for test in ["own_broker", "own_cluster", "shared_broker"] {
        let (shown, _) = output(&mut child(test), 101);
        let (diagnoses, rest) = shown.split_once("last warnings:").expect(&shown);
        let (warnings, requests) = rest.split_once("the last failed requests").expect(&shown);
        assert!(diagnoses.contains("ottla: diagnoses:") && diagnoses.contains("  unsafe-producer: "), "{shown}");
        let (_, activity) = diagnoses.split_once("what happened to the records").expect(&shown);
        assert!(activity.contains("wrote 1 record") && !activity.contains("earlier-client"), "{shown}");
        assert!(warnings.contains("did you mean num.partitions?"), "{shown}");
        assert!(requests.contains("NOT_ENOUGH_REPLICAS"), "{shown}");
        assert!(!shown.contains(" INFO ") && !shown.contains("test controls are on"), "{shown}");
    }
}

#[test]
fn a_killed_broker_shows_its_warnings_and_keeps_no_test_waiting() {
    let (shown, told) = output(child("killed_broker").env("OTTLA_UI_ON_FAILURE", "1"), 101);
    assert!(shown.contains("did you mean num.partitions?") && shown.contains("no broker runs"), "{shown}");
    assert!(shown.contains(" INFO "), "the end of the output is missing: {shown}");
    assert!(!told.contains("web UI"), "{told}");
}

#[test]
fn only_the_last_twenty_warnings_are_shown() {
    let options = (10..40).fold(Options::new(), |options, number| options.set(&format!("num.partitions{number}"), 1));
    let broker = options.start().unwrap();
    wait_until(|| broker.log().matches(" WARN ").count() > 30);
    assert_eq!(broker.failure_report().matches(" WARN ").count(), 20);
}

#[test]
fn the_ui_stays_open_until_enter() {
    let mut command = child("own_broker");
    command.env("OTTLA_UI_ON_FAILURE", "1").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut test = command.spawn().unwrap();
    let mut told = BufReader::new(test.stderr.take().unwrap()).lines().map(Result::unwrap);
    let line = told.find(|line| line.contains("has failed")).unwrap();
    assert!(has_ui(line.split(' ').find(|word| word.starts_with("http://")).unwrap()), "{line}");
    test.stdin.as_ref().unwrap().write_all(b"\n").unwrap();
    wait_until(|| test.try_wait().unwrap().is_some());
    assert_eq!(test.wait().unwrap().code(), Some(101));
}

#[test]
fn without_input_the_ui_stays_open_for_its_time() {
    let begin = std::time::Instant::now();
    let (_, told) = output(child("shared_broker").env("OTTLA_UI_ON_FAILURE", "2s"), 101);
    assert!(told.contains("at most 2s") && begin.elapsed().as_secs() >= 2, "{told}");
}

#[test]
fn both_variables_switch_the_ui_on_and_refuse_other_values() {
    for (name, is_announced) in [("OTTLA_UI", true), ("OTTLA_UI_ON_FAILURE", false)] {
        let (_, told) = output(child("passes_with_the_ui").env(name, "1"), 0);
        assert_eq!(told.contains("http://"), is_announced, "{told}");
        let (shown, _) = output(child("passes_with_the_ui").env(name, "soon"), 101);
        assert!(shown.contains(&format!(r#"{name} is "soon": expected"#)), "{shown}");
    }
}
