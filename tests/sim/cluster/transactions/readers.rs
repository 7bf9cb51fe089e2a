//! Consumers with read_committed, at leaders and at followers. They drop aborted batches as Kafka's consumer does, by the list that
//! comes with a fetch.
//!
//! Invariants
//! - They receive only committed records, and skip none unless compaction has replaced it with a later committed one.
//! - A key that was deleted stays deleted.
//! - They never read past an undecided transaction, because no replica's last stable offset passes one.

use super::super::bugs::Bug;
use super::super::network::Key;
use super::super::world::{Event, World};
use super::super::{Run, ensure};
use super::ledger::marker_of;
use super::{Act, COMPACTED, TOPICS};
use crate::model::{Batch, read_batches};
use ottla_coordinator::runtime::TransactionResult::{Abort, Commit};
use ottla_storage::log::LogSnapshot;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

impl World {
    /// Advances or rewinds the reader of some topic.
    pub(super) fn read_on(&mut self) -> Run {
        self.after(10, 40, Event::Transact(Act::Read));
        let topic = TOPICS[self.rng.below(TOPICS.len() as u64) as usize].name;
        let position = self.txn.positions.get(topic).copied().unwrap_or(0);
        let from = if self.rng.one_in(6) { self.rng.below(position as u64 + 1) as i64 } else { position };
        if let Some((to, _)) = self.read_anywhere(topic, from, u64::MAX)? {
            self.txn.positions.insert(topic, to);
        }
        Ok(())
    }

    /// Checks that each log of a machine can be read to its high watermark, once no transaction is open. The log end
    /// offset may be higher, if a transactional id has just expired.
    pub(super) fn read_everything(&mut self, id: i32) -> Run {
        for topic in TOPICS.map(|topic| topic.name) {
            let Some(log) = self.log_of(id, topic) else { continue };
            let (to, _) = self.read_committed(id, topic, &log, 0, u64::MAX)?;
            ensure!(to == log.high_watermark, "a reader of {topic} on {id} is stuck at {to} of {}", log.high_watermark);
            self.check_deleted_keys(id, topic, &log)?;
        }
        Ok(())
    }

    /// Checks that no deleted key reappears: a log that has a key must have its last tombstone or a later record.
    fn check_deleted_keys(&self, id: i32, topic: &str, log: &LogSnapshot) -> Run {
        let Some(written) = self.txn.ledger.topics.get(topic) else { return Ok(()) };
        let mut last = BTreeMap::new();
        for batch in read_batches(log, log.log_start_offset, log.high_watermark, 1 << 20)? {
            last.extend(batch.key_values()?.into_iter().map(|(offset, key, _)| (key, offset)));
        }
        for offset in written.tombstones.range(..log.high_watermark) {
            let held = last.get(&written.records[offset].0);
            ensure!(held.is_none_or(|held| held >= offset), "{id} has {held:?} of {topic}, deleted at {offset}");
        }
        Ok(())
    }

    /// Reads at some replica until it has `enough` records. Returns the next offset and the record count.
    pub(super) fn read_anywhere(&mut self, topic: &str, from: i64, enough: u64) -> Run<Option<(i64, u64)>> {
        let id = self.any();
        let log = self.log_of(id, topic).filter(|_| self.is_reached(id));
        log.map(|log| self.read_committed(id, topic, &log, from, enough)).transpose()
    }

    fn log_of(&mut self, id: i32, topic: &str) -> Option<Arc<LogSnapshot>> {
        let process = self.machine(id).process.as_mut().filter(|process| process.serves())?;
        let replica = process.replicas.values_mut().find(|replica| replica.name.0 == topic)?;
        (!replica.partition.log().is_offline()).then(|| replica.partition.view().log)
    }

    fn read_committed(&mut self, id: i32, topic: &str, log: &LogSnapshot, from: i64, enough: u64) -> Run<(i64, u64)> {
        let _unhindered = self.machine(id).unhindered();
        let bound =
            if self.bug == Some(Bug::UnstableRecordsRead) { log.high_watermark } else { log.last_stable_offset };
        let Some(key) = self.truth.image().topic(topic).map(|topic| (topic.id, 0)) else { return Ok((from, 0)) };
        let (mut from, mut count) = (from.max(log.log_start_offset), 0);
        while from < bound && count < enough {
            let fetched = match self.fetch_committed(id, key, log, from..bound) {
                // The disk has stopped, so the machine crashes at its next event.
                Err(_) if self.machine(id).disk.is_stopped() => break,
                fetched => fetched?,
            };
            let Some((to, shown)) = fetched else { break };
            if to == from {
                break;
            }
            self.check_shown(id, topic, from..to, &shown)?;
            (from, count) = (to, count + shown.len() as u64);
        }
        Ok((from, count))
    }

    /// Runs one Fetch (`handlers::fetch`) as a consumer. Returns the next offset, and the offsets delivered to the
    /// application.
    fn fetch_committed(
        &mut self,
        id: i32,
        key: Key,
        log: &LogSnapshot,
        range: Range<i64>,
    ) -> Run<Option<(i64, Vec<i64>)>> {
        let bytes_max = [1, 300, 600][self.rng.below(3) as usize];
        let read = log.read(range.start, bytes_max, range.end, true).and_then(|plan| {
            Ok((log.aborted_transactions(range.start, log.upper_bound_of(&plan).min(range.end))?, plan))
        });
        let read = self.unless_corrupt(id, key, read)?.filter(|_| !self.damage.is_rotten(id, key));
        let Some((mut aborted, plan)) = read else { return Ok(None) };
        if self.bug == Some(Bug::AbortLostAtRoll) {
            aborted.retain(|txn| log.segment_base_offset(txn.last_offset) == plan.segment_base_offset);
        }
        let (mut bytes, mut to, mut shown, mut aborting) = (plan.read_all()?, range.start, Vec::new(), BTreeSet::new());
        while let Ok(batch) = Batch::parse(&bytes) {
            (bytes, to) = (bytes.slice(batch.bytes.len()..), batch.last + 1);
            aborting.extend(aborted.extract_if(.., |txn| txn.first_offset <= batch.last).map(|txn| txn.producer_id));
            if batch.is_control {
                if marker_of(&batch)? == Some(Abort) {
                    aborting.remove(&batch.producer_id);
                }
            } else if batch.is_transactional && aborting.contains(&batch.producer_id) {
                self.saw("aborted batch skipped");
            } else {
                shown.extend(batch.times()?.into_iter().map(|(offset, _)| offset).filter(|at| *at >= range.start));
            }
        }
        Ok(Some((to, shown)))
    }

    fn check_shown(&mut self, id: i32, topic: &str, passed: Range<i64>, shown: &[i64]) -> Run {
        let ledger = &self.txn.ledger;
        ensure!(passed.end <= ledger.end_of(topic), "{id} shows {passed:?} of {topic}, which is not replicated");
        let (records, mut is_compacted) = (&ledger.topics[topic].records, false);
        for (offset, (key, attempt)) in records.range(passed) {
            match (shown.contains(offset), ledger.result_of(*attempt)) {
                (true, Some(Commit)) | (false, Some(Abort)) => {}
                (false, Some(Commit)) => {
                    let mut later = records.range(offset + 1..).map(|(_, later)| later);
                    is_compacted = COMPACTED.contains(&topic)
                        && (ledger.topics[topic].tombstones.contains(offset)
                            || later.any(|(same, of)| same == key && ledger.result_of(*of) == Some(Commit)));
                    ensure!(is_compacted, "{id} does not show {offset} of {topic}, which {attempt:?} has committed");
                }
                (_, result) => {
                    return Err(
                        format!("{id} shows {offset} of {topic}, and {attempt:?} has come to {result:?}").into()
                    );
                }
            }
        }
        if is_compacted {
            self.saw("record compacted away");
        }
        Ok(())
    }

    /// Checks after every change of a replica that its last stable offset has not passed an open transaction.
    pub(crate) fn check_stable(&self, id: i32, key: Key) -> Run {
        let Some(replica) = self.machines[id as usize - 1].replica(key) else { return Ok(()) };
        let (ledger, topic, log) = (&self.txn.ledger, &*replica.name.0, replica.partition.log());
        let Some(written) = ledger.topics.get(topic) else { return Ok(()) };
        // A decided transaction may be passed before its marker is replicated. A producer snapshot does not record
        // whether a marker was replicated, and compaction may have relied on a marker that was truncated later.
        let may_have_marker = |n: usize| {
            ledger.attempts[n].decision.is_some()
                && (log.log_end_offset() > log.high_watermark() || log.config().compact)
        };
        let stable = log.last_stable_offset();
        let passed = written.open.range(log.log_start_offset()..stable).find(|(_, n)| !may_have_marker(**n));
        ensure!(
            // A corrupted replica may not know of a transaction whose first batch is corrupt. No reader gets past that
            // batch.
            passed.is_none() || self.damage.is_harmed(id, key),
            "{id}: the last stable offset {stable} of {topic} has passed {passed:?}, which is open"
        );
        Ok(())
    }
}
