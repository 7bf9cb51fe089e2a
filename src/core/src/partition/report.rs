//! What a replica tells the controller of its log, with each heartbeat of its broker: while the partition has no leader,
//! so that the best log can lead, and while something is wrong with this one or with the leader's.

use super::{FetchWait, Partition, Role};
use crate::metadata::partition::{LeaderRecoveryState, NO_LEADER, PartitionRegistration};
use ottla_base::ids::Uuid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The leader epochs that a report names at most. Logs that part before these are compared by their last epochs alone.
pub const EPOCHS_MAX: usize = 8;

/// The reports in one heartbeat at most, some 2 MB. Damage goes first. The others follow as their partitions get leaders.
pub const REPORTS_MAX: usize = 20_000;

/// The reports of one broker, by topic and partition.
pub type LogReports = BTreeMap<(Uuid, i32), LogReport>;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogReport {
    /// The partition's leader epoch as the replica knows it. A report counts in that epoch only.
    pub leader_epoch: i32,
    /// How many offsets below the log's end are lost.
    #[serde(skip_serializing_if = "is_default")]
    pub lost: i64,
    /// The replica fetches lost offsets, and so does not keep up with its leader.
    #[serde(skip_serializing_if = "is_default")]
    pub is_repairing: bool,
    /// The replica believes to be in the ISR. The controller knows better; a change here makes the broker report at once.
    #[serde(skip_serializing_if = "is_default")]
    pub is_in_sync: bool,
    /// The leader lacks records that this replica knows to be committed.
    #[serde(skip_serializing_if = "is_default")]
    pub refuses_truncation: bool,
    /// Only without a leader: then the log does not change.
    pub end: Option<LogEnd>,
}

/// How far a log reaches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEnd {
    pub offset: i64,
    /// The last leader epochs that have records, each with its first offset.
    pub epochs: Vec<(i32, i64)>,
    /// All below is committed.
    pub committed: i64,
    /// If this replica was the last leader, nothing from here on is committed.
    pub uncommitted: i64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// What the metadata says of a partition beside its leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Standing {
    pub is_replicated: bool,
    pub is_in_sync: bool,
    /// It is in the ELR, and so leads without a comparison.
    pub is_eligible: bool,
    /// The leader was not known to have everything when it was elected, and no follower has caught up with it since.
    pub is_leader_unclean: bool,
}

impl<P, F: FetchWait> Partition<P, F> {
    /// Takes note of changed metadata of the partition, before the replica is told its role.
    pub fn on_registration(&mut self, registration: &PartitionRegistration) {
        self.standing = Standing {
            is_replicated: registration.replicas.len() > 1,
            is_in_sync: registration.isr.contains(&self.local_id),
            is_eligible: registration.elr.contains(&self.local_id),
            is_leader_unclean: registration.leader_recovery_state == LeaderRecoveryState::Recovering,
        };
    }

    /// What the controller has to know now; mostly nothing.
    pub fn report(&self) -> Option<LogReport> {
        let (leader_epoch, is_compared) = match &self.role {
            Role::Leader(leader) => (leader.epoch, false),
            Role::Follower { epoch, leader } => (*epoch, *leader == NO_LEADER && !self.standing.is_eligible),
            Role::Waiting => return None,
        };
        let has_news = is_compared || self.refuses_truncation || !self.log.lost().is_empty();
        if !has_news || !self.standing.is_replicated || self.log.is_offline() {
            return None;
        }
        let is_repairing = self.is_repairing();
        Some(LogReport {
            leader_epoch,
            lost: self.log.lost().count(),
            is_repairing,
            is_in_sync: is_repairing && self.standing.is_in_sync,
            refuses_truncation: self.refuses_truncation,
            end: is_compared.then(|| self.log_end()),
        })
    }

    fn log_end(&self) -> LogEnd {
        let (offset, committed) = (self.log.log_end_offset(), self.log.high_watermark());
        let entries = self.log.epochs().entries();
        let with_records = &entries[..entries.partition_point(|entry| entry.start_offset < offset)];
        let last = &with_records[with_records.len().saturating_sub(EPOCHS_MAX)..];
        LogEnd {
            offset,
            epochs: last.iter().map(|entry| (entry.epoch, entry.start_offset)).collect(),
            committed,
            // A leader knows what is committed of its own records, but not of those that it has found.
            uncommitted: self.led_from.map_or(offset, |start| start.max(committed).min(offset)),
        }
    }
}
