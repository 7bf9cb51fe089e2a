//! A ledger that compares the producers' transaction attempts with the logs, batch by batch as the high watermarks
//! advance.
//!
//! Invariants
//! - A batch enters a partition only while the coordinator's log has that partition in the transaction of its producer.
//! - A transaction is decided once. It commits only if its producer asked for that, with all its records, each once and in order.
//! - Every marker that ends a transaction matches the decision, and all are written before the transaction completes.
//! - A producer whose commit was acknowledged has committed. A retry is not rejected.
//! - Epochs go up one by one, and each belongs to one process.
//! - The commits of the copier cover `source` without gap or overlap, and it only ever fetches offsets that they
//!   committed.

use super::super::network::Key;
use super::super::world::World;
use super::super::{Run, ensure};
use super::{OFFSETS, SOURCE, STATE, TOPICS};
use crate::model::Batch;
use ottla_base::errors::KafkaError;
use ottla_coordinator::entries::Record;
use ottla_coordinator::group::api::INVALID_OFFSET;
use ottla_coordinator::runtime::TransactionResult::{self, Abort, Commit};
use ottla_coordinator::transaction::TransactionState::{Complete, Empty, Ongoing, Prepare};
use ottla_coordinator::transaction::{Transaction, TransactionRecord};
use ottla_record::control::ControlRecord;
use ottla_storage::log::Producer;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// All transaction attempts, and what the logs have committed for them.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub attempts: Vec<Attempt>,
    /// The coordinator's logged state, by transactional id.
    pub ids: BTreeMap<String, Recorded>,
    pub topics: BTreeMap<&'static str, Written>,
    /// Which process was given each (producer id, epoch).
    owners: BTreeMap<(i64, i16), usize>,
    /// Offsets that the copier has committed.
    copied: BTreeSet<i64>,
    /// Events that have yet to be added to the run's counts.
    seen: Vec<&'static str>,
}

/// A transaction as its producer sees it.
#[derive(Debug)]
pub(super) struct Attempt {
    pub name: &'static str,
    pub producer: Producer,
    pub version: i16,
    /// The offsets of `source` that the transaction copies.
    pub copies: Option<Range<i64>>,
    /// How many records it has for each topic.
    pub sent: BTreeMap<&'static str, usize>,
    /// For each topic, the numbers of the transaction's records that are in the log.
    written: BTreeMap<&'static str, Vec<usize>>,
    /// What its producer has asked for, and the last offset of the coordinator's log then.
    pub end: Option<(TransactionResult, i64)>,
    /// What the coordinator has decided, and at which offset.
    pub decision: Option<(TransactionResult, i64)>,
}

/// What the coordinator's log says of a transactional id.
#[derive(Debug, Default)]
pub(super) struct Recorded {
    last: Option<Transaction>,
    /// The offset of the last record for this transactional id.
    pub offset: i64,
    /// Whose transaction began last, and at which offset.
    began: Option<(Producer, i64)>,
    decided_offset: i64,
}

/// All records ever committed to a topic, including those deleted since.
#[derive(Debug, Default)]
pub(super) struct Written {
    end: i64,
    /// No coordinator writes markers for the records below this offset, because they were written to a deleted topic.
    inherited_end: i64,
    /// Key and attempt of each record, by offset.
    pub records: BTreeMap<i64, (Vec<u8>, Option<usize>)>,
    pub tombstones: BTreeSet<i64>,
    /// Records that no marker has ended yet, with their attempts.
    pub open: BTreeMap<i64, usize>,
}

/// The identity that a record carries in its value, or in its offset metadata.
pub(super) fn label(attempt: usize, number: usize) -> String {
    format!("attempt {attempt} {number} ")
}

fn read_label(value: &[u8]) -> Option<(usize, usize)> {
    let text = String::from_utf8_lossy(value);
    let mut numbers = text.split_once("attempt ")?.1.split(' ').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// The marker in a control batch, or nothing if compaction has emptied the batch.
pub(super) fn marker_of(batch: &Batch) -> Run<Option<TransactionResult>> {
    let Some((_, key, value)) = batch.key_values()?.pop() else { return Ok(None) };
    match ControlRecord::decode(&key, value.as_deref()) {
        Ok(ControlRecord::Commit { .. }) => Ok(Some(Commit)),
        Ok(ControlRecord::Abort { .. }) => Ok(Some(Abort)),
        other => Err(format!("a marker at {} is {other:?}", batch.base).into()),
    }
}

impl Attempt {
    pub(super) fn new(name: &'static str, producer: Producer, version: i16, copies: Option<Range<i64>>) -> Attempt {
        Attempt {
            name,
            producer,
            version,
            copies,
            sent: BTreeMap::new(),
            written: BTreeMap::new(),
            end: None,
            decision: None,
        }
    }

    fn result(&self) -> Option<TransactionResult> {
        self.decision.map(|(result, _)| result)
    }

    fn is_complete(&self) -> bool {
        self.sent
            .iter()
            .all(|(topic, count)| self.written.get(topic).is_some_and(|it| it.iter().copied().eq(0..*count)))
    }
}

impl World {
    /// Adds a partition's newly committed batches to the ledger.
    pub(crate) fn keep_ledger(&mut self, key: Key) -> Run {
        let Some(committed) = self.truth.known(key) else { return Ok(()) };
        // The ledger cannot follow lost records, but the schedule of a stale replica has checks of its own.
        if committed.has_lost && self.undelete.step.holds_writes() {
            return Ok(());
        }
        ensure!(!committed.has_lost, "{} has lost records", committed.topic);
        let Some(topic) = TOPICS.iter().find(|topic| topic.name == committed.topic) else { return Ok(()) };
        let ledger = &mut self.txn.ledger;
        for (_, batch) in committed.batches.range(ledger.end_of(topic.name)..) {
            ledger.enter(topic.name, batch)?;
        }
        std::mem::take(&mut ledger.seen).into_iter().for_each(|what| self.saw(what));
        Ok(())
    }

    /// Records up to which offset a topic's records were written before its deletion.
    pub(crate) fn inherit_transactions(&mut self, topic: &str, end_offset: i64) {
        if let Some(topic) = TOPICS.iter().find(|it| it.name == topic) {
            self.txn.ledger.topics.entry(topic.name).or_default().inherited_end = end_offset;
        }
    }
}

impl Ledger {
    // ---- the logs ----

    fn enter(&mut self, topic: &'static str, batch: &Batch) -> Run {
        self.topics.entry(topic).or_default().end = batch.last + 1;
        if batch.is_control {
            return self.enter_marker(topic, batch);
        }
        for (offset, key, value) in batch.key_values()? {
            // The group coordinator copies the label when it keeps or restores the offset of a deleted topic.
            let label = value.as_deref().and_then(read_label).filter(|_| batch.is_transactional);
            if let Some((attempt, number)) = label {
                self.enter_record(topic, offset, attempt, number)?;
            } else if topic == STATE {
                self.enter_state(
                    offset,
                    TransactionRecord::decode(&key, value.as_deref()).map_err(|e| e.to_string())?,
                )?;
            }
            let written = self.topics.entry(topic).or_default();
            written.tombstones.extend(value.is_none().then_some(offset));
            written.records.insert(offset, (key, label.map(|(attempt, _)| attempt)));
        }
        Ok(())
    }

    fn enter_record(&mut self, topic: &'static str, offset: i64, n: usize, number: usize) -> Run {
        let attempt = &mut self.attempts[n];
        let recorded = self.ids.entry(attempt.name.into()).or_default();
        let state = recorded.last.as_ref().filter(|it| it.partitions.contains(&(topic.into(), 0))).map(|it| it.state);
        let is_its_own = recorded.began.is_some_and(|(producer, _)| producer == attempt.producer);
        // A restored partition commits its leader's tail, possibly long after the transaction has ended.
        let has_next = recorded.began.zip(attempt.end).is_some_and(|((_, began), (_, ended))| began > ended);
        let is_late = offset < self.topics.entry(topic).or_default().inherited_end
            && (attempt.decision.is_some() || state.is_none() || !is_its_own || has_next);
        ensure!(
            state.is_some() && is_its_own || is_late,
            "{topic} takes a record at {offset} outside its transaction {n}: {recorded:?}"
        );
        let written = attempt.written.entry(topic).or_default();
        if written.contains(&number) {
            // Offset commits have no sequence numbers, so only they may be duplicated.
            ensure!(topic == OFFSETS.name, "{topic} has a record of transaction {n} again at {offset}");
        } else {
            written.push(number);
        }
        self.topics.entry(topic).or_default().open.insert(offset, n);
        match (state, recorded.decided_offset) {
            _ if is_late => {
                attempt.decision.get_or_insert((Abort, -1));
                Ok(())
            }
            (Some(Prepare(result)), decided_offset) => self.decide(n, result, decided_offset),
            _ => Ok(()),
        }
    }

    fn enter_marker(&mut self, topic: &'static str, batch: &Batch) -> Run {
        let (marker, open) = (marker_of(batch)?, &mut self.topics.entry(topic).or_default().open);
        let is_ended = |n: &usize| self.attempts[*n].producer.id == batch.producer_id;
        for n in open.values().filter(|n| is_ended(n)) {
            let decided = self.attempts[*n].result();
            ensure!(
                marker == decided,
                "{topic} ends transaction {n} at {} with {marker:?}, decided is {decided:?}",
                batch.base
            );
        }
        open.retain(|_, n| !is_ended(n));
        Ok(())
    }

    fn enter_state(&mut self, offset: i64, record: TransactionRecord) -> Run {
        let (name, after) = (&*record.transactional_id, record.value.map(|(transaction, _)| transaction));
        let open = self.topics.values().flat_map(|it| it.open.iter().map(|(at, n)| (*at < it.inherited_end, *n)));
        let open =
            open.filter(|(is_inherited, n)| !is_inherited || self.attempts[*n].decision.is_none()).map(|it| it.1);
        let open: BTreeSet<usize> = open.filter(|n| self.attempts[*n].name == name).collect();
        let recorded = self.ids.entry(name.into()).or_default();
        recorded.offset = offset;
        let before = std::mem::replace(&mut recorded.last, after.clone());
        match (before.as_ref().map(|it| it.producer), after.as_ref().map(|it| it.producer)) {
            (Some(old), Some(new)) if old.id == new.id => {
                ensure!(matches!(new.epoch.checked_sub(old.epoch), Some(0 | 1)), "{name} goes from {old:?} to {new:?}");
            }
            (Some(_), Some(_)) => self.seen.push("epochs used up"),
            (Some(_), None) => self.seen.push("transactional id expired"),
            (None, _) => {}
        }
        match (before.map_or(Empty, |it| it.state), after.as_ref().map_or(Empty, |it| it.state)) {
            (Empty | Complete(_), Empty) | (Ongoing, Ongoing) => {}
            (Empty | Complete(_), Ongoing) => recorded.began = after.map(|it| (it.producer, offset)),
            (Ongoing, Prepare(result)) | (Empty | Complete(_), Prepare(result @ Abort)) => {
                recorded.decided_offset = offset;
                open.into_iter().try_for_each(|n| self.decide(n, result, offset))?;
            }
            (Prepare(decided), Complete(result)) if decided == result => {
                ensure!(open.is_empty(), "{name} is complete, and transaction {open:?} lacks a marker");
            }
            (before, after) => return Err(format!("{name} goes from {before:?} to {after:?}").into()),
        }
        Ok(())
    }

    fn decide(&mut self, n: usize, result: TransactionResult, offset: i64) -> Run {
        let attempt = &mut self.attempts[n];
        if let Some(before) = attempt.decision.replace((result, offset)) {
            ensure!(before == (result, offset), "transaction {n} was decided before, with {before:?}: {attempt:?}");
            return Ok(());
        }
        let asked = attempt.end.map(|(asked, _)| asked);
        if result == Abort {
            self.seen.extend((asked != Some(Abort)).then_some("transaction aborted by the coordinator"));
            return Ok(());
        }
        ensure!(asked == Some(Commit) && attempt.is_complete(), "transaction {n} commits: {attempt:?}");
        self.seen.push(if attempt.version == 0 {
            "transaction committed: version 0"
        } else {
            "transaction committed: version 2"
        });
        if let Some(copies) = attempt.copies.clone() {
            ensure!(copies.start == self.copied_to(), "transaction {n} copies {copies:?} after {}", self.copied_to());
            self.copied.insert(copies.end);
            self.seen.push("records copied");
        }
        Ok(())
    }

    // ---- producers ----

    pub(super) fn asks_to_end(&mut self, n: usize, result: TransactionResult) {
        self.attempts[n].end = Some((result, self.end_of(STATE) - 1));
    }

    pub(super) fn is_given(&mut self, process: usize, producer: Producer) -> Run {
        let owner = *self.owners.entry((producer.id, producer.epoch)).or_insert(process);
        ensure!(owner == process, "producers {owner} and {process} both have {producer:?}");
        ensure!((0..i16::MAX).contains(&producer.epoch), "nobody can fence {producer:?}");
        Ok(())
    }

    pub(super) fn is_reported_committed(&self, n: usize) -> Run<&Attempt> {
        let attempt = &self.attempts[n];
        ensure!(attempt.result() == Some(Commit), "the commit of transaction {n} is acknowledged: {attempt:?}");
        Ok(attempt)
    }

    pub(super) fn end_is_rejected(&self, n: usize, error: KafkaError) -> Run {
        use KafkaError::{InvalidProducerIdMapping, InvalidTxnState, ProducerFenced};
        let attempt = &self.attempts[n];
        let is_the_last = self.ids.get(attempt.name).is_some_and(|recorded| {
            attempt.decision == Some((Commit, recorded.decided_offset))
                && recorded.last.as_ref().is_some_and(|last| last.state == Complete(Commit))
        });
        let is_final = matches!(error, ProducerFenced | InvalidProducerIdMapping | InvalidTxnState);
        ensure!(!(is_the_last && is_final), "transaction {n} has committed, and its producer is told {}", error.name());
        Ok(())
    }

    pub(super) fn is_returned_offset(&self, offset: i64) -> Run {
        ensure!(
            offset == INVALID_OFFSET || self.copied.contains(&offset),
            "offset {offset} is told without its output"
        );
        Ok(())
    }

    // ---- queries ----

    pub(super) fn end_of(&self, topic: &str) -> i64 {
        self.topics.get(topic).map_or(0, |written| written.end)
    }

    /// Whether the last transaction of an id is this producer's, and began above `offset` of the coordinator's log.
    pub(super) fn has_begun_since(&self, name: &str, producer: Producer, offset: i64) -> bool {
        self.ids.get(name).and_then(|recorded| recorded.began).is_some_and(|(of, at)| of == producer && at > offset)
    }

    /// Returns the outcome of an attempt, if it is decided. A record without a transaction counts as committed.
    pub(super) fn result_of(&self, attempt: Option<usize>) -> Option<TransactionResult> {
        attempt.map_or(Some(Commit), |n| self.attempts[n].result())
    }

    fn copied_to(&self) -> i64 {
        self.copied.last().copied().unwrap_or(0)
    }

    pub(super) fn is_all_copied(&self) -> bool {
        let mut rest = self.topics.get(SOURCE).into_iter().flat_map(|source| source.records.range(self.copied_to()..));
        rest.all(|(_, (_, attempt))| self.result_of(*attempt) != Some(Commit))
    }

    pub(super) fn what_hangs(&self) -> Option<String> {
        let is_open = |it: &Recorded| it.last.as_ref().is_some_and(|last| matches!(last.state, Ongoing | Prepare(_)));
        self.ids.iter().find(|(_, it)| is_open(it)).map(|(name, it)| format!("the transaction of {name} hangs: {it:?}"))
    }
}
