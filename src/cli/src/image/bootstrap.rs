//! Sends single requests to a bootstrap address, over plaintext.
//!
//! Advertised addresses are never followed: compose files often advertise one that works only on the host.

use ottla_client::{Client, Config, Properties, Request, Result, To};
use ottla_protocol::messages::{MetadataRequest, MetadataResponse};
use std::time::Duration;

/// The ports that compose files commonly give to a broker.
pub(super) const COMMON_PORTS: [u16; 5] = [9092, 29092, 19092, 9093, 9094];

/// Fetches the metadata of all brokers and topics.
pub(super) fn metadata(servers: &str, timeout: Duration) -> Result<MetadataResponse> {
    send(servers, &MetadataRequest::default().with_topics(None), timeout)
}

/// Sends `request` once, to the first of `servers` that accepts a connection. Must not be called in a tokio runtime.
pub(super) fn send<R: Request<Response: Send> + Sync>(
    servers: &str,
    request: &R,
    timeout: Duration,
) -> Result<R::Response> {
    let mut config = Config::admin(&Properties::from([("bootstrap.servers".to_owned(), servers.to_owned())]))?;
    config.api_timeout = timeout;
    config.resolve_timeout = Duration::ZERO;
    config.warn = |_, _| ();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let response = runtime
        .block_on(async { Client::new(config).await?.call("request", To::Bootstrap).once().send(request).await });
    // A name lookup may never return.
    runtime.shutdown_background();
    response
}
