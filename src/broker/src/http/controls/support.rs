//! The controls' helpers: time limits, waiting and retrying, and requests to the controller.

use crate::http::{HttpResult, Rejection};
use chrono::DateTime;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::requests::{Request, Response};
use ottla_net::time::{self, Instant};
use ottla_server::node::Node;
use std::time::Duration;

/// How long a control waits for the controller, a coordinator or followers.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Sends a request to the controller, and waits until this node has applied the result. `what` prefixes an error
/// message.
pub(crate) async fn ask_controller(node: &Node, what: &str, request: Request) -> HttpResult<Response> {
    let response = node.controller.request_and_apply(request, TIMEOUT.as_millis() as i32).await;
    response.map_err(|error| controller_failed(node, what, &error))
}

/// Maps the controller's error, and explains a timeout.
pub(crate) fn controller_failed(node: &Node, what: &str, error: &ApiError) -> Rejection {
    match (error.error, node.controller.why_out_of_reach()) {
        (KafkaError::RequestTimedOut, Some(why)) => Rejection::unavailable(format!("{what}: {why}")),
        _ => rejected(what, error),
    }
}

/// Formats a time as the node's log does.
pub(super) fn log_time(ms: i64) -> String {
    ottla_base::clock::log_time(DateTime::from_timestamp_millis(ms).unwrap_or_default()).to_string()
}

/// Maps a Kafka error to status 503 if it is retriable, and to 409 otherwise.
pub(super) fn rejected(what: &str, ApiError { error, message }: &ApiError) -> Rejection {
    let text = format!("{what}: {}{}", error.name(), message.as_ref().map(|it| format!(" ({it})")).unwrap_or_default());
    if error.is_retriable() { Rejection::unavailable(text) } else { Rejection::conflict(text) }
}

pub(crate) fn no_partition(topic: &str, index: i32, count: usize) -> Rejection {
    Rejection::missing(format!("{topic} has no partition {index}; it has 0 to {}", count - 1))
}

/// Polls `condition` until it holds. Returns false if `deadline` comes first.
pub(crate) async fn wait_until(deadline: Instant, mut condition: impl FnMut() -> bool) -> bool {
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        time::sleep(POLL_INTERVAL).await;
    }
    true
}

/// Repeats `attempt` after retriable errors, for at most [`TIMEOUT`].
pub(super) async fn retry<T, F: Future<Output = Result<T, KafkaError>>>(mut attempt: impl FnMut() -> F) -> F::Output {
    let deadline = Instant::now() + TIMEOUT;
    let is_retriable = |error: KafkaError| error.is_retriable() || error == KafkaError::ConcurrentTransactions;
    loop {
        match attempt().await {
            Err(error) if is_retriable(error) && Instant::now() < deadline => time::sleep(5 * POLL_INTERVAL).await,
            result => return result,
        }
    }
}
