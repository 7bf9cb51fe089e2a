//! The rate limit of log lines about rejected requests and closed connections, and the lines with their counts.
//!
//! A task runs only while there is something to count, so an idle node has no timer.

use super::failed_requests::{Failure, Successes};
use ottla_base::sync::Mutex;
use ottla_diagnostics::Repeats;
use ottla_diagnostics::retries::Retries;
use ottla_net::task::boxed;
use ottla_net::time;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(crate) const LOGGER: &str = "kafka.server.KafkaApis";
const INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub struct RejectionLog {
    rejections: Arc<Limit>,
    /// Warnings have a limit of their own, so that no number of rejections hides one.
    warnings: Arc<Limit>,
    /// The listed failures that a later success withdraws.
    retries: Mutex<Retries<Failure>>,
    /// Whether `retries` has any, so that steady traffic does not take its lock.
    has_retries: AtomicBool,
    pub(crate) successes: Mutex<Successes<i64>>,
}

#[derive(Debug, Default)]
struct Limit(Mutex<Repeats>);

impl RejectionLog {
    pub(crate) fn has_retries(&self) -> bool {
        self.has_retries.load(Ordering::Acquire)
    }

    pub(crate) fn with_retries<R>(&self, change: impl FnOnce(&mut Retries<Failure>) -> R) -> R {
        let mut retries = self.retries.lock();
        let result = change(&mut retries);
        self.has_retries.store(!retries.is_empty(), Ordering::Release);
        result
    }

    /// Counts an event of a client, and returns whether the caller is to log it. See [`Repeats::admit`].
    pub(crate) fn admit(&self, address: IpAddr, kind: &str, what: &str) -> bool {
        self.rejections.admit(address, kind, what)
    }

    /// Like `admit`, but for a line at WARN. `address` is `None` if it concerns no single client.
    pub(crate) fn admit_warning(&self, address: Option<IpAddr>, kind: &str, what: &str) -> bool {
        self.warnings.admit(address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), kind, what)
    }

    /// Warns of a login with an invalid token, unless the rate limit holds that back.
    pub fn warn_of_token(&self, address: IpAddr, why: &str) {
        let address = address.to_canonical();
        let what = format!("Could not validate the access token from {address}: {why}");
        if self.admit_warning(Some(address), "INVALID_TOKEN", &what) {
            tracing::warn!(
                target: ottla_security::sasl::TOKEN_LOGGER,
                "{what}. The login is rejected. Check the client's token against the listener's OAUTHBEARER settings."
            );
        }
    }

    /// Logs the counts that have not been logged yet.
    pub fn log_counts(&self) {
        self.rejections.log_counts();
        self.warnings.log_counts();
    }
}

impl Limit {
    fn admit(self: &Arc<Self>, address: IpAddr, kind: &str, what: &str) -> bool {
        let mut repeats = self.0.lock();
        if repeats.is_empty() {
            let limit = Arc::clone(self);
            tokio::spawn(boxed(async move {
                time::sleep(INTERVAL).await;
                while limit.log_counts() {
                    time::sleep(INTERVAL).await;
                }
            }));
        }
        repeats.admit(address, kind, what)
    }

    /// Logs the counts since the last call. Returns whether any event is still being counted.
    fn log_counts(&self) -> bool {
        let (summary, is_counting) = {
            let mut repeats = self.0.lock();
            (repeats.end_interval(), !repeats.is_empty())
        };
        for (what, count) in summary.repeated {
            let times = if count == 1 { "time" } else { "times" };
            tracing::info!(target: LOGGER, "This happened {count} more {times} in the last minute: {what}");
        }
        if summary.unlisted > 0 {
            tracing::info!(
                target: LOGGER,
                "{} more rejections of the last minute were not logged, because there were too many different ones. Set \
                 kafka.request.logger to DEBUG to see each.",
                summary.unlisted
            );
        }
        is_counting
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn repeated_warnings_of_a_token_are_counted_instead_of_logged() {
        let log = RejectionLog::default();
        (0..100).for_each(|_| log.warn_of_token(Ipv4Addr::LOCALHOST.into(), "it has expired"));
        let what = "Could not validate the access token from 127.0.0.1: it has expired";
        assert_eq!(log.warnings.0.lock().end_interval().repeated, [(what.to_owned(), 99)]);
    }
}
