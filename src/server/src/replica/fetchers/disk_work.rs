//! Truncates and restarts the logs of a fetcher's replicas on the blocking pool, because both wait for syncs. The fetcher
//! continues with its other replicas meanwhile.
//!
//! Invariants
//! - A replica has at most one job, which bounds the queues. The fetcher neither fetches nor locks it until the job ends.
//! - Truncations do not queue behind restarts: after a leader change, producers wait for them.

use crate::replica::{Key, Replica, ReplicaManager};
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_net::task::boxed;
use ottla_replication::partition::{FetchPosition, Fetched, Follow, FollowError};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

/// Restarted replicas return to the fetcher in groups of this size, so that their first records are spread over several
/// responses.
const RESTARTS_AT_ONCE: usize = 64;

/// A response of the leader that may make a log start again at another offset.
pub(super) enum Restart {
    /// The fetch offset is outside the leader's log.
    OutOfRange { start: i64, end: i64 },
    /// See [`Fetched::may_restart_log`].
    InsideBatch(Fetched),
}

/// A job that has ended.
#[derive(Debug)]
pub(super) struct Finished {
    pub replica: Arc<Replica>,
    pub asked: FetchPosition,
    pub follow: Result<Follow, FollowError>,
    /// The error that a backoff is attributed to.
    pub cause: KafkaError,
}

type Job<T> = (Arc<Replica>, FetchPosition, T);
type Report = Arc<dyn Fn(Vec<Finished>) + Send + Sync>;

pub(super) struct DiskWork {
    replicas: Arc<ReplicaManager>,
    report: Report,
    /// The replicas that have a job, with the bytes of records that it holds.
    busy: BTreeMap<Key, usize>,
    record_bytes: usize,
    truncations: Queue<i64>,
    restarts: Queue<Restart>,
}

struct Queue<T> {
    unstarted: Vec<Job<T>>,
    /// Held by the group that runs, so that a queue takes one thread of the pool.
    turn: Arc<Mutex<()>>,
}

impl DiskWork {
    /// Creates empty queues. `report` is called from other tasks. The fetcher then calls [`DiskWork::release`] for each
    /// job.
    pub(super) fn new(replicas: Arc<ReplicaManager>, report: Report) -> DiskWork {
        DiskWork {
            replicas,
            report,
            busy: BTreeMap::new(),
            record_bytes: 0,
            truncations: Queue::new(),
            restarts: Queue::new(),
        }
    }

    pub(super) fn is_busy(&self, key: Key) -> bool {
        self.busy.contains_key(&key)
    }

    pub(super) fn takes_records(&self) -> bool {
        self.record_bytes < self.replicas.fetch_budget.queued_bytes()
    }

    pub(super) fn truncate(&mut self, replica: Arc<Replica>, asked: FetchPosition, offset: i64) {
        self.busy.insert((replica.topic_id, replica.index), 0);
        self.truncations.unstarted.push((replica, asked, offset));
    }

    pub(super) fn restart(&mut self, replica: Arc<Replica>, asked: FetchPosition, mut restart: Restart) {
        let bytes = self.busy.entry((replica.topic_id, replica.index)).or_default();
        if let Restart::InsideBatch(fetched) = &mut restart {
            // A slice would keep the complete response in memory.
            fetched.records = Bytes::copy_from_slice(&fetched.records);
            *bytes += fetched.records.len();
            self.record_bytes += fetched.records.len();
        }
        self.restarts.unstarted.push((replica, asked, restart));
    }

    pub(super) fn release(&mut self, key: Key) {
        self.record_bytes -= self.busy.remove(&key).unwrap_or(0);
    }

    /// Starts the jobs that were added since the last call.
    pub(super) fn start(&mut self) {
        // All truncations form one group, because each group rewrites the checkpoints.
        self.truncations.start(usize::MAX, &self.replicas, &self.report, |replicas, jobs| {
            let follow = if replicas.truncate(&jobs) { Follow::On } else { Follow::Wait };
            let cause = KafkaError::KafkaStorageError;
            jobs.into_iter().map(|(replica, asked, _)| Finished { replica, asked, follow: Ok(follow), cause }).collect()
        });
        self.restarts.start(RESTARTS_AT_ONCE, &self.replicas, &self.report, |_, jobs| {
            jobs.into_iter().map(run_restart).collect()
        });
    }
}

fn run_restart((replica, asked, restart): Job<Restart>) -> Finished {
    let (follow, cause) = match restart {
        Restart::OutOfRange { start, end } => {
            (replica.on_out_of_range(&asked, start, end), KafkaError::OffsetOutOfRange)
        }
        Restart::InsideBatch(fetched) => (replica.on_fetched(&asked, &fetched), KafkaError::None),
    };
    Finished { replica, asked, follow, cause }
}

impl<T: Send + 'static> Queue<T> {
    fn new() -> Queue<T> {
        Queue { unstarted: Vec::new(), turn: Arc::default() }
    }

    fn start(
        &mut self,
        group_max: usize,
        replicas: &Arc<ReplicaManager>,
        report: &Report,
        run: fn(&Arc<ReplicaManager>, Vec<Job<T>>) -> Vec<Finished>,
    ) {
        let mut jobs = std::mem::take(&mut self.unstarted).into_iter().peekable();
        while jobs.peek().is_some() {
            let group = jobs.by_ref().take(group_max).collect();
            let (turn, replicas, report) = (Arc::clone(&self.turn), Arc::clone(replicas), Arc::clone(report));
            tokio::spawn(boxed(async move {
                let _turn = turn.lock().await;
                // This fails only when the node stops.
                if let Ok(finished) = spawn_blocking(move || run(&replicas, group)).await {
                    report(finished);
                }
            }));
        }
    }
}
