//! A client's token, from a token endpoint or a file.
//!
//! From the first login on, one thread fetches: again when half of a token's life is over, and after a failure at
//! growing intervals. The last token is used until it expires. Nothing here waits for the provider but that thread.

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
/// The first pause after a failure while a login waits: the default of `sasl.login.retry.backoff.ms`.
const BACKOFF: Duration = Duration::from_millis(100);
/// The longest pause, and how long logins wait for a provider that fails: that of `sasl.login.retry.backoff.max.ms`.
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The least time between two fetches while there is a token.
const PAUSE: Duration = Duration::from_secs(1);

pub struct Tokens {
    shared: Arc<Shared>,
    /// Wakes the thread, which ends when this is dropped. `None` until the first login.
    wanted: Mutex<Option<SyncSender<()>>>,
}

struct Shared {
    fetch: Box<dyn Fn() -> Result<Fetched, Failure> + Send + Sync>,
    state: Mutex<State>,
}

/// A new token.
pub struct Fetched {
    pub token: String,
    /// How long it may be used at most, whatever it says itself.
    pub life_s: Option<i64>,
}

#[derive(Default)]
struct State {
    token: String,
    /// In ms since the epoch.
    good_until_ms: i64,
    /// Why the last fetch has failed, once that is worth telling. Without a good token, logins fail with it.
    failure: Option<String>,
}

impl Tokens {
    pub fn new(url: Url, form: Form) -> Tokens {
        Tokens::of(move || Ok(Fetched { token: fetch(&url, &form)?, life_s: None }))
    }

    /// `fetch` may block.
    pub fn of(fetch: impl Fn() -> Result<Fetched, Failure> + Send + Sync + 'static) -> Tokens {
        Tokens {
            shared: Arc::new(Shared { fetch: Box::new(fetch), state: Mutex::default() }),
            wanted: Mutex::default(),
        }
    }

    /// Whether there is a good token, or a reason why there is none. If not, one is being fetched.
    pub fn is_ready(&self, wall_ms: i64) -> bool {
        let mut state = self.shared.state.lock();
        if wall_ms < state.good_until_ms || state.failure.is_some() && self.wanted.lock().is_some() {
            return true;
        }
        state.failure = self.want().err().map(|error| error.to_string());
        state.failure.is_some()
    }

    fn want(&self) -> std::io::Result<()> {
        let mut wanted = self.wanted.lock();
        if let Some(wanted) = &*wanted {
            // Somebody may have asked already.
            let _ = wanted.try_send(());
            return Ok(());
        }
        let (shared, (sender, wishes)) = (Arc::clone(&self.shared), sync_channel(1));
        std::thread::Builder::new().name("tokens".into()).spawn(move || shared.keep_fresh(&wishes))?;
        *wanted = Some(sender);
        Ok(())
    }

    /// Precondition: [`Tokens::is_ready`].
    pub fn current(&self, wall_ms: i64) -> Result<String, String> {
        let state = self.shared.state.lock();
        match &state.failure {
            Some(why) if state.good_until_ms <= wall_ms => Err(format!("No token could be fetched: {why}")),
            _ => Ok(state.token.clone()),
        }
    }
}

impl Shared {
    fn keep_fresh(&self, wishes: &Receiver<()>) {
        while let Some(life) = self.renew(wishes) {
            // These were made while it was fetched.
            while wishes.try_recv().is_ok() {}
            // A token that does not tell its life is fetched when a login wants one.
            let wait = life.map_or(Duration::MAX, |life| PAUSE.max(life / 2));
            if wishes.recv_timeout(wait) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }

    /// Tries until there is a new token, and returns its life if that is known. `None` if nobody needs one any more.
    fn renew(&self, wishes: &Receiver<()>) -> Option<Option<Duration>> {
        let (begun, mut pause) = (Instant::now(), BACKOFF);
        loop {
            let (fetched, wall_ms) = ((self.fetch)(), SystemClock::new().now().wall_ms);
            let failure = match fetched {
                Ok(Fetched { token, life_s }) => {
                    let stated_ms = Jwt::parse(&token).and_then(|jwt| jwt.time_ms("exp"));
                    let allowed_ms = life_s.map(|life_s| wall_ms.saturating_add(life_s.saturating_mul(1000)));
                    let end_ms = stated_ms.into_iter().chain(allowed_ms).min().filter(|end| *end > wall_ms);
                    let good_until_ms = end_ms.unwrap_or(wall_ms + PAUSE.as_millis() as i64);
                    *self.state.lock() = State { token, good_until_ms, failure: None };
                    return Some(end_ms.map(|end_ms| Duration::from_millis(end_ms.abs_diff(wall_ms))));
                }
                Err(failure) => failure,
            };
            let left_ms = {
                let mut state = self.state.lock();
                if failure.is_final || begun.elapsed() >= BACKOFF_MAX || state.failure.is_some() {
                    state.failure = Some(failure.why.clone());
                }
                (state.good_until_ms - wall_ms).max(0)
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
            // Logins do not shorten the pause.
            while let Some(left) = next.checked_duration_since(Instant::now()) {
                if wishes.recv_timeout(left) == Err(RecvTimeoutError::Disconnected) {
                    return None;
                }
            }
        }
    }
}

fn fetch(url: &Url, form: &Form) -> Result<String, Failure> {
    let answer = url.read(Some(form))?;
    if let Url::File(_) = url {
        return Ok(String::from_utf8_lossy(&answer).trim().to_owned());
    }
    let answer = serde_json::from_slice::<Value>(&answer).unwrap_or_default();
    let mut tokens = ["access_token", "id_token"].into_iter().filter_map(|field| answer[field].as_str());
    tokens.find(|token| !token.trim().is_empty()).map(|token| token.trim().to_owned()).ok_or_else(|| Failure {
        why: "the answer of the token endpoint has neither access_token nor id_token".into(),
        is_final: true,
    })
}
