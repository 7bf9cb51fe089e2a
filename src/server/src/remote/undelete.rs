//! Gives the remote segments of a kept topic to the topic that it is about to be restored as, and rebuilds missing logs
//! from them.
//!
//! Until the controller restores the topic, the new records have no effect. So this can be repeated, and continues
//! where an earlier attempt stopped.

use super::manager::RemoteLogManager;
use crate::replica::Key;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_metadata::image::MetadataImage;
use ottla_metadata::notes::deletions::Deletion;
use ottla_metadata::requests::undelete::KeptLogReport;
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_storage::log_manager::kept::RemoteEnd;
use ottla_storage::remote_log::{RemoteSegment, RemoteSegments};
use ottla_store::{Error, Presence, Store};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::{JoinSet, spawn_blocking};

const HANDOVER_TIME_MAX: Duration = Duration::from_secs(30);
/// This is below the time for which the broker that serves the user waits for a report.
const REBUILD_TIME_MAX: Duration = Duration::from_secs(15);
/// How many logs are rebuilt at once.
const REBUILDS_MAX: usize = 16;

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

    /// Rebuilds this broker's logs of a kept topic where the store has more than they do. `reports` describes the present
    /// logs. Returns the result for each partition that it has tried. Precondition: [`Self::kept_segments`] has run.
    pub(crate) async fn rebuild_kept(
        self: &Arc<Self>,
        deletion: &Deletion,
        reports: &BTreeMap<i32, KeptLogReport>,
        image: &Arc<MetadataImage>,
    ) -> BTreeMap<i32, Result<(), Error>> {
        let deadline = Instant::now() + REBUILD_TIME_MAX;
        let turns = Arc::new(Semaphore::new(REBUILDS_MAX));
        let mut rebuilding = JoinSet::new();
        for (index, old) in (0..).zip(image.deleted_partitions(deletion.id).unwrap_or_default()) {
            let report = reports.get(&index);
            // A longer segment than the log of an ISR member is from a leader that an unclean election has replaced.
            let is_trusted = old.complete.contains(&self.node_id) && report.is_some_and(|it| !it.is_from_store);
            if is_trusted || !old.next_replicas(image, index).contains(&self.node_id) {
                continue;
            }
            let own_end = report.map(|it| (it.end.epochs.last().map_or(-1, |(epoch, _)| *epoch), it.end.offset));
            let candidates = self.segments_beyond((deletion.id, index), own_end, image);
            if candidates.is_empty() {
                continue;
            }
            let (this, turns, deletion, image) =
                (Arc::clone(self), Arc::clone(&turns), deletion.clone(), Arc::clone(image));
            let rebuild = async move {
                let work = async {
                    let _turn = turns.acquire().await?;
                    this.rebuild(deletion, index, candidates, own_end.is_some(), image).await
                };
                let late = |_| Err(Error(format!("rebuilding all logs took more than {REBUILD_TIME_MAX:?}")));
                (index, time::timeout_at(deadline, work).await.unwrap_or_else(late))
            };
            rebuilding.spawn_on(boxed(rebuild), &self.runtime);
        }
        rebuilding.join_all().await.into_iter().collect()
    }

    /// Returns the segments that end after `own_end`, which is a leader epoch and an offset. The last one comes first:
    /// after an unclean election, the lineage of the later leader is the one that has survived.
    fn segments_beyond(&self, key: Key, own_end: Option<(i32, i64)>, image: &MetadataImage) -> Vec<Arc<RemoteSegment>> {
        let segments = self.metadata.segments(key);
        let end = |segment: &RemoteSegment| (segment.last_epoch(), segment.offsets.end);
        let is_wanted = |it: &&Arc<RemoteSegment>| {
            own_end.is_none_or(|own| end(it) > own && it.offsets.end > own.1)
                && !image.is_given_up(key, it.offsets.end, it.last_epoch())
        };
        let mut beyond = Vec::from_iter(segments.finished_from(0).filter(is_wanted).cloned());
        beyond.sort_by_key(|segment| Reverse((end(segment), segments.preference(segment))));
        beyond
    }

    /// Rebuilds a log after the first of `candidates` that the store has. A log that exists stays if it has none.
    async fn rebuild(
        &self,
        deletion: Deletion,
        index: i32,
        candidates: Vec<Arc<RemoteSegment>>,
        has_log: bool,
        image: Arc<MetadataImage>,
    ) -> Result<(), Error> {
        let segments = self.metadata.segments((deletion.id, index));
        let start = segments.finished_from(0).next().map_or(0, |first| first.offsets.start);
        for last in candidates {
            if self.presence(&last).await? == Presence::Complete {
                let (epochs, producer_snapshot) = self.with_segment_context(&last, self.state_after(&last).await)?;
                let remote = RemoteEnd { offsets: start..last.offsets.end, epochs, producer_snapshot };
                let replicas = Arc::clone(&self.replicas);
                return Ok(spawn_blocking(move || replicas.rebuild_kept(&deletion, index, remote, &image)).await??);
            }
        }
        // This is what a wrong or unmounted store looks like, so the records must not be given up.
        if has_log { Ok(()) } else { Err(Error(format!("the remote storage {} has none of them", self.store))) }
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
