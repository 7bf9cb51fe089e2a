//! Reads the node's SCRAM login from its configuration again, so that a new password needs no restart.
//!
//! Invariant: one read runs at a time, on the blocking pool, and nobody waits for it for long. A config provider may
//! hang.

use ottla_net::time::{self, Instant};
use ottla_security::sasl;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// How long the result of a read is reused. Rejected callers retry many times a second.
const REUSE: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(1);

type Read = dyn Fn() -> Option<sasl::Client> + Send + Sync;

pub(super) struct LoginReload {
    read: Arc<Read>,
    /// Whether this node's metadata shows that a login is no longer valid.
    pub(super) is_revoked: Box<dyn Fn(&sasl::Client) -> bool + Send + Sync>,
    last: Arc<Mutex<Option<LastRead>>>,
}

struct LastRead {
    login: Option<sasl::Client>,
    ended: Instant,
}

impl std::fmt::Debug for LoginReload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LoginReload")
    }
}

impl LoginReload {
    pub(super) fn new(
        read: impl Fn() -> Option<sasl::Client> + Send + Sync + 'static,
        is_revoked: impl Fn(&sasl::Client) -> bool + Send + Sync + 'static,
    ) -> LoginReload {
        LoginReload { read: Arc::new(read), is_revoked: Box::new(is_revoked), last: Arc::default() }
    }

    /// Returns the login that the configuration has now, or `None` if it cannot be read in time.
    pub(super) async fn current(&self) -> Option<sasl::Client> {
        let reading = async {
            let mut last = Arc::clone(&self.last).lock_owned().await;
            if let Some(recent) = last.as_ref().filter(|last| last.ended.elapsed() < REUSE) {
                return recent.login.clone();
            }
            let read = Arc::clone(&self.read);
            let read = move || last.insert(LastRead { login: read(), ended: Instant::now() }).login.clone();
            tokio::task::spawn_blocking(read).await.ok().flatten()
        };
        time::timeout(WAIT_MAX, reading).await.ok().flatten()
    }
}
