//! The age of a group's oldest unread record, in `/metrics` and in Ottla's query. Storage has the tests of its rules.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::admin_listener::get;
use crate::node::followers::replicated_on;
use crate::node::groups::{commit, commit_request};
use crate::node::isolated_coordinator::broker_options;
use ottla_broker::boot::Options;
use ottla_protocol::unread_age;
use std::net::SocketAddr;

const YEAR_MS: i64 = 365 * 86_400_000;

fn commit_at(client: &mut Client, topic: &str, offset: i64) {
    find_coordinator(client, "g");
    wait_for("a commit", || commit(client, &commit_request("g", topic, "", -1, &[(0, offset)]), 8) == [(0, 0)]);
}

fn scraped_ms(address: SocketAddr, topic: &str) -> i64 {
    let series = format!(r#"ottla_consumergroup_lag_seconds{{consumergroup="g",partition="0",topic="{topic}"}} "#);
    let mut seconds = None;
    wait_for("the age", || {
        seconds = get(address, "/metrics").lines().find_map(|line| line.strip_prefix(&series)?.parse::<f64>().ok());
        seconds.is_some()
    });
    (seconds.unwrap() * 1000.0).round() as i64
}

/// Checks that a record ages from its append, which was not before `began_ms`. A file's time may be a little coarse.
fn assert_aged_since(began_ms: i64, age_ms: i64) {
    assert!((1..now_ms() - began_ms + 2000).contains(&age_ms), "{age_ms} ms");
}

#[test]
fn a_backfill_is_not_late_before_or_after_a_restart_and_an_idle_topic_has_no_age() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let start =
        || Broker::of(Options { admin_listener: Some(address.to_string()), ..Broker::options(dir.path(), &[]) });
    let (began_ms, broker) = (now_ms(), start());
    let mut client = broker.connect();
    for (topic, offset) in [("behind", 1), ("idle", 2)] {
        create(&mut client, topic, 1, &[("retention.ms", "-1")]);
        assert_eq!(produce(&mut client, topic, batch_at(now_ms() - YEAR_MS, &["a", "b"])).error_code, 0);
        commit_at(&mut client, topic, offset);
    }
    let check = || {
        assert_aged_since(began_ms, scraped_ms(address, "behind"));
        assert_eq!(scraped_ms(address, "idle"), 0);
    };
    check();
    broker.stop();
    let _restarted = start();
    check();
}

#[test]
fn a_coordinator_gets_the_age_from_another_leader_and_from_its_successor() {
    let (dirs, address) = ([(); 3].map(|()| tempfile::tempdir().unwrap()), reserved_address());
    let options = Broker::options(dirs[0].path(), &[]);
    let coordinator = Broker::of(Options { admin_listener: Some(address.to_string()), ..options });
    let mut client = coordinator.connect();
    // The offsets topic is created while there is no other broker.
    find_coordinator(&mut client, "g");
    let settings = ["node.id=2", "controlled.shutdown.enable=true"];
    let leader = Broker::of(broker_options(&coordinator, dirs[1].path(), &settings));
    let _follower = Broker::of(broker_options(&coordinator, dirs[2].path(), &["node.id=3"]));
    replicated_on(&mut client, "t", 1, [2, 3]);
    let (began_ms, mut producer) = (now_ms(), leader.connect());
    let request = produce_request("t", 0, batch_at(now_ms() - YEAR_MS, &["a"]), -1);
    wait_for("a record", || producer.call(&request, 9).responses[0].partition_responses[0].error_code == 0);
    commit_at(&mut client, "t", 0);
    assert_aged_since(began_ms, scraped_ms(address, "t"));
    let acknowledged_ms = now_ms();
    leader.stop();
    let waited_ms = now_ms() - acknowledged_ms;
    let age_ms = scraped_ms(address, "t");
    assert_aged_since(began_ms, age_ms);
    assert!(age_ms >= waited_ms, "the age has begun again: {age_ms} ms after {waited_ms} ms");
}

#[test]
fn a_query_may_repeat_a_partition_and_gets_no_age_for_an_unknown_one() {
    let broker = Broker::start();
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["a"]));
    let request = unread_age::request([("t", 0, 0), ("t", 0, 1), ("t", 0, 99), ("t", 7, 0), ("missing", 0, 0)]);
    let response = client.call(&request, unread_age::VERSION);
    let results = unread_age::results(&response).map(|((_, _, offset), ms)| (offset, ms.map(i64::signum)));
    assert_eq!(Vec::from_iter(results), [(0, Some(1)), (1, Some(0)), (99, Some(0))]);
}
