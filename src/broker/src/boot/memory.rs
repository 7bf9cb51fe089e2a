//! Returns free memory to the operating system when [`Policy`] says so, and warns if too much remains. An allocator
//! releases free memory only while it is being called, and mimalloc releases only the calling thread's.
//!
//! Runs on the control runtime.
//!
//! Invariants
//! - No data worker waits here. Each gives its memory back when it next has nothing to do.
//! - An idle node has no timer here. It is checked when a heartbeat, a connection or disk I/O wakes the runtime anyway.

use super::memory_policy::{CHECK_INTERVAL_MIN, Decision, Policy};
use ottla_config::layers::MEMORY_LIMIT;
use ottla_config::memory::MemoryPlan;
use ottla_net::time::{self, Instant};
use ottla_os::memory;
use ottla_os::usage::{self, ThreadClock};
use ottla_server::node::Node;
use ottla_server::node::memory::budgets;
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;

/// While requests and responses hold this much, another release is pending, however little work it takes to end them.
const BURST_BYTES: usize = 4 << 20;

/// Runs until dropped.
pub(super) async fn run(node: Arc<Node>, control_woke: Arc<Notify>, data: Handle, rounds: Arc<ReleaseRounds>) {
    let plan = node.config.memory_plan();
    let mut policy = Policy::new(plan.limit_bytes());
    let start = Instant::now();
    loop {
        let now = start.elapsed();
        let is_burst = node.budget.used() + node.budget.outgoing() >= BURST_BYTES;
        if is_burst {
            policy.note_work();
        }
        match policy.check(now, usage::cpu_time(), memory::anonymous_bytes) {
            Decision::Idle => loop {
                tokio::select! {
                    () = control_woke.notified() => {}
                    () = node.connections.ebbed() => policy.note_work(),
                }
                if start.elapsed() >= now + CHECK_INTERVAL_MIN {
                    break;
                }
            },
            Decision::CheckAfter(interval) => time::sleep(interval).await,
            Decision::Release => {
                let cost = release(&data, &rounds).await;
                let bytes = memory::anonymous_bytes().unwrap_or(0);
                policy.on_released(start.elapsed(), usage::cpu_time(), cost, bytes);
                if is_burst {
                    policy.note_work();
                }
                let state_bytes = if policy.is_near_limit(bytes) { outside_budgets(&node, bytes).await } else { 0 };
                if policy.should_warn(now, state_bytes) {
                    warn_of_state(state_bytes, plan);
                }
                time::sleep(CHECK_INTERVAL_MIN).await;
            }
        }
    }
}

/// Returns the CPU time that the release took, where the system reports it.
async fn release(data: &Handle, rounds: &ReleaseRounds) -> Duration {
    let timed = || {
        let cpu_time = || ThreadClock::current().and_then(ThreadClock::cpu_time).unwrap_or_default();
        let before = cpu_time();
        memory::release();
        cpu_time().saturating_sub(before)
    };
    if memory::IS_PER_THREAD {
        let cost = timed();
        rounds.ask(data).await;
        return cost;
    }
    // glibc walks the entire heap, which could delay heartbeats.
    spawn_blocking(timed).await.unwrap_or_default()
}

/// Returns the part of `bytes` that no budget counts. Reading the budgets takes locks that data workers may hold.
async fn outside_budgets(node: &Arc<Node>, bytes: u64) -> u64 {
    let node = Arc::clone(node);
    let counted = spawn_blocking(move || budgets(&node).iter().map(|budget| budget.used_bytes as u64).sum());
    counted.await.map_or(0, |counted| bytes.saturating_sub(counted))
}

fn warn_of_state(state_bytes: u64, plan: MemoryPlan) {
    let advice = if plan.is_physical() {
        "Give the machine more memory".to_owned()
    } else {
        format!("Raise the container's limit, and {MEMORY_LIMIT} if it is set")
    };
    tracing::warn!(
        target: "kafka.server.KafkaRaftServer",
        "The node's state takes {} MiB of its memory limit of {} MiB, which leaves too little for requests and caches. \
         Under load, the node may exceed the limit and be killed. {advice}, or reduce the number of partitions, \
         connections, groups or producers.",
        state_bytes >> 20,
        plan.limit_bytes().unwrap_or(0) >> 20
    );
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
        /// A few may be enough, so their number starts at one and doubles with each try.
        const TASKS_PER_WORKER_MAX: usize = 256;
        self.done.store(0, Ordering::Relaxed);
        self.round.fetch_add(1, Ordering::Release);
        let workers = ottla_server::replica::blocking::regular_workers(data);
        for tried in (0..TRIES).take_while(|_| self.done.load(Ordering::Relaxed) < workers) {
            for _ in 0..workers * TASKS_PER_WORKER_MAX.min(1 << tried) {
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
