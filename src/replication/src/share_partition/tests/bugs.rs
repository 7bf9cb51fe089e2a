//! Bugs that the simulation must detect. They are injected by altering the inputs of [`SharePartition`], not its code.

use super::simulation::{SEEDS, World, run};
use crate::share_partition::Settings;
use ottla_coordinator::share_state::{ShareState, StateBatch};
use ottla_seed_runner::find_bugs;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// A member gets a successful response although the coordinator has failed.
    FailedWriteConfirmed,
    /// A new leader takes only the start offset.
    BatchesNotLoaded,
    CountsNotLoaded,
    /// Offsets between the recorded batches count as finished.
    GapsSkipped,
    /// A group's start offset is recorded only with its first acknowledgement, as in Kafka.
    StartNotRecorded,
    OldLeaderNotFenced,
    DeadLettersNotResumed,
    LocksNeverEnd,
    LocksEndEarly,
    AnybodyAcknowledges,
    LeavingFreesAll,
    LimitOffByOne,
    AbortedDelivered,
    LogStartIgnored,
}

const AGAIN: &str = "comes again";
const STUCK: &str = "does not reach the end";

/// Each bug, with the message of the check that must detect it.
const ALL: [(Bug, &str); 14] = [
    (Bug::FailedWriteConfirmed, AGAIN),
    (Bug::BatchesNotLoaded, AGAIN),
    (Bug::CountsNotLoaded, "is not counted"),
    (Bug::GapsSkipped, "is lost"),
    (Bug::StartNotRecorded, "is lost"),
    (Bug::OldLeaderNotFenced, AGAIN),
    (Bug::DeadLettersNotResumed, STUCK),
    (Bug::LocksNeverEnd, STUCK),
    (Bug::LocksEndEarly, "held twice"),
    (Bug::AnybodyAcknowledges, "another member"),
    (Bug::LeavingFreesAll, "held twice"),
    (Bug::LimitOffByOne, "too often"),
    (Bug::AbortedDelivered, "aborted"),
    (Bug::LogStartIgnored, STUCK),
];

impl World {
    pub(crate) fn planted_settings(&self) -> Settings {
        let delivery_limit = self.settings.delivery_limit + i16::from(self.has(Bug::LimitOffByOne));
        Settings { delivery_limit, ..self.settings }
    }

    pub(crate) fn plant_in_state(&self, state: &mut ShareState) {
        match (self.bug, state.batches.first().copied()) {
            (Some(Bug::BatchesNotLoaded), _) => state.batches.clear(),
            (Some(Bug::CountsNotLoaded), _) => state.batches.iter_mut().for_each(|batch| batch.delivery_count = 0),
            (Some(Bug::GapsSkipped), Some(first)) => {
                let (first_offset, last_offset) = (state.start_offset, first.first_offset - 1);
                state.batches.insert(0, StateBatch { first_offset, last_offset, delivery_state: 2, ..first });
            }
            _ => {}
        }
    }
}

#[test]
fn planted_bugs_of_share_partitions_are_found() {
    find_bugs(ALL, SEEDS, run);
}
