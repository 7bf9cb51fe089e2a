//! The transaction coordinator's settings, with Kafka's defaults.

use crate::memory::Memory;
use std::sync::Arc;

/// The memory limit for transaction state, enough for about two million transactional ids. It is large because Flink
/// uses new ids for each checkpoint.
const BYTES_MAX: usize = 1 << 30;

#[derive(Clone, Debug)]
pub struct TransactionConfig {
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`: time-outs take effect at its multiples.
    pub abort_interval_ms: u64,
    /// `transactional.id.expiration.ms`.
    pub id_expiration_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiration_interval_ms: u64,
    /// `add.partitions.to.txn.retry.backoff.max.ms`: how long a request waits for the markers of the last transaction.
    pub markers_wait_ms: u64,
    /// The time from the commit of a prepare record until its markers are sent.
    pub markers_delay_ms: u64,
    /// The memory budget shared by all shards of the node. The last quarter is reserved for the partitions of ids that
    /// exist.
    pub memory: Arc<Memory>,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        TransactionConfig {
            abort_interval_ms: 10_000,
            id_expiration_ms: 7 * 24 * 3_600_000,
            expiration_interval_ms: 3_600_000,
            markers_wait_ms: 100,
            markers_delay_ms: 0,
            memory: Arc::new(Memory::new(BYTES_MAX)),
        }
    }
}
