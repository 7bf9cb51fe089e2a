//! The batches of one partition, from creation to acknowledgement. No I/O is done here, and the time is passed in.
//!
//! Invariants of an idempotent producer:
//! - A batch keeps its sequence number while the broker may have written it, so a retry creates no duplicate.
//! - Several batches are in flight only after one was acknowledged. A broker accepts any sequence number from an
//!   unknown producer, so the second batch could overtake a rejected first one.
//! - With transactions, epochs come from the coordinator alone.

use super::{ProducerConfig, Receipt};
use crate::{Backoff, Error, Result};
use bytes::Bytes;
use ottla_base::errors::codes;
use ottla_net::time::Instant;
use ottla_record::batch::{BatchBuilder, BatchHeader, RECORDS_OFFSET, Record, increment_sequence, records};
use ottla_record::compression::Compression;
use std::collections::VecDeque;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProducerIdAndEpoch {
    pub id: i64,
    pub epoch: i16,
}

#[derive(Debug)]
struct Batch {
    builder: BatchBuilder,
    /// One receipt for each record. There is always at least one.
    receipts: Vec<Receipt>,
    is_open: bool,
    /// The base sequence number, once it is assigned.
    sequence: Option<i32>,
    was_sent: bool,
    /// The broker whose response is pending.
    in_flight_to: Option<i32>,
    retries: usize,
}

impl Batch {
    fn new(builder: BatchBuilder, receipts: Vec<Receipt>) -> Batch {
        Batch { builder, receipts, is_open: false, sequence: None, was_sent: false, in_flight_to: None, retries: 0 }
    }

    fn id(&self) -> u64 {
        self.receipts[0].number
    }

    fn created(&self) -> Instant {
        self.receipts[0].sent
    }

    /// Splits the batch in two. Returns `None` if it has only one record.
    fn split(&mut self) -> Option<[Batch; 2]> {
        let middle = Some(self.receipts.len() / 2).filter(|middle| *middle > 0)?;
        let bytes = self.builder.compression(Compression::None).build().ok()?;
        let header = BatchHeader::parse(&bytes).ok()?;
        let mut records = records(&header, &bytes[RECORDS_OFFSET..]).flatten();
        Some([&self.receipts[..middle], &self.receipts[middle..]].map(|receipts| {
            let mut builder = BatchBuilder::new(0);
            for (record, offset) in records.by_ref().take(receipts.len()).zip(0..) {
                builder.append_view(offset, header.record_timestamp(record.timestamp_delta), &record);
            }
            Batch::new(builder, receipts.to_vec())
        }))
    }
}

/// Whether the broker will accept the next sequence number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SequenceState {
    /// A new epoch starts once the sequenced batches complete. Either there is no epoch yet, or a batch was abandoned.
    #[default]
    NeedsNewEpoch,
    Valid,
    /// The broker has written none of the sequenced batches and will reject them, so they need new sequence numbers.
    Rejected,
}

/// The outcome of a produce response for one batch.
#[derive(Debug)]
pub(super) enum Completion {
    /// The batch was acknowledged or has failed permanently.
    Done(Vec<Receipt>),
    Retry {
        attempts_left: usize,
    },
    /// The batch was split or followed a failed one. It is resent without counting as a retry.
    Requeued,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub leader: Option<i32>,
    batches: VecDeque<Batch>,
    /// Whether the last response was a success, which allows several batches in flight.
    may_pipeline: bool,
    retry: Option<(Instant, Backoff)>,
    /// The producer id and epoch that this partition uses. Brokers track the epoch per partition, and a
    /// non-transactional producer may bump it locally (KIP-360).
    identity: Option<ProducerIdAndEpoch>,
    sequence_state: SequenceState,
    next_sequence: i32,
}

impl Queue {
    /// Appends a record and returns whether it started a new batch.
    pub(super) fn append(&mut self, record: Record<'_>, receipt: Receipt, batch_size: usize) -> bool {
        let record_fits =
            |batch: &&mut Batch| batch.is_open && batch.builder.uncompressed_size() + receipt.size <= batch_size;
        if let Some(batch) = self.batches.back_mut().filter(record_fits) {
            batch.builder.append(record);
            batch.receipts.push(receipt);
            return false;
        }
        self.close();
        let mut builder = BatchBuilder::new(0);
        let is_open = builder.append(record).uncompressed_size() < batch_size;
        self.batches.push_back(Batch { is_open, ..Batch::new(builder, vec![receipt]) });
        true
    }

    /// Closes the last batch, so that it accepts no more records and does not wait for `linger.ms`.
    pub(super) fn close(&mut self) {
        if let Some(batch) = self.batches.back_mut() {
            batch.is_open = false;
        }
    }

    /// Returns when the next batch is ready, and its size. Returns `None` if there is none or it must wait for a
    /// response.
    pub(super) fn due(&self, config: &ProducerConfig) -> Option<(Instant, usize)> {
        let next = self.batches.iter().find(|batch| batch.in_flight_to.is_none())?;
        let mut in_flight =
            self.batches.iter().take_while(|batch| batch.was_sent).filter(|batch| batch.in_flight_to.is_some());
        if in_flight
            .any(|batch| !self.may_pipeline || next.was_sent || batch.retries > 0 || batch.in_flight_to != self.leader)
        {
            return None;
        }
        let due = match &self.retry {
            Some((retry_at, _)) if next.was_sent => *retry_at,
            _ if next.is_open => next.created() + config.linger,
            _ => next.created(),
        };
        Some((due, next.builder.uncompressed_size()))
    }

    pub(crate) fn is_backing_off(&self, now: Instant) -> bool {
        self.retry.as_ref().is_some_and(|(retry_at, _)| *retry_at > now)
    }

    /// Whether this partition has exhausted the epochs of the producer id.
    pub(crate) fn has_exhausted_epochs(&self, producer: ProducerIdAndEpoch) -> bool {
        self.identity == Some(ProducerIdAndEpoch { epoch: i16::MAX, ..producer })
    }

    /// Returns the id and bytes of the batch that is [due](Queue::due). The caller must [complete](Queue::complete) it.
    pub(super) fn take(
        &mut self,
        producer: Option<ProducerIdAndEpoch>,
        config: &ProducerConfig,
    ) -> Option<(u64, Result<Bytes>)> {
        let is_transactional = config.transactional_id.is_some();
        match producer {
            Some(producer) if is_transactional => self.adopt_coordinator_epoch(producer),
            Some(producer) => self.bump_epoch_if_needed(producer),
            None => {}
        }
        let batch = self.batches.iter_mut().find(|batch| batch.in_flight_to.is_none())?;
        if let Some(ProducerIdAndEpoch { id, epoch }) = self.identity.filter(|_| batch.sequence.is_none()) {
            batch.builder.producer(id, epoch, self.next_sequence).transactional(is_transactional);
            batch.sequence = Some(self.next_sequence);
            self.next_sequence = increment_sequence(self.next_sequence, batch.builder.count());
        }
        (batch.is_open, batch.was_sent, batch.in_flight_to) = (false, true, self.leader);
        let bytes = batch.builder.compression(config.compression).build();
        Some((batch.id(), bytes.map_err(|error| Error::kafka(error.to_string()))))
    }

    fn adopt_coordinator_epoch(&mut self, producer: ProducerIdAndEpoch) {
        if std::mem::replace(&mut self.sequence_state, SequenceState::Valid) == SequenceState::Rejected {
            self.batches.iter_mut().for_each(|batch| batch.sequence = None);
        }
        if self.identity.replace(producer) != Some(producer) {
            (self.next_sequence, self.may_pipeline) = (0, false);
        }
    }

    fn bump_epoch_if_needed(&mut self, producer: ProducerIdAndEpoch) {
        match self.sequence_state {
            SequenceState::NeedsNewEpoch if !self.batches.iter().any(|batch| batch.sequence.is_some()) => {}
            SequenceState::Valid | SequenceState::NeedsNewEpoch => return,
            SequenceState::Rejected => self.batches.iter_mut().for_each(|batch| batch.sequence = None),
        }
        let bumped = self
            .identity
            .filter(|own| own.id == producer.id)
            .map(|own| ProducerIdAndEpoch { epoch: own.epoch.saturating_add(1), ..own });
        self.identity = bumped.or(Some(producer));
        (self.sequence_state, self.next_sequence, self.may_pipeline) = (SequenceState::Valid, 0, false);
    }

    pub(super) fn complete(
        &mut self,
        id: u64,
        failure: Option<&Error>,
        config: &ProducerConfig,
        now: Instant,
    ) -> Option<Completion> {
        let at = self.batches.iter().position(|batch| batch.id() == id)?;
        self.may_pipeline = failure.is_none();
        let Some(failure) = failure else {
            self.retry.take_if(|_| at == 0);
            return self.batches.remove(at).map(|batch| Completion::Done(batch.receipts));
        };
        let batch = &mut self.batches[at];
        batch.in_flight_to = None;
        let is_out_of_order = batch.sequence.is_some()
            && matches!(failure.code, codes::OUT_OF_ORDER_SEQUENCE_NUMBER | codes::UNKNOWN_PRODUCER_ID);
        let is_too_large = failure.code == codes::MESSAGE_TOO_LARGE;
        if at > 0 && (is_out_of_order || is_too_large) {
            return Some(Completion::Requeued);
        }
        if is_out_of_order || is_too_large {
            (self.sequence_state, self.next_sequence) = (SequenceState::Rejected, batch.sequence.unwrap_or(0));
        }
        if is_too_large && let Some([first, second]) = batch.split() {
            *batch = Batch { was_sent: true, ..second };
            self.batches.push_front(Batch { was_sent: true, ..first });
            return Some(Completion::Requeued);
        }
        let gets_new_epoch = is_out_of_order && config.transactional_id.is_none();
        if !(gets_new_epoch || failure.is_retriable()) || batch.retries >= config.retries {
            return self.abandon(at).map(Completion::Done);
        }
        batch.retries += 1;
        if at == 0 {
            let (retry_at, backoff) = self.retry.get_or_insert_with(|| (now, Backoff::new(&config.client)));
            *retry_at = now + backoff.pause();
        }
        Some(Completion::Retry { attempts_left: config.retries - batch.retries })
    }

    /// Returns the creation time of the oldest batch, unless it is in flight.
    pub(super) fn waiting_since(&self) -> Option<Instant> {
        self.batches.front().filter(|batch| batch.in_flight_to.is_none()).map(Batch::created)
    }

    pub(crate) fn abandon(&mut self, at: usize) -> Option<Vec<Receipt>> {
        let batch = self.batches.remove(at)?;
        if batch.sequence.is_some() && self.sequence_state == SequenceState::Valid {
            self.sequence_state = SequenceState::NeedsNewEpoch;
        }
        Some(batch.receipts)
    }
}
