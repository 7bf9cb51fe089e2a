//! Fetches that still waited at the leader when their fetcher had another replica to ask for.
//!
//! The fetcher continues its session on a new connection, so that it need not name all partitions again. The leader then
//! rejects the old fetch, unless it has responded already. If the new fetch overtakes the old one, the new one is rejected.
//!
//! Invariant: an abandoned response is never applied. The session restarts if the leader would not repeat its contents.

use crate::peers::fetch::Session;
use crate::peers::fetched::Response;
use ottla_net::task::boxed;
use std::io;
use tokio::task::JoinSet;

/// The maximum number of abandoned fetches. Each keeps a connection open, usually for the rest of
/// `replica.fetch.wait.max.ms`.
const FETCHES_MAX: usize = 16;

/// The tasks that await the abandoned fetches. Each task returns whether its response can be ignored.
#[derive(Default)]
pub(super) struct AbandonedFetches(JoinSet<bool>);

impl AbandonedFetches {
    pub(super) fn add(
        &mut self,
        session: &mut Session,
        fetch: impl Future<Output = io::Result<Response>> + Send + 'static,
    ) {
        if self.0.len() < FETCHES_MAX && session.skip_response() {
            self.0.spawn(boxed(async { fetch.await.is_ok_and(|response| is_repeated(&response)) }));
        } else {
            self.restart(session);
        }
    }

    /// Checks the responses that have come since the last call.
    pub(super) fn check(&mut self, session: &mut Session) {
        while let Some(can_be_ignored) = self.0.try_join_next() {
            if !can_be_ignored.unwrap_or(false) {
                self.restart(session);
            }
        }
    }

    /// Restarts the session, which makes all abandoned fetches irrelevant.
    pub(super) fn restart(&mut self, session: &mut Session) {
        self.0 = JoinSet::new();
        session.restart();
    }
}

/// Whether the leader would send everything in `response` again. It repeats records and errors, but sends a new high
/// watermark or log start offset only once.
fn is_repeated(response: &Response) -> bool {
    response.partitions.iter().all(|it| it.error != 0 || it.diverging.is_some() || !it.records.is_empty())
}
