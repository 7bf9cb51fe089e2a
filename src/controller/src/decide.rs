//! Dispatches a request to its operation, which reads the metadata image and returns records and a response.

use crate::decision::Context;
use crate::deletions::{self, Expiry};
use crate::handovers::Handovers;
use crate::heartbeats::HeartbeatManager;
use crate::raft::voters::VoterSet;
use crate::reported_logs::ReportedLogs;
use crate::tokens::{self, Tokens};
use crate::{
    acls, client_quotas, cluster, configs, elections, features, log_reports, reassignment, reset, scram, topics,
    undelete,
};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::rng::Rng;
use ottla_config::keys;
use ottla_metadata::requests::{Request, Response};
use ottla_metadata::{MetadataImage, MetadataVersion, VersionedRecord};
use ottla_record::generated::metadata::{MetadataRecord, ProducerIdsRecord};

pub(crate) use crate::decision::RECORDS_PER_USER_OP_MAX;
pub use crate::decision::{ControllerConfig, Decision};

/// `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`.
pub(crate) const PRODUCER_ID_BLOCK_SIZE: i32 = 1000;

/// The delay before another round of elections, if the last round reached its limit.
const MORE_ELECTIONS_MS: u64 = 10;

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
    expiry: Expiry,
}

/// Elections that run on a timer.
#[derive(Clone, Debug)]
struct PeriodicElections {
    /// Runs the elections and returns their records. The second argument decides which brokers may become leaders
    /// again.
    elect: fn(&Context<'_>, &dyn Fn(i32) -> bool) -> Vec<VersionedRecord>,
    /// `None` if these elections are disabled.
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
    pub(crate) fn new(config: ControllerConfig) -> Controller {
        let heartbeats = HeartbeatManager::new(config.broker_session_timeout_ms);
        let elections = PeriodicElections::of(&config);
        Controller {
            config,
            heartbeats,
            logs: ReportedLogs::default(),
            elections,
            handovers: Handovers::default(),
            tokens: Tokens::default(),
            expiry: Expiry::default(),
        }
    }

    pub(crate) fn config(&self) -> &ControllerConfig {
        &self.config
    }

    /// Becomes active with the state of `image`: every unfenced broker gets a new session.
    pub(crate) fn activate(&mut self, image: &MetadataImage, now: Now) {
        self.heartbeats = HeartbeatManager::new(self.config.broker_session_timeout_ms);
        self.logs = ReportedLogs::default();
        self.elections.iter_mut().for_each(|elections| elections.schedule(now));
        self.tokens = Tokens::of(&self.config, image);
        self.expiry = Expiry::of(image, now);
        for broker in image.brokers() {
            self.heartbeats.register(broker.id, broker.fenced);
            if !broker.fenced {
                self.heartbeats.contact(broker.id, broker.epoch, now);
            }
        }
    }

    /// Handles a request. An error fails the whole request, and nothing is appended.
    pub(crate) fn decide(
        &mut self,
        basis: Basis<'_>,
        request: &Request,
        now: Now,
        rng: &mut Rng,
    ) -> Result<Decision, ApiError> {
        let mut is_wait_warning_due = false;
        if let Request::BrokerHeartbeat(heartbeat) = request {
            self.logs.take(basis.image, heartbeat);
            is_wait_warning_due = self.logs.is_wait_warning_due(basis.image, heartbeat.broker_id, now);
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
        let limit_records = |decision: Decision| {
            if decision.records.len() > RECORDS_PER_USER_OP_MAX { Err(topics::too_large()) } else { Ok(decision) }
        };
        match request {
            Request::RegisterBroker(r) => cluster::register_broker(&ctx, &mut self.heartbeats, r, now),
            Request::BrokerHeartbeat(r) => {
                if is_wait_warning_due {
                    log_reports::log_waits(&ctx, r.broker_id);
                }
                let mut decision = cluster::broker_heartbeat(&ctx, &mut self.heartbeats, r, now)?;
                // Each record is computed from the same image, so one decision must not change a partition twice.
                if decision.records.is_empty() && self.logs.has_repaired_logs(r.broker_id) {
                    decision.records = log_reports::complete_reassignments(&ctx, r.broker_id);
                    self.logs.clear_repaired_logs(r.broker_id);
                }
                Ok(decision)
            }
            Request::FenceRefusingBroker { broker_id, broker_epoch } => {
                cluster::fence_refusing_broker(&ctx, &mut self.heartbeats, *broker_id, *broker_epoch)
            }
            Request::UnregisterBroker { broker_id } => {
                cluster::unregister_broker(&ctx, *broker_id).and_then(limit_records)
            }
            Request::RegisterController(r) => cluster::register_controller(&ctx, r),
            Request::UnregisterController { controller_id } => cluster::unregister_controller(&ctx, *controller_id),
            Request::CreateTopics(r) => topics::create_topics(&ctx, r, rng).and_then(limit_records),
            Request::DeleteTopics(r) => topics::delete_topics(&ctx, r, now, rng),
            Request::UndeleteTopic(r) => undelete::undelete(&ctx, r, now, rng),
            Request::PurgeTopics(ids) => Ok(deletions::purge(&ctx, ids)),
            Request::NoteOutcomes(outcomes) => Ok(deletions::note_outcomes(&ctx, outcomes)),
            Request::CreatePartitions(r) => topics::create_partitions(&ctx, r, rng).and_then(limit_records),
            Request::IncrementalAlterConfigs(r) => configs::incremental_alter_configs(&ctx, r).and_then(limit_records),
            Request::AlterConfigs(r) => configs::alter_configs(&ctx, r).and_then(limit_records),
            Request::AllocateProducerIds { broker_id, broker_epoch } => {
                allocate_producer_ids(&ctx, *broker_id, *broker_epoch)
            }
            Request::ElectLeaders(r) => elections::elect_leaders(&ctx, r).and_then(limit_records),
            Request::AlterPartitionReassignments(r) => {
                reassignment::alter_partition_reassignments(&ctx, r).and_then(limit_records)
            }
            Request::AlterPartition(r) => {
                elections::alter_partition(&ctx, r).inspect(|decision| self.handovers.note(r, decision, now))
            }
            Request::AssignReplicasToDirs(r) => elections::assign_replicas_to_dirs(&ctx, r),
            Request::AlterClientQuotas(r) => client_quotas::alter_client_quotas(&ctx, r).and_then(limit_records),
            Request::AlterUserScramCredentials(r) => scram::alter_credentials(&ctx, r).and_then(limit_records),
            Request::UpdateFeatures(r) => features::update_features(&ctx, r),
            Request::CreateAcls(r) => limit_records(acls::create(&ctx, r, rng)),
            Request::DeleteAcls(r) => acls::delete(&ctx, r),
            Request::CreateToken(r) => tokens::create(&ctx, r, now, rng),
            Request::ChangeToken(r) => self.tokens.change(&ctx, r, now),
            Request::Reset(r) => Ok(reset::reset(&ctx, r)),
        }
    }

    /// Returns the next timed decision: fencing an expired broker, removing expired tokens or deleted topics, or
    /// electing leaders. Call again until `None`.
    pub(crate) fn on_time(&mut self, basis: Basis<'_>, now: Now) -> Option<Decision> {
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
        let expiry = || self.expiry.sweep(ctx.config.configs.deleted_topics, ctx.image, now);
        if let Some(decision) = self.tokens.sweep(&ctx, now).or_else(expiry) {
            return Some(decision);
        }
        let due = self.elections.iter_mut().find(|elections| elections.next_ms <= now.mono_ms)?;
        let records = (due.elect)(&ctx, &|broker| self.handovers.may_lead_again(broker, now));
        due.schedule(now);
        if records.len() >= elections::ELECTIONS_MAX {
            // More elections may be needed, so run again soon (`PeriodicTask.immediatePeriodNs`).
            due.next_ms = now.mono_ms + MORE_ELECTIONS_MS;
        }
        Some(Decision::of(records, Response::Done))
    }

    /// Returns the next deadline on the monotonic clock. Elections are not scheduled while there is only one broker.
    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        let elections =
            self.elections.iter().map(|elections| elections.next_ms).filter(|_| self.heartbeats.has_several());
        let others =
            [self.heartbeats.next_deadline_ms(), self.tokens.next_deadline_ms(), self.expiry.next_deadline_ms()];
        others.into_iter().flatten().chain(elections).min()
    }

    /// Extends broker sessions after a pause in which the controller read no heartbeats.
    pub(crate) fn was_late(&mut self, now: Now) {
        self.heartbeats.excuse(now);
    }

    /// Updates the broker sessions and the token index for a replayed record (`ClusterControlManager.replay`).
    pub(crate) fn replayed(&mut self, record: &MetadataRecord, image: &MetadataImage) {
        self.expiry.replayed(record);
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
    pub(crate) fn note_shutdown_offset(&mut self, broker_id: i32, offset: i64) {
        self.heartbeats.note_shutdown_offset(broker_id, offset);
    }
}

/// Allocates the next block of producer ids to a broker (`ProducerIdControlManager.generateNextProducerId`).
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
