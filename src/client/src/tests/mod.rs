//! The client against scripted brokers on loopback. Real ones are met by the suite `native`.

mod brokers;
mod calls;
mod consuming;
mod producing;
mod transactions;

use crate::Properties;
use ottla_net::time;
use std::time::Duration;

/// `key=value`, with blanks between them.
fn properties(text: &str) -> Properties {
    text.split_whitespace()
        .map(|pair| pair.split_once('=').unwrap())
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

/// For what would wait for ever if it were broken.
async fn soon<T>(work: impl Future<Output = T>) -> T {
    time::timeout(Duration::from_secs(180), work).await.expect("it does not end")
}
