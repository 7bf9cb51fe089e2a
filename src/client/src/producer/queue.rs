//! The batches of one partition, from their first record to their last answer. Pure: the time is passed in.
//!
//! Invariants of an idempotent producer:
//! - A batch keeps its sequence number for as long as the broker may have it, so a retry is no duplicate.
//! - Several batches are under way only after one was acknowledged. A broker that does not know the producer takes any sequence number,
//!   so the second batch could overtake a first one that is refused.
//! - With transactions, epochs come from the coordinator alone.

use super::{ProducerConfig, Receipt};
use crate::{Backoff, Error, Result, codes};
use bytes::Bytes;
use ottla_net::time::Instant;
use ottla_record::batch::{BatchBuilder, BatchHeader, RECORDS_OFFSET, Record, increment_sequence, records};
use ottla_record::compression::Compression;
use std::collections::VecDeque;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub id: i64,
    pub epoch: i16,
}

#[derive(Debug)]
struct Batch {
    builder: BatchBuilder,
    /// Never empty.
    receipts: Vec<Receipt>,
    is_open: bool,
    /// Of its first record, once it is numbered.
    sequence: Option<i32>,
    was_sent: bool,
    /// The broker whose answer is awaited.
    flying_to: Option<i32>,
    retries: usize,
}

impl Batch {
    fn new(builder: BatchBuilder, receipts: Vec<Receipt>) -> Batch {
        Batch { builder, receipts, is_open: false, sequence: None, was_sent: false, flying_to: None, retries: 0 }
    }

    fn id(&self) -> u64 {
        self.receipts[0].number
    }

    fn created(&self) -> Instant {
        self.receipts[0].sent
    }

    /// None for a single record.
    fn halves(&mut self) -> Option<[Batch; 2]> {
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

/// What the broker expects of the sequence numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Numbering {
    /// A new epoch is to begin once the numbered batches are settled: there is none yet, or a batch was given up.
    #[default]
    Ended,
    Continues,
    /// The broker has none of the numbered batches, and will take none.
    Void,
}

/// What an answer has led to.
#[derive(Debug)]
pub(super) enum Settled {
    /// For better or worse.
    Done(Vec<Receipt>),
    Retry {
        attempts_left: usize,
    },
    /// Sent again, through no fault of its records.
    Again,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub leader: Option<i32>,
    batches: VecDeque<Batch>,
    /// The last answer was an acknowledgement.
    is_flowing: bool,
    retry: Option<(Instant, Backoff)>,
    /// A broker keeps epochs for each partition, and lets a producer without transactions raise them by itself (KIP-360).
    identity: Option<Identity>,
    numbering: Numbering,
    next_sequence: i32,
}

impl Queue {
    /// Returns whether a batch was begun.
    pub fn append(&mut self, record: Record<'_>, receipt: Receipt, batch_size: usize) -> bool {
        let has_room =
            |batch: &&mut Batch| batch.is_open && batch.builder.uncompressed_size() + receipt.size <= batch_size;
        if let Some(batch) = self.batches.back_mut().filter(has_room) {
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

    /// The last batch takes no more records, and does not linger.
    pub fn close(&mut self) {
        if let Some(batch) = self.batches.back_mut() {
            batch.is_open = false;
        }
    }

    /// From when the next batch wants to be sent, and its size. None if there is none, or it has to wait for an answer.
    pub fn due(&self, config: &ProducerConfig) -> Option<(Instant, usize)> {
        let next = self.batches.iter().find(|batch| batch.flying_to.is_none())?;
        let mut flying =
            self.batches.iter().take_while(|batch| batch.was_sent).filter(|batch| batch.flying_to.is_some());
        if flying.any(|batch| !self.is_flowing || next.was_sent || batch.retries > 0 || batch.flying_to != self.leader)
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

    pub fn is_backing_off(&self, now: Instant) -> bool {
        self.retry.as_ref().is_some_and(|(retry_at, _)| *retry_at > now)
    }

    /// Whether this is the producer id that it has, with no epoch left.
    pub fn has_used_up(&self, producer: Identity) -> bool {
        self.identity == Some(Identity { epoch: i16::MAX, ..producer })
    }

    /// The id and the bytes of the batch that is [due](Queue::due). It is to be [settled](Queue::settle).
    pub fn take(&mut self, producer: Option<Identity>, config: &ProducerConfig) -> Option<(u64, Result<Bytes>)> {
        let is_transactional = config.transactional_id.is_some();
        match producer {
            Some(producer) if is_transactional => self.follow_coordinator(producer),
            Some(producer) => self.renew_numbering(producer),
            None => {}
        }
        let batch = self.batches.iter_mut().find(|batch| batch.flying_to.is_none())?;
        if let Some(Identity { id, epoch }) = self.identity.filter(|_| batch.sequence.is_none()) {
            batch.builder.producer(id, epoch, self.next_sequence).transactional(is_transactional);
            batch.sequence = Some(self.next_sequence);
            self.next_sequence = increment_sequence(self.next_sequence, batch.builder.count());
        }
        (batch.is_open, batch.was_sent, batch.flying_to) = (false, true, self.leader);
        let bytes = batch.builder.compression(config.compression).build();
        Some((batch.id(), bytes.map_err(|error| Error::kafka(error.to_string()))))
    }

    fn follow_coordinator(&mut self, producer: Identity) {
        if std::mem::replace(&mut self.numbering, Numbering::Continues) == Numbering::Void {
            self.batches.iter_mut().for_each(|batch| batch.sequence = None);
        }
        if self.identity.replace(producer) != Some(producer) {
            (self.next_sequence, self.is_flowing) = (0, false);
        }
    }

    fn renew_numbering(&mut self, producer: Identity) {
        match self.numbering {
            Numbering::Ended if !self.batches.iter().any(|batch| batch.sequence.is_some()) => {}
            Numbering::Continues | Numbering::Ended => return,
            Numbering::Void => self.batches.iter_mut().for_each(|batch| batch.sequence = None),
        }
        let raised = self
            .identity
            .filter(|own| own.id == producer.id)
            .map(|own| Identity { epoch: own.epoch.saturating_add(1), ..own });
        self.identity = raised.or(Some(producer));
        (self.numbering, self.next_sequence, self.is_flowing) = (Numbering::Continues, 0, false);
    }

    pub fn settle(
        &mut self,
        id: u64,
        failure: Option<&Error>,
        config: &ProducerConfig,
        now: Instant,
    ) -> Option<Settled> {
        let at = self.batches.iter().position(|batch| batch.id() == id)?;
        self.is_flowing = failure.is_none();
        let Some(failure) = failure else {
            self.retry.take_if(|_| at == 0);
            return self.batches.remove(at).map(|batch| Settled::Done(batch.receipts));
        };
        let batch = &mut self.batches[at];
        batch.flying_to = None;
        let is_out_of_order = batch.sequence.is_some()
            && matches!(failure.code, codes::OUT_OF_ORDER_SEQUENCE_NUMBER | codes::UNKNOWN_PRODUCER_ID);
        let is_too_large = failure.code == codes::MESSAGE_TOO_LARGE;
        if at > 0 && (is_out_of_order || is_too_large) {
            return Some(Settled::Again);
        }
        if is_out_of_order || is_too_large {
            (self.numbering, self.next_sequence) = (Numbering::Void, batch.sequence.unwrap_or(0));
        }
        if is_too_large && let Some([first, second]) = batch.halves() {
            *batch = Batch { was_sent: true, ..second };
            self.batches.push_front(Batch { was_sent: true, ..first });
            return Some(Settled::Again);
        }
        let gets_new_epoch = is_out_of_order && config.transactional_id.is_none();
        if !(gets_new_epoch || failure.is_retriable()) || batch.retries >= config.retries {
            return self.give_up(at).map(Settled::Done);
        }
        batch.retries += 1;
        if at == 0 {
            let (retry_at, backoff) = self.retry.get_or_insert_with(|| (now, Backoff::new(&config.client)));
            *retry_at = now + backoff.pause();
        }
        Some(Settled::Retry { attempts_left: config.retries - batch.retries })
    }

    /// When the oldest batch was begun, unless it is under way.
    pub fn waiting_since(&self) -> Option<Instant> {
        self.batches.front().filter(|batch| batch.flying_to.is_none()).map(Batch::created)
    }

    pub fn give_up(&mut self, at: usize) -> Option<Vec<Receipt>> {
        let batch = self.batches.remove(at)?;
        if batch.sequence.is_some() && self.numbering == Numbering::Continues {
            self.numbering = Numbering::Ended;
        }
        Some(batch.receipts)
    }
}
