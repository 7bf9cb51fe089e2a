//! Logs that are assigned to this broker, but cannot be served.

use super::KnownLog;
use crate::log::{Log, LogError};
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::changes::{LocalPartition, LocalReplicaChanges};
use std::sync::Arc;

/// A log that failed, or could not be opened.
#[derive(Clone, Debug)]
pub struct FailedLog {
    pub topic: Arc<str>,
    /// The offsets to keep in the checkpoints, and for the next attempt to open the log.
    pub known: KnownLog,
    /// Whether the log was open when it failed, so only a restart can determine what its files hold.
    pub was_open: bool,
    /// Whether the failure was a shortage of resources, which may be transient. A full directory is handled separately.
    pub is_shortage: bool,
}

impl FailedLog {
    /// Records the failure of an open log in `directory`.
    pub fn open(topic: Arc<str>, log: &Log, directory: usize, clean: bool) -> FailedLog {
        let is_shortage = log.may_reopen();
        FailedLog { topic, known: KnownLog::of(log, directory, clean), was_open: !is_shortage, is_shortage }
    }

    /// Records a log that could not be opened.
    pub fn unopened(topic: Arc<str>, known: KnownLog, error: &LogError) -> FailedLog {
        let is_shortage = error.storage().is_some_and(|error| error.passes() && !error.is_disk_full());
        FailedLog { topic, known, was_open: false, is_shortage }
    }

    /// Whether this failure must be reported, given the one reported `before`.
    pub fn is_news(&self, before: Option<&FailedLog>) -> bool {
        before.is_none_or(|before| before.is_shortage != self.is_shortage)
    }
}

/// Returns the roles that `image` assigns to logs that never opened, so that they can be retried.
pub fn unopened<'a>(
    failed: impl IntoIterator<Item = (&'a (Uuid, i32), &'a FailedLog)>,
    node_id: i32,
    image: &MetadataImage,
) -> LocalReplicaChanges {
    let mut local = LocalReplicaChanges::default();
    for ((topic_id, index), failed) in failed.into_iter().filter(|(_, failed)| !failed.was_open) {
        let Some(partition) = image.topic_by_id(*topic_id).and_then(|t| t.partition(*index)) else { continue };
        let partition = Arc::clone(partition);
        let leads = partition.leader == node_id;
        let entry = LocalPartition { topic: Arc::clone(&failed.topic), topic_id: *topic_id, index: *index, partition };
        if leads { local.leaders.push(entry) } else { local.followers.push(entry) }
    }
    local
}
