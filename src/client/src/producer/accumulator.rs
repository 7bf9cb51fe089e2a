//! The queues of all partitions, and the memory that they take. Pure: the time is passed in. Behind the producer's lock.

use super::partitioner::{Strategy, partition_of_key};
use super::queue::{Identity, Queue};
use super::transaction::Transaction;
use super::{ProducerConfig, Receipt};
use crate::layout::Leader;
use crate::{Error, Result};
use bytes::Bytes;
use ottla_net::time::Instant;
use ottla_record::batch::{RECORD_BATCH_OVERHEAD, Record};

/// A batch that is under way.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticket {
    pub partition: usize,
    pub batch: u64,
}

#[derive(Debug, Default)]
pub(super) struct Accumulator {
    /// By partition; empty until the topic is known.
    pub queues: Vec<Queue>,
    pub producer: Option<Identity>,
    /// Means nothing without a transactional id.
    pub transaction: Transaction,
    /// Of the records that are not yet delivered or given up.
    pub memory: usize,
    pub wants_lookup: bool,
    /// Of the last look-up.
    pub failure: Option<Error>,
    pub is_closed: bool,
    /// The partition of records without a key, modulo their number, and how many bytes it has got.
    sticky: usize,
    sticky_bytes: usize,
    /// Where the next request begins to collect, so that full requests leave no partition out for good.
    first_drained: usize,
}

impl Accumulator {
    pub fn new(first_partition: usize) -> Accumulator {
        Accumulator { sticky: first_partition, ..Accumulator::default() }
    }

    pub fn set_leaders(&mut self, leaders: &[Option<Leader>]) {
        self.queues.resize_with(self.queues.len().max(leaders.len()), Queue::default);
        for (partition, queue) in self.queues.iter_mut().enumerate() {
            queue.leader = leaders.get(partition).copied().flatten().map(|leader| leader.id);
        }
        self.wants_lookup |= leaders.contains(&None);
    }

    /// Precondition: the topic is known. Returns whether there is news for the senders.
    pub fn append(&mut self, record: Record<'_>, receipt: Receipt, config: &ProducerConfig) -> bool {
        let sticky = self.sticky;
        let partition = self.partition(record.key, receipt.size, config);
        self.memory += receipt.memory();
        let is_begun = self.queues[partition].append(record, receipt, config.batch_size);
        is_begun || (config.strategy != Strategy::RoundRobin && sticky != self.sticky)
    }

    /// Where the next record goes. Precondition: the topic is known.
    pub fn partition(&mut self, key: Option<&[u8]>, size: usize, config: &ProducerConfig) -> usize {
        match (config.strategy, key) {
            (Strategy::ByKey, Some(key)) => partition_of_key(key, self.queues.len()),
            (Strategy::RoundRobin, _) => self.next_available(),
            _ => self.sticky_partition(size, config.batch_size),
        }
    }

    fn sticky_partition(&mut self, size: usize, batch_size: usize) -> usize {
        let (count, current) = (self.queues.len(), self.sticky % self.queues.len());
        self.sticky_bytes += size;
        let has_its_share = RECORD_BATCH_OVERHEAD + self.sticky_bytes > batch_size;
        if count == 1 || (!has_its_share && self.queues[current].leader.is_some()) {
            return current;
        }
        if has_its_share {
            self.queues[current].close();
        }
        self.sticky_bytes = size;
        self.next_available()
    }

    /// The next partition that has a leader, if any has.
    fn next_available(&mut self) -> usize {
        let count = self.queues.len();
        let mut others = (1..=count).map(|step| (self.sticky + step) % count);
        self.sticky = others.find(|partition| self.queues[*partition].leader.is_some()).unwrap_or(self.sticky % count);
        self.sticky
    }

    /// Nothing lingers any more.
    pub fn close_batches(&mut self) {
        self.queues.iter_mut().for_each(Queue::close);
    }

    /// When there is something to send to a broker.
    pub fn due(&self, node: i32, config: &ProducerConfig) -> Option<Instant> {
        let queues = self.queues.iter().filter(|queue| queue.leader == Some(node));
        let due = queues.filter_map(|queue| queue.due(config)).map(|(due, _)| due).min();
        due.filter(|_| self.producer.is_some() || !config.is_idempotent)
    }

    /// The batches of one request. Those that would linger go along, but not the one that is being filled: it would never become full.
    pub fn drain(&mut self, node: i32, config: &ProducerConfig, now: Instant) -> Vec<(Ticket, Result<Bytes>)> {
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
            batches.extend(queue.take(producer, config).map(|(batch, bytes)| (Ticket { partition, batch }, bytes)));
            self.wants_lookup |= self.producer.take_if(|producer| queue.has_used_up(*producer)).is_some();
        }
        batches
    }

    /// Gives up the waiting batches that were begun at a time that `is_over`. Returns their partitions and records.
    pub fn give_up(&mut self, is_over: &dyn Fn(Instant) -> bool) -> Vec<(usize, Vec<Receipt>)> {
        let mut lost = Vec::new();
        for (partition, queue) in self.queues.iter_mut().enumerate() {
            while queue.waiting_since().is_some_and(is_over) {
                lost.extend(queue.give_up(0).map(|receipts| (partition, receipts)));
            }
        }
        lost
    }
}
