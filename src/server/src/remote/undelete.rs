//! Gives the remote segments of a kept topic to the topic that it is about to be restored as, and rebuilds missing logs
//! from them.
//!
//! Until the controller restores the topic, the new records have no effect. So this can be repeated, and continues
//! where an earlier attempt stopped.

use super::manager::RemoteLogManager;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_metadata::image::MetadataImage;
use ottla_metadata::notes::deletions::Deletion;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_storage::log_manager::kept::RemoteEnd;
use ottla_storage::remote_log::RemoteSegments;
use ottla_store::{Error, Store};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::spawn_blocking;

const HANDOVER_TIME_MAX: Duration = Duration::from_secs(30);
/// This is below the time for which the broker that serves the user waits for a report.
const REBUILD_TIME_MAX: Duration = Duration::from_secs(15);

impl RemoteLogManager {
    /// Records the segments under `name` and the restored topic's id. Returns the partitions that have lost segments.
    pub(crate) async fn prepare_undelete(
        self: &Arc<Self>,
        deletion: &Deletion,
        name: &str,
        partitions: i32,
    ) -> Result<Vec<i32>, ApiError> {
        let (this, deletion, name) = (Arc::clone(self), deletion.clone(), name.to_owned());
        let handover = async move { this.hand_over(&deletion, &name, partitions).await };
        self.run_for(HANDOVER_TIME_MAX, handover).await.map_err(|error| {
            let text = format!(
                "Cannot record the topic's remote segments under its new id: {error}. The topic is still kept. Try \
                 again, which continues this work."
            );
            ApiError::new(KafkaError::RequestTimedOut, text)
        })
    }

    /// Returns the remote segments of each partition of a kept topic.
    pub(crate) async fn kept_segments(
        self: &Arc<Self>,
        id: Uuid,
        partitions: i32,
    ) -> Result<BTreeMap<i32, RemoteSegments>, Error> {
        let this = Arc::clone(self);
        let reading = async move {
            let mut segments = BTreeMap::new();
            for index in 0..partitions {
                this.metadata.catch_up((id, index)).await?;
                segments.insert(index, this.metadata.segments((id, index)));
            }
            Ok(segments)
        };
        self.run_for(HANDOVER_TIME_MAX, reading).await
    }

    /// Rebuilds the logs of a kept topic that this broker is missing. Precondition: [`Self::kept_segments`] has run.
    pub(crate) async fn rebuild_kept(
        self: &Arc<Self>,
        deletion: &Deletion,
        image: &Arc<MetadataImage>,
    ) -> Result<(), Error> {
        let (this, deletion, image) = (Arc::clone(self), deletion.clone(), Arc::clone(image));
        let rebuilding = async move {
            let (replicas, known) = (Arc::clone(&this.replicas), Arc::clone(&image));
            let mut result = Ok(());
            for index in spawn_blocking(move || replicas.without_kept_log(deletion.id, &known)).await? {
                result = result.and(this.rebuild(&deletion, index, &image).await);
            }
            result
        };
        self.run_for(REBUILD_TIME_MAX, rebuilding).await
    }

    async fn rebuild(&self, deletion: &Deletion, index: i32, image: &Arc<MetadataImage>) -> Result<(), Error> {
        let key = (deletion.id, index);
        let segments = self.metadata.segments(key);
        let usable = || segments.finished_from(0).filter(|it| !image.is_given_up(key, it.offsets.end, it.last_epoch()));
        // After an unclean election, the lineage of the later leader is the one that has survived.
        let last = usable().max_by_key(|it| (it.last_epoch(), it.offsets.end, segments.preference(it)));
        let Some((first, last)) = usable().next().zip(last) else { return Ok(()) };
        let (epochs, producer_snapshot) = self.with_segment_context(last, self.state_after(last).await)?;
        let remote = RemoteEnd { offsets: first.offsets.start..last.offsets.end, epochs, producer_snapshot };
        let (replicas, deletion, image) = (Arc::clone(&self.replicas), deletion.clone(), Arc::clone(image));
        Ok(spawn_blocking(move || replicas.rebuild_kept(&deletion, index, remote, &image)).await??)
    }

    /// Runs `work` on the runtime of tiered storage, for at most `limit`.
    async fn run_for<T: Send + 'static>(
        &self,
        limit: Duration,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let limited = async move {
            time::timeout(limit, work).await.unwrap_or_else(|_| Err(Error(format!("that took more than {limit:?}"))))
        };
        self.runtime.spawn(boxed(limited)).await?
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
