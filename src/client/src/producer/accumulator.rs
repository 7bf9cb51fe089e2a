//! The batch queues of all partitions and their memory accounting, protected by the producer's lock. No I/O is done
//! here, and the time is passed in.

use super::partitioner::{Strategy, partition_of_key};
use super::queue::{ProducerIdAndEpoch, Queue};
use super::transaction::Transaction;
use super::{ProducerConfig, Receipt};
use crate::layout::Leader;
use crate::{Error, Result};
use bytes::Bytes;
use ottla_net::time::Instant;
use ottla_record::batch::{RECORD_BATCH_OVERHEAD, Record};

/// Identifies an in-flight batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchRef {
    pub partition: usize,
    pub batch: u64,
}

#[derive(Debug, Default)]
pub(super) struct Accumulator {
    /// The queues, indexed by partition. There are none until the topic's metadata arrives.
    pub queues: Vec<Queue>,
    pub producer: Option<ProducerIdAndEpoch>,
    /// The state of the current transaction. It is used only with a transactional id.
    pub transaction: Transaction,
    /// The memory of the records that have been neither acknowledged nor failed.
    pub memory: usize,
    pub needs_metadata: bool,
    /// The error of the last metadata refresh.
    pub failure: Option<Error>,
    pub is_closed: bool,
    /// The sticky partition for records without a key, modulo the partition count, and the bytes sent to it.
    sticky: usize,
    sticky_bytes: usize,
    /// The partition at which the next drain starts, so that full requests starve no partition.
    first_drained: usize,
}

impl Accumulator {
    pub(super) fn new(first_partition: usize) -> Accumulator {
        Accumulator { sticky: first_partition, ..Accumulator::default() }
    }

    pub(crate) fn set_leaders(&mut self, leaders: &[Option<Leader>]) {
        self.queues.resize_with(self.queues.len().max(leaders.len()), Queue::default);
        for (partition, queue) in self.queues.iter_mut().enumerate() {
            queue.leader = leaders.get(partition).copied().flatten().map(|leader| leader.id);
        }
        self.needs_metadata |= leaders.contains(&None);
    }

    /// Appends a record, and returns whether the senders must be woken. The topic's metadata must be known.
    pub(super) fn append(&mut self, record: Record<'_>, receipt: Receipt, config: &ProducerConfig) -> bool {
        let sticky = self.sticky;
        let partition = self.partition(record.key, receipt.size, config);
        self.memory += receipt.memory();
        let is_new_batch = self.queues[partition].append(record, receipt, config.batch_size);
        is_new_batch || (config.strategy != Strategy::RoundRobin && sticky != self.sticky)
    }

    /// Chooses the partition of the next record. The topic's metadata must be known.
    pub(super) fn partition(&mut self, key: Option<&[u8]>, size: usize, config: &ProducerConfig) -> usize {
        match (config.strategy, key) {
            (Strategy::ByKey, Some(key)) => partition_of_key(key, self.queues.len()),
            (Strategy::RoundRobin, _) => self.next_available(),
            _ => self.sticky_partition(size, config.batch_size),
        }
    }

    fn sticky_partition(&mut self, size: usize, batch_size: usize) -> usize {
        let (count, current) = (self.queues.len(), self.sticky % self.queues.len());
        self.sticky_bytes += size;
        let is_full = RECORD_BATCH_OVERHEAD + self.sticky_bytes > batch_size;
        if count == 1 || (!is_full && self.queues[current].leader.is_some()) {
            return current;
        }
        if is_full {
            self.queues[current].close();
        }
        self.sticky_bytes = size;
        self.next_available()
    }

    /// Advances to the next partition that has a leader, if there is one.
    fn next_available(&mut self) -> usize {
        let count = self.queues.len();
        let mut others = (1..=count).map(|step| (self.sticky + step) % count);
        self.sticky = others.find(|partition| self.queues[*partition].leader.is_some()).unwrap_or(self.sticky % count);
        self.sticky
    }

    /// Closes all open batches, so that they are sent without waiting for `linger.ms`.
    pub(crate) fn close_batches(&mut self) {
        self.queues.iter_mut().for_each(Queue::close);
    }

    /// Returns when the next batch for this broker is ready to send.
    pub(super) fn due(&self, node: i32, config: &ProducerConfig) -> Option<Instant> {
        let queues = self.queues.iter().filter(|queue| queue.leader == Some(node));
        let due = queues.filter_map(|queue| queue.due(config)).map(|(due, _)| due).min();
        due.filter(|_| self.producer.is_some() || !config.is_idempotent)
    }

    /// Takes the batches for one request. Lingering batches are included, except that of the sticky partition, which
    /// would otherwise never fill up.
    pub(super) fn drain(&mut self, node: i32, config: &ProducerConfig, now: Instant) -> Vec<(BatchRef, Result<Bytes>)> {
        let (mut batches, mut total) = (Vec::new(), 0);
        if self.due(node, config).is_none() {
            return batches;
        }
        let (count, first, producer) = (self.queues.len(), self.first_drained, self.producer);
        for partition in (0..count).map(|step| (first + step) % count) {
            let queue = &mut self.queues[partition];
            let Some((due, size)) = queue.due(config).filter(|_| queue.leader == Some(node)) else { continue };
            let is_being_filled = self.sticky_bytes > 0 && partition == self.sticky % count;
            if due > now && (is_being_filled || queue.is_backing_off(now)) {
                continue;
            }
            total += size;
            if total > config.max_request_size && !batches.is_empty() {
                self.first_drained = partition;
                break;
            }
            batches.extend(queue.take(producer, config).map(|(batch, bytes)| (BatchRef { partition, batch }, bytes)));
            self.needs_metadata |= self.producer.take_if(|producer| queue.has_exhausted_epochs(*producer)).is_some();
        }
        batches
    }

    /// Removes the queued batches whose creation time satisfies `is_expired`. Returns their partitions and records.
    pub(crate) fn abandon(&mut self, is_expired: &dyn Fn(Instant) -> bool) -> Vec<(usize, Vec<Receipt>)> {
        let mut lost = Vec::new();
        for (partition, queue) in self.queues.iter_mut().enumerate() {
            while queue.waiting_since().is_some_and(is_expired) {
                lost.extend(queue.abandon(0).map(|receipts| (partition, receipts)));
            }
        }
        lost
    }
}
