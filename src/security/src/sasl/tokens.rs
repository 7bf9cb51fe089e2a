//! A client's token, from a token endpoint or a file.
//!
//! The first login starts a thread, which refreshes the token at half of its lifetime, and retries failures with
//! exponential backoff. The last token is used until it expires. Only that thread waits for the provider.

use super::jwt::Jwt;
use super::provider::{Form, Url};
use crate::http::Failure;
use ottla_base::clock::{Clock, SystemClock};
use parking_lot::Mutex;
use serde_json::Value;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

const LOGGER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
/// The initial backoff after a failure while a login waits: the default of `sasl.login.retry.backoff.ms`.
const BACKOFF: Duration = Duration::from_millis(100);
/// The maximum backoff, and how long logins wait for a failing provider: the default of
/// `sasl.login.retry.backoff.max.ms`.
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The least time between two fetches while there is a token.
const PAUSE: Duration = Duration::from_secs(1);

pub struct Tokens {
    shared: Arc<Shared>,
    /// Wakes the thread, which ends when this is dropped. `None` until the first login.
    wake: Mutex<Option<SyncSender<()>>>,
}

opaque!(Tokens);

struct Shared {
    fetch: Box<dyn Fn() -> Result<Fetched, Failure> + Send + Sync>,
    state: Mutex<State>,
}

/// A new token.
pub(super) struct Fetched {
    pub token: String,
    /// An upper bound on the token's lifetime, regardless of its `exp` claim.
    pub life_s: Option<i64>,
}

#[derive(Default)]
struct State {
    token: String,
    /// When the token expires, in ms since the epoch.
    expiry_ms: i64,
    /// The last fetch error, once it is permanent or has persisted. Logins fail with it if there is no valid token.
    failure: Option<String>,
}

impl Tokens {
    pub(super) fn new(url: Url, form: Form) -> Tokens {
        Tokens::of(move || Ok(Fetched { token: fetch(&url, &form)?, life_s: None }))
    }

    /// Creates a token source. `fetch` runs on a background thread, and may block.
    pub(super) fn of(fetch: impl Fn() -> Result<Fetched, Failure> + Send + Sync + 'static) -> Tokens {
        Tokens { shared: Arc::new(Shared { fetch: Box::new(fetch), state: Mutex::default() }), wake: Mutex::default() }
    }

    /// Whether there is a valid token, or a reason why there is none. If not, one is being fetched.
    pub fn is_ready(&self, wall_ms: i64) -> bool {
        let mut state = self.shared.state.lock();
        if wall_ms < state.expiry_ms || state.failure.is_some() && self.wake.lock().is_some() {
            return true;
        }
        state.failure = self.request_fetch().err().map(|error| error.to_string());
        state.failure.is_some()
    }

    fn request_fetch(&self) -> std::io::Result<()> {
        let mut wake = self.wake.lock();
        if let Some(wake) = &*wake {
            // A fetch may already be pending.
            let _ = wake.try_send(());
            return Ok(());
        }
        let (shared, (sender, wakeups)) = (Arc::clone(&self.shared), sync_channel(1));
        std::thread::Builder::new().name("tokens".into()).spawn(move || shared.keep_fresh(&wakeups))?;
        *wake = Some(sender);
        Ok(())
    }

    /// Returns the current token, or why none could be fetched. Precondition: [`Tokens::is_ready`].
    pub fn current(&self, wall_ms: i64) -> Result<String, String> {
        let state = self.shared.state.lock();
        match &state.failure {
            Some(why) if state.expiry_ms <= wall_ms => Err(format!("No token could be fetched: {why}")),
            _ => Ok(state.token.clone()),
        }
    }
}

impl Shared {
    fn keep_fresh(&self, wakeups: &Receiver<()>) {
        while let Some(life) = self.renew(wakeups) {
            // Discard the wake-ups that arrived during the fetch.
            while wakeups.try_recv().is_ok() {}
            // A token with an unknown lifetime is fetched again only when a login needs one.
            let wait = life.map_or(Duration::MAX, |life| PAUSE.max(life / 2));
            if wakeups.recv_timeout(wait) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }

    /// Retries until there is a new token, and returns its lifetime if known. Returns `None` if [`Tokens`] was dropped.
    fn renew(&self, wakeups: &Receiver<()>) -> Option<Option<Duration>> {
        let (begun, mut pause) = (Instant::now(), BACKOFF);
        loop {
            let (fetched, wall_ms) = ((self.fetch)(), SystemClock::new().now().wall_ms);
            let failure = match fetched {
                Ok(Fetched { token, life_s }) => {
                    let stated_ms = Jwt::parse(&token).and_then(|jwt| jwt.time_ms("exp"));
                    let allowed_ms = life_s.map(|life_s| wall_ms.saturating_add(life_s.saturating_mul(1000)));
                    let end_ms = stated_ms.into_iter().chain(allowed_ms).min().filter(|end| *end > wall_ms);
                    let expiry_ms = end_ms.unwrap_or(wall_ms + PAUSE.as_millis() as i64);
                    *self.state.lock() = State { token, expiry_ms, failure: None };
                    return Some(end_ms.map(|end_ms| Duration::from_millis(end_ms.abs_diff(wall_ms))));
                }
                Err(failure) => failure,
            };
            let left_ms = {
                let mut state = self.state.lock();
                if failure.is_final || begun.elapsed() >= BACKOFF_MAX || state.failure.is_some() {
                    state.failure = Some(failure.why.clone());
                }
                (state.expiry_ms - wall_ms).max(0)
            };
            let (why, left_s) = (failure.why, left_ms / 1000);
            tracing::warn!(
                target: LOGGER,
                "Cannot fetch an OAuth token: {why}. The last token, if any, is valid for another {left_s} s, and \
                 logins fail without one. This is retried; check the token endpoint and the client's credentials."
            );
            if left_ms > 0 || failure.is_final {
                pause = pause.max(PAUSE);
            }
            let mut next = Instant::now() + pause;
            if begun.elapsed() < BACKOFF_MAX {
                next = next.min(begun + BACKOFF_MAX);
            }
            pause = BACKOFF_MAX.min(2 * pause);
            // Logins do not shorten the backoff.
            while let Some(left) = next.checked_duration_since(Instant::now()) {
                if wakeups.recv_timeout(left) == Err(RecvTimeoutError::Disconnected) {
                    return None;
                }
            }
        }
    }
}

fn fetch(url: &Url, form: &Form) -> Result<String, Failure> {
    let response = url.read(Some(form))?;
    if let Url::File(_) = url {
        return Ok(String::from_utf8_lossy(&response).trim().to_owned());
    }
    let response = serde_json::from_slice::<Value>(&response).unwrap_or_default();
    let mut tokens = ["access_token", "id_token"].into_iter().filter_map(|field| response[field].as_str());
    tokens.find(|token| !token.trim().is_empty()).map(|token| token.trim().to_owned()).ok_or_else(|| Failure {
        why: "the response of the token endpoint has neither access_token nor id_token".into(),
        is_final: true,
    })
}
