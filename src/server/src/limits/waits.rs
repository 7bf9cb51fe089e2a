//! How long a request waits for the cluster's own unfinished work, before the node gives up and the client has to retry.
//!
//! Kafka returns a retriable error at once in most of these cases, and clients then back off for 100 ms or more. Each wait ends as soon
//! as the work is done. On a stalled machine the limit can come first, so tests raise all limits with [`WAIT_MS_MIN_VARIABLE`].
//!
//! A request that auto-creates a topic waits too, and then gets Kafka's error (`node/hidden_topics.rs`).
//!
//! Deliberately absent: timeouts that a request or a setting states, those that detect a failed node or disk, and the limits of the
//! test controls and of a whole call to the schema registry, which are longer already.

use std::time::Duration;

/// The environment variable that raises every wait to at least this many milliseconds. It is meant for Ottla's own tests.
pub const WAIT_MS_MIN_VARIABLE: &str = "OTTLA_TEST_WAIT_MS_MIN";

/// The time limits of one node, fixed at startup.
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// The wait for a topic that is created on first use, including an internal topic.
    pub topic_creation: Duration,
    /// The shorter wait for a topic after the last creation timed out. It is long enough if the controller has
    /// recovered.
    pub topic_creation_after_timeout: Duration,
    /// The wait for this node to apply a decision of the controller, so that a client finds what it has created.
    pub metadata_apply: Duration,
    /// The wait for a coordinator that is loading.
    pub coordinator_load: Duration,
    /// The wait for a block of producer ids from the controller, and before that for an earlier request's allocation.
    pub producer_id_block: Duration,
    /// The wait for the markers of the previous transaction, unless `add.partitions.to.txn.retry.backoff.max.ms` allows
    /// more.
    pub markers_min: Duration,
    /// The wait for another broker's response to the web UI or a test control. A frozen broker is fenced only later.
    pub admin_request: Duration,
    /// The wait for the schema registry, in a Produce or the web UI. The five requests that a producer has in flight
    /// wait one after the other, and together stay below its `request.timeout.ms`.
    pub schema_lookup: Duration,
    /// The wait for a write to `_schemas` to be replicated.
    pub schema_write: Duration,
    /// The wait for each of the two rounds of requests that the lag metrics need. Prometheus gives a scrape 10 seconds.
    pub lag_round: Duration,
    /// The wait for all fetches of a query for records in the web UI.
    pub records_query: Duration,
    /// The wait for a fetch of such a query to return records, which it does not while they are loaded from remote
    /// storage.
    pub records_progress: Duration,
    /// The wait for a record that is produced over HTTP to be replicated.
    pub record_ack: Duration,
    /// The wait for markers and followers before a snapshot. A commit returns before its markers are written, and
    /// acks=1 before followers have the records.
    pub snapshot_settling: Duration,
}

impl Waits {
    /// The defaults, with each raised to `min_ms` if it is shorter.
    pub fn at_least(min_ms: u16) -> Waits {
        let ms = |default_ms: u16| Duration::from_millis(default_ms.max(min_ms).into());
        Waits {
            topic_creation: ms(2_000),
            topic_creation_after_timeout: ms(100),
            metadata_apply: ms(5_000),
            coordinator_load: ms(2_000),
            producer_id_block: ms(10_000),
            markers_min: ms(0),
            admin_request: ms(5_000),
            schema_lookup: ms(3_000),
            schema_write: ms(5_000),
            lag_round: ms(2_000),
            records_query: ms(5_000),
            records_progress: ms(3_000),
            record_ack: ms(2_500),
            snapshot_settling: ms(2_000),
        }
    }
}

impl Default for Waits {
    fn default() -> Waits {
        Waits::at_least(0)
    }
}

/// Converts a wait to the `timeout_ms` of a request.
pub fn timeout_ms(wait: Duration) -> i32 {
    i32::try_from(wait.as_millis()).unwrap_or(i32::MAX)
}
