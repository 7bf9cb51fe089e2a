//! Checks that the store has a copy: before its local segment is deleted, and before the next one is uploaded.
//!
//! Invariant: only a response from the store counts. While it is unreachable, a copy is neither confirmed nor missing.

use super::manager::{RemoteLogManager, key_of};
use super::store_guard::SAMPLES_MAX;
use crate::replica::{Replica, log_config};
use ottla_base::ids::Uuid;
use ottla_net::task::boxed;
use ottla_storage::log::LostOffsets;
use ottla_storage::remote_log::{Confirmation, RemoteSegment, SegmentIds, State, TieredLog};
use ottla_store::{Error, Presence, Result};
use std::sync::Arc;

impl RemoteLogManager {
    /// Looks for the copies of the local segments that retention would delete now, and releases the segments whose copy
    /// is there. The first offset without one goes to `Tasks::missing`. The caller has just checked `uploaded`.
    pub(super) async fn confirm(&self, replica: &Arc<Replica>, uploaded: Option<Uuid>) -> Result<()> {
        let tasks = self.tasks_of(replica);
        let _running = match (uploaded, tasks.confirming.try_lock()) {
            (_, Ok(running)) => running,
            (Some(_), Err(_)) => tasks.confirming.lock().await,
            (None, Err(_)) => return Ok(()),
        };
        if let Some(id) = uploaded {
            tasks.seen.lock().insert(id);
            *tasks.missing.lock() = None;
        }
        let log = Arc::clone(&replica.view().log);
        let remote = self.metadata.segments(key_of(replica));
        let tiered = TieredLog { log: &log, remote: &remote };
        let mut offset = log.local_start_offset;
        let due_end = match log_config(&replica.settings()).copying().filter(|_| tiered.copied_end() > offset) {
            Some(tiering) => {
                let log = Arc::clone(&log);
                let wall_ms = self.clock.now().wall_ms;
                tokio::task::spawn_blocking(move || log.local_retention_end(&tiering, wall_ms)).await?
            }
            None => offset,
        };
        tiered.forget_undue(&mut tasks.seen.lock(), due_end);
        let mut missing = SegmentIds::new();
        let found = loop {
            let next = tiered.next_confirmation(offset..due_end, &tasks.seen.lock(), &missing);
            let segment = match next {
                Confirmation::Done => break Ok(None),
                Confirmation::Missing(offset) => break Ok(Some(offset)),
                Confirmation::LookFor(at, segment) => {
                    offset = at;
                    segment
                }
            };
            match self.presence(&segment).await {
                Ok(Presence::Complete) => tasks.seen.lock().insert(segment.key.id),
                Ok(_) => missing.insert(segment.key.id),
                Err(error) => break Err(error),
            };
        };
        // The next round repeats this and reports its error.
        let _ = self.reconcile(replica);
        let found = found?;
        *tasks.missing.lock() = found;
        if let Some(offset) = found {
            self.warn(
                "missing",
                format_args!(
                    "The remote storage {} is missing the copy of {}-{} at offset {offset}. The local segment is kept \
                     until it has been uploaded again. Check the store's permissions, and whether something else \
                     deletes its objects.",
                    self.store, replica.topic, replica.index
                ),
            );
        }
        Ok(())
    }

    /// Returns those of the replica's lost `offsets` that the store has no copy of. Fails if the store cannot prove
    /// that a copy is absent.
    pub async fn without_copy(self: &Arc<Self>, replica: &Arc<Replica>, offsets: LostOffsets) -> Result<LostOffsets> {
        let (manager, replica) = (Arc::clone(self), Arc::clone(replica));
        self.runtime.spawn(boxed(async move { manager.remove_copied(&replica, offsets).await })).await?
    }

    async fn remove_copied(&self, replica: &Replica, mut offsets: LostOffsets) -> Result<LostOffsets> {
        self.metadata.catch_up(key_of(replica)).await?;
        // Use one view for both loops, or neither would see an upload that finishes between them.
        let segments = self.metadata.segments(key_of(replica));
        // Copies of every lineage count: the leader epochs that would choose among them may be lost too.
        let copies = Vec::from_iter(segments.finished_from(0).cloned());
        for segment in copies {
            let held = segment.offsets.clone();
            if !offsets.overlaps(held.clone()) {
                continue;
            }
            match self.conclusive_presence(&segment).await? {
                Presence::Complete => offsets.remove(held),
                // The URL may lead to another store than the one that got the copy.
                Presence::Absent if !self.check_deletion(&segment).await? => {}
                // That is also the result for an encrypted copy, and for a 403 on some of its objects.
                Presence::Absent | Presence::Incomplete | Presence::Forbidden => {
                    return Err(Error(format!(
                        "it has objects of the segment at offset {} that this broker cannot use. Check its \
                         permissions. If the copy is really incomplete, move these objects out of the store",
                        held.start
                    )));
                }
            }
        }
        // An upload that was never recorded as finished is deleted once the replacement has been uploaded.
        let is_unfinished =
            |it: &&Arc<RemoteSegment>| it.state == State::CopyStarted && offsets.overlaps(it.offsets.clone());
        let unfinished = Vec::from_iter(segments.all().filter(is_unfinished).cloned());
        for segment in unfinished {
            self.conclusive_presence(&segment).await?;
            if self.check_deletion(&segment).await? {
                return Err(Error(format!(
                    "it has the records of the segment at offset {} from an upload that did not finish. They cannot \
                     be served, and would be deleted. Move that segment's objects out of the store",
                    segment.offsets.start
                )));
            }
        }
        Ok(offsets)
    }

    /// Looks a segment up. Fails if the store denies access or may not be mounted, because neither proves an absence.
    async fn conclusive_presence(&self, segment: &RemoteSegment) -> Result<Presence> {
        let why = match self.presence(segment).await? {
            Presence::Forbidden => {
                "it returns 403. S3 also does so for a missing object, unless the broker has s3:ListBucket"
            }
            Presence::Absent if self.store.is_empty_directory().await? => {
                "it is empty, so its volume may not be mounted. If its segments are permanently lost, create any file \
                 in it"
            }
            presence => return Ok(presence),
        };
        Err(Error(why.to_owned()))
    }

    pub(super) async fn presence(&self, segment: &RemoteSegment) -> Result<Presence> {
        let limits = self.limits.load_full();
        let _permit = limits.expirers.acquire().await?;
        self.store.presence(segment).await
    }

    /// Rejects an upload if the URL may lead to another volume or bucket than it did before. That is suspected if the
    /// store shows none of this broker's segments, and either is an empty directory or should have records of this
    /// partition that are not on disk. Other partitions continue: after a restore, segments are permanently missing.
    pub(super) async fn check_store(&self, replica: &Replica) -> Result<()> {
        // The metadata of replicas on other brokers may be stale.
        let keys = Vec::from_iter([key_of(replica)].into_iter().chain(self.tasks.lock().keys().copied()));
        let of_partition = |key| {
            let segments = self.metadata.segments(key);
            [segments.last_finished().cloned(), segments.finished_from(0).next().cloned()]
        };
        // Sample the copies that this partition's readers use first: others may be missing and replaced.
        let log = Arc::clone(&replica.view().log);
        let ends = [log.local_start_offset - 1, log.log_start_offset].into_iter().filter(|it| log.is_remote(*it));
        let needed = self.with_tiered(replica, &log, |tiered| Vec::from_iter(ends.filter_map(|it| tiered.part_at(it))));
        let is_needed = !needed.is_empty();
        // A later upload may already have gone to the wrong store, and proves nothing.
        let newest_ms = needed.iter().map(|part| part.segment.event_timestamp).max().unwrap_or(i64::MAX);
        let others = keys.into_iter().flat_map(of_partition).flatten().filter(|it| it.event_timestamp <= newest_ms);
        let mut ids = SegmentIds::new();
        let distinct = needed.into_iter().map(|part| part.segment).chain(others).filter(|it| ids.insert(it.key.id));
        let samples = Vec::from_iter(distinct.take(SAMPLES_MAX));
        let mut is_forbidden = false;
        for segment in &samples {
            match self.store.presence(segment).await? {
                Presence::Complete | Presence::Incomplete => return Ok(()),
                presence => is_forbidden |= presence == Presence::Forbidden,
            }
        }
        if !samples.is_empty() && self.store.is_empty_directory().await? {
            let why = "it is missing segments that were uploaded, and is empty: its volume may not be mounted. If \
                       they are permanently lost, create any file in it";
            return Err(Error(why.to_owned()));
        }
        if !is_needed || self.store.is_accepted().await? {
            return Ok(());
        }
        let what = if is_forbidden { "returns 403 for" } else { "is missing" };
        Err(Error(format!(
            "it {what} segments that were uploaded. Check its URL and permissions. If they are permanently lost, \
             give up the offsets below {} with kafka-delete-records",
            log.local_start_offset
        )))
    }
}
