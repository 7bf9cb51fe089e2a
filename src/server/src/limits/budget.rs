//! The node's budget of bytes (`queued.max.request.bytes`).
//!
//! Owner: the node, which has several; shared by all connections. Bytes are reserved by what a connection has sent, not
//! by what it announces, so a client that announces much and has sent little holds little. When the budget is
//! exhausted, readers wait and TCP pushes back. To avoid a deadlock between partly read requests, one connection at a
//! time may exceed the limit until its request is complete: the most that is ever held is the limit, an eighth of it
//! for Produces that wait for followers, and one legal frame.
//!
//! No lock is taken while nobody waits. Freed bytes go to the smallest waiting reservations, and only those are woken. The
//! overdraft goes to the one that has waited longest, so a large request is not starved.
//!
//! A connection reports a stall when others wait for memory that only its peer can free. Many peers often die together,
//! so unfinished frames then leave the queue for a while, and continue on disk (`network/spill.rs`).
//!
//! Responses in memory are only counted, because they cannot be deferred. Above the limit, connections whose peers do
//! not read theirs are closed (see [`crate::network::connection`]).

use ottla_base::sync::Mutex;
use ottla_net::time::Instant;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

/// How long a stall counts as recent. The node must reach the unfinished frames of the other dead peers in this time.
const RECENT_STALL: Duration = Duration::from_secs(10);

/// Shared count of the bytes that requests and responses hold.
#[derive(Debug)]
pub struct Budget {
    limit: usize,
    /// The limit that would apply without `memory.limit.bytes`. Requests wait at `limit`, but fail only above this.
    ceiling: usize,
    used: AtomicUsize,
    outgoing: AtomicUsize,
    /// The number of reservations that wait, readable without the lock.
    waiting: AtomicUsize,
    waiters: Mutex<Waiters>,
    overflow: Arc<Semaphore>,
    last_stall: Mutex<Option<Instant>>,
    stalls: Notify,
    /// Serializes large responses that wait for other responses to be sent.
    pub(crate) listing_turn: Semaphore,
}

#[derive(Debug, Default)]
struct Waiters {
    /// Keyed by the bytes that are wanted, and then by the order of arrival.
    queue: BTreeMap<(usize, u64), oneshot::Sender<()>>,
    arrivals: u64,
}

impl Budget {
    pub fn new(limit: usize) -> Arc<Budget> {
        Budget::lowered(limit, limit)
    }

    /// Creates a budget that the node's memory limit has lowered from `ceiling` to `limit`.
    pub fn lowered(limit: usize, ceiling: usize) -> Arc<Budget> {
        Arc::new(Budget {
            limit: limit.max(1),
            ceiling: ceiling.max(limit).max(1),
            used: AtomicUsize::new(0),
            outgoing: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            waiters: Mutex::default(),
            overflow: Arc::new(Semaphore::new(1)),
            last_stall: Mutex::default(),
            stalls: Notify::new(),
            listing_turn: Semaphore::new(1),
        })
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    pub(crate) fn ceiling(&self) -> usize {
        self.ceiling
    }

    pub(crate) fn is_lowered(&self) -> bool {
        self.limit < self.ceiling
    }

    /// Whether unsent responses take half of a lowered budget, so that further ones should hold little memory.
    pub(crate) fn is_short_for_responses(&self) -> bool {
        self.is_lowered() && self.outgoing() > self.limit / 2
    }

    /// Bytes that requests hold now.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// Whether at least half is free. Reading ahead and pipelining stop otherwise, which leaves the other half to the
    /// first request of each connection.
    pub(crate) fn has_headroom(&self) -> bool {
        self.used() <= self.limit / 2
    }

    /// How many requests wait for bytes now.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Records that a stalled peer holds memory that others wait for.
    pub(crate) fn report_stall(&self) {
        *self.last_stall.lock() = Some(Instant::now());
        self.stalls.notify_waiters();
    }

    pub(crate) fn has_recent_stall(&self) -> bool {
        self.last_stall.lock().is_some_and(|at| at.elapsed() < RECENT_STALL)
    }

    /// Completes at the first stall that is reported after this call.
    pub(crate) fn next_stall(&self) -> Notified<'_> {
        self.stalls.notified()
    }

    /// Returns the bytes of unsent responses in memory.
    pub fn outgoing(&self) -> usize {
        self.outgoing.load(Ordering::Relaxed)
    }

    /// Whether the unsent responses exceed the limit.
    pub fn is_outgoing_above_limit(&self) -> bool {
        self.outgoing() > self.limit
    }

    pub(crate) fn add_outgoing(&self, n: usize) {
        self.outgoing.fetch_add(n, Ordering::Relaxed);
    }

    pub(crate) fn sub_outgoing(&self, n: usize) {
        self.outgoing.fetch_sub(n, Ordering::Relaxed);
    }

    fn try_take(&self, n: usize) -> bool {
        self.try_take_within(n, self.limit)
    }

    fn try_take_within(&self, n: usize, limit: usize) -> bool {
        let mut used = self.used.load(Ordering::SeqCst);
        loop {
            // A single reservation above the whole budget is admitted when it is alone.
            if used.saturating_add(n) > limit && used > 0 {
                return false;
            }
            match self.used.compare_exchange_weak(used, used + n, Ordering::SeqCst, Ordering::SeqCst) {
                Ok(_) => return true,
                Err(now) => used = now,
            }
        }
    }

    /// Returns `n` bytes to the budget. `waiting` and `used` are sequentially consistent, so either this call sees a
    /// new waiter, or that waiter sees the freed bytes.
    fn give_back(&self, n: usize) {
        if n > 0 {
            self.used.fetch_sub(n, Ordering::SeqCst);
            if self.waiting.load(Ordering::SeqCst) > 0 {
                self.grant(&mut self.waiters.lock());
            }
        }
    }

    /// Takes bytes on behalf of as many waiters as they suffice for, and wakes those.
    fn grant(&self, waiters: &mut Waiters) {
        while let Some(smallest) = waiters.queue.first_entry().filter(|it| self.try_take(it.key().0)) {
            // A waiter that has been cancelled returns the bytes when its `Waiting` is dropped.
            let _ = smallest.remove().send(());
        }
    }
}

/// A place in a budget's queue.
struct Waiting<'a> {
    budget: &'a Budget,
    key: Option<(usize, u64)>,
}

impl<'a> Waiting<'a> {
    fn new(budget: &'a Budget, bytes: usize, granted: oneshot::Sender<()>) -> Waiting<'a> {
        budget.waiting.fetch_add(1, Ordering::SeqCst);
        let mut waiters = budget.waiters.lock();
        waiters.arrivals += 1;
        let key = (bytes, waiters.arrivals);
        waiters.queue.insert(key, granted);
        budget.grant(&mut waiters);
        Waiting { budget, key: Some(key) }
    }

    /// Leaves the queue. Returns the bytes that were granted, which the caller now owns.
    fn leave(&mut self) -> usize {
        let Some(key) = self.key.take() else { return 0 };
        self.budget.waiting.fetch_sub(1, Ordering::SeqCst);
        if self.budget.waiters.lock().queue.remove(&key).is_some() { 0 } else { key.0 }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let granted = self.leave();
        self.budget.give_back(granted);
    }
}

/// The memory that one request holds, which returns to the budget when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: Arc<Budget>,
    held: usize,
    overflow: Option<OwnedSemaphorePermit>,
}

impl Reservation {
    /// Creates an empty reservation.
    pub fn new(budget: &Arc<Budget>) -> Reservation {
        Reservation { budget: Arc::clone(budget), held: 0, overflow: None }
    }

    pub(crate) fn held(&self) -> usize {
        self.held
    }

    pub(crate) fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Whether this reservation holds the permit to exceed the limit.
    pub fn overdraws(&self) -> bool {
        self.overflow.is_some()
    }

    /// Whether any reservation is waiting for bytes from the same budget. After a stall, the waiters may be on disk.
    pub(crate) fn is_waited_for(&self) -> bool {
        self.budget.waiting() > 0 || self.budget.has_recent_stall()
    }

    /// Adds `n` bytes if the budget has them now (or this reservation may overdraw it).
    pub fn try_grow(&mut self, n: usize) -> bool {
        if self.overflow.is_some() {
            self.budget.used.fetch_add(n, Ordering::SeqCst);
        } else if !self.budget.try_take(n) {
            return false;
        }
        self.held += n;
        true
    }

    /// Adds `n` bytes if they fit below the budget's ceiling. This is for a request that would otherwise fail.
    pub(crate) fn try_grow_to_ceiling(&mut self, n: usize) -> bool {
        let is_taken = self.budget.try_take_within(n, self.budget.ceiling);
        if is_taken {
            self.held += n;
        }
        is_taken
    }

    /// Adds `n` bytes, waiting until the budget has them or this reservation is the one that may overdraw it.
    ///
    /// Cancel safe: what was not granted is not held.
    pub async fn grow(&mut self, n: usize) {
        if self.try_grow(n) {
            return;
        }
        let (grant, granted) = oneshot::channel();
        let mut waiting = Waiting::new(&self.budget, n, grant);
        tokio::select! {
            biased;
            _ = granted => {}
            Ok(permit) = Arc::clone(&self.budget.overflow).acquire_owned() => self.overflow = Some(permit),
        }
        self.budget.used.fetch_add(n - waiting.leave(), Ordering::SeqCst);
        self.held += n;
    }

    /// Like [`Reservation::grow`], but returns without the bytes as soon as the budget has a recent stall.
    pub(crate) async fn grow_unless_stalled(&mut self, n: usize) {
        let budget = Arc::clone(&self.budget);
        let stall = budget.next_stall();
        if !budget.has_recent_stall() {
            tokio::select! {
                // The stalled peer's overdraft must not pass to the next dead one.
                biased;
                () = stall => {}
                () = self.grow(n) => {}
            }
        }
    }

    /// Gives back all but `n` bytes.
    pub(crate) fn shrink_to(&mut self, n: usize) {
        if n < self.held {
            let back = self.held - n;
            self.held = n;
            // The remaining bytes may be held for a long time, so release the overdraft permit, unless the budget is
            // still exceeded by more than an eighth.
            let excess = self.budget.used().saturating_sub(back).saturating_sub(self.budget.limit);
            if n == 0 || excess <= self.budget.limit / 8 {
                self.overflow = None;
            }
            self.budget.give_back(back);
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        // Release the overdraft permit first: whoever is woken by the bytes may need it.
        self.overflow = None;
        self.budget.give_back(self.held);
    }
}

/// The reservation of a request that has started. Its connection and its handler share it.
#[derive(Clone, Debug)]
pub struct RequestMemory(Arc<Mutex<Reservation>>);

impl RequestMemory {
    pub(crate) fn new(reservation: Reservation) -> RequestMemory {
        RequestMemory(Arc::new(Mutex::new(reservation)))
    }

    /// See [`Reservation::shrink_to`].
    pub(crate) fn shrink_to(&self, bytes: usize) {
        self.0.lock().shrink_to(bytes);
    }

    /// Returns the part of the reservation that holds `bytes` of records.
    pub(crate) fn of_records(&self, bytes: usize) -> Arc<RecordsMemory> {
        Arc::new(RecordsMemory { request: self.clone(), bytes })
    }
}

/// The memory of a Produce's records. Each batch holds it until it is written, because each keeps the whole frame allocated.
/// So the bytes return to the budget after the last append, while the request may still wait for followers.
#[derive(Debug)]
pub struct RecordsMemory {
    request: RequestMemory,
    bytes: usize,
}

impl Drop for RecordsMemory {
    fn drop(&mut self) {
        let mut reservation = self.request.0.lock();
        let rest = reservation.held.saturating_sub(self.bytes);
        reservation.shrink_to(rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Wake, Waker};
    use std::time::Duration;

    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns a reservation that has the whole budget, and the one that overdraws it by `excess`.
    async fn exhausted(budget: &Arc<Budget>, excess: usize) -> (Reservation, Reservation) {
        let (mut all, mut overdraft) = (Reservation::new(budget), Reservation::new(budget));
        all.grow(budget.limit()).await;
        overdraft.grow(excess).await;
        (all, overdraft)
    }

    #[tokio::test]
    async fn a_release_wakes_only_the_waiters_that_it_has_bytes_for() {
        for count in [10, 100] {
            let budget = Budget::new(100);
            let (mut all, _overdraft) = exhausted(&budget, 10).await;
            let wakes = Arc::new(Wakes(AtomicUsize::new(0)));
            let waker = Waker::from(Arc::clone(&wakes));
            let mut others: Vec<_> = (0..count).map(|_| Reservation::new(&budget)).collect();
            let mut waiting: Vec<_> = others.iter_mut().map(|other| Box::pin(other.grow(10))).collect();
            assert!(waiting.iter_mut().all(|it| it.as_mut().poll(&mut Context::from_waker(&waker)).is_pending()));
            all.shrink_to(65);
            assert_eq!((wakes.0.load(Ordering::Relaxed), budget.used()), (2, 95));
            drop(waiting);
            assert_eq!((budget.used(), budget.waiting()), (75, 0), "cancelled waiters return their bytes");
        }
    }

    #[tokio::test]
    async fn the_overdraft_passes_on_when_little_remains_above_the_limit() {
        let (_all, mut overdraft) = exhausted(&Budget::new(800), 500).await;
        overdraft.shrink_to(101);
        assert!(overdraft.overdraws());
        overdraft.shrink_to(100);
        assert!(!overdraft.overdraws());
    }

    #[tokio::test]
    async fn a_full_budget_waits_and_one_reservation_may_overdraw() {
        let budget = Budget::new(100);
        let mut a = Reservation::new(&budget);
        let mut b = Reservation::new(&budget);
        let mut c = Reservation::new(&budget);
        a.grow(60).await;
        b.grow(40).await;
        assert!(!a.try_grow(1));
        // Nobody frees anything, so the first who waits overdraws: no deadlock.
        a.grow(50).await;
        assert_eq!(budget.used(), 150);
        assert!(a.overdraws() && !b.overdraws());
        // Only one reservation may overdraw the budget at a time.
        assert!(ottla_net::time::timeout(Duration::from_millis(20), c.grow(1)).await.is_err());
        assert_eq!(budget.waiting(), 0);
        drop(a);
        c.grow(1).await;
        assert_eq!(budget.used(), 41);
        drop((b, c));
        assert_eq!(budget.used(), 0);
    }

    #[tokio::test]
    async fn a_stall_ends_the_waits_of_unfinished_frames_before_they_get_the_overdraft() {
        let budget = Budget::new(100);
        let (all, overdraft) = exhausted(&budget, 10).await;
        let mut others: Vec<_> = (0..10).map(|_| Reservation::new(&budget)).collect();
        let mut waiting: Vec<_> = others.iter_mut().map(|other| Box::pin(other.grow_unless_stalled(10))).collect();
        let context = &mut Context::from_waker(Waker::noop());
        assert!(waiting.iter_mut().all(|it| it.as_mut().poll(context).is_pending()));
        budget.report_stall();
        drop(overdraft);
        assert!(waiting.iter_mut().all(|it| it.as_mut().poll(context).is_ready()));
        assert_eq!((budget.used(), budget.waiting(), budget.overflow.available_permits()), (all.held(), 0, 1));
    }

    #[tokio::test]
    async fn a_frame_above_the_whole_budget_is_admitted_alone() {
        let budget = Budget::new(10);
        let mut a = Reservation::new(&budget);
        a.grow(1000).await;
        assert_eq!(a.held(), 1000);
    }

    #[tokio::test]
    async fn released_bytes_wake_a_waiter() {
        let budget = Budget::new(100);
        let mut a = Reservation::new(&budget);
        let mut b = Reservation::new(&budget);
        let mut c = Reservation::new(&budget);
        a.grow(100).await;
        b.grow(10).await;
        assert_eq!(budget.used(), 110, "b overdraws");
        let waits = tokio::spawn(async move {
            c.grow(50).await;
            c
        });
        while budget.waiting() == 0 {
            tokio::task::yield_now().await;
        }
        assert!(b.overdraws());
        a.shrink_to(60);
        tokio::task::yield_now().await;
        assert!(!waits.is_finished(), "70 + 50 is still too much");
        b.shrink_to(0);
        // 60 + 50 is above the limit as well, but b no longer needs its overdraft permit.
        let c = waits.await.unwrap();
        assert_eq!(budget.used(), 110);
        drop((a, b, c));
        assert_eq!((budget.used(), budget.waiting()), (0, 0));
    }
}
