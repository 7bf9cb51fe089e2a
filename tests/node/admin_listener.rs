//! Probes over HTTP, and the counts of errors. `scripts/compat metrics` compares the metrics with Kafka's.

use crate::harness::fixture::*;
use ottla_broker::boot::{Options, start};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

fn options(admin: &str) -> Options {
    Options { admin_listener: Some(admin.into()), port: Some(0), ephemeral: true, ..Options::default() }
}

/// Returns the complete response, or nothing if the port is closed.
pub(crate) fn send(address: SocketAddr, request: &str) -> String {
    let mut response = String::new();
    if let Ok(mut stream) = TcpStream::connect(address) {
        let _ = stream.write_all(request.as_bytes()).and_then(|()| stream.read_to_string(&mut response));
    }
    response
}

pub(crate) fn get(address: SocketAddr, path: &str) -> String {
    send(address, &format!("GET {path} HTTP/1.1\r\nHost: h\r\n\r\n"))
}

pub(crate) fn assert_shown(address: SocketAddr, line: &str) {
    let page = get(address, "/metrics");
    assert!(page.lines().any(|it| it == line), "no {line} in {page}");
}

#[test]
fn errors_are_counted_by_api_for_each_partition_that_has_one() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..Broker::options(dir.path(), &[]) });
    let mut client = broker.connect();
    create(&mut client, "t", 2, &[]);
    // Version 12 has tagged fields, and version 7 does not.
    for version in [7, 12] {
        client.call(&produce_request("t", 5, batch(&["a"]), 1), version);
    }
    client.call(&produce_request("t", 0, batch(&["a"]), 1), 12);
    client.call(&fetch_request(&[("t", 0, 9), ("t", 1, 9)]), 12);
    client.call(&create_request("t", 1, &[]), 7);
    for (error, request, count) in [
        ("UNKNOWN_TOPIC_OR_PARTITION", "Produce", 2),
        ("NONE", "Produce", 1),
        ("OFFSET_OUT_OF_RANGE", "Fetch", 2),
        ("TOPIC_ALREADY_EXISTS", "CreateTopics", 1),
    ] {
        let line =
            format!(r#"kafka_network_requestmetrics_errors_total{{error="{error}",request="{request}"}} {count}.0"#);
        assert_shown(address, &line);
    }
}

#[test]
fn the_series_of_strimzis_kraft_dashboard_follow_the_metadata_log() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..Broker::options(dir.path(), &[]) });
    let value = |name: &str| -> f64 {
        let (page, series) = (get(address, "/metrics"), format!("kafka_server_{name} "));
        page.lines().find_map(|line| line.strip_prefix(&series)).expect(name).parse().unwrap()
    };
    let before = value("raftmetrics_log_end_offset");
    create(&mut broker.connect(), "t", 2, &[]);
    assert!(value("raftmetrics_log_end_offset") >= before + 3.0);
    assert!(value("raftmetrics_high_watermark") <= value("raftmetrics_log_end_offset"));
    assert_eq!(value(r#"raftmetrics_current_state{current_state="leader"}"#), 1.0);
    assert_eq!(value("raftmetrics_current_vote"), value("raft_metrics_current_leader"));
    assert_eq!(value("raftmetrics_current_epoch"), value("raft_metrics_current_epoch"));
    // A single node has no peer.
    assert_eq!((value("raftmetrics_fetch_records_rate"), value("raftchannelmetrics_request_total")), (0.0, 0.0));
    // These two metrics may forget a write after 30 s, so only an attempt that took that long is repeated.
    for attempt in 0..5 {
        let begun = Instant::now();
        create(&mut broker.connect(), &format!("t{attempt}"), 1, &[]);
        let (rate, latency) = (value("raftmetrics_append_records_rate"), value("raftmetrics_commit_latency_avg"));
        if rate > 0.0 && latency >= 0.0 {
            return;
        }
        assert!(begun.elapsed() >= Duration::from_secs(30), "the rate is {rate}, and the latency is {latency}");
    }
    panic!("every attempt took longer than the window of the metrics");
}

#[test]
fn every_metric_has_a_sentence_as_its_help() {
    let address = reserved_address();
    let node = start(options(&address.to_string())).unwrap();
    let page = get(address, "/metrics");
    let helps = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' ')));
    assert_eq!(helps.len(), page.matches("\n# TYPE ").count());
    for (name, help) in &helps {
        let sentence = help.split(" In Kafka: ").next().unwrap();
        assert!(sentence.contains(' ') && sentence.ends_with('.'), "{name} has the help {help:?}");
    }
    let help = "Partitions that this broker leads. In Kafka: kafka.server:ReplicaManager:LeaderCount";
    assert!(helps.contains(&("kafka_server_replicamanager_leadercount", help)), "{page}");
    node.stop().unwrap();
}

#[test]
fn probes_succeed_despite_malformed_and_stalled_connections() {
    let address = reserved_address();
    let node = start(options(&address.to_string())).unwrap();
    let _silent: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(address).unwrap()).collect();
    for (request, status, end) in [
        ("GET /health HTTP/1.0\r\n\r\n", 200, "\r\n\r\nok\n"),
        ("GET /ready?probe HTTP/1.1\n\n", 200, "\r\n\r\nready\n"),
        ("GET /in-sync HTTP/1.1\r\n\r\n", 200, "\r\n\r\nin sync\n"),
        ("HEAD /metrics HTTP/1.1\r\n\r\n", 200, "\r\n\r\n"),
        ("GET /other HTTP/1.1\r\n\r\n", 404, "/health, /ready and /metrics\n"),
        ("POST /ready HTTP/1.1\r\n\r\n", 405, "GET or HEAD\n"),
        ("\0\0\0\x10", 400, "\r\n\r\n"),
        (&format!("GET /{}", "a".repeat(16_379)), 431, "\r\n\r\n"),
    ] {
        let response = send(address, request);
        assert!(response.get(8..13) == Some(&format!(" {status} ")) && response.ends_with(end), "{response}");
    }
    assert!(get(address, "/metrics").contains("\nkafka_server_kafkaserver_brokerstate 3"));
    node.stop().unwrap();
    assert_eq!(get(address, "/health"), "");
}

#[test]
fn a_broker_that_waits_for_its_controller_is_healthy_and_not_ready() {
    let (address, controller) = (reserved_address(), reserved_address());
    let of_cluster = |admin: &str, id: i32, role: &str, listener: &str| Options {
        overrides: vec![
            format!("node.id={id}"),
            format!("process.roles={role}"),
            format!("listeners={listener}"),
            format!("controller.quorum.voters=1@{controller}"),
            "controller.listener.names=CONTROLLER".into(),
        ],
        environment: vec![("CLUSTER_ID".into(), "b3R0bGEtY29tcGF0LXRlcw".into())],
        port: None,
        ..options(admin)
    };
    let broker = of_cluster(&address.to_string(), 2, "broker", "PLAINTEXT://127.0.0.1:0");
    let starting = std::thread::spawn(|| start(broker).unwrap());
    wait_for("health", || get(address, "/health").starts_with("HTTP/1.1 200"));
    assert!(get(address, "/ready").starts_with("HTTP/1.1 503"));
    let controller = start(of_cluster("0", 1, "controller", &format!("CONTROLLER://{controller}"))).unwrap();
    let broker = starting.join().unwrap();
    assert!(get(address, "/ready").starts_with("HTTP/1.1 200"));
    broker.stop().unwrap();
    controller.stop().unwrap();
}

#[test]
fn an_unusable_address_fails_startup() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let rejection = |admin: &str| start(options(admin)).unwrap_err().message;
    let text = rejection(&port.to_string());
    assert!(text.contains(&format!("cannot bind to 127.0.0.1:{port}")), "{text}");
    assert!(text.ends_with("choose another with --admin-listener or OTTLA_ADMIN_LISTENER."), "{text}");
    for wrong in ["localhost", ":9404", "65536"] {
        assert!(rejection(wrong).contains(&format!("{wrong:?}, but must be PORT or HOST:PORT")));
    }
}
