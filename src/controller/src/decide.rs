//! The controller's dispatch: takes a request and an image, and returns records and a response.

use crate::acls;
use crate::client_quotas;
use crate::cluster;
use crate::configs::{self, ConfigSchema};
use crate::elections;
use crate::features;
use crate::handovers::Handovers;
use crate::heartbeats::HeartbeatManager;
use crate::log_reports::{self, ReportedLogs};
use crate::placement::UsableBroker;
use crate::raft::voters::VoterSet;
use crate::reassignment;
use crate::requests::{Request, Response};
use crate::reset;
use crate::scram;
use crate::tokens::{self, Tokens};
use crate::topics;
use ottla_base::clock::Now;
use ottla_base::config::keys;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::rng::Rng;
use ottla_metadata::{MetadataImage, MetadataVersion, VersionedRecord};
use ottla_record::generated::metadata::{MetadataRecord, ProducerIdsRecord};

/// `QuorumController.MAX_RECORDS_PER_USER_OP`, and the largest batch.
pub const RECORDS_PER_USER_OP_MAX: usize = 10_000;
/// `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`.
pub const PRODUCER_ID_BLOCK_SIZE: i32 = 1000;

/// The delay before another round of elections, if the last round reached its limit.
const MORE_ELECTIONS_MS: u64 = 10;

/// The controller's settings from the node's configuration.
#[derive(Clone, Debug)]
pub struct ControllerConfig {
    pub node_id: i32,
    pub cluster_id: String,
    /// `num.partitions`.
    pub default_num_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// `broker.session.timeout.ms`.
    pub broker_session_timeout_ms: u64,
    /// Node ids of `controller.quorum.voters`.
    pub voter_ids: Vec<i32>,
    pub configs: ConfigSchema,
}

/// Records that a decision appends, and the answer once they are committed.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    pub records: Vec<VersionedRecord>,
    /// Sent once all records are committed.
    pub response: Response,
    /// Whether they must be one batch. Otherwise they may be split.
    pub atomic: bool,
    /// The broker enters or stays in controlled shutdown: tell `Controller::note_shutdown_offset` where the records
    /// end.
    pub controlled_shutdown_of: Option<i32>,
    /// The level that `kraft.version` is raised to, by control records that precede these.
    pub kraft_version: Option<i16>,
}

impl Decision {
    /// Creates a decision whose records must be one batch.
    pub fn atomic(records: Vec<VersionedRecord>, response: Response) -> Decision {
        Decision { records, response, atomic: true, controlled_shutdown_of: None, kraft_version: None }
    }

    /// Creates a decision whose records may be split into batches.
    pub fn of(records: Vec<VersionedRecord>, response: Response) -> Decision {
        Decision { atomic: false, ..Decision::atomic(records, response) }
    }
}

/// The inputs of every decision.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub image: &'a MetadataImage,
    pub config: &'a ControllerConfig,
    pub version: MetadataVersion,
    /// `kraft.version`, which is not in the image.
    pub kraft_version: i16,
    /// The voters, with their directory ids where known.
    pub voters: &'a VoterSet,
    /// Offset that the first record of this decision will have.
    pub next_offset: i64,
    pub logs: &'a ReportedLogs,
}

impl Context<'_> {
    /// Brokers that may be given replicas, by id.
    pub fn usable_brokers(&self) -> Vec<UsableBroker> {
        self.image
            .brokers()
            // A fenced broker has finished its shutdown (`BrokerHeartbeatManager.touch`), and may be back soon.
            .filter(|b| (b.fenced || !b.in_controlled_shutdown) && b.has_uncordoned_dirs())
            .map(|b| UsableBroker { id: b.id, rack: b.rack.clone(), fenced: b.fenced })
            .collect()
    }

    /// Returns the `replicas` that are neither fenced nor shutting down.
    pub fn active_of(&self, replicas: &[i32]) -> Vec<i32> {
        replicas.iter().copied().filter(|r| self.is_active(*r)).collect()
    }

    pub fn is_active(&self, broker: i32) -> bool {
        self.image.broker(broker).is_some_and(|b| b.is_active())
    }

    /// `ClusterControlManager.checkBrokerEpoch`.
    pub fn check_broker_epoch(&self, id: i32, epoch: i64) -> Result<(), ApiError> {
        let stale = |text| Err(ApiError::new(KafkaError::StaleBrokerEpoch, text));
        match self.image.broker(id) {
            None => stale(format!("No broker registration found for broker id {id}")),
            Some(b) if b.epoch != epoch => {
                stale(format!("Expected broker epoch {}, but got broker epoch {epoch}", b.epoch))
            }
            Some(_) => Ok(()),
        }
    }
}

/// The state that a decision starts from.
#[derive(Clone, Copy, Debug)]
pub struct Basis<'a> {
    /// Committed and proposed state.
    pub image: &'a MetadataImage,
    pub kraft_version: i16,
    /// The voters, with their directory ids where known.
    pub voters: &'a VoterSet,
    /// Offset of the next record.
    pub next_offset: i64,
}

/// The decision logic of the active controller. Owned by the controller thread.
#[derive(Clone, Debug)]
pub struct Controller {
    config: ControllerConfig,
    heartbeats: HeartbeatManager,
    logs: ReportedLogs,
    elections: [PeriodicElections; 2],
    handovers: Handovers,
    tokens: Tokens,
}

/// Elections that run on a timer.
#[derive(Clone, Debug)]
struct PeriodicElections {
    /// The second argument says which brokers may get their partitions back.
    elect: fn(&Context<'_>, &dyn Fn(i32) -> bool) -> Vec<VersionedRecord>,
    /// `None`: never.
    interval_ms: Option<u64>,
    next_ms: u64,
}

impl PeriodicElections {
    /// Reads the intervals from the node's configuration.
    fn of(config: &ControllerConfig) -> [PeriodicElections; 2] {
        let values = &config.configs.broker;
        let millis = |n: i64| u64::try_from(n).ok();
        let balance_s = values
            .of(keys::AUTO_LEADER_REBALANCE_ENABLE)
            .then(|| values.of(keys::LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS));
        let unclean_ms = values.of(keys::UNCLEAN_LEADER_ELECTION_INTERVAL_MS);
        [
            PeriodicElections {
                elect: elections::balance_leaders,
                interval_ms: balance_s.and_then(|seconds| millis(seconds.saturating_mul(1_000))),
                next_ms: 0,
            },
            PeriodicElections {
                elect: |ctx, _| elections::elect_unclean_leaders(ctx),
                interval_ms: millis(unclean_ms),
                next_ms: 0,
            },
        ]
    }

    fn schedule(&mut self, now: Now) {
        self.next_ms = self.interval_ms.map_or(u64::MAX, |interval| now.mono_ms.saturating_add(interval.max(1)));
    }
}

impl Controller {
    pub fn new(config: ControllerConfig) -> Controller {
        let heartbeats = HeartbeatManager::new(config.broker_session_timeout_ms);
        let elections = PeriodicElections::of(&config);
        Controller {
            config,
            heartbeats,
            logs: ReportedLogs::default(),
            elections,
            handovers: Handovers::default(),
            tokens: Tokens::default(),
        }
    }

    pub fn config(&self) -> &ControllerConfig {
        &self.config
    }

    /// Becomes active with the state of `image`: every unfenced broker gets a new session.
    pub fn activate(&mut self, image: &MetadataImage, now: Now) {
        self.heartbeats = HeartbeatManager::new(self.config.broker_session_timeout_ms);
        self.logs = ReportedLogs::default();
        self.elections.iter_mut().for_each(|elections| elections.schedule(now));
        self.tokens = Tokens::of(&self.config, image);
        for broker in image.brokers() {
            self.heartbeats.register(broker.id, broker.fenced);
            if !broker.fenced {
                self.heartbeats.contact(broker.id, broker.epoch, now);
            }
        }
    }

    /// Decides on a request. Errors are the answer to the whole request; nothing is appended then.
    pub fn decide(
        &mut self,
        basis: Basis<'_>,
        request: &Request,
        now: Now,
        rng: &mut Rng,
    ) -> Result<Decision, ApiError> {
        let mut is_waiting_line_due = false;
        if let Request::BrokerHeartbeat(heartbeat) = request {
            self.logs.take(basis.image, heartbeat);
            is_waiting_line_due = self.logs.is_waiting_line_due(basis.image, heartbeat.broker_id, now);
        }
        let ctx = Context {
            image: basis.image,
            config: &self.config,
            version: basis.image.metadata_version().unwrap_or(MetadataVersion::MINIMUM),
            kraft_version: basis.kraft_version,
            voters: basis.voters,
            next_offset: basis.next_offset,
            logs: &self.logs,
        };
        let user = |decision: Decision| {
            if decision.records.len() > RECORDS_PER_USER_OP_MAX { Err(topics::too_large()) } else { Ok(decision) }
        };
        match request {
            Request::RegisterBroker(r) => cluster::register_broker(&ctx, &mut self.heartbeats, r, now),
            Request::BrokerHeartbeat(r) => {
                if is_waiting_line_due {
                    log_reports::log_waits(&ctx, r.broker_id);
                }
                let mut decision = cluster::broker_heartbeat(&ctx, &mut self.heartbeats, r, now)?;
                // Each record is made from the image, so a partition must not change twice.
                if decision.records.is_empty() && self.logs.has_healed(r.broker_id) {
                    decision.records = log_reports::complete_reassignments(&ctx, r.broker_id);
                    self.logs.forget_healed(r.broker_id);
                }
                Ok(decision)
            }
            Request::FenceRefusingBroker { broker_id, broker_epoch } => {
                cluster::fence_refusing_broker(&ctx, &mut self.heartbeats, *broker_id, *broker_epoch)
            }
            Request::UnregisterBroker { broker_id } => cluster::unregister_broker(&ctx, *broker_id).and_then(user),
            Request::RegisterController(r) => cluster::register_controller(&ctx, r),
            Request::UnregisterController { controller_id } => cluster::unregister_controller(&ctx, *controller_id),
            Request::CreateTopics(r) => topics::create_topics(&ctx, r, rng).and_then(user),
            Request::DeleteTopics(r) => topics::delete_topics(&ctx, r).and_then(user),
            Request::CreatePartitions(r) => topics::create_partitions(&ctx, r, rng).and_then(user),
            Request::IncrementalAlterConfigs(r) => configs::incremental_alter_configs(&ctx, r).and_then(user),
            Request::AlterConfigs(r) => configs::alter_configs(&ctx, r).and_then(user),
            Request::AllocateProducerIds { broker_id, broker_epoch } => {
                allocate_producer_ids(&ctx, *broker_id, *broker_epoch)
            }
            Request::ElectLeaders(r) => elections::elect_leaders(&ctx, r).and_then(user),
            Request::AlterPartitionReassignments(r) => {
                reassignment::alter_partition_reassignments(&ctx, r).and_then(user)
            }
            Request::AlterPartition(r) => {
                elections::alter_partition(&ctx, r).inspect(|decision| self.handovers.note(r, decision, now))
            }
            Request::AssignReplicasToDirs(r) => elections::assign_replicas_to_dirs(&ctx, r),
            Request::AlterClientQuotas(r) => client_quotas::alter_client_quotas(&ctx, r).and_then(user),
            Request::AlterUserScramCredentials(r) => scram::alter_credentials(&ctx, r).and_then(user),
            Request::UpdateFeatures(r) => features::update_features(&ctx, r),
            Request::CreateAcls(r) => user(acls::create(&ctx, r, rng)),
            Request::DeleteAcls(r) => acls::delete(&ctx, r),
            Request::CreateToken(r) => tokens::create(&ctx, r, now, rng),
            Request::ChangeToken(r) => self.tokens.change(&ctx, r, now),
            Request::Reset(r) => Ok(reset::reset(&ctx, r)),
        }
    }

    /// Returns the next timed decision: fencing an expired broker, removing expired tokens, or electing leaders. Call
    /// again until `None`.
    pub fn on_time(&mut self, basis: Basis<'_>, now: Now) -> Option<Decision> {
        let ctx = Context {
            image: basis.image,
            config: &self.config,
            version: basis.image.metadata_version().unwrap_or(MetadataVersion::MINIMUM),
            kraft_version: basis.kraft_version,
            voters: basis.voters,
            next_offset: basis.next_offset,
            logs: &self.logs,
        };
        if let Some(decision) = cluster::fence_stale_broker(&ctx, &mut self.heartbeats, now) {
            return Some(decision);
        }
        if let Some(decision) = self.tokens.sweep(&ctx, now) {
            return Some(decision);
        }
        let due = self.elections.iter_mut().find(|elections| elections.next_ms <= now.mono_ms)?;
        let records = (due.elect)(&ctx, &|broker| self.handovers.may_lead_again(broker, now));
        due.schedule(now);
        if records.len() >= elections::ELECTIONS_MAX {
            // There may be more (`PeriodicTask.immediatePeriodNs`).
            due.next_ms = now.mono_ms + MORE_ELECTIONS_MS;
        }
        Some(Decision::of(records, Response::Done))
    }

    /// Returns the next deadline on the monotonic clock. Elections are not scheduled while there is only one broker.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        let elections =
            self.elections.iter().map(|elections| elections.next_ms).filter(|_| self.heartbeats.has_several());
        self.heartbeats.next_deadline_ms().into_iter().chain(elections).chain(self.tokens.next_deadline_ms()).min()
    }

    /// Extends broker sessions after a pause in which the controller read no heartbeats.
    pub fn was_late(&mut self, now: Now) {
        self.heartbeats.excuse(now);
    }

    /// Keeps sessions in step with a record that was replayed (`ClusterControlManager.replay`).
    pub fn replayed(&mut self, record: &MetadataRecord, image: &MetadataImage) {
        match record {
            MetadataRecord::RegisterBroker(r) => {
                self.heartbeats.remove(r.broker_id);
                self.heartbeats.register(r.broker_id, r.fenced);
            }
            MetadataRecord::UnregisterBroker(r) => self.heartbeats.remove(r.broker_id),
            MetadataRecord::BrokerRegistrationChange(r) => {
                if let Some(broker) = image.broker(r.broker_id) {
                    self.heartbeats.register(r.broker_id, broker.fenced);
                }
            }
            _ => self.tokens.replayed(&self.config, record),
        }
    }

    /// Notes that the records of a decision with `controlled_shutdown_of` end at `offset`.
    pub fn note_shutdown_offset(&mut self, broker_id: i32, offset: i64) {
        self.heartbeats.note_shutdown_offset(broker_id, offset);
    }
}

/// `ProducerIdControlManager.generateNextProducerId`.
fn allocate_producer_ids(ctx: &Context<'_>, broker_id: i32, broker_epoch: i64) -> Result<Decision, ApiError> {
    ctx.check_broker_epoch(broker_id, broker_epoch)?;
    let first_producer_id = ctx.image.next_producer_id();
    let next_producer_id = first_producer_id
        .checked_add(i64::from(PRODUCER_ID_BLOCK_SIZE))
        .ok_or(ApiError::bare(KafkaError::UnknownServerError))?;
    let record = MetadataRecord::ProducerIds(ProducerIdsRecord { broker_id, broker_epoch, next_producer_id });
    let response = Response::ProducerIds { first_producer_id, count: PRODUCER_ID_BLOCK_SIZE };
    Ok(Decision::of(vec![VersionedRecord::new(record, 0)], response))
}
