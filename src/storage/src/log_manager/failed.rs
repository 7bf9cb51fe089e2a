//! Logs that belong here and are not served.

use super::KnownLog;
use crate::log::{Log, LogError};
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::changes::{LocalPartition, LocalReplicaChanges};
use std::sync::Arc;

/// See the module.
#[derive(Clone, Debug)]
pub struct FailedLog {
    /// Name of the topic.
    pub topic: Arc<str>,
    /// What is known of it: kept in the checkpoints, and for the next attempt to open it.
    pub known: KnownLog,
    /// It was open when it failed, and what its files hold can be told by a new process only.
    pub was_open: bool,
    /// The process lacked something that it may have by now. (A full directory is looked after as such.)
    pub lacked: bool,
}

impl FailedLog {
    /// It was open, and lies in this directory.
    pub fn open(topic: Arc<str>, log: &Log, directory: usize, clean: bool) -> FailedLog {
        let lacked = log.may_reopen();
        FailedLog { topic, known: KnownLog::of(log, directory, clean), was_open: !lacked, lacked }
    }

    /// It could not be opened.
    pub fn unopened(topic: Arc<str>, known: KnownLog, error: &LogError) -> FailedLog {
        let lacked = error.storage().is_some_and(|error| error.passes() && !error.is_disk_full());
        FailedLog { topic, known, was_open: false, lacked }
    }

    /// Whether others have to hear of it, who have heard of what it was `before`.
    pub fn is_news(&self, before: Option<&FailedLog>) -> bool {
        before.is_none_or(|before| before.lacked != self.lacked)
    }
}

/// What `image` wants of the logs that were never open, which may be tried again.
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
