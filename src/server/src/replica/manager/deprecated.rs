//! Methods that Ottla no longer calls. They remain for programs that were written for an earlier release.

#![allow(deprecated)]

use super::{Key, ReplicaManager};
use crate::replica::effects::LogOwner;
use std::collections::BTreeSet;
use std::sync::Arc;

impl ReplicaManager {
    /// Waits until the `flush.ms` of some log has expired.
    #[deprecated(note = "each log has its own timer, and is flushed automatically")]
    pub async fn flush_is_due(&self) {
        self.effects.flush_deadline.passed(|| self.clock.now().mono_ms).await;
    }

    /// Starts to flush the logs whose `flush.ms` has expired.
    #[deprecated(note = "each log has its own timer, and is flushed automatically")]
    pub fn flush_due(self: &Arc<Self>) {
        for replica in self.all().iter().filter(|replica| replica.settings().flush_ms != i64::MAX) {
            Arc::clone(self).on_flush_due((replica.topic_id, replica.index));
            // `flush_is_due` has also cleared the deadlines that are still in the future.
            if let Some(deadline) = replica.with_partition(|partition, _| partition.log().flush_deadline_mono_ms()) {
                self.effects.flush_deadline.add(deadline);
            }
        }
    }

    /// Returns the coordinators' partitions whose high watermark has advanced since the last call, and waits until
    /// there is one.
    #[deprecated(note = "use `EffectRunner::on_coordinator_replicated`")]
    pub async fn replicated_coordinators(&self) -> BTreeSet<Key> {
        self.effects.take_replicated().await
    }
}
