//! Tests of fetches that a broker responds to without records, and of the size of the requests that follow.

use super::brokers::{Brokers, Reply};
use crate::fetch::{self, Fetch, Outcome, Wanted, Window};
use crate::{Client, Config, Throttling, TopicPartition, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use ottla_protocol::messages::{FetchRequest, FetchResponse};

const LAST_STABLE_OFFSET: i64 = 10;

/// Returns a client of a broker that responds with `respond(bytes_max)`.
async fn client(respond: impl Fn(usize) -> FetchResponse + Send + 'static) -> Client {
    let brokers = Brokers::start(1, move |received, _| match received.api {
        "Fetch" => received.reply(respond(received.request::<FetchRequest>().max_bytes as usize)),
        _ => Reply::Usual,
    });
    let config = Config::admin(&brokers.await.properties("request.timeout.ms=600000")).unwrap();
    Client::new(Config { throttling: Throttling::Wait, ..config }).await.unwrap()
}

fn with_bytes(bytes: usize) -> FetchResponse {
    let data = PartitionData::default().with_last_stable_offset(LAST_STABLE_OFFSET);
    let partitions = vec![data.with_records(Some(vec![0; bytes].into()))];
    let topic = FetchableTopicResponse::default().with_topic(text("t").into()).with_partitions(partitions);
    FetchResponse::default().with_responses(vec![topic])
}

fn throttled() -> FetchResponse {
    FetchResponse::default().with_throttle_time_ms(1)
}

fn request(offset: i64, bytes_max: usize) -> Fetch {
    Fetch { broker: 0, bytes_max, wanted: vec![Wanted { name: TopicPartition::new("t", 0), offset, bytes_max }] }
}

#[tokio::test]
async fn an_empty_response_is_an_error_only_below_the_last_stable_offset() {
    let client = client(|_| with_bytes(0)).await;
    let (below, at) = (request(LAST_STABLE_OFFSET - 1, 1), request(LAST_STABLE_OFFSET, 1));
    let error = below.send(&client).await.take(&below.wanted[0]).unwrap_err();
    assert!(error.is_retriable() && error.message.contains("remote.fetch.max.wait.ms"), "{error}");
    assert!(fetch::batches(&at.send(&client).await.take(&at.wanted[0]).unwrap()).is_empty());
}

#[tokio::test]
async fn a_response_that_a_quota_withholds_names_the_quota() {
    let (client, fetch) = (client(|_| throttled()).await, request(0, 1));
    let error = fetch.send(&client).await.take(&fetch.wanted[0]).unwrap_err();
    assert!(error.code == codes::THROTTLING_QUOTA_EXCEEDED && error.message.contains("consumer_byte_rate"), "{error}");
}

#[tokio::test]
async fn the_window_settles_below_the_size_that_a_broker_withholds() {
    const LIMIT: usize = 300 << 10;
    for (withheld, outcome) in [(with_bytes(0), Outcome::Stalled), (throttled(), Outcome::Throttled)] {
        let client = client(move |bytes| if bytes > LIMIT { withheld.clone() } else { with_bytes(bytes) }).await;
        let (mut window, mut wasted, mut delivered) = (Window::default(), 0, 0);
        for _ in 0..50 {
            let fetch = request(0, window.bytes());
            let fetched = fetch.send(&client).await;
            window.update(&fetch, &fetched, client.config().request_timeout);
            match fetched.outcome {
                Outcome::Delivered(bytes) => delivered += bytes,
                other => {
                    assert_eq!(other, outcome);
                    wasted += 1;
                }
            }
        }
        // From a quarter of the limit, the window needs twelve responses to pass it again.
        assert!((2..=5).contains(&wasted) && delivered > 50 * LIMIT / 3, "{wasted} {delivered}");
    }
}
