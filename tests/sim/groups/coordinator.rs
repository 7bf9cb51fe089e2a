//! Drives the group coordinator as the broker does: loads it, calls it, and appends its records to the simulated log.

use super::new_shard;
use crate::bugs::Bug;
use crate::model::Batch;
use crate::node::Token;
use crate::world::World;
use crate::{Run, Stop, ensure, violation};
use bytes::{Bytes, BytesMut};
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use ottla_coordinator::entries::{Entries, Record};
use ottla_coordinator::group::{CoordinatorRecord, GroupCoordinator, GroupShard, records};
use ottla_coordinator::loading::Loading;
use ottla_coordinator::runtime::{Appended, Outcome, RequestToken};
use ottla_record::batch::BatchBuilder;
use ottla_record::compression::Compression;
use ottla_replication::partition::{Acks, AppendFailure, PartitionAppend};
use ottla_storage::log::{AppendError, AppendOrigin};

impl World {
    /// Replays the log. The coordinator gets no requests until that is complete.
    pub(crate) fn load_coordinator(&mut self) -> Run {
        let rng = self.rng.fork();
        let loading = self.replay_coordinator(rng, self.bug)?;
        if let Some(node) = &mut self.node {
            (node.shard, node.loading) = (None, Some(loading));
        }
        self.coordinator_high_watermark()
    }

    pub(super) fn replay_coordinator(&mut self, mut rng: Rng, bug: Option<Bug>) -> Run<Loading<GroupCoordinator>> {
        let tp = self.offsets_tp.clone();
        let now = self.now;
        let shard = new_shard(&self.groups.config, rng.fork());
        let log = self.replica(&tp)?.log_mut().snapshot();
        let mut loading = Loading::new(shard, &log, now);
        while let Some(offset) = loading.next_offset() {
            let bytes_max = 100 + rng.below(4_000) as u32;
            let plan = log.read(offset, bytes_max, log.log_end_offset, true).map_err(crate::model::read_error)?;
            let portion = plan.read_all()?;
            let portion = if bug == Some(Bug::TombstoneDropped) { without_tombstones(&portion)? } else { portion };
            loading.replay(&portion, now).map_err(|error| Stop::Violation(error.to_string()))?;
        }
        Ok(loading)
    }

    /// Leadership of the partition moves away, and waiting requests get their responses.
    pub(crate) fn unload_coordinator(&mut self) -> Run {
        let now = self.now;
        let Some(node) = &mut self.node else { return Ok(()) };
        node.loading = None;
        let Some(mut shard) = node.shard.take() else { return Ok(()) };
        for (token, response) in shard.unload(now) {
            self.on_group_response(token, response)?;
        }
        self.groups.asked.clear();
        self.groups.unrecorded = false;
        Ok(())
    }

    pub(crate) fn coordinator_high_watermark(&mut self) -> Run {
        let tp = self.offsets_tp.clone();
        let (mark, too_early) = (self.replica(&tp)?.log().high_watermark(), self.bug == Some(Bug::LoadedTooEarly));
        let now = self.now;
        let Some(node) = &mut self.node else { return Ok(()) };
        let Some(loading) = node.loading.take_if(|loading| loading.is_ready(mark, now) || too_early) else {
            return self.coordinate(None, |shard, now| shard.on_high_watermark(mark, now));
        };
        let goes_on_alone = loading.is_ready(mark, now) && !loading.is_replicated(mark);
        let shard = loading.into_shard();
        let end = shard.end_offset();
        node.shard = Some(shard);
        if goes_on_alone {
            self.groups.exposed_unreplicated_end = end;
            // What was acknowledged by an earlier leader is not seen until the followers have it.
            self.saw("group: followers not waited for");
            self.groups.on_loss();
        }
        self.forget_deleted_group();
        self.coordinate(None, |shard, now| shard.on_loaded(mark, now))
    }

    pub(crate) fn coordinator_timers(&mut self) -> Run {
        let due = |w: &World| {
            let shard = w.node.as_ref()?.shard.as_ref()?;
            shard.next_deadline().filter(|deadline| *deadline <= w.now.mono_ms)
        };
        if self.node.as_ref().is_some_and(|node| node.loading.is_some()) {
            self.coordinator_high_watermark()?;
        }
        if due(self).is_some() { self.coordinate(None, |shard, now| shard.on_timer(now)) } else { Ok(()) }
    }

    /// Calls the shard, appends what it wants to write, and delivers its responses.
    pub(super) fn coordinate(
        &mut self,
        asked: Option<RequestToken>,
        call: impl FnOnce(&mut GroupShard, Now) -> Outcome<GroupCoordinator>,
    ) -> Run {
        let now = self.now;
        let Some(mut shard) = self.node.as_mut().and_then(|n| n.shard.take()) else { return Ok(()) };
        let outcome = call(&mut shard, now);
        let writes = outcome.writes.len();
        let (mut appends, mut failure) = (0, Ok(()));
        let replies = shard.settle(outcome, now, |entries| {
            if failure.is_err() {
                return Err(KafkaError::KafkaStorageError);
            }
            appends += 1;
            match self.append_entries(entries) {
                Ok(Ok(appended)) => {
                    let end = appended.base_offset + entries.records().len() as i64;
                    if appends <= writes
                        && let Some(asked) = asked.and_then(|token| self.groups.asked.get_mut(&token))
                    {
                        asked.needs = Some(end);
                    }
                    Ok(appended)
                }
                Ok(Err(error)) => {
                    self.groups.unrecorded = true;
                    Err(error)
                }
                Err(stop) => {
                    failure = Err(stop);
                    Err(KafkaError::KafkaStorageError)
                }
            }
        });
        ensure!(shard.breach().is_none(), "an invariant is broken: {:?}", shard.breach());
        if let Some(node) = &mut self.node {
            node.shard = Some(shard);
        }
        // A node whose disk has failed sends no more responses.
        failure?;
        for (token, response) in replies {
            self.on_group_response(token, response)?;
        }
        Ok(())
    }

    fn append_entries(&mut self, entries: &Entries<CoordinatorRecord>) -> Run<Result<Appended, KafkaError>> {
        let tp = self.offsets_tp.clone();
        let (batch, txn) = entries.batch(Compression::None, self.now.wall_ms).map_err(|error| error.to_string())?;
        let base_offset = self.replica(&tp)?.log().log_end_offset();
        let work = PartitionAppend {
            batches: [batch].into(),
            origin: AppendOrigin::Coordinator,
            txn,
            acks: Acks::All,
            token: Token::Coordinator,
        };
        for (token, result) in self.append(&tp, vec![work])? {
            match (token, result) {
                (Token::Coordinator, Ok(_)) => {}
                (_, Err(AppendFailure::Log(AppendError::Storage(error)))) if error.is_disk_full() => {
                    ensure!(self.is_full(), "a disk-full error that was not injected: {error}");
                    return Ok(Err(KafkaError::KafkaStorageError));
                }
                (_, Err(AppendFailure::Log(AppendError::Storage(error)))) => return Err(error.into()),
                (token, result) => return violation(format!("the coordinator's append: {token:?} {result:?}")),
            }
        }
        let bug = self.bug;
        let log = self.replica(&tp)?.log();
        let high_watermark = match bug {
            Some(Bug::CommitBeforeHighWatermark) => log.log_end_offset(),
            _ => log.high_watermark(),
        };
        Ok(Ok(Appended { base_offset, high_watermark }))
    }
}

/// This simulates a reader that ignores tombstones.
fn without_tombstones(portion: &Bytes) -> Run<Bytes> {
    let (nobodys, _) =
        records::group_metadata_tombstone("nobody").encode().map_err(|e| Stop::Violation(e.to_string()))?;
    let (mut out, mut at) = (BytesMut::new(), 0);
    while let Ok(batch) = Batch::parse(&portion.slice(at..)) {
        let mut builder = BatchBuilder::new(batch.base);
        for (_, key, value) in batch.key_values()? {
            let key = if value.is_none() { &nobodys[..] } else { &key[..] };
            builder.append_kv(batch.max_timestamp, Some(key), value.as_deref());
        }
        out.extend_from_slice(&builder.build()?);
        at += batch.bytes.len();
    }
    Ok(out.freeze())
}
