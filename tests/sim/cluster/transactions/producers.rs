//! Transactional producers. Writers put batches into several topics, and commit or abort. The copier reads `source` as far as it is
//! committed, writes to `journal`, and commits its offset in the same transaction.
//!
//! A producer retries a request until it gets a response, but occasionally abandons a write. It commits only what was
//! acknowledged. One that is fenced ends, and another starts in its place.

use super::super::Run;
use super::super::clients::leader_of;
use super::super::machine::WALL_MS;
use super::super::network::Reply;
use super::super::world::{CLIENTS, Event, World};
use super::ledger::{Attempt, label};
use super::{Act, Asker, COPIER, JOURNAL, OFFSETS, QUITTER, Request, SOURCE, TABLE, response_of};
use ottla_base::errors::KafkaError;
use ottla_coordinator::runtime::TransactionResult::{self, Abort, Commit};
use ottla_coordinator::transaction::api::{EPOCH_BUMP_VERSION, Operation, OperationOutcome};
use ottla_metadata::features::TRANSACTION_VERSION;
use ottla_record::batch::BatchBuilder;
use ottla_storage::log::Producer;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// `transaction.timeout.ms`.
pub(super) const TIMEOUT_MS: i32 = 700;
/// The number of commits that a writer must complete after the faults end.
const CONTENT: u32 = 2;
const KEYS: u64 = 6;

/// Which protocol a client speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Speaks {
    Old,
    /// The client follows the cluster's feature level, which it checks before each transaction.
    AsTheCluster,
    /// The client uses version 2 once the cluster supports it, even if the feature level is lowered again.
    Newest,
}

/// One process with a transactional id.
#[derive(Debug)]
pub(super) struct Instance {
    name: &'static str,
    speaks: Speaks,
    version: i16,
    is_alive: bool,
    producer: Option<Producer>,
    /// Next sequence, by topic.
    sequences: BTreeMap<&'static str, i32>,
    /// The cached leader of each topic. An entry is dropped when a request fails.
    leaders: BTreeMap<String, i32>,
    /// The remaining requests, by step. The requests of one step are in flight together.
    plan: VecDeque<Vec<Request>>,
    under_way: BTreeMap<u64, Request>,
    requests: u64,
    /// The offset at which the copier resumes, if known.
    position: Option<i64>,
}

impl Instance {
    fn init(&self) -> Vec<Request> {
        let operation = Operation::InitProducerId { timeout_ms: TIMEOUT_MS, expected: self.producer };
        vec![Request::Coordinate(self.name, operation, None)]
    }

    fn end(&self, attempt: usize, producer: Producer, result: TransactionResult) -> Vec<Request> {
        vec![Request::Coordinate(self.name, Operation::End { producer, result, version: self.version }, Some(attempt))]
    }

    /// Adds writes to the plan. Before version 2, an AddPartitionsToTxn request precedes them.
    fn plan_writes(&mut self, attempt: usize, producer: Producer, writes: Vec<Request>) {
        if self.version < EPOCH_BUMP_VERSION {
            let partitions = writes.iter().map(|write| (write.topic().into(), 0)).collect();
            let operation = Operation::AddPartitions { producer, partitions, version: self.version };
            self.plan.push_back(vec![Request::Coordinate(self.name, operation, Some(attempt))]);
        }
        self.plan.push_back(writes);
    }
}

impl World {
    pub(super) fn start_producer(&mut self, name: &'static str) {
        let is_old = self.txn.has_old_clients && self.rng.one_in(2);
        let new = if self.rng.one_in(2) { Speaks::AsTheCluster } else { Speaks::Newest };
        self.after(0, 5, Event::Transact(Act::Proceed(self.txn.producers.len())));
        self.txn.producers.push(Instance {
            name,
            speaks: if is_old { Speaks::Old } else { new },
            version: 0,
            is_alive: true,
            producer: None,
            sequences: BTreeMap::new(),
            leaders: BTreeMap::new(),
            plan: VecDeque::new(),
            under_way: BTreeMap::new(),
            requests: 0,
            position: None,
        });
    }

    pub(super) fn is_finished_after_faults(&self, name: &str) -> bool {
        match name {
            COPIER => self.txn.ledger.is_all_copied(),
            _ => self.commits_after_faults(name) >= CONTENT + u32::from(name == QUITTER),
        }
    }

    fn commits_after_faults(&self, name: &str) -> u32 {
        self.txn.commits_after_faults.get(name).copied().unwrap_or(0)
    }

    // ---- planning ----

    pub(super) fn proceed(&mut self, n: usize) -> Run {
        if self.txn.producers[n].plan.is_empty() {
            self.plan(n)?;
        }
        let Some(step) = self.txn.producers[n].plan.pop_front() else {
            self.after(20, 40, Event::Transact(Act::Proceed(n)));
            return Ok(());
        };
        if let [Request::Coordinate(name, Operation::End { result, .. }, Some(attempt))] = step[..] {
            if name == QUITTER && self.commits_after_faults(name) >= CONTENT {
                *self.txn.commits_after_faults.entry(name).or_default() += 1;
                return Ok(());
            }
            self.txn.ledger.asks_to_end(attempt, result);
        }
        for request in step {
            let instance = &mut self.txn.producers[n];
            instance.requests += 1;
            let number = instance.requests;
            instance.under_way.insert(number, request);
            self.send_request(n, number);
        }
        Ok(())
    }

    fn plan(&mut self, n: usize) -> Run {
        if self.is_calm && self.is_finished_after_faults(self.txn.producers[n].name) {
            return Ok(());
        }
        let Some(image) = self.ask_for_metadata() else { return Ok(()) };
        let instance = &mut self.txn.producers[n];
        let before = instance.version;
        instance.version = match instance.speaks {
            Speaks::Old => 0,
            _ if image.feature_level(TRANSACTION_VERSION) >= EPOCH_BUMP_VERSION => EPOCH_BUMP_VERSION,
            Speaks::AsTheCluster => 0,
            Speaks::Newest => before,
        };
        if instance.producer.is_some() && instance.version != before {
            self.saw("producer changes its protocol");
        }
        let instance = &mut self.txn.producers[n];
        // A switch to version 2 requires InitProducerId, to get an epoch that the old protocol has not used.
        match (instance.producer.filter(|_| instance.version <= before), instance.name, instance.position) {
            (None, ..) => instance.plan.push_back(instance.init()),
            (_, COPIER, None) => instance.plan.push_back(vec![Request::FetchOffset]),
            (Some(producer), COPIER, Some(from)) => {
                if let Some((to, count @ 1..)) = self.read_anywhere(SOURCE, from, 6)? {
                    self.plan_transaction(n, producer, vec![vec![(JOURNAL, count)]], Some(from..to))?;
                }
            }
            (Some(producer), ..) => {
                let steps = (0..1 + self.rng.below(2)).map(|_| self.some_batches()).collect();
                self.plan_transaction(n, producer, steps, None)?;
            }
        }
        Ok(())
    }

    /// Picks one to three batches to write, and returns the topic and record count of each.
    fn some_batches(&mut self) -> Vec<(&'static str, u64)> {
        let batches = 0..1 + self.rng.below(3);
        batches.map(|_| ([SOURCE, JOURNAL, TABLE, TABLE][self.rng.below(4) as usize], 1 + self.rng.below(2))).collect()
    }

    fn plan_transaction(
        &mut self,
        n: usize,
        producer: Producer,
        steps: Vec<Vec<(&'static str, u64)>>,
        copies: Option<Range<i64>>,
    ) -> Run {
        let Instance { name, version, .. } = self.txn.producers[n];
        let attempt = self.txn.ledger.attempts.len();
        self.note(CLIENTS, || format!("{name} {n} begins {attempt} as {producer:?} in version {version}: {steps:?}"));
        self.txn.ledger.attempts.push(Attempt::new(name, producer, version, copies.clone()));
        for step in steps {
            let writes = step.into_iter().map(|(topic, count)| self.prepare_batch(n, attempt, topic, count));
            let writes = writes.collect::<Run<_>>()?;
            self.txn.producers[n].plan_writes(attempt, producer, writes);
        }
        let instance = &mut self.txn.producers[n];
        if copies.is_some() {
            self.txn.ledger.attempts[attempt].sent.insert(OFFSETS.name, 1);
            instance.plan_writes(attempt, producer, vec![Request::CommitOffset(attempt)]);
        }
        instance.plan.push_back(instance.end(attempt, producer, if self.rng.one_in(3) { Abort } else { Commit }));
        Ok(())
    }

    fn prepare_batch(&mut self, n: usize, attempt: usize, topic: &'static str, count: u64) -> Run<Request> {
        let Attempt { producer, sent, .. } = &mut self.txn.ledger.attempts[attempt];
        let (sequence, sent) =
            (self.txn.producers[n].sequences.entry(topic).or_default(), sent.entry(topic).or_default());
        let mut builder = BatchBuilder::new(0);
        builder.producer(producer.id, producer.epoch, *sequence).transactional(true);
        for _ in 0..count {
            let key = [self.rng.below(KEYS) as u8];
            builder.append_kv(WALL_MS + self.now as i64, Some(&key), Some(label(attempt, *sent).as_bytes()));
            *sent += 1;
            *sequence += 1;
        }
        Ok(Request::Produce(attempt, topic, builder.build()?))
    }

    // ---- requests and responses ----

    pub(super) fn send_request(&mut self, n: usize, number: u64) {
        let Some(request) = self.txn.producers[n].under_way.get(&number).cloned() else { return };
        let known = self.txn.producers[n].leaders.get(request.topic()).copied();
        let Some(leader) = known.or_else(|| Some(leader_of(&self.ask_for_metadata()?, request.topic())?.1)) else {
            return self.after(20, 40, Event::Transact(Act::Send(n, number)));
        };
        self.txn.producers[n].leaders.insert(request.topic().to_owned(), leader);
        self.ask(CLIENTS, leader, request, Asker::Producer(n, number));
    }

    pub(super) fn on_producer_response(&mut self, n: usize, number: u64, reply: Reply) -> Run {
        let instance = &mut self.txn.producers[n];
        let Some(request) = instance.under_way.get(&number).cloned() else { return Ok(()) };
        if let Reply::Offset(offset) = reply {
            instance.position = Some(offset.max(0));
        }
        let response = match response_of(reply) {
            Ok(response) => response,
            Err(error) => return self.request_failed(n, number, &request, error),
        };
        instance.under_way.remove(&number);
        if let OperationOutcome::Producer(producer) = response {
            instance.producer = Some(producer);
            instance.sequences.clear();
            self.txn.ledger.is_given(n, producer)?;
        }
        match request {
            Request::Coordinate(name, Operation::End { result: Commit, .. }, Some(attempt)) => {
                let copies = self.txn.ledger.is_reported_committed(attempt)?.copies.as_ref();
                // Sometimes the copier forgets its position and fetches it again, as after a rebalance.
                instance.position = copies.map(|copies| copies.end).filter(|_| !self.rng.one_in(3));
                *self.txn.commits_after_faults.entry(name).or_default() += u32::from(self.is_calm);
            }
            Request::Coordinate(_, Operation::End { .. } | Operation::InitProducerId { .. }, _) => {
                instance.position = None
            }
            _ => {}
        }
        if instance.under_way.is_empty() {
            let stalls = !self.is_calm && self.rng.one_in(120);
            self.after(0, if stalls { 2 * TIMEOUT_MS as u64 } else { 6 }, Event::Transact(Act::Proceed(n)));
        }
        Ok(())
    }

    fn request_failed(&mut self, n: usize, number: u64, request: &Request, error: KafkaError) -> Run {
        use KafkaError::*;
        let is_final = match error {
            ProducerFenced
            | InvalidProducerEpoch
            | InvalidProducerIdMapping
            | InvalidTxnState
            | TransactionAbortable => true,
            // The previous batch may still arrive, so this error is usually retried.
            OutOfOrderSequenceNumber => self.rng.one_in(5),
            NetworkException | NotLeaderOrFollower | NotEnoughReplicas | KafkaStorageError | UnstableOffsetCommit => {
                false
            }
            NotCoordinator | CoordinatorNotAvailable | ConcurrentTransactions | UnknownTopicOrPartition => false,
            _ => return Err(format!("{request:?} is answered with {}", error.name()).into()),
        };
        let gives_up = is_final || !self.is_calm && self.rng.one_in(6);
        let instance = &mut self.txn.producers[n];
        instance.leaders.remove(request.topic());
        let plan = match *request {
            Request::Produce(attempt, ..) | Request::CommitOffset(attempt) if gives_up => {
                let abort = instance.end(attempt, self.txn.ledger.attempts[attempt].producer, Abort);
                // The producer does not know which sequence numbers were used, so it needs a new epoch.
                if instance.version < EPOCH_BUMP_VERSION { vec![abort, instance.init()] } else { vec![abort] }
            }
            Request::Coordinate(name, Operation::InitProducerId { .. }, _) if is_final => {
                instance.is_alive = false;
                self.saw("producer fenced");
                if !self.txn.producers.iter().any(|other| other.name == name && other.is_alive) {
                    self.start_producer(name);
                }
                return Ok(());
            }
            // If its transaction has only timed out, it may continue (KIP-360).
            _ if is_final => vec![instance.init()],
            _ => {
                self.after(2, 30, Event::Transact(Act::Send(n, number)));
                return Ok(());
            }
        };
        instance.under_way.clear();
        instance.plan = plan.into();
        self.after(0, 5, Event::Transact(Act::Proceed(n)));
        Ok(())
    }
}
