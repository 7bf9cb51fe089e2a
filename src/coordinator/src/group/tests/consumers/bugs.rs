//! Bugs that the simulation must detect. They are injected by altering the coordinator's requests and the records that
//! it loads, so product code contains none of them.

use super::clients::{consumer_heartbeat, listed};
use super::{SEEDS, World};
use crate::group::CoordinatorRecord;
use crate::group::api::GroupRequest;
use crate::group::consumer::api::Heartbeat;
use crate::group::modern::LEAVE_GROUP_STATIC_MEMBER_EPOCH;
use ottla_record::generated::group::{CoordinatorRecordKey as Key, CoordinatorRecordValue as Value};
use ottla_seed_runner::find_bugs;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// Any heartbeat is treated as confirming that the member has revoked its partitions.
    HandedOutBeforeRevoked,
    /// Partitions pending revocation are not loaded.
    RevocationsNotLoaded,
    /// The previous member epoch is accepted without checking which partitions the member owns.
    PreviousEpochUnchecked,
    /// Loaded members have no session timer until their next heartbeat.
    NoSessionAfterLoad,
    /// A static member is replaced although it has not left.
    ActiveStaticMemberReplaced,
    /// The tombstone of a pattern is not loaded.
    PatternTombstoneForgotten,
    /// The coordinator is notified of created and deleted topics, but not of added partitions.
    GrowthUnnoticed,
    /// A member may commit with any epoch.
    CommitEpochUnchecked,
    /// An unloaded coordinator does not respond to pending requests.
    ParkedRequestsForgotten,
    /// An unloaded coordinator keeps its groups in memory.
    UnloadedGroupKept,
}

/// Each bug, with the message of the assertion that must detect it, and the seed to try first.
const ALL: [(Bug, &str, u64); 10] = [
    (Bug::HandedOutBeforeRevoked, "a partition is used twice", 12),
    (Bug::RevocationsNotLoaded, "a partition is used twice", 9),
    (Bug::PreviousEpochUnchecked, "a stale request is taken: ConsumerHeartbeat", 2),
    (Bug::NoSessionAfterLoad, "members are not those who live", 0),
    (Bug::ActiveStaticMemberReplaced, "a static member is replaced while it is active", 0),
    (Bug::PatternTombstoneForgotten, "the state is not that of the log", 2),
    (Bug::GrowthUnnoticed, "not every partition has one owner", 3),
    (Bug::CommitEpochUnchecked, "a stale request is taken: OffsetCommit", 4),
    (Bug::ParkedRequestsForgotten, "requests are never answered", 1),
    (Bug::UnloadedGroupKept, "memory is left", 0),
];

pub(crate) fn plant_in_record(bug: Option<Bug>, mut record: CoordinatorRecord) -> Option<CoordinatorRecord> {
    match (bug, &record.key, &mut record.value) {
        (Some(Bug::PatternTombstoneForgotten), Key::ConsumerGroupRegularExpression(_), None) => return None,
        (Some(Bug::RevocationsNotLoaded), _, Some((Value::ConsumerGroupCurrentMemberAssignment(value), _))) => {
            value.partitions_pending_revocation.clear()
        }
        _ => {}
    }
    Some(record)
}

impl World {
    pub(crate) fn plant_in_request(&mut self, request: &mut GroupRequest) {
        let (Some(bug), Some(group)) = (self.bug, self.group()) else { return };
        let current = |member_id: &str| group.members.get(member_id).map(|member| &member.current);
        match (bug, request) {
            (Bug::HandedOutBeforeRevoked, GroupRequest::ConsumerHeartbeat(_, request)) => {
                if let Some(current) = current(&request.member_id).filter(|it| it.epoch == request.member_epoch) {
                    let assigned = current.assigned.all().iter().map(|one| (one.topic_id, one.partition));
                    request.owned = Some(listed(&assigned.collect()));
                }
            }
            (Bug::PreviousEpochUnchecked, GroupRequest::ConsumerHeartbeat(_, request)) => {
                let is_previous = |epoch| epoch > 0 && epoch == request.member_epoch;
                if let Some(current) = current(&request.member_id).filter(|it| is_previous(it.previous_epoch)) {
                    request.member_epoch = current.epoch;
                }
            }
            (Bug::CommitEpochUnchecked, GroupRequest::OffsetCommit(_, request)) => {
                request.generation_id = current(&request.member_id).map_or(request.generation_id, |it| it.epoch);
            }
            (Bug::ActiveStaticMemberReplaced, GroupRequest::ConsumerHeartbeat(_, request))
                if request.member_epoch == 0 && request.instance_id.is_some() =>
            {
                if let Some(old) = group.members.values().find(|it| it.metadata.instance_id == request.instance_id) {
                    let (member_id, member_epoch) = (old.id.to_string(), LEAVE_GROUP_STATIC_MEMBER_EPOCH);
                    self.send(consumer_heartbeat(Heartbeat { member_id, member_epoch, ..Heartbeat::clone(request) }));
                }
            }
            _ => {}
        }
    }
}

#[test]
fn planted_bugs_of_consumer_groups_are_found() {
    find_bugs(ALL, SEEDS, |seed, bug| Ok(World::new(seed, bug, false).run()));
}
