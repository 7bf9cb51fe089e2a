//! Tests of what a client does about quotas.

use super::brokers::{Brokers, Received, Reply};
use super::with_timeout;
use crate::admin::topics::NewTopic;
use crate::{Client, Config, Isolation, Throttling, To, TopicPartition};
use ottla_base::errors::codes;
use ottla_net::time::Instant;
use ottla_protocol::messages::create_topics_response::CreatableTopicResult;
use ottla_protocol::messages::delete_topics_response::DeletableTopicResult;
use ottla_protocol::messages::produce_response::NodeEndpoint;
use ottla_protocol::messages::*;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

const REJECTED: i16 = codes::THROTTLING_QUOTA_EXCEEDED;
const SHORT_TIMEOUTS: &str = "request.timeout.ms=2000 default.api.timeout.ms=2000";
/// This outlasts [`SHORT_TIMEOUTS`].
const LONG_MS: i32 = 2200;

async fn client(brokers: &Brokers, throttling: Throttling, more: &str) -> Client {
    Client::new(Config { throttling, ..Config::admin(&brokers.properties(more)).unwrap() }).await.unwrap()
}

fn topic(name: &str) -> NewTopic {
    NewTopic { name: name.into(), ..NewTopic::default() }
}

fn created(received: &Received, code: i16, throttle_time_ms: i32) -> Reply {
    let topics = vec![CreatableTopicResult::default().with_error_code(code)];
    received.reply(CreateTopicsResponse::default().with_topics(topics).with_throttle_time_ms(throttle_time_ms))
}

/// Starts brokers that reject the first CreateTopics.
async fn rejecting_once(throttle_time_ms: i32) -> Brokers {
    let brokers = Brokers::start(1, move |received, _| match (received.api, received.number) {
        ("CreateTopics", 1) => created(received, REJECTED, throttle_time_ms),
        ("CreateTopics", _) => created(received, codes::NONE, 0),
        _ => Reply::Usual,
    });
    brokers.await
}

fn count(brokers: &Brokers, api: &str) -> usize {
    brokers.cluster.lock().all(api).len()
}

#[tokio::test]
async fn a_throttle_delays_the_next_call_without_a_timeout_or_a_new_connection() {
    let arrivals = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&arrivals);
    let brokers = Brokers::start(1, move |received, _| {
        noted.lock().push((received.api, Instant::now()));
        // With an endpoint in its tagged fields, the throttle time is not at the end of the response.
        let response = ProduceResponse::default().with_node_endpoints(vec![NodeEndpoint::default()]);
        if received.api == "Produce" { received.reply(response.with_throttle_time_ms(LONG_MS)) } else { Reply::Usual }
    });
    let brokers = brokers.await;
    let client = client(&brokers, Throttling::Wait, SHORT_TIMEOUTS).await;
    let prepared_earlier = client.call("heartbeat", To::Node(0));
    client.call("produce", To::Node(0)).send(&ProduceRequest::default()).await.unwrap();
    with_timeout(prepared_earlier.send(&HeartbeatRequest::default())).await.unwrap();
    let arrivals = arrivals.lock();
    let [.., ("Produce", throttled), ("Heartbeat", next)] = arrivals[..] else { panic!("{arrivals:?}") };
    assert!(next.duration_since(throttled) >= Duration::from_millis(LONG_MS as u64));
    assert_eq!(count(&brokers, "ApiVersions"), 1);
}

#[tokio::test]
async fn a_throttle_does_not_use_up_the_deadline_that_several_calls_share() {
    let brokers = Brokers::start(1, |received, cluster| match (received.api, received.number) {
        // The first request only finds the brokers, so the lookup of the leader has to wait.
        ("Metadata", 1) => received.reply(cluster.metadata().with_throttle_time_ms(LONG_MS)),
        _ => Reply::Usual,
    });
    let client = client(&brokers.await, Throttling::Wait, SHORT_TIMEOUTS).await;
    let times = [(TopicPartition::new("t", 0), -2)].into();
    let mut offsets = with_timeout(client.list_offsets(&times, Isolation::ReadUncommitted)).await;
    assert_eq!(offsets.pop_first().unwrap().1.unwrap().offset, 0);
}

#[tokio::test]
async fn a_throttle_does_not_delay_the_calls_to_another_node() {
    let brokers = Brokers::start(1, |received, _| match received.api {
        "Heartbeat" => received.reply(HeartbeatResponse::default().with_throttle_time_ms(i32::MAX)),
        _ => Reply::Usual,
    });
    let brokers = brokers.await;
    let client = client(&brokers, Throttling::Wait, "").await;
    for node in [0, 1] {
        with_timeout(client.call("heartbeat", To::Node(node)).send(&HeartbeatRequest::default())).await.unwrap();
    }
    assert_eq!(count(&brokers, "Heartbeat"), 2);
}

#[tokio::test]
async fn a_mutation_quota_is_waited_for_as_configured() {
    for (throttling, throttle_time_ms, expected) in [
        (Throttling::Fail, 10, Err(REJECTED)),
        (Throttling::Retry, 10, Ok(())),
        (Throttling::Retry, LONG_MS, Err(REJECTED)),
        (Throttling::Wait, LONG_MS, Ok(())),
    ] {
        let brokers = rejecting_once(throttle_time_ms).await;
        let client = client(&brokers, throttling, SHORT_TIMEOUTS).await;
        let outcome = with_timeout(client.validate_topic(&topic("a"))).await;
        assert_eq!(outcome.map_err(|error| error.code), expected, "{throttling:?}");
        let requests = if expected.is_ok() { 2 } else { 1 };
        assert_eq!((count(&brokers, "CreateTopics"), count(&brokers, "ApiVersions")), (requests, 1));
    }
}

#[tokio::test]
async fn a_mutation_quota_that_admits_nothing_ends_with_its_own_error() {
    let brokers = Brokers::start(1, |received, _| match received.api {
        "CreateTopics" => created(received, REJECTED, 100),
        _ => Reply::Usual,
    });
    let client = client(&brokers.await, Throttling::Wait, SHORT_TIMEOUTS).await;
    assert_eq!(with_timeout(client.create_topic(&topic("a"))).await.unwrap_err().code, REJECTED);
}

#[tokio::test]
async fn a_call_keeps_waiting_while_the_quota_admits_the_other_calls() {
    // Six rejections of 500 ms outlast the timeout.
    let mut rejections_left = 6;
    let brokers = Brokers::start(1, move |received, _| match received.api {
        "CreateTopics" if received.request::<CreateTopicsRequest>().topics[0].name.as_str() == "unlucky" => {
            rejections_left -= 1;
            created(received, if rejections_left >= 0 { REJECTED } else { codes::NONE }, 500)
        }
        "CreateTopics" => created(received, codes::NONE, 500),
        _ => Reply::Usual,
    });
    let client = client(&brokers.await, Throttling::Wait, SHORT_TIMEOUTS).await;
    let others = async {
        for _ in 0..6 {
            client.create_topic(&topic("other")).await.unwrap();
        }
    };
    let unlucky = topic("unlucky");
    let (outcome, ()) = with_timeout(async { tokio::join!(client.create_topic(&unlucky), others) }).await;
    assert_eq!(outcome, Ok(()));
}

#[tokio::test]
async fn a_partly_admitted_request_is_not_repeated() {
    let brokers = Brokers::start(1, |received, _| match received.api {
        "DeleteTopics" => {
            let results = [REJECTED, codes::NONE].map(|code| DeletableTopicResult::default().with_error_code(code));
            received.reply(DeleteTopicsResponse::default().with_responses(results.into()))
        }
        _ => Reply::Usual,
    });
    let brokers = brokers.await;
    let outcome = client(&brokers, Throttling::Wait, "").await.delete_topics(&["a".into(), "b".into()]).await;
    assert_eq!((outcome.unwrap_err().code, count(&brokers, "DeleteTopics")), (REJECTED, 1));
}
