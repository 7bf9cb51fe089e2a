//! Opens connections to one listener of other nodes, with the TLS and the login that it asks for.

use super::Connection;
use crate::time::Instant;
use arc_swap::ArcSwap;
use ottla_security::Credentials;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Between two lines of the log: callers try again many times a second.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(10);

/// By default in the clear.
#[derive(Debug, Default)]
pub struct Dialer {
    credentials: ArcSwap<Credentials>,
    is_closed: AtomicBool,
    complained: Mutex<Option<Instant>>,
}

impl Dialer {
    /// For connections that are opened from here on. With `None` none is.
    pub fn set(&self, credentials: Option<Credentials>) {
        let Some(credentials) = credentials else { return self.is_closed.store(true, Ordering::Release) };
        self.credentials.store(Arc::new(credentials));
        self.is_closed.store(false, Ordering::Release);
    }

    /// As [`Connection::open`].
    pub async fn open(&self, host: &str, port: u16, client_id: &str, timeout: Duration) -> io::Result<Connection> {
        if self.is_closed.load(Ordering::Acquire) {
            return Err(io::Error::other("the dynamic values of TLS or SASL for that listener cannot be honoured"));
        }
        let opened = Connection::open(host, port, client_id, &self.credentials.load_full(), timeout).await;
        let failure = opened.as_ref().err().and_then(|error| error.get_ref()?.downcast_ref::<ottla_client::Error>());
        if let Some(refusal) = failure.filter(|failure| failure.is_of_authentication()) {
            let mut complained = self.complained.lock();
            if complained.is_none_or(|last| last.elapsed() >= COMPLAINT_INTERVAL) {
                *complained = Some(Instant::now());
                let why = &refusal.cause.as_deref().unwrap_or(refusal).message;
                tracing::error!(target: "org.apache.kafka.clients.NetworkClient", "Connection to {host}:{port} failed authentication due to: {why}");
            }
        }
        opened
    }
}
