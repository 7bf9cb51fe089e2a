//! Copies closed segments to the store (`RLMCopyTask`): records COPY_SEGMENT_STARTED, writes the objects, and records
//! COPY_SEGMENT_FINISHED. A missing copy is replaced by a new segment, which a follower uploads if the leader no longer
//! has the records.
//!
//! A failed copy is retried under the same id, so a week's outage adds one record, and not one for each round.

use super::manager::{RemoteLogManager, key_of};
use super::metadata::list_offset;
use super::tier_state::{EARLIEST_LOCAL, leader_error};
use crate::replica::{Replica, log_config};
use crate::telemetry::metrics::TopicMeter;
use ottla_base::ids::random_uuid;
use ottla_net::time;
use ottla_storage::log::SegmentData;
use ottla_storage::remote_log::{Event, RemoteSegment, SegmentKey, State, TieredLog, Update};
use ottla_store::{Error, Result};
use std::sync::Arc;
use std::time::Duration;

const QUOTA_PAUSE: Duration = Duration::from_millis(200);

impl RemoteLogManager {
    /// Copies segments until none is due.
    pub(super) async fn copy(&self, replica: &Arc<Replica>) -> Result<()> {
        let tasks = self.tasks_of(replica);
        let Ok(_running) = tasks.copying.try_lock() else { return Ok(()) };
        let mut copied = None;
        loop {
            let limits = self.limits.load_full();
            let _permit = limits.copiers.acquire().await?;
            while self.copy_quota.lock().is_exceeded(self.clock.now().mono_ms) {
                time::sleep(QUOTA_PAUSE).await;
            }
            let Some((leader_epoch, next, data)) = self.next_copy(replica).await? else {
                *tasks.open_copy.lock() = None;
                return Ok(());
            };
            let range = (leader_epoch, next.offsets.clone());
            if copied.replace(range.clone()) == Some(range) {
                return Err(Error(format!("the copy of offsets {:?} was not accepted", next.offsets)));
            }
            let known = self.metadata.segments(key_of(replica));
            let is_retry = |(epoch, begun): &(i32, Arc<RemoteSegment>)| {
                let is_open = known.get(begun.key.id).is_some_and(|known| known.state == State::CopyStarted);
                is_open && (*epoch, &begun.offsets, begun.size) == (leader_epoch, &next.offsets, next.size)
            };
            let begun = tasks.open_copy.lock().clone().filter(is_retry);
            let is_new = begun.is_none();
            let segment = begun.map_or_else(|| Arc::new(next), |(_, begun)| begun);
            *tasks.open_copy.lock() = Some((leader_epoch, Arc::clone(&segment)));
            if is_new {
                self.check_upload(key_of(replica)).await?;
                self.check_local(replica, &segment).await?;
                self.metadata.record(&Event::Added((*segment).clone())).await?;
            }
            self.upload(replica, &segment, &data).await?;
            *tasks.open_copy.lock() = None;
            // The next round repeats this and reports its error.
            let _ = self.confirm(replica, Some(segment.key.id)).await;
            self.update_stats(replica);
        }
    }

    /// Returns the offset whose missing copy this replica has to replace.
    async fn offset_to_replace(&self, replica: &Replica) -> Result<Option<i64>> {
        let missing = *self.tasks_of(replica).missing.lock();
        let Some(offset) = missing.filter(|_| !replica.is_leader()) else { return Ok(missing) };
        let Some(position) = replica.fetch_position() else { return Ok(None) };
        let leader = (position.leader, position.leader_epoch);
        let partition = (&*replica.topic, replica.index);
        let local_start = list_offset(&self.brokers, leader, partition, self.node_id, EARLIEST_LOCAL).await;
        Ok((local_start.map_err(leader_error)? > offset).then_some(offset))
    }

    /// Returns the next upload, with the replica's leader epoch.
    async fn next_copy(&self, replica: &Arc<Replica>) -> Result<Option<(i32, RemoteSegment, SegmentData)>> {
        let missing = self.offset_to_replace(replica).await?;
        let view = replica.view();
        let config = log_config(&replica.settings());
        let remote = self.metadata.segments(key_of(replica));
        let id = self.store.segment_id(random_uuid(&mut self.rng.lock()));
        let key =
            SegmentKey { topic: Arc::clone(&replica.topic), topic_id: replica.topic_id, partition: replica.index, id };
        let node_id = self.node_id;
        let wall_ms = self.clock.now().wall_ms;
        let replicas = Arc::clone(&self.replicas);
        let replica = Arc::clone(replica);
        // This blocks: it reads indexes and checks old records.
        let find = move || {
            let tiered = TieredLog { log: &view.log, remote: &remote };
            let next = match missing.filter(|_| config.copying().is_some()).and_then(|it| tiered.replacement(it)) {
                None if view.is_leader => tiered.next_copy(&config, wall_ms)?,
                replacement => replacement,
            };
            let Some(local) = next else { return Ok(None) };
            let data = view.log.data_of(&local);
            replicas.note_findings(&replica);
            let data = data?;
            let content = (local.max_timestamp()?, data.txn_index.is_empty());
            let segment = RemoteSegment::starting(key, &local, content, &view.log.epochs, (node_id, wall_ms));
            Ok(segment.map(|segment| (view.leader_epoch, segment, data)))
        };
        tokio::task::spawn_blocking(find).await?
    }

    /// Checks a segment's checksums, because followers delete their segment once it is copied. A leader that finds
    /// corruption hands over to another in-sync replica. If there is no such replica, the segment is copied unchecked.
    async fn check_local(&self, replica: &Arc<Replica>, segment: &RemoteSegment) -> Result<()> {
        if replica.is_leader() && replica.with_partition(|partition, _| partition.isr().len()) < 2 {
            return Ok(());
        }
        let log = Arc::clone(&replica.view().log);
        let start = segment.offsets.start;
        let check = move || {
            let corruption =
                log.closed_segments(start).next().map(|closed| log.first_corruption(&closed)).transpose()?;
            Result::Ok(corruption.flatten().and_then(|offset| log.verify(offset).err()))
        };
        let Some(error) = tokio::task::spawn_blocking(check).await?? else { return Ok(()) };
        self.replicas.report_read(replica, &error);
        Err(error.into())
    }

    async fn upload(&self, replica: &Replica, segment: &RemoteSegment, data: &SegmentData) -> Result<()> {
        replica.meters.mark(TopicMeter::RemoteCopyRequests, 1);
        self.check_store(replica).await?;
        self.copy_quota.lock().record(segment.size as usize, self.clock.now().mono_ms);
        let finished = match self.store.copy(segment, data).await {
            Ok(custom_metadata) => {
                let update = segment.update(State::CopyFinished, self.node_id, self.clock.now().wall_ms);
                self.metadata.record(&Event::Updated(Update { custom_metadata, ..update })).await
            }
            Err(error) => Err(error),
        };
        if finished.is_err() {
            self.metadata.catch_up(key_of(replica)).await?;
        }
        let state = self.metadata.segments(key_of(replica)).get(segment.key.id).map(|known| known.state);
        if state.is_none_or(|state| state >= State::DeleteStarted) {
            // The segment was deleted during the upload, so no record names these objects.
            return self.store.delete(segment).await;
        }
        finished?;
        replica.meters.mark(TopicMeter::RemoteCopyBytes, segment.size as usize);
        let offsets = format!("the offsets {} to {}", segment.offsets.start, segment.offsets.end - 1);
        tracing::info!("Copied {offsets} of {}-{} to remote storage", replica.topic, replica.index);
        Ok(())
    }
}
