//! Returns memory to the operating system after many connections have closed. An allocator releases free memory only
//! while it is being called, and mimalloc releases only the calling thread's.
//!
//! Runs on the control runtime. Invariant: no data worker waits here. Each gives its memory back when it next has
//! nothing to do.

use crate::limits::connection_limits::ConnectionCounts;
use crate::time;
use ottla_os::memory;
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;

/// Releases free memory whenever many connections have closed. Runs until dropped.
pub(super) async fn run(connections: Arc<ConnectionCounts>, data: Handle, rounds: Arc<ReleaseRounds>) {
    /// The delay before the release, in which further connections can finish closing.
    const PAUSE: Duration = Duration::from_secs(1);
    loop {
        connections.ebbed().await;
        time::sleep(PAUSE).await;
        if memory::IS_PER_THREAD {
            rounds.ask(&data).await;
        }
        memory::release();
    }
}

/// Makes each worker of a runtime release its free memory once per round.
#[derive(Debug, Default)]
pub(super) struct ReleaseRounds {
    round: AtomicU64,
    /// The number of workers that have released their memory in this round.
    done: AtomicUsize,
}

impl ReleaseRounds {
    /// Returns the hook that each worker calls before it parks.
    pub(super) fn on_park(self: &Arc<Self>) -> impl Fn() + Send + Sync + use<> {
        thread_local! {
            static LAST_ROUND: Cell<u64> = const { Cell::new(0) };
        }
        let rounds = Arc::clone(self);
        move || {
            let round = rounds.round.load(Ordering::Acquire);
            if LAST_ROUND.replace(round) != round {
                memory::release();
                rounds.done.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    /// Starts a round, and spawns empty tasks to wake the parked workers. Tokio chooses which workers it wakes, so it
    /// may miss a worker, which then releases its memory after its next task.
    async fn ask(&self, data: &Handle) {
        const TRIES: usize = 20;
        const TRY_INTERVAL: Duration = Duration::from_millis(10);
        /// A worker that finds a task wakes another worker. There must be enough tasks to last until all are awake.
        const TASKS_PER_WORKER: usize = 256;
        self.done.store(0, Ordering::Relaxed);
        self.round.fetch_add(1, Ordering::Release);
        let workers = crate::replica::blocking::regular_workers(data);
        for _ in (0..TRIES).take_while(|_| self.done.load(Ordering::Relaxed) < workers) {
            for _ in 0..workers * TASKS_PER_WORKER {
                data.spawn(tokio::task::yield_now());
            }
            time::sleep(TRY_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;
    use tokio::runtime::Builder;

    #[test]
    fn a_thread_gives_memory_back_once_in_a_round_and_not_before_the_first() {
        let rounds = Arc::new(ReleaseRounds::default());
        let park = rounds.on_park();
        park();
        assert_eq!(rounds.done.load(Ordering::Relaxed), 0);
        rounds.round.fetch_add(1, Ordering::Release);
        park();
        park();
        assert_eq!(rounds.done.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn a_busy_worker_holds_up_no_other_and_takes_part_after_its_work() {
        let rounds = Arc::new(ReleaseRounds::default());
        let data = Builder::new_multi_thread().worker_threads(2).on_thread_park(rounds.on_park()).build().unwrap();
        let control = Builder::new_current_thread().enable_time().build().unwrap();
        let reaches = |count| {
            let reached = async {
                while rounds.done.load(Ordering::Relaxed) < count {
                    time::sleep(Duration::from_millis(1)).await;
                }
            };
            control.block_on(async { time::timeout(Duration::from_secs(120), reached).await }).is_ok()
        };
        let barrier = Arc::new(Barrier::new(2));
        let of_worker = Arc::clone(&barrier);
        data.spawn(async move {
            of_worker.wait();
            of_worker.wait();
        });
        barrier.wait();
        control.block_on(rounds.ask(data.handle()));
        let while_busy = (reaches(1), rounds.done.load(Ordering::Relaxed));
        barrier.wait();
        assert_eq!(while_busy, (true, 1));
        assert!(reaches(2));
    }
}
