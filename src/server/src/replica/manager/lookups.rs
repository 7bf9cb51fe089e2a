//! Lookups that read a log, such as those by timestamp. They take turns on the blocking pool, as on Kafka's I/O threads.
//!
//! Each log directory has its own turns, so that a hung disk delays no lookup on another.

use super::ReplicaManager;
use crate::replica::Replica;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::work_memory::{self, Denied};
use ottla_storage::log::{LogSnapshot, ReadError};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The concurrent lookups in one log directory. It is Kafka's default for `num.io.threads`.
const TURNS: usize = 8;

pub(super) fn turns(directories: usize) -> Vec<Arc<Semaphore>> {
    (0..directories).map(|_| Arc::new(Semaphore::new(TURNS))).collect()
}

impl ReplicaManager {
    /// Runs `read` as [`Replica::read_log`] does, when it is its turn. A read error is reported.
    pub(crate) async fn look_up<T: Send + 'static>(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        log: Arc<LogSnapshot>,
        read: impl FnMut(&LogSnapshot) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let of_thread = Arc::clone(replica);
        let found = self.in_turn(replica, move || of_thread.read_log(&log, read)).await?;
        found.map_err(|error| ApiError::bare(self.report_read(replica, &error)))
    }

    /// Runs the work of a lookup on the blocking pool, where it may wait for memory.
    pub(crate) async fn in_turn<T: Send + 'static>(
        &self,
        replica: &Replica,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let turns = &self.lookup_turns[self.directories.index_of(replica.directory())];
        let turn = Arc::clone(turns).acquire_owned().await;
        let working = tokio::task::spawn_blocking(|| {
            // The turn lasts until the work ends, even if the client has disconnected.
            let _turn = turn;
            let result = work_memory::for_request(work);
            // The next lookup may run on any other thread of the pool.
            ottla_record::compression::drop_spare_context();
            result
        });
        // The pool is gone only at shutdown.
        working.await.map_err(|_| ApiError::bare(KafkaError::NotLeaderOrFollower))?.map_err(|denied| {
            let error = match denied {
                Denied::TooLarge { .. } => KafkaError::MessageTooLarge,
                Denied::Busy => KafkaError::RequestTimedOut,
            };
            ApiError::new(error, format!("a batch cannot be searched: {denied}"))
        })
    }
}
