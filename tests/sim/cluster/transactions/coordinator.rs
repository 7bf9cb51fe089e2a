//! The transaction coordinator on the leader of its topic, and its outgoing requests (`shards::transactions`).

use super::super::Run;
use super::super::bugs::Bug;
use super::super::machine::Process;
use super::super::network::{Ask, Key, Message, Purpose, Reply, Wish};
use super::super::shards::{Coordinator, Kind};
use super::super::world::{Task, World};
use super::producers::TIMEOUT_MS;
use super::{Asked, Asker, IDS, Request};
use ottla_base::errors::KafkaError;
use ottla_coordinator::entries::Entries;
use ottla_coordinator::runtime::{NO_PRODUCER_ID, RequestToken, TransactionResult};
use ottla_coordinator::transaction::TransactionState::{self, Complete, Empty, Ongoing, Prepare};
use ottla_coordinator::transaction::api::{Call, MarkerCall, Operation, TransactionRequest, TransactionResponse};
use ottla_coordinator::transaction::{
    LAST_EPOCH, Transaction, TransactionConfig, TransactionCoordinator, TransactionRecord,
};
use ottla_metadata::{MetadataImage, requests};
use ottla_storage::log::Producer;
use std::sync::Arc;

/// These ids are above those of non-transactional producers.
const FIRST_PRODUCER_ID: i64 = 1_000;

impl Kind for TransactionCoordinator {
    fn of(process: &mut Process) -> &mut Option<Coordinator<Self>> {
        &mut process.transactions
    }

    fn on_response(world: &mut World, id: i32, key: Key, token: RequestToken, response: TransactionResponse) -> Run {
        let asked = world.txn.asked.remove(&token).ok_or_else(|| format!("{id} answers {token:?} twice"))?;
        if let (Request::Coordinate(_, Operation::End { .. }, Some(attempt)), Err(error)) = (&asked.request, &response)
            && !world.is_deposed(id, key)
        {
            world.txn.ledger.end_is_rejected(*attempt, *error)?;
        }
        // A marker may overtake the coordinator's response to a leader.
        let spread = if !world.is_calm && world.rng.one_in(12) { 80 } else { 4 };
        let delay = 1 + world.rng.below(spread);
        world.send(id, asked.from, Message::Reply(asked.token, Reply::Transacted(response)), delay);
        Ok(())
    }

    fn settled(world: &mut World, id: i32) -> Run {
        let (at, now) = (world.now, world.clock(id));
        let Some(Coordinator { key, shard, wakes_at, .. }) = world.coordinator::<Self>(id) else { return Ok(()) };
        let (key, calls) = (*key, shard.take_calls());
        if let Some(ms) = shard.next_deadline().map(|deadline| deadline - now.mono_ms)
            && !(at + 1..=at + ms).contains(wakes_at)
        {
            *wakes_at = at + ms;
            world.due(id, ms, 1, Task::Coordinate(key));
        }
        for call in calls {
            match call {
                Call::WriteMarkers(call) => world.send_markers(id, &call),
                Call::NoteOutcomes(name, outcomes) => {
                    let request = requests::Request::NoteOutcomes(outcomes);
                    let ask = Ask { wish: Wish::Outcomes(name), request, until: at + 1_000 };
                    world.due(id, 0, 3, Task::Ask(Box::new(ask)));
                }
                Call::NewProducerId(waiting) => {
                    let ms = world.delay();
                    world.wait_for(id, Purpose::Transact(Box::new(Asker::ProducerId(waiting))), ms);
                }
            }
        }
        Ok(())
    }
}

impl World {
    pub(crate) fn load_transactions(&mut self, id: i32, key: Key, epoch: i32, image: &MetadataImage) -> Run {
        self.unload_coordinator(id, key)?;
        if epoch == 0 {
            self.write_initial_state(id, key)?;
        }
        let mut config = TransactionConfig { abort_interval_ms: 50, markers_wait_ms: 40, ..Default::default() };
        if self.txn.expires_ids {
            (config.id_expiration_ms, config.expiration_interval_ms) = (400, 300);
        }
        self.load_shard(id, key, TransactionCoordinator::new(config, epoch, Arc::new(image.clone())))?;
        for name in IDS {
            let Some(Prepare(result)) = self.known(id, name).map(|known| known.state) else { continue };
            self.saw("coordinator takes over a decision");
            if result == TransactionResult::Commit && self.bug == Some(Bug::CommitLostInFailover) {
                self.forge_state(id, name, Ongoing)?;
            }
        }
        self.coordinator_advances(id, key)
    }

    /// Writes initial state in which some transactional ids have only a few producer epochs left.
    fn write_initial_state(&mut self, id: i32, key: Key) -> Run {
        for name in IDS {
            let producer = Producer { id: self.new_producer_id(), epoch: LAST_EPOCH - self.rng.below(12) as i16 };
            let past = Transaction {
                producer,
                previous_producer_id: producer.id,
                next_producer_id: NO_PRODUCER_ID,
                last_epoch: -1,
                timeout_ms: TIMEOUT_MS,
                state: Empty,
                partitions: Vec::new(),
                start_ms: -1,
                update_ms: self.clock(id).wall_ms,
                client_version: 0,
            };
            if !self.rng.one_in(3) {
                let entries = Entries::Records(vec![TransactionRecord::new(&name.into(), past, 2)]);
                let appended = self.append_entries(id, key, &entries);
                self.unless_rejected(id, key, appended)?;
            }
        }
        Ok(())
    }

    fn known(&mut self, id: i32, name: &str) -> Option<Transaction> {
        self.machine(id).process.as_ref()?.transactions.as_ref()?.shard.state().describe(name)
    }

    /// Sets a transaction's in-memory state without writing it to the log. Only planted bugs use this.
    fn forge_state(&mut self, id: i32, name: &str, state: TransactionState) -> Run {
        let (now, known) = (self.clock(id), self.known(id, name));
        if let (Some(Coordinator { shard, .. }), Some(known)) = (&mut self.process(id)?.transactions, known) {
            let record = TransactionRecord::new(&name.into(), Transaction { state, ..known }, 2);
            shard.replay(shard.end_offset() - 1, NO_PRODUCER_ID, record, now);
        }
        Ok(())
    }

    pub(super) fn operate(&mut self, id: i32, asked: Asked, name: &str, mut operation: Operation) -> Run {
        let image = &self.process(id)?.image;
        if let Operation::AddPartitions { partitions, .. } = &operation
            && partitions.iter().any(|(topic, _)| image.topic(topic).is_none())
        {
            return self.reject(id, &asked, KafkaError::UnknownTopicOrPartition);
        }
        match (&mut operation, self.known(id, name).map(|known| known.state)) {
            (Operation::InitProducerId { .. }, Some(Prepare(result))) if self.bug == Some(Bug::InitAmidPrepare) => {
                self.forge_state(id, name, Complete(result))?;
            }
            (Operation::End { result: TransactionResult::Commit, version, .. }, Some(Complete(_))) => {
                self.saw("commit repeated");
                if self.bug == Some(Bug::RepeatedCommitFenced) {
                    *version = 0;
                }
            }
            _ => {}
        }
        self.submit::<TransactionCoordinator>(id, asked, TransactionRequest::Operation(name.into(), operation))
    }

    pub(super) fn submit<S: Kind>(&mut self, id: i32, asked: Asked, request: S::Request) -> Run {
        if self.coordinator::<S>(id).is_none() {
            return self.reject(id, &asked, KafkaError::NotCoordinator);
        }
        let token = self.group.next_token();
        self.txn.asked.insert(token, asked);
        self.with_shard::<S>(id, |shard, now| shard.handle(token, request, now))
    }

    /// The result of a call goes to the process's current coordinator.
    fn notify_coordinator(&mut self, id: i32, news: TransactionRequest) -> Run {
        if self.coordinator::<TransactionCoordinator>(id).is_none() {
            return Ok(());
        }
        let token = self.group.next_token();
        self.with_shard::<TransactionCoordinator>(id, |shard, now| shard.handle(token, news, now))
    }

    pub(crate) fn outcomes_noted(&mut self, id: i32, name: Arc<str>, is_stored: bool) -> Run {
        if is_stored {
            self.saw("outcome stored");
        }
        self.notify_coordinator(id, TransactionRequest::OutcomesNoted(name))
    }

    fn new_producer_id(&mut self) -> i64 {
        self.txn.last_producer_id += 1;
        FIRST_PRODUCER_ID + self.txn.last_producer_id
    }

    pub(super) fn give_producer_id(&mut self, id: i32, waiting: Option<RequestToken>) -> Run {
        let wraps = self.bug == Some(Bug::EpochOverflows);
        let result = match waiting.and_then(|token| self.txn.asked.get(&token)).map(|asked| &asked.request) {
            Some(Request::Coordinate(_, Operation::End { producer, .. }, _)) if wraps => Ok(producer.id),
            _ if !self.is_calm && self.rng.one_in(5) => Err(KafkaError::CoordinatorNotAvailable),
            _ => Ok(self.new_producer_id()),
        };
        self.notify_coordinator(id, TransactionRequest::NewProducerId(waiting, result))
    }

    /// Each marker is sent separately, so that one may be written and the next lost.
    fn send_markers(&mut self, id: i32, call: &MarkerCall) {
        let number = self.group.next_token();
        self.txn.marked.insert(number, vec![None; call.partitions.len()]);
        for at in 0..call.partitions.len() {
            self.ask(id, call.broker, Request::Mark(call.clone(), at), Asker::Coordinator(number, call.clone(), at));
        }
        self.maybe_crash_soon(id, 150);
    }

    pub(super) fn marked(
        &mut self,
        id: i32,
        number: RequestToken,
        call: MarkerCall,
        at: usize,
        response: TransactionResponse,
    ) -> Run {
        let error = response.err().filter(|_| self.bug != Some(Bug::MarkerGivenUp));
        let errors = self.txn.marked.entry(number).or_default();
        errors[at] = Some(error.unwrap_or(KafkaError::None));
        match errors.iter().copied().collect() {
            Some(errors) => self.notify_coordinator(id, TransactionRequest::MarkersWritten(call, errors)),
            None => Ok(()),
        }
    }
}
