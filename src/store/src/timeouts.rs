//! How long a call to the store may go without progress. Progress is a byte that is sent or received.
//!
//! No call has a fixed deadline: uploads share one link, so on a slow one all of them would miss it together.

use crate::settings::Settings;
use crate::{Error, Result};
use hyper::Method;
use ottla_config::ConfigError;
use ottla_net::time::{self, Instant};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

const CALL_IDLE_MAX: Duration = Duration::from_secs(60);
const ATTEMPT_IDLE_MAX: Duration = Duration::from_secs(5);
/// A write may be idle this many times as long as a read: three minutes by default.
const WRITE_FACTOR: u32 = 3;
/// The largest body that gets the short idle timeout. A larger body may take long to leave the socket's buffer, and
/// that progress cannot be observed.
const SMALL_BODY_BYTES_MAX: usize = 64 << 10;

tokio::task_local! {
    /// Passes the current call to the HTTP connector. `object_store` has no parameter for that in most calls.
    static CALL: Call;
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub call: Duration,
    attempt: Option<Duration>,
}

/// The kind of a call, which decides its timeout and its retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallKind {
    /// A read or a deletion. Its caller tries again, and should learn of a failure soon.
    Read,
    /// The first request of a segment's upload. A failure wastes no earlier work.
    FirstWrite,
    /// A later request of an upload. It is retried while the store is overloaded or unavailable.
    Upload,
}

/// One call of `object_store`, which may make several requests.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub kind: CallKind,
    pub idle_max: Duration,
    last_progress: Arc<Mutex<Instant>>,
}

impl Timeouts {
    pub(crate) fn new(settings: &Settings) -> std::result::Result<Timeouts, ConfigError> {
        let read = |key| Ok(settings.number(key, 1..=i64::MAX as u64)?.map(|ms| ms.min(u32::MAX.into())));
        let call_ms: Option<u64> = read("storage.s3.api.call.timeout")?;
        let attempt_ms = read("storage.s3.api.call.attempt.timeout")?;
        Ok(Timeouts {
            call: call_ms.map_or(CALL_IDLE_MAX, Duration::from_millis),
            attempt: attempt_ms.map(Duration::from_millis),
        })
    }

    pub(crate) fn of_call(call: Duration) -> Timeouts {
        Timeouts { call, attempt: None }
    }

    pub(crate) fn begin(self, kind: CallKind) -> Call {
        let idle_max = if kind == CallKind::Read { self.call } else { self.call * WRITE_FACTOR };
        Call { kind, idle_max, last_progress: Arc::new(Mutex::new(Instant::now())) }
    }

    /// Runs a call of `object_store` until it ends or makes no more progress.
    pub(crate) async fn watch<T>(
        self,
        kind: CallKind,
        work: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        let call = self.begin(kind);
        tokio::select! {
            biased;
            done = CALL.scope(call.clone(), work) => Ok(done?),
            () = call.idle_for(call.idle_max, Instant::now()) => Err(Error(idle_message(call.idle_max))),
        }
    }

    /// Returns how long a request's first attempt may be idle before another connection is tried.
    pub(crate) fn attempt_idle_max(self, method: &Method, body_bytes: usize) -> Duration {
        // A POST completes an upload. That can be slow, and some stores reject a repeated completion.
        if method == Method::POST {
            return self.call;
        }
        self.attempt.unwrap_or(if body_bytes > SMALL_BODY_BYTES_MAX { self.call } else { ATTEMPT_IDLE_MAX })
    }
}

impl Call {
    /// Returns the call that [`Timeouts::watch`] runs in this task.
    pub(crate) fn current() -> Option<Call> {
        CALL.try_with(Call::clone).ok()
    }

    pub(crate) fn note_progress(&self) {
        *self.last_progress.lock() = Instant::now();
    }

    pub(crate) fn last_progress(&self) -> Instant {
        *self.last_progress.lock()
    }

    /// Waits until there has been no progress for `limit`. The time before `since` does not count.
    pub(crate) async fn idle_for(&self, limit: Duration, since: Instant) {
        loop {
            let deadline = self.last_progress().max(since) + limit;
            if deadline <= Instant::now() {
                return;
            }
            time::sleep_until(deadline).await;
        }
    }
}

pub(crate) fn idle_message(limit: Duration) -> String {
    format!("it did not respond within {} ms", limit.as_millis())
}
