//! Administrators, consumers and the other replica: what happens to a partition besides producing.

use super::bugs::Bug;
use super::model::{Batch, Promise, read_batches};
use super::node::{self, LOG_DIR, OTHER_ID, Wait};
use super::world::{Tp, World};
use super::{Run, Stop, ensure};
use bytes::{Bytes, BytesMut};
use ottla_disk::{OpenMode, Storage};
use ottla_record::batch::BatchBuilder;
use ottla_replication::partition::{FollowerFetch, ReadBound};
use ottla_storage::log::{EpochCache, Log, LogError, OpenParams};
use std::path::Path;

impl World {
    // ---- consumers ----

    /// A consumer continues reading, up to the high watermark, or waits.
    pub(crate) fn consume(&mut self) -> Run {
        let tp = self.random_tp();
        let max_bytes = 200 + self.rng.below(3_000) as u32;
        let topic = &self.topics[&tp];
        let mut position = topic.position;
        let view = self.replica(&tp)?.view();
        let mark = view.bound(ReadBound::HighWatermark);
        if position < view.log.log_start_offset || position > view.log.log_end_offset {
            position = view.log.log_start_offset;
        }
        if position >= mark {
            let wait = Wait::default();
            let parked = self.replica(&tp)?.park(wait.clone(), ReadBound::HighWatermark, mark);
            ensure!(parked != wait.0.get(), "a fetch must be either parked or woken, but not both");
            let topic = self.topic(&tp);
            topic.position = position;
            topic.waiting = parked.then_some((wait, mark));
            return Ok(());
        }
        let plan = view.log.read(position, max_bytes, mark, true).map_err(super::model::read_error)?;
        let bytes = plan.read_all()?;
        let batches = complete_batches(&bytes)?;
        if batches.is_empty() {
            let next = self.topic(&tp).model.batches.values().find(|batch| batch.last >= position);
            match next.map(|batch| (batch.base, batch.last)) {
                // A power failure that undoes a truncation may leave the high watermark inside a batch, because the
                // other replica had different batches there. The batch becomes readable once all of it is committed.
                Some((base, last)) if base < mark && last >= mark => {}
                Some((base, _)) if base < mark => {
                    return super::violation(format!("a read of {tp:?} at {position} below {mark} returns nothing"));
                }
                // A compacted log may end in a gap, if its last segment was not flushed and an empty one after it was.
                _ => self.topic(&tp).position = mark,
            }
            return Ok(());
        }
        for batch in &batches {
            let held = self.topics[&tp].model.batches.get(&batch.base);
            ensure!(
                held.is_some_and(|held| held.bytes == batch.bytes),
                "a consumer of {tp:?} at {position} gets {}..={}, the log has {held:?}",
                batch.base,
                batch.last
            );
            ensure!(batch.last < mark, "a consumer gets {}, the high watermark is {mark}", batch.last);
        }
        let first = batches.first().map_or(0, |b| b.base);
        let missing = self.topics[&tp].model.holding(position).is_none();
        ensure!(first <= position || missing, "a read at {position} starts at {first}");
        self.topic(&tp).position = batches.last().map_or(position, |b| b.last + 1);
        // Occasionally the consumer rewinds to the log start offset.
        if self.rng.one_in(8) {
            self.topic(&tp).position = 0;
        }
        self.saw("read");
        Ok(())
    }

    /// Looks up timestamps, and compares the results with a scan of all records.
    pub(crate) fn look_up_times(&mut self) -> Run {
        let tp = self.random_tp();
        self.check_times(&tp)
    }

    // ---- administrators ----

    pub(crate) fn delete_records(&mut self) -> Run {
        let tp = self.random_tp();
        if tp == self.offsets_tp {
            return Ok(());
        }
        let (start, end) = (self.topics[&tp].model.start, self.topics[&tp].model.end);
        let offset = start + self.rng.below((end - start + 2) as u64) as i64;
        self.topic(&tp).model.start_max = offset;
        let log = self.replica(&tp)?.log_mut();
        let mark = log.high_watermark();
        match log.increment_log_start_offset(offset) {
            Ok(_) => {
                ensure!(offset <= mark, "records above the high watermark {mark} are deleted, up to {offset}");
                self.saw("delete records");
            }
            Err(LogError::AboveHighWatermark { .. }) => {
                ensure!(offset > mark, "deletion up to {offset} is refused, the high watermark is {mark}");
                self.saw("delete records: out of range");
            }
            // The log start offset has moved. The leader epoch file is updated once there is disk space.
            Err(LogError::Storage(error)) if error.is_disk_full() && self.is_full() => {}
            Err(error) => return Err(error.into()),
        }
        self.took_start(&tp)
    }

    pub(crate) fn retention(&mut self) -> Run {
        let tp = self.random_tp();
        let now = self.now;
        self.topic(&tp).model.start_max = self.replica(&tp)?.log().high_watermark();
        let result = self.replica(&tp)?.log_mut().delete_old_segments(now);
        let deleted = match result {
            Ok(deleted) => deleted,
            Err(LogError::Storage(error)) if error.is_disk_full() => 0,
            Err(error) => return Err(error.into()),
        };
        if deleted > 0 {
            self.saw("retention deletes");
        }
        self.drain_effects(&tp)?;
        let model = &self.topics[&tp].model;
        let (start, end) = (model.start, model.end);
        self.took_start(&tp)?;
        let after = self.topics[&tp].model.start;
        // Retention is seven days and the wall clock jumps by at most one, so only size can justify a deletion.
        let config = &self.topics[&tp].config;
        let bytes: usize = self.topics[&tp].model.batches.range(start..).map(|(_, b)| b.bytes.len()).sum();
        let too_many = config.retention_bytes >= 0 && bytes as i64 > config.retention_bytes;
        ensure!(after == start || too_many, "retention takes {start}..{after} of {end} without a reason");
        Ok(())
    }

    fn took_start(&mut self, tp: &Tp) -> Run {
        let start = self.replica(tp)?.log().log_start_offset();
        let topic = self.topic(tp);
        ensure!(start >= topic.model.start, "the log's start goes back to {start}");
        (topic.model.start, topic.model.start_max) = (start, 0);
        let line = format!("{tp:?} starts at {start}");
        self.note(&line);
        self.drain_effects(tp)
    }

    pub(crate) fn roll(&mut self) -> Run {
        let tp = self.random_tp();
        let now = self.now;
        let result = self.replica(&tp)?.log_mut().roll(None, now);
        match result {
            Err(error) if error.is_disk_full() && self.is_full() => {}
            other => other?,
        }
        self.saw("roll");
        self.drain_effects(&tp)
    }

    pub(crate) fn change_config(&mut self) -> Run {
        let tp = self.random_tp();
        let segment_bytes = 1_500 + self.rng.below(4_000) as u32;
        let index_interval_bytes = 1 + self.rng.below(600) as u32;
        let topic = self.topic(&tp);
        topic.config.segment_bytes = segment_bytes;
        topic.config.index_interval_bytes = index_interval_bytes;
        let config = topic.config.clone();
        self.replica(&tp)?.log_mut().set_config(config);
        self.saw("config change");
        Ok(())
    }

    pub(crate) fn expire_producers(&mut self) -> Run {
        let now = self.now;
        for tp in self.topics.keys().cloned().collect::<Vec<_>>() {
            self.replica(&tp)?.log_mut().remove_expired_producers(now);
        }
        self.saw("producers expire");
        Ok(())
    }

    // ---- the other replica ----

    /// The other replica sends one fetch from its log end offset.
    pub(crate) fn other_fetches(&mut self) -> Run {
        let tp = self.random_tp();
        let bytes = 100 + self.rng.below(2_000) as u32;
        self.fetch_as_other(&tp, bytes)
    }

    /// The other replica fetches all there is.
    pub(crate) fn catch_up(&mut self, tp: &Tp) -> Run {
        if !self.topic(tp).replicas.contains(&OTHER_ID) {
            return Ok(());
        }
        self.fetch_as_other(tp, 1 << 20)?;
        self.expand_isr(tp)?;
        self.fetch_as_other(tp, 1 << 20)
    }

    fn fetch_as_other(&mut self, tp: &Tp, max_bytes: u32) -> Run {
        if !self.topic(tp).replicas.contains(&OTHER_ID) {
            return Ok(());
        }
        let view = self.replica(tp)?.view();
        let end = view.log.log_end_offset;
        let from = self.topic(tp).other_end.max(view.log.log_start_offset);
        if from < end {
            let plan = view.log.read(from, max_bytes, end, true).map_err(super::model::read_error)?;
            for batch in complete_batches(&plan.read_all()?)? {
                let held = self.topics[tp].model.batches.get(&batch.base);
                ensure!(
                    held.is_some_and(|held| held.bytes == batch.bytes),
                    "the other replica gets {}..={}, the log has {held:?}",
                    batch.base,
                    batch.last
                );
                self.topic(tp).other_end = batch.last + 1;
            }
        } else {
            self.topic(tp).other_end = from;
        }
        let (log_end_offset, now) = (self.topic(tp).other_end, self.now);
        let leader_epoch = view.leader_epoch;
        let leader_end = view.log.log_end_offset;
        let (broker, broker_epoch, log_start_offset) = (OTHER_ID, -1, 0);
        let fetch = FollowerFetch { broker, broker_epoch, leader_epoch, log_end_offset, log_start_offset, leader_end };
        let done = self.replica(tp)?.on_follower_fetch(fetch, now);
        self.saw("other replica fetches");
        self.after_high_watermark(tp, done)
    }

    /// The high watermark may have advanced, so waiting requests are completed.
    pub(crate) fn after_high_watermark(&mut self, tp: &Tp, done: super::world::Done) -> Run {
        self.on_done(tp, done)?;
        if *tp == self.offsets_tp { self.coordinator_high_watermark() } else { Ok(()) }
    }

    pub(crate) fn change_isr(&mut self) -> Run {
        let tp = self.random_tp();
        if !self.topic(&tp).replicas.contains(&OTHER_ID) {
            return Ok(());
        }
        if !self.topic(&tp).other_in_sync() {
            return self.expand_isr(&tp);
        }
        self.topic(&tp).isr.retain(|id| *id != OTHER_ID);
        self.saw("isr shrinks");
        self.led(&tp)
    }

    fn expand_isr(&mut self, tp: &Tp) -> Run {
        let mark = self.replica(tp)?.log().high_watermark();
        let topic = self.topic(tp);
        if topic.other_in_sync() || topic.other_end < mark {
            return Ok(());
        }
        topic.isr.push(OTHER_ID);
        self.saw("isr expands");
        self.led(tp)
    }

    fn led(&mut self, tp: &Tp) -> Run {
        let now = self.now;
        let node = self.node.as_mut().ok_or_else(|| Stop::disk("no node"))?;
        let (Some(partition), Some(topic)) = (node.partitions.get_mut(tp), self.topics.get_mut(tp)) else {
            return Ok(());
        };
        let done = node::lead(partition, topic, now)?;
        self.after_high_watermark(tp, done)
    }

    /// The other replica leads for a while. This node truncates the records that the other is missing, replicates its
    /// new records, and then leads again.
    pub(crate) fn lose_leadership(&mut self) -> Run {
        let tps: Vec<Tp> = self.topics.values().filter(|t| t.other_in_sync()).map(|t| t.tp.clone()).collect();
        if tps.is_empty() || self.is_full() {
            return Ok(());
        }
        let tp = tps[self.rng.below(tps.len() as u64) as usize].clone();
        let is_offsets = tp == self.offsets_tp;
        if is_offsets {
            self.unload_coordinator()?;
        }
        let (epoch, from, now) = (self.topic(&tp).epoch + 1, self.topic(&tp).other_end, self.now);
        self.topic(&tp).epoch = epoch;
        self.topic(&tp).waiting = None;
        let replica = self.replica(&tp)?;
        let done = replica.follow(OTHER_ID, epoch);
        let mark = replica.log().high_watermark();
        let from = from.max(replica.log().log_start_offset());
        ensure!(from >= mark, "an in-sync replica at {from} is below the high watermark {mark}");
        self.on_done(&tp, done)?;
        self.topic(&tp).model.will_truncate(from)?;
        let node = self.node.as_mut().ok_or_else(|| Stop::disk("no node"))?;
        let truncation = node::begin_truncation(&mut node.logs, &self.disk, 0, &tp, from)?;
        let truncated = self.replica(&tp)?.log_mut().truncate_to(from, now)?;
        // A truncation inside a batch removes the entire batch.
        let from = if truncated { self.replica(&tp)?.log().log_end_offset() } else { from };
        self.topic(&tp).model.truncated(from);
        if truncated {
            self.saw("follow and truncate");
            if is_offsets {
                self.groups.on_truncation(from);
            }
        }
        self.replica(&tp)?.log_mut().sync_truncation()?;
        let node = self.node.as_mut().ok_or_else(|| Stop::disk("no node"))?;
        node::end_truncation(&mut node.logs, &self.disk, truncation)?;
        self.drain_effects(&tp)?;
        // The other replica accepts records from its own producers.
        let mut bytes = BytesMut::new();
        let mut next = from;
        for n in 0..if is_offsets { 0 } else { self.rng.below(3) } {
            let mut builder = BatchBuilder::new(next);
            builder.partition_leader_epoch(epoch);
            for _ in 0..1 + self.rng.below(3) {
                let value = self.rng.next_u64().to_be_bytes();
                builder.append_kv(now.wall_ms, Some(format!("other {n}").as_bytes()), Some(&value));
            }
            let batch = builder.build()?;
            next = builder.next_offset();
            self.topic(&tp).model.offer(&batch);
            self.topic(&tp).model.acknowledge(
                builder.next_offset() - i64::from(builder.count()),
                key(&batch),
                Promise::Leader,
            );
            bytes.extend_from_slice(&batch);
        }
        let bytes = bytes.freeze();
        if !bytes.is_empty() {
            match self.replica(&tp)?.log_mut().append_as_follower(&bytes, epoch, now) {
                Ok(_) => {}
                Err(ottla_storage::log::AppendError::Storage(error)) => {
                    self.topic(&tp).model.acked.retain(|base, _| *base < from);
                    return Err(error.into());
                }
                Err(error) => return super::violation(format!("a follower refuses: {error}")),
            }
        }
        self.take_in(&tp, from)?;
        self.drain_effects(&tp)?;
        let replica = self.replica(&tp)?;
        let end = replica.log().log_end_offset();
        replica.log_mut().set_high_watermark(end);
        let topic = self.topic(&tp);
        topic.other_end = end;
        topic.epoch += 1;
        self.saw("follow the other replica");
        self.led(&tp)?;
        let mark = self.replica(&tp)?.log().high_watermark();
        let topic = self.topic(&tp);
        (topic.model.leader_epoch, topic.model.high_watermark) = (topic.epoch, mark);
        self.drain_effects(&tp)?;
        if is_offsets { self.load_coordinator() } else { Ok(()) }
    }

    // ---- corruption ----

    /// Flips one bit of a log, index or snapshot on a copy of the disk. Neither a reader of the copy nor a node that
    /// starts from it may accept the corrupt data.
    pub(crate) fn flip_a_bit(&mut self) -> Run {
        let tp = self.random_tp();
        let dir = node::dir_of(&tp);
        let entries = self.disk.read_dir(&dir)?;
        let entries: Vec<_> = entries
            .into_iter()
            .filter(|e| [".log", ".index", ".snapshot"].iter().any(|s| e.name.ends_with(s)) && e.len > 0)
            .collect();
        if entries.is_empty() {
            return Ok(());
        }
        let entry = entries[self.rng.below(entries.len() as u64) as usize].clone();
        let byte = self.rng.below(entry.len);
        let fork = self.disk.fork();
        fork.sim.calm();
        fork.sim.kill();
        fork.sim.flip_bit(&dir.join(&entry.name), byte, self.rng.below(8) as u8)?;
        let hit = if entry.name.ends_with(".log") { self.batch_at(&tp, &entry.name, byte) } else { None };
        // The CRC covers neither the base offset nor the leader epoch, so Kafka cannot detect such a flip either.
        if entry.name.ends_with(".log") && hit.is_none_or(|(_, at)| matches!(at, 0..=7 | 12..=15)) {
            return Ok(());
        }
        let found = self.start_from(&fork, &tp, &entry.name, hit.map(|(base, _)| base))?;
        if let Some(found) = found {
            self.saw(found);
        }
        Ok(())
    }

    /// Returns the base offset of the batch that contains this byte of a segment, and the byte's position in the batch.
    fn batch_at(&self, tp: &Tp, name: &str, byte: u64) -> Option<(i64, u64)> {
        let base = ottla_storage::log::offset_of_name(name).unwrap_or(0);
        let mut at = 0;
        for (_, batch) in self.topics[tp].model.batches.range(base..) {
            let size = batch.bytes.len() as u64;
            if byte < at + size {
                return Some((batch.base, byte - at));
            }
            at += size;
        }
        None
    }

    /// Checks that a corrupt batch causes no other batch to be lost. Each is in the log or, after a crash, in the files
    /// that were set aside.
    fn check_others(&self, disk: &super::disk::Disk, tp: &Tp, log: &mut Log, corrupt: i64, clean: bool) -> Run {
        let view = log.snapshot();
        let end = view.log_end_offset;
        let model = &self.topics[tp].model;
        ensure!(
            !clean || end == model.end,
            "{tp:?}: a bad bit costs offsets after a clean stop: {end} of {}",
            model.end
        );
        let dir = node::dir_of(tp);
        let mut aside = Vec::new();
        for entry in disk.read_dir(&dir)?.iter().filter(|e| e.name.starts_with("aside")) {
            aside.extend(disk.read(&dir.join(&entry.name))?);
        }
        for batch in model.readable().filter(|b| b.base != corrupt) {
            // The log may restart at its start offset, inside a truncated batch.
            let read = if batch.last < end { view.read(batch.last, 1, end, true).ok() } else { None };
            let is_there = match read {
                Some(plan) => plan.read_all()?.starts_with(&batch.bytes),
                None => !clean && aside.windows(batch.bytes.len()).any(|bytes| bytes == batch.bytes),
            };
            ensure!(is_there, "{tp:?}: a bad bit at {corrupt} costs the batch at {}; clean: {clean}", batch.base);
        }
        Ok(())
    }

    fn start_from(
        &mut self,
        fork: &super::disk::Disk,
        tp: &Tp,
        name: &str,
        corrupt: Option<i64>,
    ) -> Run<Option<&'static str>> {
        use ottla_storage::log_dirs::checkpoints::{self, LOG_START_OFFSET, RECOVERY_POINT};
        use std::sync::Arc;
        let read = |name| checkpoints::read(fork, Path::new(LOG_DIR), name).unwrap_or_default();
        let of = |name| read(name).get(tp).copied().unwrap_or(0);
        let topic = &self.topics[tp];
        let clean = self.rng.one_in(2);
        let checkpoint = node::dir_of(tp).join("leader-epoch-checkpoint");
        if clean {
            // The copy is of a running node. A clean stop would have written the newest leader epochs.
            let text = String::from_utf8_lossy(&fork.read(&checkpoint).unwrap_or_default()).into_owned();
            let mut epochs = EpochCache::parse(&text).unwrap_or_default();
            for batch in topic.model.readable() {
                if batch.epoch > epochs.latest_epoch().unwrap_or(-1) {
                    epochs.assign(batch.epoch, batch.base);
                }
            }
            let file = fork.open(&checkpoint, OpenMode::Create)?;
            file.set_len(0)?;
            file.write_all_at(epochs.encode().as_bytes(), 0)?;
        }
        let falls_back = self.bug == Some(Bug::OpenedAsAfterCrash);
        let params = OpenParams {
            clean_shutdown: clean && !falls_back,
            recovery_point: if clean && !falls_back { topic.model.end } else { of(RECOVERY_POINT) },
            log_start_offset: of(LOG_START_OFFSET),
            topic_id: Some(topic.id),
            ..OpenParams::default()
        };
        let opened = Log::open(Arc::new(fork.clone()), &node::dir_of(tp), topic.config.clone(), params, self.now);
        let mut log = match opened {
            Ok(log) => log,
            Err(LogError::Storage(error)) => return Err(error.into()),
            Err(_) if name.ends_with(".log") => return Ok(Some("bit flip: found at the start")),
            Err(error) => return super::violation(format!("a bad bit in {name} keeps {tp:?} from starting: {error}")),
        };
        if self.bug == Some(Bug::AsideForgotten) {
            let dir = node::dir_of(tp);
            for entry in fork.read_dir(&dir)?.iter().filter(|e| e.name.starts_with("aside")) {
                fork.remove_file(&dir.join(&entry.name))?;
            }
        }
        if let Some(corrupt) = corrupt {
            self.check_others(fork, tp, &mut log, corrupt, clean)?;
        }
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        if !name.ends_with(".log") {
            let model = &self.topics[tp].model;
            ensure!(end == model.end, "a bad bit in {name} costs {tp:?} records: {end} of {}", model.end);
        }
        match read_batches(&log.snapshot(), start, end, 2_000) {
            Ok(batches) => {
                for batch in batches {
                    let held = self.topics[tp].model.batches.get(&batch.base);
                    ensure!(
                        held.is_some_and(|held| held.bytes == batch.bytes),
                        "a bad bit in {name} is served as data at {}",
                        batch.base
                    );
                }
                let cut = end < self.topics[tp].model.end;
                Ok(cut.then_some("bit flip: found at the start"))
            }
            Err(Stop::Violation(_)) if name.ends_with(".log") => Ok(Some("bit flip: found by a reader")),
            Err(other) => Err(other),
        }
    }
}

fn key(batch: &[u8]) -> u64 {
    super::model::key_of(batch)
}

/// The batches of a response. The last may be incomplete.
fn complete_batches(bytes: &Bytes) -> Run<Vec<Batch>> {
    let mut out: Vec<Batch> = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        let rest = bytes.slice(at..);
        match ottla_record::batch::BatchHeader::parse_stored(&rest) {
            Ok(header) if header.size_in_bytes() <= rest.len() => {}
            // The size limit has truncated the last batch.
            _ if at > 0 => break,
            _ => return super::violation("a read starts with a cut batch".into()),
        }
        let batch = Batch::parse(&rest).map_err(|e| Stop::Violation(format!("a read returns a bad batch: {e}")))?;
        at += batch.bytes.len();
        out.push(batch);
    }
    Ok(out)
}
