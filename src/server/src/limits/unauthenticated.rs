//! The connections of one listener that have not finished TLS and SASL yet.
//!
//! Invariants
//! - Together they take a bounded amount of memory, apart from the node's budget. Beyond the bound the oldest ones are
//!   closed: a real client authenticates in a moment.
//! - Their handshakes leave half of the workers to authenticated connections.

use super::budget::Budget;
use ottla_base::sync::Mutex;
use ottla_net::time;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};

const BYTES_MAX: usize = 64 << 20;
/// The memory that a connection counts for once it has sent anything, beside its bytes.
const CONNECTION_BYTES: usize = 8 * 1024;
/// Received bytes count twice, because buffers grow by doubling.
const GROWTH: usize = 2;
/// The time that a connection has for TLS and the login together.
const TIME_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct UnauthenticatedPool {
    usage: Mutex<Usage>,
    next: AtomicU64,
    turns: Semaphore,
    /// The budget that the frames of these connections are reserved from. It is large enough that none waits for it.
    pub budget: Arc<Budget>,
}

#[derive(Debug, Default)]
struct Usage {
    /// The connections that have sent something, oldest first: the bytes of each, and the way to evict it.
    all: BTreeMap<u64, (usize, Arc<Notify>)>,
    bytes: usize,
}

/// One connection's place in an [`UnauthenticatedPool`].
#[derive(Debug)]
pub struct Unauthenticated {
    pub pool: Arc<UnauthenticatedPool>,
    number: u64,
    evicted: Arc<Notify>,
}

impl UnauthenticatedPool {
    pub(crate) fn new() -> Arc<UnauthenticatedPool> {
        let workers = super::cores();
        let turns = Semaphore::new(workers.div_ceil(2));
        let budget = Budget::new(4 * BYTES_MAX);
        Arc::new(UnauthenticatedPool { usage: Mutex::default(), next: AtomicU64::new(0), turns, budget })
    }

    pub(crate) fn enter(self: &Arc<Self>) -> Unauthenticated {
        Unauthenticated {
            pool: Arc::clone(self),
            number: self.next.fetch_add(1, Ordering::Relaxed),
            evicted: Arc::default(),
        }
    }

    /// Runs a handshake. Each of its steps waits for a turn, and lets other tasks go first.
    pub(crate) async fn in_turns<F: Future>(&self, handshake: F) -> F::Output {
        let mut handshake = pin!(handshake);
        loop {
            let mut turn = Some(self.turns.acquire().await);
            tokio::task::yield_now().await;
            // This future is polled again when the handshake can continue.
            let step = poll_fn(|cx| match turn.take() {
                Some(_turn) => handshake.as_mut().poll(cx).map(Some),
                None => Poll::Ready(None),
            });
            if let Some(output) = step.await {
                return output;
            }
        }
    }
}

impl Unauthenticated {
    /// Counts `count` received bytes, and evicts the oldest connections while the pool is over its bound.
    pub(crate) fn received(&self, count: usize) {
        let Usage { all, bytes } = &mut *self.pool.usage.lock();
        let (own, _) = all.entry(self.number).or_insert_with(|| (0, Arc::clone(&self.evicted)));
        let more = GROWTH * count + if *own == 0 { CONNECTION_BYTES } else { 0 };
        *own += more;
        *bytes += more;
        while *bytes > BYTES_MAX
            && let Some((_, (held, oldest))) = all.pop_first()
        {
            *bytes -= held;
            oldest.notify_one();
        }
    }

    /// Stops counting the connection: it has authenticated, or is closed.
    pub(crate) fn leave(&self) {
        let Usage { all, bytes } = &mut *self.pool.usage.lock();
        *bytes -= all.remove(&self.number).map_or(0, |(held, _)| held);
    }

    /// Returns when the connection is evicted or its time is over. Unless it has authenticated, it is then to be
    /// closed.
    pub(crate) async fn is_overdue(&self) {
        // A time-out and an eviction mean the same.
        let _ = time::timeout(TIME_MAX, self.evicted.notified()).await;
    }
}

impl Drop for Unauthenticated {
    fn drop(&mut self) {
        self.leave();
    }
}
