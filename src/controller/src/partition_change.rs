//! One partition's change record: the leader, and which replicas stay in the ISR and in the ELR
//! (`PartitionChangeBuilder`).

use crate::best_log::{Candidates, Knowledge};
use ottla_base::ids::Uuid;
use ottla_metadata::partition::{LeaderRecoveryState, NO_LEADER, NO_LEADER_CHANGE, PartitionRegistration};
use ottla_metadata::{MetadataVersion, VersionedRecord};
use ottla_record::generated::metadata::{MetadataRecord, PartitionChangeRecord};
use std::collections::BTreeMap;

/// The election type, which determines the replicas that may be elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Election {
    /// Elect the preferred replica if it may lead, and otherwise behave like `Online`.
    Preferred,
    /// The current leader if it may stay, otherwise the first replica that may lead.
    Online,
    /// Like `Online`, but as a last resort elect a replica outside the ISR, which may lose data.
    Unclean,
}

/// The target state of a partition. `build` makes the record that reaches it.
pub(crate) struct PartitionChange<'a> {
    partition: &'a PartitionRegistration,
    topic_id: Uuid,
    partition_id: i32,
    is_acceptable_leader: &'a dyn Fn(i32) -> bool,
    default_dir: &'a dyn Fn(i32) -> Uuid,
    version: MetadataVersion,
    min_isr: usize,
    elr_enabled: bool,
    pub election: Election,
    pub target_isr: Vec<i32>,
    pub target_replicas: Vec<i32>,
    pub target_removing: Vec<i32>,
    pub target_adding: Vec<i32>,
    pub target_leader_recovery_state: LeaderRecoveryState,
    /// Directories that differ from the present ones.
    pub directories: BTreeMap<i32, Uuid>,
    /// Replicas that may have lost unflushed records. They can be in neither the ISR nor the ELR.
    pub unclean_shutdown_replicas: Vec<i32>,
    /// Returns a replica's log report.
    pub logs: &'a dyn Fn(i32) -> Knowledge<'a>,
    /// Whether a registered replica is known to have lost no offsets; `None` if its broker is unregistered.
    pub is_intact: &'a dyn Fn(i32) -> Option<bool>,
    /// Whether the only ISR member may have an incomplete log. It is then listed only because the ISR cannot be empty
    /// while ELR is disabled.
    is_isr_in_doubt: bool,
    target_elr: Vec<i32>,
    target_last_known: Vec<i32>,
}

impl std::fmt::Debug for PartitionChange<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionChange").field("partition", self.partition).finish_non_exhaustive()
    }
}

struct ElectionResult {
    node: i32,
    unclean: bool,
}

impl<'a> PartitionChange<'a> {
    /// Starts with the current state as the target. `min_isr` is the topic's effective `min.insync.replicas`.
    #[allow(clippy::too_many_arguments)] // The only caller (`elections`) has all these values.
    pub(crate) fn new(
        partition: &'a PartitionRegistration,
        topic_id: Uuid,
        partition_id: i32,
        is_acceptable_leader: &'a dyn Fn(i32) -> bool,
        default_dir: &'a dyn Fn(i32) -> Uuid,
        version: MetadataVersion,
        min_isr: usize,
        elr_enabled: bool,
    ) -> PartitionChange<'a> {
        PartitionChange {
            partition,
            topic_id,
            partition_id,
            is_acceptable_leader,
            default_dir,
            version,
            min_isr,
            elr_enabled,
            election: Election::Online,
            target_isr: partition.isr.clone(),
            target_replicas: partition.replicas.clone(),
            target_removing: partition.removing_replicas.clone(),
            target_adding: partition.adding_replicas.clone(),
            target_leader_recovery_state: partition.leader_recovery_state,
            directories: BTreeMap::new(),
            unclean_shutdown_replicas: Vec::new(),
            logs: &|_| Knowledge::Silent,
            is_intact: &|_| Some(true),
            is_isr_in_doubt: !partition.has_leader()
                && partition.leader_recovery_state == LeaderRecoveryState::Recovering,
            target_elr: partition.elr.clone(),
            target_last_known: partition.last_known_elr.clone(),
        }
    }

    /// Removes `replica`, whose log is gone, from the ISR, the ELR and the last known ELR. If no candidate is left, the
    /// logs are compared, and `others` are recorded in its place for brokers and controllers that do not compare logs.
    pub(crate) fn lose_log(&mut self, replica: i32, others: &[i32]) {
        let known = [&self.target_isr, &self.target_elr, &self.target_last_known];
        if !known.iter().any(|list| list.contains(&replica)) {
            return;
        }
        self.unclean_shutdown_replicas.push(replica);
        for list in [&mut self.target_isr, &mut self.target_elr, &mut self.target_last_known] {
            list.retain(|r| *r != replica);
        }
        let or_itself = |successors: Vec<i32>| if successors.is_empty() { vec![replica] } else { successors };
        if !self.target_isr.is_empty() {
            return;
        }
        if !self.elr_enabled {
            // Without ELR the ISR cannot be empty, so list the replica that the partition should wait for.
            let successor = others.iter().find(|r| (self.is_acceptable_leader)(**r)).or(others.first());
            self.target_isr = or_itself(successor.copied().into_iter().collect());
            self.target_leader_recovery_state = LeaderRecoveryState::Recovering;
            self.is_isr_in_doubt = true;
        } else if self.target_last_known.is_empty() {
            let successors = if self.target_elr.is_empty() { others } else { &self.target_elr };
            self.target_last_known = or_itself(successors.to_vec());
        }
    }

    /// Forces a comparison of logs. The leader is missing committed records, so ISR or ELR membership proves nothing.
    pub(crate) fn doubt_all_logs(&mut self) {
        self.unclean_shutdown_replicas.clone_from(&self.partition.replicas);
        self.target_isr.retain(|replica| !self.elr_enabled && *replica == self.partition.leader);
        // This state in the record also resets the ISR history, so that any controller waits for every replica.
        self.target_leader_recovery_state = LeaderRecoveryState::Recovering;
        self.is_isr_in_doubt |= !self.elr_enabled;
    }

    /// The replicas that a partition without a leader waits for.
    pub(crate) fn awaited(&self) -> Vec<i32> {
        if !self.are_logs_compared() {
            return if self.target_isr.is_empty() { self.target_elr.clone() } else { self.target_isr.clone() };
        }
        if self.candidates().best().is_none() { self.candidates().awaited() } else { Vec::new() }
    }

    /// Returns the change record, or `None` if nothing changes or an epoch has reached its maximum.
    pub(crate) fn build(mut self) -> Option<VersionedRecord> {
        let mut record =
            PartitionChangeRecord { topic_id: self.topic_id, partition_id: self.partition_id, ..Default::default() };
        self.complete_reassignment_if_needed();
        self.populate_target_elr();
        self.try_election(&mut record);
        // Removing a replica bumps the leader epoch, so that its fetches are rejected.
        if record.leader == NO_LEADER_CHANGE && !contains_all(&self.target_replicas, &self.partition.replicas) {
            record.leader = self.partition.leader;
        }
        self.update_record_elr(&mut record);
        // With ELR the ISR may be empty.
        if record.isr.is_none()
            && (!self.target_isr.is_empty() || self.elr_enabled)
            && self.target_isr != self.partition.isr
        {
            record.isr = Some(self.target_isr.clone());
        }
        self.bump_leader_epoch_for_isr_shrink(&mut record);
        self.update_last_known_leader(&mut record);
        self.set_assignment_changes(&mut record);
        if self.target_leader_recovery_state != self.partition.leader_recovery_state {
            record.leader_recovery_state = self.target_leader_recovery_state.value();
        }
        if is_no_op(&record) {
            return None;
        }
        if self.partition.has_last_epoch() {
            let topic_id = ottla_base::ids::uuid_to_text(self.topic_id);
            let index = self.partition_id;
            tracing::error!(
                "Cannot change partition {index} of the topic with id {topic_id}: its leader epoch or partition epoch \
                 has reached the maximum. It keeps its leader, ISR and replicas, even if a broker fails. Move its \
                 records and clients to a new topic."
            );
            return None;
        }
        Some(VersionedRecord::new(MetadataRecord::PartitionChange(record), self.version.partition_record_version()))
    }

    /// Completes the reassignment once the new replicas are in sync, unless removing the old ones would empty the ISR
    /// (`PartitionReassignmentReplicas.maybeCompleteReassignment`).
    fn complete_reassignment_if_needed(&mut self) {
        if self.target_removing.is_empty() && self.target_adding.is_empty() {
            return;
        }
        let without =
            |list: &[i32], gone: &[i32]| -> Vec<i32> { list.iter().copied().filter(|r| !gone.contains(r)).collect() };
        let isr = without(&self.target_isr, &self.target_removing);
        let replicas = without(&self.target_replicas, &self.target_removing);
        if !self.target_removing.is_empty() && (replicas.is_empty() || isr.is_empty()) {
            return;
        }
        // Do not wait for replicas that an earlier reassignment added and this one removes.
        if !contains_all(&isr, &without(&self.target_adding, &self.target_removing)) {
            return;
        }
        // A smaller replica set must be fully in sync, or completing would shrink the ISR for no reason.
        if self.target_adding.len() < self.target_removing.len() && !contains_all(&isr, &replicas) {
            return;
        }
        if self.may_remove_last_copy(&isr) {
            return;
        }
        self.target_isr = isr;
        self.target_replicas = replicas;
        self.target_removing.clear();
        self.target_adding.clear();
    }

    /// Whether a replica that is to be removed may have records that those in `staying` are missing. A new replica
    /// skips what its leader has lost, and joins the ISR before it has reported that.
    fn may_remove_last_copy(&self, staying: &[i32]) -> bool {
        let is_incomplete = |replica: &i32| (self.is_intact)(*replica) == Some(false);
        let leader = self.partition.leader;
        // If the leader's log is corrupt, the new replicas have still copied all of its readable records, so removing
        // the leader loses nothing.
        let is_copied = staying.iter().all(|replica| self.target_adding.contains(replica) || !is_incomplete(replica));
        let may_have_more =
            |replica: &i32| (self.is_intact)(*replica).is_some_and(|it| it || *replica != leader || !is_copied);
        staying.iter().chain([&leader]).any(is_incomplete) && self.target_removing.iter().any(may_have_more)
    }

    fn populate_target_elr(&mut self) {
        if !self.elr_enabled {
            return;
        }
        if self.target_isr.len() >= self.min_isr {
            self.target_elr.clear();
            return;
        }
        let mut candidates = self.target_elr.clone();
        candidates.extend(self.partition.isr.iter().copied());
        candidates.sort_unstable();
        candidates.dedup();
        candidates.retain(|r| !self.target_isr.contains(r) && !self.unclean_shutdown_replicas.contains(r));
        // A replica that is moved away deletes its log, and has nothing when it is moved back. (Kafka overlooks this.)
        candidates.retain(|r| self.target_replicas.contains(r));
        self.target_elr = candidates;
        let is_nobody_left =
            self.target_isr.is_empty() && self.target_elr.is_empty() && self.target_last_known.is_empty();
        if is_nobody_left && self.partition.leader == NO_LEADER {
            // The partition has been leaderless since before ELR was enabled, so no last leader is known. (Kafka
            // strands the partition.)
            self.target_last_known.clone_from(&self.partition.isr);
        }
    }

    fn is_valid_new_leader(&self, replica: i32) -> bool {
        (self.target_isr.contains(&replica) || (self.target_isr.is_empty() && self.target_elr.contains(&replica)))
            && !self.are_logs_compared()
            && (self.is_acceptable_leader)(replica)
    }

    fn elect(&self) -> ElectionResult {
        let clean = |node| ElectionResult { node, unclean: false };
        if self.election == Election::Preferred
            && let Some(preferred) = self.target_replicas.first()
            && self.is_valid_new_leader(*preferred)
        {
            return clean(*preferred);
        }
        if self.is_valid_new_leader(self.partition.leader) {
            return clean(self.partition.leader);
        }
        if let Some(online) = self.target_replicas.iter().find(|r| self.is_valid_new_leader(**r)) {
            return clean(*online);
        }
        let best = self.are_logs_compared().then(|| self.candidates().best()).flatten();
        let any = || self.target_replicas.iter().copied().find(|r| (self.is_acceptable_leader)(*r));
        let forced =
            || (self.election == Election::Unclean).then(|| self.candidates().best_available().or_else(any))?;
        best.or_else(forced).map_or(clean(NO_LEADER), |node| ElectionResult { node, unclean: true })
    }

    /// Whether no replica is known to be complete.
    fn are_logs_compared(&self) -> bool {
        if self.target_isr.is_empty() { self.elr_enabled && self.target_elr.is_empty() } else { self.is_isr_in_doubt }
    }

    fn candidates(&self) -> Candidates<'_> {
        Candidates {
            replicas: self.target_replicas.iter().map(|replica| (*replica, (self.logs)(*replica))).collect(),
            last_known: if self.target_isr.is_empty() { &self.target_last_known } else { &self.target_isr },
            leader_epoch: self.partition.leader_epoch,
            is_acceptable: self.is_acceptable_leader,
        }
        .without_outdated(self.partition)
    }

    fn try_election(&mut self, record: &mut PartitionChangeRecord) {
        let result = self.elect();
        if result.node == self.partition.leader {
            return;
        }
        if self.target_elr.contains(&result.node) {
            self.target_isr = vec![result.node];
            self.target_elr.retain(|r| *r != result.node);
            if self.target_isr.len() >= self.min_isr {
                // The new leader can commit records alone, so the other ELR members will no longer be complete. (They
                // joined the ELR when the minimum ISR was higher.)
                self.target_elr.clear();
            }
        }
        if result.node == NO_LEADER && !self.elr_enabled && !self.is_isr_in_doubt {
            // The former leader stays in the ISR and has all committed records. If the state remained RECOVERING, its
            // log would be treated as possibly incomplete.
            self.target_leader_recovery_state = LeaderRecoveryState::Recovered;
        }
        record.leader = result.node;
        if result.unclean {
            // The new leader is the only ISR member, because the other replicas may have records that it is missing.
            record.isr = Some(vec![result.node]);
            if self.partition.leader_recovery_state != LeaderRecoveryState::Recovering {
                record.leader_recovery_state = LeaderRecoveryState::Recovering.value();
            }
        }
    }

    fn update_record_elr(&mut self, record: &mut PartitionChangeRecord) {
        if record.isr.is_some() || !self.elr_enabled {
            self.target_elr.clear();
        }
        if self.target_elr != self.partition.elr {
            record.eligible_leader_replicas = Some(self.target_elr.clone());
        }
    }

    /// Below 3.6 a shrunk ISR had to bump the leader epoch (KAFKA-15021).
    fn bump_leader_epoch_for_isr_shrink(&self, record: &mut PartitionChangeRecord) {
        if self.version.is_leader_epoch_bump_required_on_isr_shrink()
            && record.leader == NO_LEADER_CHANGE
            && record.isr.as_ref().is_some_and(|isr| !contains_all(isr, &self.partition.isr))
        {
            record.leader = self.partition.leader;
        }
    }

    fn update_last_known_leader(&self, record: &mut PartitionChangeRecord) {
        if !self.elr_enabled {
            return;
        }
        if record.leader == NO_LEADER && self.partition.last_known_elr.is_empty() {
            record.last_known_elr = Some(vec![self.partition.leader]);
        } else if record.leader >= 0 && !self.partition.last_known_elr.is_empty() {
            record.last_known_elr = Some(Vec::new());
        } else if self.target_last_known != self.partition.last_known_elr {
            record.last_known_elr = Some(self.target_last_known.clone());
        }
    }

    fn set_assignment_changes(&self, record: &mut PartitionChangeRecord) {
        if !self.target_replicas.is_empty() {
            if self.version.is_directory_assignment_supported() {
                let directory = |replica: &i32| {
                    let given = self.directories.get(replica).copied();
                    given.or_else(|| self.partition.directory(*replica)).unwrap_or_else(|| (self.default_dir)(*replica))
                };
                let directories: Vec<Uuid> = self.target_replicas.iter().map(directory).collect();
                if directories != self.partition.directories {
                    record.directories = Some(directories);
                }
            }
            if self.target_replicas != self.partition.replicas {
                record.replicas = Some(self.target_replicas.clone());
            }
        }
        if self.target_removing != self.partition.removing_replicas {
            record.removing_replicas = Some(self.target_removing.clone());
        }
        if self.target_adding != self.partition.adding_replicas {
            record.adding_replicas = Some(self.target_adding.clone());
        }
    }
}

fn contains_all(list: &[i32], wanted: &[i32]) -> bool {
    wanted.iter().all(|w| list.contains(w))
}

fn is_no_op(r: &PartitionChangeRecord) -> bool {
    r.isr.is_none()
        && r.eligible_leader_replicas.is_none()
        && r.last_known_elr.is_none()
        && r.leader == NO_LEADER_CHANGE
        && r.replicas.is_none()
        && r.removing_replicas.is_none()
        && r.adding_replicas.is_none()
        && r.leader_recovery_state == -1
        && r.directories.is_none()
}
