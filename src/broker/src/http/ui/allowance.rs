//! Limits the memory that queries keep while they wait: fetched batches, schemas as text, and the response.
//!
//! A reservation of `work_memory` must not be held across an await. So a query that reads or encodes records first waits
//! for an allowance from a quarter of the node's memory, and sizes all of these by it.

use crate::http::{self, HttpResult, Rejection};
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

const TOTAL_MIB_MIN: u64 = 16;
const TOTAL_MIB_MAX: u64 = 8 << 10;
/// How many lists can be read at once on a large node.
const LISTS_MAX: u32 = 8;
const LIST_MIB_MIN: u32 = 32;
/// This is enough for fields of 16 MiB.
const COMPLETE_MIB: u32 = 256;
/// A smaller message needs no allowance while it is sent, so that a slow peer does not delay other queries.
const SMALL_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    /// Truncated records, or one record that is written.
    List,
    /// Complete records.
    Complete,
}

#[derive(Debug)]
pub(crate) struct Allowances {
    /// One permit for each MiB.
    free: Arc<Semaphore>,
    total_mib: u32,
}

impl Allowances {
    pub(crate) fn new(memory_bytes: Option<u64>) -> Allowances {
        let total_mib = ((memory_bytes.unwrap_or(u64::MAX) >> 20) / 4).clamp(TOTAL_MIB_MIN, TOTAL_MIB_MAX) as u32;
        Allowances { free: Arc::new(Semaphore::new(total_mib as usize)), total_mib }
    }

    /// `caller` is closed once nobody waits for the response.
    pub(crate) fn lease(&self, caller: oneshot::Sender<()>) -> Lease<'_> {
        Lease { allowances: self, caller, permit: None }
    }
}

/// One query's access to the allowances.
#[derive(Debug)]
pub(crate) struct Lease<'a> {
    allowances: &'a Allowances,
    caller: oneshot::Sender<()>,
    permit: Option<OwnedSemaphorePermit>,
}

impl Lease<'_> {
    /// Waits for the query's allowance. Precondition: the user is authorized, and the query has none yet.
    pub(crate) async fn take(&mut self, need: Need) -> HttpResult<Allowance> {
        let Allowances { free, total_mib } = self.allowances;
        let least_mib = if need == Need::Complete { COMPLETE_MIB } else { LIST_MIB_MIN };
        let mib = (total_mib / LISTS_MAX).clamp(least_mib.min(*total_mib), *total_mib);
        self.permit = tokio::select! {
            biased;
            () = self.caller.closed() => None,
            permit = Arc::clone(free).acquire_many_owned(mib) => permit.ok(),
        };
        self.check_caller().map(|()| Allowance { bytes: (mib as usize) << 20 })
    }

    pub(crate) fn check_caller(&self) -> HttpResult<()> {
        if self.caller.is_closed() { Err(Rejection::unavailable("the connection was closed")) } else { Ok(()) }
    }

    /// Gives the allowance back, unless the `bytes` that the query still holds are many.
    pub(crate) fn keep_for(&mut self, bytes: usize) {
        self.permit.take_if(|_| bytes <= SMALL_BYTES);
    }

    /// Returns the body of the response. A large one keeps the allowance until it has been written.
    pub(crate) fn into_body(mut self, text: String) -> Bytes {
        self.keep_for(text.len());
        http::with_slot(text, self.permit)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Allowance {
    bytes: usize,
}

impl Allowance {
    /// What the fetches of one round ask for together.
    pub(crate) fn fetch_bytes(self) -> usize {
        self.bytes / 8
    }

    /// What their responses may have together. Each has its first batch, whatever it was asked for.
    pub(crate) fn fetched_bytes_max(self) -> usize {
        self.bytes / 2
    }

    pub(crate) fn schema_bytes_max(self) -> usize {
        self.bytes / 8
    }

    /// The limit of a response, and of a field in it. Each is in memory several times: as Base64, decoded, and escaped.
    pub(crate) fn shown_bytes_max(self) -> usize {
        self.bytes / 16
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_small_node_reads_for_one_query_at_a_time_and_for_no_caller_that_has_gone() {
        let allowances = Allowances::new(Some(128 << 20));
        let (caller, _waiting) = oneshot::channel();
        let mut first = allowances.lease(caller);
        assert_eq!(first.take(Need::List).await.unwrap().shown_bytes_max(), 2 << 20);
        let body = first.into_body("x".repeat(SMALL_BYTES + 1));
        assert_eq!(allowances.free.available_permits(), 0);

        let (caller, waiting) = oneshot::channel();
        let mut second = allowances.lease(caller);
        let (taken, ()) = tokio::join!(second.take(Need::List), async { drop(waiting) });
        assert!(taken.is_err());
        drop(body);
        assert_eq!(allowances.free.available_permits(), 32);
    }
}
