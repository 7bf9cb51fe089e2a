//! Local replicas: partitions as actors without threads, and the tasks that maintain them.
//!
//! In reading order: [`inbox`] (the actor), `watchers` (the Fetches that a replica notifies of changes), [`waiter`] (a
//! ShareFetch that waits), [`replica`] (one partition behind its inbox), [`local`] (replicas by topic and index),
//! [`changes`] (what wakes periodic work), [`directories`] (in service, full, offline), [`effects`] (background syncs
//! and removals), [`manager`] (all of them: creation, roles, deletion, checkpoints, retention), [`cleaner`] (which log
//! is compacted when), [`moves`] (between log directories), [`fetchers`] (followers fetch from their leaders),
//! [`throttles`] (replication quotas), [`isr`] (leaders and the controller agree on who is in sync), [`idle_followers`]
//! (whose fetches skip a replica), [`validation`] (what producers send), [`space`] (free disk space), `flush_timer`
//! (`flush.ms`), [`watched`] (calls to disks that do not return), [`blocking`] (workers that wait for them), [`scrub`]
//! (checks of logs), [`recovery`] (how many logs are not open yet), `work_queue` (the threads that open them),
//! `fetch_budget` (the memory of the fetchers), `confirmations` (followers confirm that a replica still leads),
//! `kept_logs` (of deleted topics).
//!
//! The modules are layered without cycles: the tasks depend on the manager, which depends on the state that they share.
//!
//! Who runs it: connections append and read on the data runtime; roles change on the metadata publisher's thread;
//! syncs and removals run on the blocking pool.

pub mod blocking;
pub mod changes;
pub mod cleaner;
pub(crate) mod cleaner_state;
pub(crate) mod confirmations;
pub mod directories;
pub mod effects;
mod fetch_budget;
pub mod fetchers;
mod flush_timer;
pub(crate) mod idle_followers;
pub(crate) mod inbox;
pub mod isr;
mod kept_logs;
mod latest;
pub(crate) mod local;
mod low_watermark;
pub mod manager;
mod move_state;
pub mod moves;
pub(crate) mod producer_bound;
mod producer_count;
pub mod recovery;
#[allow(clippy::module_inception)]
pub mod replica;
pub mod scrub;
mod scrub_state;
pub mod space;
pub(crate) mod throttles;
pub(crate) mod validation;
pub(crate) mod waiter;
pub mod watched;
mod watchers;
mod work_queue;

pub use manager::ReplicaManager;
pub use replica::Replica;

use ottla_base::ids::Uuid;
use ottla_config::TopicSettings;
use ottla_storage::log::LogConfig;

/// Identifies a partition by its topic id and index.
pub type Key = (Uuid, i32);

/// Converts a topic's settings into the configuration of its log.
pub(crate) fn log_config(settings: &TopicSettings) -> LogConfig {
    let unsigned = |n: i32| u32::try_from(n).unwrap_or(0);
    LogConfig {
        segment_bytes: unsigned(settings.segment_bytes),
        segment_ms: settings.segment_ms,
        segment_jitter_ms: settings.segment_jitter_ms,
        segment_index_bytes: unsigned(settings.segment_index_bytes),
        index_interval_bytes: unsigned(settings.index_interval_bytes),
        retention_ms: settings.retention_ms,
        retention_bytes: settings.retention_bytes,
        file_delete_delay_ms: u64::try_from(settings.file_delete_delay_ms).unwrap_or(0),
        flush_messages: settings.flush_messages,
        flush_ms: settings.flush_ms,
        max_message_bytes: settings.max_message_bytes,
        delete: settings.delete,
        compact: settings.compact,
        delete_retention_ms: settings.delete_retention_ms,
        min_compaction_lag_ms: settings.min_compaction_lag_ms,
        max_compaction_lag_ms: settings.max_compaction_lag_ms,
        min_cleanable_dirty_ratio: settings.min_cleanable_dirty_ratio,
        timestamp_type: settings.message_timestamp_type,
        timestamp_before_max_ms: settings.message_timestamp_before_max_ms,
        timestamp_after_max_ms: settings.message_timestamp_after_max_ms,
        preallocate: settings.preallocate,
        tiering: settings.tiering,
    }
}
