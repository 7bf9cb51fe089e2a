//! Lookups that read a log, such as those by timestamp. They take turns on the blocking pool, as on Kafka's I/O threads.
//! A brief search runs on the worker, because a change of threads costs several times as much as the search.
//!
//! Each log directory has its own turns, so that a hung disk delays no lookup on another.

use super::ReplicaManager;
use crate::replica::Replica;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::work_memory::{self, Denied};
use ottla_os::file::READS_CACHED;
use ottla_storage::log::{LogSnapshot, ReadError, TimestampAndOffset};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The concurrent lookups in one log directory. It is Kafka's default for `num.io.threads`.
const TURNS: usize = 8;
/// How long a job with many lookups keeps its turn. After that, other requests get theirs, and the work for a client
/// that has disconnected ends.
const TURN_MS: u64 = 20;

pub(super) fn turns(directories: usize) -> Vec<Arc<Semaphore>> {
    (0..directories).map(|_| Arc::new(Semaphore::new(TURNS))).collect()
}

impl ReplicaManager {
    /// Runs [`LogSnapshot::search_briefly`] on this thread, if a turn is free. As in a fetch, another thread takes over
    /// the worker's tasks if a read misses the page cache. The turn limits such threads on a hung disk.
    pub(crate) fn search_briefly(
        &self,
        replica: &Replica,
        log: &LogSnapshot,
        timestamp: Option<i64>,
    ) -> Option<Option<TimestampAndOffset>> {
        let _turn = self.turns_of(replica).try_acquire().ok().filter(|_| READS_CACHED)?;
        log.search_briefly(timestamp)
    }

    fn turns_of(&self, replica: &Replica) -> &Arc<Semaphore> {
        &self.lookup_turns[self.directories.index_of(replica.directory())]
    }

    /// Runs `read` as [`Replica::read_log`] does, when it is its turn. A read error is reported.
    pub(crate) async fn look_up<T: Send + 'static>(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        log: Arc<LogSnapshot>,
        read: impl FnMut(&LogSnapshot) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let of_thread = Arc::clone(replica);
        let found = self.in_turn(replica, move || of_thread.read_log(&log, read)).await?;
        self.reported(replica, found)
    }

    /// Runs each lookup as [`ReplicaManager::look_up`] does, but in one job for each directory. The results are in the
    /// same order.
    pub(crate) async fn look_up_all<T, R>(
        self: &Arc<Self>,
        lookups: Vec<(Arc<Replica>, Arc<LogSnapshot>, R)>,
    ) -> Vec<Result<T, ApiError>>
    where
        T: Send + 'static,
        R: FnMut(&LogSnapshot) -> Result<T, ReadError> + Send + 'static,
    {
        let mut results = Vec::from_iter(lookups.iter().map(|_| Err(stopping())));
        let mut by_directory = BTreeMap::<_, VecDeque<_>>::new();
        for (at, (replica, log, read)) in lookups.into_iter().enumerate() {
            by_directory.entry(replica.directory()).or_default().push_back((at, replica, log, read));
        }
        for mut queue in by_directory.into_values() {
            while let Some(first) = queue.front().map(|(_, replica, ..)| Arc::clone(replica)) {
                let clock = Arc::clone(&self.clock);
                let job = move || {
                    let end_ms = clock.now().mono_ms + TURN_MS;
                    let mut done = Vec::new();
                    while let Some((at, replica, log, read)) = queue.pop_front() {
                        // A batch that does not fit into memory fails only its own lookup.
                        let found = work_memory::for_request(|| replica.read_log(&log, read));
                        done.push((at, replica, found));
                        if clock.now().mono_ms >= end_ms {
                            break;
                        }
                    }
                    (done, queue)
                };
                let Ok((done, rest)) = self.in_turn(&first, job).await else { break };
                queue = rest;
                for (at, replica, found) in done {
                    results[at] = found.map_err(denial).and_then(|found| self.reported(&replica, found));
                }
            }
        }
        results
    }

    fn reported<T>(self: &Arc<Self>, replica: &Arc<Replica>, found: Result<T, ReadError>) -> Result<T, ApiError> {
        found.map_err(|error| ApiError::bare(self.report_read(replica, &error)))
    }

    /// Runs the work of a lookup on the blocking pool, where it may wait for memory.
    pub(crate) async fn in_turn<T: Send + 'static>(
        &self,
        replica: &Replica,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let turn = Arc::clone(self.turns_of(replica)).acquire_owned().await;
        let working = tokio::task::spawn_blocking(|| {
            // The turn lasts until the work ends, even if the client has disconnected.
            let _turn = turn;
            let result = work_memory::for_request(work);
            // The next lookup may run on any other thread of the pool.
            ottla_record::compression::drop_spare_context();
            result
        });
        working.await.map_err(|_| stopping())?.map_err(denial)
    }
}

/// The error for a job that did not run. The pool is gone only at shutdown.
fn stopping() -> ApiError {
    ApiError::bare(KafkaError::NotLeaderOrFollower)
}

fn denial(denied: Denied) -> ApiError {
    let error = match denied {
        Denied::TooLarge { .. } => KafkaError::MessageTooLarge,
        Denied::Busy => KafkaError::RequestTimedOut,
    };
    ApiError::new(error, format!("a batch cannot be searched: {denied}"))
}
