//! Bugs that the simulation has to find. They are planted in the coordinator's requests and in the log that it loads.

use super::{SEEDS, World};
use crate::group::CoordinatorRecord;
use crate::group::streams::StreamsGroup;
use crate::group::streams::api::Heartbeat;
use ottla_record::generated::group::{CoordinatorRecordKey as Key, CoordinatorRecordValue as Value};
use ottla_seed_runner::find_bugs;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// Any heartbeat is treated as confirming that the member has closed its revoked tasks.
    HandedOutBeforeClosed,
    /// Tasks pending revocation are not loaded.
    RevocationsNotLoaded,
    /// Each thread counts as a process.
    ProcessesIgnored,
    /// A member that missed a response is not sent its tasks again. Kafka 4.4.0 has this bug.
    MissedAnswerNotRepeated,
    /// The coordinator is notified of new topics, but not of added partitions.
    GrowthUnnoticed,
    /// Repartition topics are created, but changelog topics are not.
    ChangelogNotMade,
    /// A member may commit with any epoch.
    CommitEpochUnchecked,
    /// The topology is loaded without its changelogs.
    TopologyMisread,
}

/// Each bug, with the message of the assertion that must detect it, and the seed to try first.
const ALL: [(Bug, &str, u64); 8] = [
    (Bug::HandedOutBeforeClosed, "a task is run twice", 0),
    (Bug::RevocationsNotLoaded, "a task is run twice", 6),
    (Bug::ProcessesIgnored, "a process has a task twice", 0),
    (Bug::MissedAnswerNotRepeated, "a task is not run once", 124),
    (Bug::GrowthUnnoticed, "a task is not run once", 0),
    (Bug::ChangelogNotMade, "a task is not run once", 0),
    (Bug::CommitEpochUnchecked, "a stale commit is taken", 0),
    (Bug::TopologyMisread, "the state is not that of the log", 1),
];

/// Returns an altered copy of the record that plants `bug`, if it applies. The copy is replayed after `group` is
/// loaded.
pub(crate) fn misread(
    bug: Option<Bug>,
    mut it: CoordinatorRecord,
    group: Option<&StreamsGroup>,
) -> Option<CoordinatorRecord> {
    match (bug?, &it.key, &mut it.value.as_mut()?.0) {
        (Bug::TopologyMisread, _, Value::StreamsGroupTopology(topology)) => {
            topology.subtopologies[1].state_changelog_topics.clear();
        }
        (
            Bug::RevocationsNotLoaded,
            Key::StreamsGroupCurrentMemberAssignment(key),
            Value::StreamsGroupCurrentMemberAssignment(current),
        ) if group?.members.contains_key(key.member_id.as_str()) => current.active_tasks_pending_revocation.clear(),
        _ => return None,
    }
    Some(it)
}

impl World {
    pub(super) fn plant(&self, request: &mut Heartbeat) {
        let known = self.group().and_then(|group| group.members.get(request.member_id.as_str()));
        match (self.bug, known.map(|member| &member.current).filter(|_| request.member_epoch > 0)) {
            (Some(Bug::ProcessesIgnored), _) => request.process_id = Some(request.member_id.clone()),
            (Some(Bug::HandedOutBeforeClosed), Some(current)) => request.owned = current.assigned.lists().map(Some),
            (Some(Bug::MissedAnswerNotRepeated), Some(current)) if current.pending_revocation.is_empty() => {
                let owned = request.owned.clone().map(Option::unwrap_or_default);
                if current.assigned.has_all_of(&owned) && request.owned[0].is_some() {
                    request.owned = current.assigned.lists().map(Some);
                }
            }
            _ => {}
        }
    }
}

#[test]
fn planted_bugs_of_streams_groups_are_found() {
    find_bugs(ALL, SEEDS, |seed, bug| Ok(World::new(seed, bug).run()));
}
