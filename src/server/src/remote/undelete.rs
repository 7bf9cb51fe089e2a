//! Gives the remote segments of a kept topic to the topic that it is about to be restored as.
//!
//! Until the controller restores the topic, the new records have no effect. So this can be repeated, and continues
//! where an earlier attempt stopped.

use super::manager::RemoteLogManager;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::notes::deletions::Deletion;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_store::{Error, Store};
use std::sync::Arc;
use std::time::Duration;

const HANDOVER_TIME_MAX: Duration = Duration::from_secs(30);

impl RemoteLogManager {
    /// Records the segments under `name` and the restored topic's id. Returns the partitions that have lost segments.
    pub(crate) async fn prepare_undelete(
        self: &Arc<Self>,
        deletion: &Deletion,
        name: &str,
        partitions: i32,
    ) -> Result<Vec<i32>, ApiError> {
        let (this, deletion, name) = (Arc::clone(self), deletion.clone(), name.to_owned());
        let handover = async move {
            let finished = time::timeout(HANDOVER_TIME_MAX, this.hand_over(&deletion, &name, partitions)).await;
            finished.unwrap_or_else(|_| Err(Error(format!("that took more than {HANDOVER_TIME_MAX:?}"))))
        };
        let result = self.runtime.spawn(boxed(handover)).await.unwrap_or_else(|error| Err(error.into()));
        result.map_err(|error| {
            let text = format!(
                "Cannot record the topic's remote segments under its new id: {error}. The topic is still kept. Try \
                 again, which continues this work."
            );
            ApiError::new(KafkaError::RequestTimedOut, text)
        })
    }

    async fn hand_over(&self, deletion: &Deletion, name: &str, partitions: i32) -> Result<Vec<i32>, Error> {
        let mut incomplete = Vec::new();
        for index in 0..partitions {
            let (old, new) = ((deletion.id, index), (deletion.next_id, index));
            tokio::try_join!(self.metadata.catch_up(old), self.metadata.catch_up(new))?;
            let (segments, heir) = (self.metadata.segments(old), self.metadata.segments(new));
            incomplete.extend(segments.were_deleted_since(deletion.deleted_ms).then_some(index));
            let writer = (self.node_id, self.clock.now().wall_ms);
            let units = segments.handover(&heir, (name, deletion.next_id, index), writer, Store::locate)?;
            self.metadata.record_units(&units).await?;
        }
        Ok(incomplete)
    }
}
