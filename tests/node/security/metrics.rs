//! Which names `/metrics` shows on a secured node.

use super::*;
use crate::node::admin_listener::{get, send};
use crate::node::groups::{commit, commit_request};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_broker::boot::{Options, start};
use std::net::SocketAddr;
use std::path::Path;

const NAMES: [&str; 4] = ["catalogue", "merger", "shoppers", "lawyers"];
const HIDDEN: &str = "ottla_metrics_hidden_series";
const NO_AUTHORIZER: &str = "authorizer.class.name=";
const TOKEN_VARIABLE: &str = "OTTLA_METRICS_TOKEN_FILE";
const TOKEN: &str = "a-token-for-prometheus";

/// A node with the two topics of [`NAMES`], in both of which its two groups have offsets.
struct Watched {
    broker: Broker,
    admin: SocketAddr,
    dir: tempfile::TempDir,
}

impl Watched {
    fn start(settings: &[&str], connect: fn(&Broker) -> Client) -> Watched {
        let (dir, admin) = (tempfile::tempdir().unwrap(), reserved_address());
        std::fs::write(dir.path().join("token"), format!("{TOKEN}\n")).unwrap();
        let broker = Broker::of(options(dir.path(), admin, settings));
        let mut client = connect(&broker);
        for topic in &NAMES[..2] {
            create(&mut client, topic, 1, &[]);
            assert_eq!(produce(&mut client, topic, batch(&["a", "b", "c"])).error_code, 0);
            for group in &NAMES[2..] {
                find_coordinator(&mut client, group);
                let request = commit_request(group, topic, "", -1, &[(0, 1)]);
                wait_for("the commit", || commit(&mut client, &request, 8) == [(0, 0)]);
            }
        }
        let watched = Watched { broker, admin, dir };
        // The lag is missing while any coordinator loads.
        wait_for("the lag", || watched.scrape(&format!("Bearer {TOKEN}")).contains("\nkafka_consumergroup_lag{"));
        watched
    }

    fn with_sasl(more: &[&str]) -> Watched {
        Watched::start(&[SETTINGS, more].concat(), |broker| connect_as(broker, "admin"))
    }

    fn scrape(&self, authorization: &str) -> String {
        send(self.admin, &format!("GET /metrics HTTP/1.1\r\nHost: h\r\nAuthorization: {authorization}\r\n\r\n"))
    }

    fn scrape_as(&self, user: &str) -> String {
        self.scrape(&basic(user, user))
    }

    fn scrape_anonymously(&self) -> String {
        get(self.admin, "/metrics")
    }
}

fn options(dir: &Path, admin: SocketAddr, settings: &[&str]) -> Options {
    let mut options = Options { admin_listener: Some(admin.to_string()), ..Broker::options(dir, settings) };
    options.environment.push((TOKEN_VARIABLE.to_owned(), dir.join("token").display().to_string()));
    options
}

fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{user}:{password}")))
}

fn describe(user: &str, on: ResourceType, name: &str) -> AclCreation {
    acl(Permission::Allow, user, Operation::Describe, on, name)
}

/// Returns those of [`NAMES`] that a successful scrape contains.
fn names(page: &str) -> Vec<&'static str> {
    assert!(page.starts_with("HTTP/1.1 200"), "{page}");
    NAMES.into_iter().filter(|name| page.contains(name)).collect()
}

fn value(page: &str, series: &str) -> f64 {
    let found = page.lines().find_map(|line| line.strip_prefix(&format!("{series} ")));
    found.unwrap_or_else(|| panic!("no {series} in {page}")).parse().unwrap()
}

fn assert_complete(page: &str) {
    assert_eq!((names(page), value(page, HIDDEN)), (NAMES.to_vec(), 0.0));
}

fn assert_rejected(page: &str) {
    assert!(page.starts_with("HTTP/1.1 401") && !page.contains("kafka_"), "{page}");
}

fn has_name(line: &&str) -> bool {
    line.contains("topic=\"") || line.contains("group=\"")
}

#[test]
fn an_anonymous_scrape_has_the_totals_and_counts_the_series_with_names() {
    let node = Watched::with_sasl(&[]);
    // Replicas of the offsets topic may still appear between two scrapes.
    wait_for_ok("a count of all series with names", || {
        let named = node.scrape_as("admin").lines().filter(has_name).count() as f64;
        let hidden = value(&node.scrape_anonymously(), HIDDEN);
        (hidden == named).then_some(()).ok_or_else(|| format!("{hidden} of {named}"))
    });
    let (all, page) = (node.scrape_as("admin"), node.scrape_anonymously());
    assert_complete(&all);
    assert!(names(&page).is_empty() && page.lines().find(has_name).is_none(), "{page}");
    for total in [
        "kafka_server_kafkaserver_brokerstate",
        "kafka_server_brokertopicmetrics_messagesin_total",
        "kafka_server_replicamanager_partitioncount",
        "kafka_controller_kafkacontroller_globaltopiccount",
        "kafka_server_group_coordinator_metrics_offset_count",
    ] {
        assert!(value(&page, total) > 0.0 && value(&page, total) == value(&all, total), "{total}");
    }
    assert!(page.contains("\nottla_disk_hung{path="), "{page}");
    for probe in ["/health", "/ready", "/in-sync"] {
        assert!(get(node.admin, probe).starts_with("HTTP/1.1 200"), "{probe}");
    }
}

#[test]
fn a_series_needs_describe_on_each_of_its_names() {
    let node = Watched::with_sasl(&[]);
    let (topic, group) = (ResourceType::Topic, ResourceType::Group);
    let mut acls = vec![describe("alice", topic, "catalogue"), describe("alice", group, "shoppers")];
    acls.extend([describe("bob", topic, "*"), describe("bob", group, "*")]);
    add(&node.broker, &acls);
    wait_for("the ACLs", || value(&node.scrape_as("bob"), HIDDEN) == 0.0);
    assert_complete(&node.scrape_as("bob"));
    let page = node.scrape_as("alice");
    assert_eq!(names(&page), ["catalogue", "shoppers"]);
    let lag = r#"kafka_consumergroup_lag{consumergroup="shoppers",partition="0",topic="catalogue"}"#;
    assert!(value(&page, lag) == 2.0 && value(&page, HIDDEN) > 0.0, "{page}");
    for wrong in [&basic("alice", "bob"), &basic("nobody", ""), "Basic !", "Negotiate e30="] {
        assert_rejected(&node.scrape(wrong));
    }
}

#[test]
fn without_an_authorizer_names_need_a_login() {
    let node = Watched::with_sasl(&[NO_AUTHORIZER]);
    let page = node.scrape_anonymously();
    assert!(names(&page).is_empty() && value(&page, HIDDEN) > 0.0, "{page}");
    assert_complete(&node.scrape_as("alice"));
}

#[test]
fn where_clients_must_log_in_only_a_grant_to_anonymous_by_name_counts() {
    let node = Watched::with_sasl(&["allow.everyone.if.no.acl.found=true"]);
    assert!(names(&node.scrape_anonymously()).is_empty());
    assert_complete(&node.scrape_as("alice"));
    let (topic, group) = (ResourceType::Topic, ResourceType::Group);
    let denied = acl(Permission::Deny, "*", Operation::Describe, group, "lawyers");
    let granted = [describe("ANONYMOUS", topic, "catalogue"), describe("ANONYMOUS", group, "*")];
    add(&node.broker, &[&[describe("*", topic, "*"), denied], &granted[..]].concat());
    wait_for("the ACLs", || !names(&node.scrape_anonymously()).is_empty());
    assert_eq!(names(&node.scrape_anonymously()), ["catalogue", "shoppers"]);
}

#[test]
fn where_clients_are_anonymous_a_scrape_sees_what_they_see() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let node = Watched::start(&[authorizer, "allow.everyone.if.no.acl.found=true"], Broker::connect);
    assert_complete(&node.scrape_anonymously());
    let request = CreateAclsRequest::default().with_creations(vec![describe("alice", ResourceType::Topic, "merger")]);
    assert_eq!(node.broker.connect().call(&request, 3).results[0].error_code, 0);
    wait_for("the ACL", || names(&node.scrape_anonymously()) == ["catalogue", "shoppers", "lawyers"]);
}

#[test]
fn an_open_node_shows_everything_and_ignores_credentials() {
    let node = Watched::start(&[], Broker::connect);
    assert_complete(&node.scrape_anonymously());
    assert_complete(&node.scrape_as("nobody"));
}

#[test]
fn the_token_shows_everything_until_it_is_replaced() {
    let node = Watched::with_sasl(&[]);
    let (first, second) = (format!("Bearer {TOKEN}"), format!("Bearer {TOKEN}-2"));
    assert_complete(&node.scrape(&first));
    assert_rejected(&node.scrape(&second));
    let file = node.dir.path().join("token");
    std::fs::write(&file, format!("{TOKEN}-2")).unwrap();
    assert_rejected(&node.scrape(&first));
    assert_complete(&node.scrape(&second));
    std::fs::write(&file, "").unwrap();
    assert_rejected(&node.scrape("Bearer "));
    assert_rejected(&node.scrape(&second));
}

#[test]
fn a_missing_or_short_token_prevents_startup() {
    let dir = tempfile::tempdir().unwrap();
    let error = || start(options(dir.path(), reserved_address(), SETTINGS)).unwrap_err().message;
    let missing = error();
    assert!(missing.contains(TOKEN_VARIABLE) && missing.contains("cannot be read"), "{missing}");
    std::fs::write(dir.path().join("token"), "hunter2").unwrap();
    let short = error();
    assert!(short.contains("at least 16 ASCII characters") && !short.contains("hunter2"), "{short}");
}
