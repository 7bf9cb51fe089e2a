//! Transactions in a simulated cluster. They have seeds of their own.
//!
//! In reading order: [`producers`] (writers and a copier, zombies and successors), [`coordinator`], [`leaders`]
//! (verification, offsets, markers), [`ledger`] (invariants of writes), [`readers`] (invariants of reads), [`limits`]
//! (what Kafka's protocol does not promise).
//!
//! Once the faults have ended every producer has to commit, the copier has to catch up, and no transaction may stay
//! open: not even one that its producer has abandoned.

mod coordinator;
mod leaders;
mod ledger;
mod limits;
mod producers;
mod readers;

use super::coordinators::OFFSETS;
use super::network::{Call, Message, Purpose, Reply};
use super::world::{CLIENTS, Event, HEALING_MS, World};
use super::{Run, Topic};
use bytes::Bytes;
use ledger::Ledger;
use ottla_base::errors::KafkaError;
use ottla_coordinator::runtime::RequestToken;
use ottla_coordinator::transaction::api::{MarkerCall, Operation, OperationOutcome, TransactionResponse};
use ottla_metadata::features::{TRANSACTION_VERSION, supported_features};
use ottla_metadata::requests::{self, FeatureUpdate, RegisterController, UpdateFeatures, UpgradeType};
use ottla_replication::partition::Acks;
use ottla_storage::log::TxnCheck;
use std::collections::BTreeMap;

/// How long faults are injected.
const CHAOS_MS: u64 = 5_000;
/// The timeout of every request.
const REQUEST_TIMEOUT_MS: u64 = 150;

/// The input topic of the copier, a consume-transform-produce client.
const SOURCE: &str = "source";
/// The copier's output topic. Other producers write to it too, one without transactions. Its old records are deleted.
pub(super) const JOURNAL: &str = "journal";
const TABLE: &str = "table";
pub(super) const STATE: &str = "transaction-state";

pub(super) const TOPICS: [Topic; 5] = [
    Topic { name: SOURCE, ..OFFSETS },
    Topic { name: JOURNAL, producers: &[(true, Some(Acks::All))], ..OFFSETS },
    Topic { name: TABLE, ..OFFSETS },
    Topic { name: STATE, ..OFFSETS },
    OFFSETS,
];
/// The topics that producers write to.
pub(super) const OF_CLIENTS: [&str; 3] = [SOURCE, JOURNAL, TABLE];
pub(super) const COMPACTED: [&str; 3] = [TABLE, STATE, OFFSETS.name];

const COPIER: &str = "copier";
/// The producer that abandons its last transaction.
const QUITTER: &str = "quitter";
/// Transactional ids.
const IDS: [&str; 3] = ["writer", QUITTER, COPIER];

/// The counted transaction events. A full run fails if one of them never happens.
pub(super) const EVERYTHING: &[&str] = &[
    "aborted batch skipped",
    "commit repeated",
    "controller registered",
    "coordinator takes over a decision",
    "epochs used up",
    "log compacted",
    "marker amid the next transaction",
    "marker of an older coordinator",
    "offset unstable",
    "producer changes its protocol",
    "producer fenced",
    "record compacted away",
    "records copied",
    "records lost uncleanly",
    "request left out",
    "transaction aborted by the coordinator",
    "transaction committed: version 0",
    "transaction committed: version 2",
    "transaction.version moved",
    "transactional id expired",
    "transactions whole",
    "write not verified",
];

/// The state of the transactional workload outside the brokers: clients, requests in flight and the ledger.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    ledger: Ledger,
    producers: Vec<producers::Instance>,
    /// Commits since the faults ended, by transactional id.
    commits_after_faults: BTreeMap<&'static str, u32>,
    /// Where the reader of each topic is.
    positions: BTreeMap<&'static str, i64>,
    /// The requests that coordinators have yet to respond to.
    asked: BTreeMap<RequestToken, Asked>,
    /// The results so far of a call's markers.
    marked: BTreeMap<RequestToken, Vec<Option<KafkaError>>>,
    /// Delayed requests, each with its sender, its target machine and the target's incarnation.
    pub stragglers: Vec<(i32, i32, u32, Request)>,
    last_producer_id: i64,
    /// Whether some clients support only the protocol before transaction version 2.
    has_old_clients: bool,
    moves_level: bool,
    expires_ids: bool,
}

/// A request of the transaction protocol. Except in `Mark`, a `usize` is the index of an attempt in the [`Ledger`].
#[derive(Clone, Debug)]
pub(super) enum Request {
    Coordinate(&'static str, Operation, Option<usize>),
    Produce(usize, &'static str, Bytes),
    /// TxnOffsetCommit of the copier.
    CommitOffset(usize),
    /// OffsetFetch of the copier, with `require_stable`.
    FetchOffset,
    /// WriteTxnMarkers, for the call's partition with this index.
    Mark(MarkerCall, usize),
}

impl Request {
    /// Returns the topic whose leader handles the request.
    fn topic(&self) -> &str {
        match self {
            Request::Coordinate(..) => STATE,
            Request::Produce(_, topic, _) => topic,
            Request::CommitOffset(_) | Request::FetchOffset => OFFSETS.name,
            Request::Mark(call, at) => &call.partitions[*at].0,
        }
    }
}

/// A request at the broker that has to answer it.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    pub from: i32,
    pub token: u64,
    pub request: Request,
}

/// The sender that waits for a response.
#[derive(Debug)]
pub(super) enum Asker {
    /// A producer, with its index and the number of its request.
    Producer(usize, u64),
    /// A leader that verifies a transaction before it appends.
    Leader(Asked, TxnCheck),
    /// A coordinator, for one marker of a call.
    Coordinator(RequestToken, MarkerCall, usize),
    /// A coordinator, for a producer id.
    ProducerId(Option<RequestToken>),
}

/// A scheduled action of the transactional workload.
#[derive(Debug)]
pub(super) enum Act {
    /// A producer with this transactional id starts.
    Start(&'static str),
    /// A producer takes its next step.
    Proceed(usize),
    /// A producer sends or retries the request with this number.
    Send(usize, u64),
    Read,
    Trouble,
}

/// Reduces a response to its outcome, for callers that need no offset.
fn response_of(reply: Reply) -> TransactionResponse {
    match reply {
        Reply::Transacted(response) => response,
        Reply::Produced(result) => result.map(|_| OperationOutcome::Done),
        Reply::Offset(_) => Ok(OperationOutcome::Done),
        _ => Err(KafkaError::NetworkException),
    }
}

impl World {
    /// Runs one seed of the transactional workload. Failures are ignored if an unclean election has lost records
    /// (`has_lost`).
    pub(super) fn run_transactions(&mut self) -> Run {
        let result = self.transact_and_heal();
        if self.truth.has_lost() {
            self.saw("records lost uncleanly");
            return Ok(());
        }
        result
    }

    fn transact_and_heal(&mut self) -> Run {
        self.begin_transactions()?;
        let until = self.now + CHAOS_MS;
        while self.now < until {
            self.step()?;
        }
        self.end_faults();
        self.await_recovery(HEALING_MS)?;
        self.read_all_transactions()
    }

    pub(super) fn begin_transactions(&mut self) -> Run {
        self.txn.has_old_clients = !self.rng.one_in(3);
        self.txn.moves_level = self.rng.one_in(2);
        self.txn.expires_ids = self.rng.one_in(5);
        while self.producers.is_empty() && self.now < HEALING_MS {
            self.step()?;
        }
        self.register_controllers();
        for act in IDS.map(Act::Start).into_iter().chain([Act::Read, Act::Trouble]) {
            self.after(0, 100, Event::Transact(act));
        }
        Ok(())
    }

    /// Reads and checks every replica, before and after a final compaction.
    pub(super) fn read_all_transactions(&mut self) -> Run {
        for id in self.ids() {
            self.read_everything(id)?;
            self.clean_fully(id)?;
            self.read_everything(id)?;
        }
        self.saw("transactions whole");
        Ok(())
    }

    /// Registers the controllers, which is required before a feature level can change.
    fn register_controllers(&mut self) {
        for controller_id in 1..=3 {
            let (incarnation_id, features) = (self.machine(controller_id).directory_id, supported_features());
            let request = RegisterController { controller_id, incarnation_id, listeners: Vec::new(), features };
            self.administrate("controller registered", requests::Request::RegisterController(request));
        }
    }

    pub(super) fn transact(&mut self, act: Act) -> Run {
        match act {
            Act::Start(name) => self.start_producer(name),
            Act::Proceed(n) => self.proceed(n)?,
            Act::Send(n, number) => self.send_request(n, number),
            Act::Read => self.read_on()?,
            Act::Trouble if self.is_calm => {}
            Act::Trouble => self.trouble_transactions()?,
        }
        Ok(())
    }

    /// Reports what has not yet recovered after the faults ended.
    pub(super) fn what_transactions_miss(&self) -> Option<String> {
        let waiting = IDS.iter().find(|name| !self.is_finished_after_faults(name));
        waiting.map(|name| format!("{name} makes no progress")).or_else(|| self.txn.ledger.what_hangs())
    }

    // ---- additional faults ----

    fn trouble_transactions(&mut self) -> Run {
        self.after(100, 400, Event::Transact(Act::Trouble));
        match self.rng.below(8) {
            // The previous producer with this transactional id becomes a zombie.
            0 | 1 => {
                let name = IDS[self.rng.below(IDS.len() as u64) as usize];
                self.start_producer(name);
            }
            2..=4 if self.txn.moves_level => {
                let level = [0, 0, 1, 2, 2, 2][self.rng.below(6) as usize];
                let upgrade_type = Some(if level == 2 { UpgradeType::Upgrade } else { UpgradeType::SafeDowngrade });
                let updates = vec![FeatureUpdate { feature: TRANSACTION_VERSION.into(), level, upgrade_type }];
                let request = requests::Request::UpdateFeatures(UpdateFeatures { updates, validate_only: false });
                self.administrate("transaction.version moved", request);
            }
            5 => self.cuts.clear(),
            6 if self.rng.one_in(2) => {
                let leader = self.truth.image().topic(STATE).and_then(|topic| topic.partition(0)).map(|it| it.leader);
                leader.filter(|id| *id > 0).map_or(Ok(()), |id| self.stop_cleanly(id))?;
            }
            _ => {}
        }
        Ok(())
    }

    // ---- requests ----

    /// Sends a request. Occasionally the connection breaks. The sender notices at once and continues, and the request
    /// arrives much later.
    fn ask(&mut self, from: i32, to: i32, request: Request, asker: Asker) {
        let breaks = !self.is_calm && self.rng.one_in(if matches!(request, Request::Mark(..)) { 4 } else { 14 });
        let token =
            self.wait_for(from, Purpose::Transact(Box::new(asker)), if breaks { 2 } else { REQUEST_TIMEOUT_MS });
        if breaks && !self.rng.one_in(3) && (from == CLIENTS || !self.machine(from).disk.is_stopped()) {
            let life = self.machine(to).life;
            return self.txn.stragglers.push((from, to, life, request));
        }
        let delay = 1 + self.rng.below(4);
        self.send(from, to, Message::Call(token, Call::Transact(request)), delay);
    }

    /// Delayed requests arrive while their partition is busy, because that is when they can do harm.
    fn release_stragglers(&mut self, id: i32, topic: &str) {
        let here = (id, self.machine(id).life, topic);
        let released = self
            .txn
            .stragglers
            .extract_if(.., |(_, to, life, request)| (*to, *life, request.topic()) == here && self.rng.one_in(12));
        for (from, .., request) in released.collect::<Vec<_>>() {
            let delay = self.rng.below(20);
            // The response to correlation id 0 is ignored.
            self.send(from, id, Message::Call(0, Call::Transact(request)), delay);
        }
    }

    pub(super) fn serve_transaction(&mut self, id: i32, asked: Asked) -> Run {
        if !self.process(id)?.serves() {
            return Ok(());
        }
        self.note(id, || match &asked.request {
            Request::Produce(attempt, topic, _) => format!("#{}: a batch of {attempt} for {topic}", asked.token),
            request => format!("#{}: {request:?}", asked.token),
        });
        self.release_stragglers(id, asked.request.topic());
        let Some(key) = self.led(id, asked.request.topic()) else {
            return self.reject(id, &asked, KafkaError::NotLeaderOrFollower);
        };
        match asked.request {
            Request::Produce(attempt, ..) | Request::CommitOffset(attempt) => self.verify(id, key, attempt, asked),
            _ => self.carry_out_request(id, key, asked, TxnCheck::None),
        }
    }

    fn reject(&mut self, id: i32, asked: &Asked, error: KafkaError) -> Run {
        self.reply(id, asked.from, asked.token, Reply::Transacted(Err(error)));
        Ok(())
    }

    pub(super) fn on_transaction_response(&mut self, id: i32, token: u64, asker: Asker, reply: Reply) -> Run {
        self.note(id, || format!("#{token} comes to {:?}", response_of(reply.clone())));
        match asker {
            Asker::Producer(n, number) => self.on_producer_response(n, number, reply),
            Asker::Leader(asked, check) => self.verified(id, asked, check, response_of(reply)),
            Asker::Coordinator(number, call, at) => self.marked(id, number, call, at, response_of(reply)),
            Asker::ProducerId(waiting) => self.give_producer_id(id, waiting),
        }
    }

    fn is_reached(&self, id: i32) -> bool {
        !self.cuts.contains(&(CLIENTS, id)) && self.machines[id as usize - 1].paused_until <= self.now
    }
}
