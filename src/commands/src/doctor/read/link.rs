//! One connection to one address. Unlike a client, it never fails over and never retries, so a failure can be
//! attributed to that address.
//!
//! Invariant: each request has a timeout, and so do all requests together. No request is sent after a failure.

use crate::address::{AddressFault, address_of, explain, reach};
use crate::doctor::gaps::Cause;
use ottla_client::connection::left_until;
use ottla_client::{Config, Node, Request, Session};
use ottla_net::time::{self, Instant};
use ottla_protocol::api::Api;
use std::future::poll_fn;
use std::ops::RangeInclusive;
use std::task::Poll;
use std::time::Duration;

/// The limit for one response, in multiples of the timeout for connecting.
const RESPONSE_TIMEOUTS: u32 = 3;
/// The limit for all responses together, in the same unit. Otherwise a slow broker could take hours in a large cluster.
const TOTAL_TIMEOUTS: u32 = 24;

pub(crate) const ANY_VERSION: RangeInclusive<i16> = 0..=i16::MAX;

#[derive(Debug)]
pub(super) struct Link {
    session: Session,
    response_timeout: Duration,
    time_left: Duration,
    failure: Option<Cause>,
    has_timed_out: bool,
}

impl Link {
    pub(super) async fn open(node: &Node, config: &Config, timeout: Duration) -> Result<Link, AddressFault> {
        let deadline = Instant::now() + timeout;
        let session = Session::secure(reach(node, timeout).await?, node, config, deadline).await;
        let session = session.map_err(|error| AddressFault::of_handshake(&error, timeout, deadline))?;
        Ok(Link {
            session,
            response_timeout: RESPONSE_TIMEOUTS * timeout,
            time_left: TOTAL_TIMEOUTS * timeout,
            failure: None,
            has_timed_out: false,
        })
    }

    pub(super) fn node(&self) -> &Node {
        &self.session.node
    }

    pub(crate) fn response_timeout(&self) -> Duration {
        self.response_timeout
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    pub(crate) fn has_timed_out(&self) -> bool {
        self.has_timed_out
    }

    /// Returns the highest of `versions` that both sides support.
    pub(super) fn version<R: Request>(&self, versions: RangeInclusive<i16>) -> Result<i16, Cause> {
        self.session.version(R::KEY, &versions).map_err(|_| {
            let name = Api::of(R::KEY).map_or("a request", |api| api.name);
            Cause::Unsupported(match versions.start() {
                0 => name.to_owned(),
                oldest => format!("{name} in version {oldest}"),
            })
        })
    }

    pub(super) async fn send<R: Request>(
        &mut self,
        request: &R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, Cause> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let version = self.version::<R>(versions)?;
        // A quota's delay counts only towards the limit for all requests.
        if let Some(end) = self.session.muted_until {
            let wait = left_until(end).min(self.time_left);
            time::sleep(wait).await;
            self.time_left -= wait;
        }
        let (start, limit) = (Instant::now(), self.response_timeout.min(self.time_left));
        let response = self.session.ask(request, version, limit).await;
        self.time_left = self.time_left.saturating_sub(start.elapsed());
        response.map_err(|error| {
            let (address, name) = (address_of(self.node()), Api::of(R::KEY).map_or("a request", |api| api.name));
            self.has_timed_out = start.elapsed() >= limit;
            let why = match self.has_timed_out {
                true => format!("{address} did not respond to {name} in time. A slow broker needs a higher --timeout"),
                false => format!("{address} gave no valid response to {name} ({})", explain(&error)),
            };
            self.failure.insert(Cause::Failed(why)).clone()
        })
    }
}

/// Runs futures concurrently, and returns their results in order. Unlike tasks, they may borrow.
pub(crate) async fn concurrently<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut running = Vec::from_iter(futures.into_iter().map(|future| (Box::pin(future), None)));
    poll_fn(|context| {
        for (future, output) in running.iter_mut().filter(|(_, output)| output.is_none()) {
            if let Poll::Ready(result) = future.as_mut().poll(context) {
                *output = Some(result);
            }
        }
        if running.iter().all(|(_, output)| output.is_some()) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    running.into_iter().filter_map(|(_, output)| output).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_client::Properties;
    use tokio::net::TcpListener;

    async fn fault_at(listener: &TcpListener, timeout: Duration) -> AddressFault {
        let properties = Properties::from([("bootstrap.servers".into(), listener.local_addr().unwrap().to_string())]);
        let config = Config::admin(&properties).unwrap();
        Link::open(&config.bootstrap[0], &config, timeout).await.unwrap_err()
    }

    #[tokio::test]
    async fn a_silent_peer_is_distinguished_from_one_that_closes_the_connection() {
        let (silent, second) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Duration::from_secs(1));
        assert_eq!(fault_at(&silent, second).await, AddressFault::Silent(second));
        let closing = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (fault, ()) = tokio::join!(fault_at(&closing, 60 * second), async { drop(closing.accept().await) });
        assert!(matches!(fault, AddressFault::Closed(_)), "{fault:?}");
    }

    #[tokio::test]
    async fn no_future_waits_for_the_one_before_it() {
        let all_started = &tokio::sync::Barrier::new(3);
        let futures = [1, 2, 3].map(|number| async move {
            all_started.wait().await;
            number
        });
        assert_eq!(concurrently(futures).await, [1, 2, 3]);
    }
}
