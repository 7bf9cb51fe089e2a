//! Builds the log report that a replica sends to the controller with each broker heartbeat. A replica reports while the
//! partition is leaderless, so that the controller can elect the best log. It also reports while its own log or the
//! leader's has a problem.

use super::{FetchWait, Partition, Role};
use ottla_metadata::partition::{LeaderRecoveryState, NO_LEADER, PartitionRegistration};
use ottla_storage::log::IsrMembership;

pub(crate) use ottla_metadata::log_report::REPORTS_MAX;
pub use ottla_metadata::log_report::{LogEnd, LogReport, LogReports};

/// This replica's status in the partition's metadata.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Membership {
    pub is_replicated: bool,
    pub is_in_sync: bool,
    /// Whether the replica is in the ELR, so that it can be elected without a comparison of logs.
    pub is_eligible: bool,
    /// Whether the leader was elected without being known to have all committed records, and no follower has caught up
    /// with it since.
    pub is_leader_unclean: bool,
    /// The ISR membership that [`Partition::note_isr_membership`] has not stored yet.
    unsaved_isr_membership: Option<IsrMembership>,
}

impl<P, F: FetchWait> Partition<P, F> {
    /// Applies changed partition metadata. Call it before the replica is given its role.
    pub fn on_registration(&mut self, registration: &PartitionRegistration) {
        self.log.forget_isr_membership_after(registration.partition_epoch);
        let is_in_sync = registration.isr.contains(&self.local_id);
        let is_leader_unclean = registration.leader_recovery_state == LeaderRecoveryState::Recovering;
        let is_degraded = registration.has_leader() && registration.isr.len() < registration.replicas.len();
        let in_sync =
            IsrMembership { partition_epoch: registration.partition_epoch, end_offset: self.log.log_end_offset() };
        self.membership = Membership {
            unsaved_isr_membership: (is_in_sync && is_degraded)
                .then_some(in_sync)
                .or(self.membership.unsaved_isr_membership),
            is_replicated: registration.replicas.len() > 1,
            is_in_sync,
            is_eligible: registration.elr.contains(&self.local_id),
            is_leader_unclean,
        };
    }

    /// Whether [`Self::note_isr_membership`] has anything to do.
    pub fn has_unnoted_isr(&self) -> bool {
        self.membership.unsaved_isr_membership.is_some()
    }

    /// Stores that this replica was in the ISR while another one was not. After a crash, that proves to the controller
    /// that it need not wait for the other one. Call it with the periodic checkpoints, so that no failover waits for
    /// it.
    pub fn note_isr_membership(&mut self) {
        if let Some(in_sync) = self.membership.unsaved_isr_membership.take() {
            self.log.note_isr_membership(in_sync);
        }
    }

    /// Returns the report for the next heartbeat. A healthy partition has none.
    pub fn report(&self) -> Option<LogReport> {
        let (leader_epoch, is_compared) = match &self.role {
            Role::Leader(leader) => (leader.epoch, false),
            Role::Follower { epoch, leader } => (*epoch, *leader == NO_LEADER && !self.membership.is_eligible),
            Role::Waiting => return None,
        };
        let needs_report = is_compared || self.refuses_truncation || !self.log.lost().is_empty();
        if !needs_report || !self.membership.is_replicated || self.log.is_offline() {
            return None;
        }
        let is_repairing = self.is_repairing();
        Some(LogReport {
            leader_epoch,
            lost: self.log.lost().count(),
            is_repairing,
            is_in_sync: is_repairing && self.membership.is_in_sync,
            refuses_truncation: self.refuses_truncation,
            end: is_compared.then(|| self.log_end()),
        })
    }

    fn log_end(&self) -> LogEnd {
        let end = self.log.reported_end();
        // A leader knows which of its own records are uncommitted, but not which of those it inherited.
        let uncommitted = self.led_from.map_or(end.offset, |start| start.max(end.committed).min(end.offset));
        LogEnd { uncommitted, ..end }
    }
}
