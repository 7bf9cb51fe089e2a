//! How a broker runs a coordinator (`shards::runtime`): it loads the coordinator on the partition's leader, appends
//! its records, and notifies it of the high watermark and the time.

use super::bugs::Bug;
use super::machine::Process;
use super::network::Key;
use super::replication::{Token, code_of};
use super::world::World;
use super::{Run, Stop};
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_coordinator::entries::{Entries, Record};
use ottla_coordinator::group::GroupCoordinator;
use ottla_coordinator::loading::Loading;
use ottla_coordinator::runtime::{Appended, Outcome, RequestToken, Shard, StateMachine};
use ottla_coordinator::transaction::TransactionCoordinator;
use ottla_record::compression::Compression;
use ottla_replication::partition::{Acks, PartitionAppend};
use ottla_storage::log::AppendOrigin;

/// `offsets.commit.timeout.ms`.
const WRITE_TIMEOUT_MS: u64 = 600;
/// How long a new coordinator waits until followers have what it has read.
const LOAD_WAIT_MS: u64 = 300;

/// What differs between coordinators.
pub(super) trait Kind: StateMachine {
    fn of(process: &mut Process) -> &mut Option<Coordinator<Self>>;

    /// The coordinator on machine `id`, whose partition is `key`, has a response.
    fn on_response(world: &mut World, id: i32, key: Key, token: RequestToken, response: Self::Response) -> Run;

    /// Carries out any work that a call to the coordinator has left pending.
    fn settled(world: &mut World, id: i32) -> Run;
}

/// A loaded coordinator and its partition.
#[derive(Debug)]
pub(super) struct Coordinator<S: StateMachine> {
    pub key: Key,
    pub shard: Shard<S>,
    /// When it began to wait for followers; `None` once it serves.
    loaded_at: Option<u64>,
    /// The time of the coordinator's next scheduled wakeup.
    pub wakes_at: u64,
}

impl World {
    /// Returns a machine's coordinator if it is ready for requests.
    pub(super) fn coordinator<S: Kind>(&mut self, id: i32) -> Option<&mut Coordinator<S>> {
        S::of(self.machine(id).process.as_mut()?).as_mut().filter(|coordinator| coordinator.loaded_at.is_none())
    }

    /// This broker leads the partition from here on, and replays it into `state`.
    pub(super) fn load_shard<S: Kind>(&mut self, id: i32, key: Key, state: S) -> Run {
        // A real broker retries until it has file descriptors, so the shortage is suspended here.
        let _unhindered = self.machine(id).unhindered();
        let (now, rng, loaded_at) = (self.clock(id), self.rng.fork(), Some(self.now));
        let process = self.process(id)?;
        let Some(replica) = process.replicas.get_mut(&key) else { return Ok(()) };
        let log = replica.partition.view().log;
        let mut loading = Loading::new(Shard::new(state, rng, WRITE_TIMEOUT_MS), &log, now);
        while let Some(offset) = loading.next_offset() {
            let plan = log.read(offset, 4_096, log.log_end_offset, true);
            let Some(plan) = self.unless_corrupt(id, key, plan)? else { return Ok(()) };
            let portion = plan.read_all()?;
            match loading.replay(&portion, now) {
                Err(_) if self.damage.is_rotten(id, key) => return Ok(()),
                replayed => replayed.map_err(|error| Stop::Violation(error.to_string()))?,
            };
        }
        *S::of(self.process(id)?) = Some(Coordinator { key, shard: loading.into_shard(), loaded_at, wakes_at: 0 });
        Ok(())
    }

    /// Unloads the coordinator of a partition that this broker no longer leads.
    pub(super) fn unload_coordinator(&mut self, id: i32, key: Key) -> Run {
        self.unload::<GroupCoordinator>(id, key)?;
        self.unload::<TransactionCoordinator>(id, key)
    }

    fn unload<S: Kind>(&mut self, id: i32, key: Key) -> Run {
        let Some(mut coordinator) = S::of(self.process(id)?).take_if(|it| it.key == key) else { return Ok(()) };
        let replies = coordinator.shard.unload(self.clock(id));
        replies.into_iter().try_for_each(|(token, response)| S::on_response(self, id, key, token, response))
    }

    /// Notifies a partition's coordinator of the current high watermark and time.
    pub(super) fn coordinator_advances(&mut self, id: i32, key: Key) -> Run {
        self.advance::<GroupCoordinator>(id, key)?;
        self.advance::<TransactionCoordinator>(id, key)
    }

    fn advance<S: Kind>(&mut self, id: i32, key: Key) -> Run {
        let (at, skips_replication) = (self.now, self.bug == Some(Bug::DecisionUnreplicated));
        let process = self.process(id)?;
        let Some(replica) = process.replicas.get(&key).filter(|replica| replica.partition.is_leader()) else {
            return Ok(());
        };
        let log = replica.partition.log();
        let mark = if skips_replication { log.log_end_offset() } else { log.high_watermark() };
        let Some(coordinator) = S::of(process).as_mut().filter(|it| it.key == key) else { return Ok(()) };
        match coordinator.loaded_at {
            Some(since) if mark < coordinator.shard.end_offset() && at < since + LOAD_WAIT_MS => Ok(()),
            Some(_) => {
                coordinator.loaded_at = None;
                self.with_shard::<S>(id, |shard, now| shard.on_loaded(mark, now))
            }
            None => self.with_shard::<S>(id, |shard, now| shard.on_high_watermark(mark, now)),
        }
    }

    /// Calls the shard, appends what it wants to write, and delivers its responses.
    pub(super) fn with_shard<S: Kind>(&mut self, id: i32, call: impl FnOnce(&mut Shard<S>, Now) -> Outcome<S>) -> Run {
        let now = self.clock(id);
        let Some(mut coordinator) = S::of(self.process(id)?).take() else { return Ok(()) };
        let (key, outcome) = (coordinator.key, call(&mut coordinator.shard, now));
        let mut result = Ok(());
        let replies = coordinator.shard.settle(outcome, now, |entries| {
            if result.is_err() {
                return Err(KafkaError::KafkaStorageError);
            }
            self.append_entries(id, key, entries).unwrap_or_else(|stop| {
                result = self.unless_rejected(id, key, Err::<(), _>(stop)).map(|_| ());
                Err(KafkaError::KafkaStorageError)
            })
        });
        result?;
        if let Some(breach) = coordinator.shard.breach() {
            return Err(format!("an invariant is broken in {breach}").into());
        }
        *S::of(self.process(id)?) = Some(coordinator);
        replies.into_iter().try_for_each(|(token, response)| S::on_response(self, id, key, token, response))?;
        S::settled(self, id)
    }

    pub(super) fn append_entries(
        &mut self,
        id: i32,
        key: Key,
        entries: &Entries<impl Record>,
    ) -> Run<Result<Appended, KafkaError>> {
        let (batch, txn) =
            entries.batch(Compression::None, self.clock(id).wall_ms).map_err(|error| error.to_string())?;
        let (origin, token) = (AppendOrigin::Coordinator, Token::COORDINATOR);
        let work = PartitionAppend { batches: [batch].into(), origin, txn, acks: Acks::Leader, token };
        let (result, high_watermark) = self.with(id, key, |partition, now| {
            if let Err(failure) = partition.check_min_isr() {
                return Ok((Vec::new(), (Err(failure), 0)));
            }
            let mut done = partition.append(vec![work], now);
            let own = done.iter().position(|(token, _)| token.is_coordinators());
            let own = own.ok_or("an append is not answered".to_owned())?;
            let (_, result) = done.remove(own);
            Ok((done, (result, partition.log().high_watermark())))
        })?;
        match result {
            Ok(info) => Ok(Ok(Appended { base_offset: info.first_offset, high_watermark })),
            Err(failure) => Ok(Err(code_of(failure)?)),
        }
    }
}
