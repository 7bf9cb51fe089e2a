//! Tests the client against scripted brokers on loopback. The suite `native` tests it against real ones.

mod brokers;
mod calls;
mod consuming;
mod fetching;
mod producing;
mod throttles;
mod transactions;

use crate::Properties;
use ottla_net::time;
use std::time::Duration;

/// Parses `key=value` pairs that are separated by whitespace.
fn properties(text: &str) -> Properties {
    text.split_whitespace()
        .map(|pair| pair.split_once('=').unwrap())
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

/// Fails the test if `work` hangs.
async fn with_timeout<T>(work: impl Future<Output = T>) -> T {
    time::timeout(Duration::from_secs(180), work).await.expect("the operation timed out")
}
