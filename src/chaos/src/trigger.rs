//! The requests that can get a fault, and the faults that each can get.

use crate::history::Name;
use crate::kinds::{Kind, Kinds};
use ottla_base::errors::KafkaError;

/// A request that makes progress. Idle polling triggers nothing, so the faults do not depend on how long a test waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trigger {
    /// A Produce without a producer id that expects a response.
    PlainProduce,
    IdempotentProduce,
    TransactionalProduce,
    /// A Fetch that has found records.
    Fetch,
    /// An OffsetCommit that advances an offset.
    Commit,
    TransactionalCommit,
    EndTransaction,
    /// A heartbeat of a member that has uncommitted records.
    Heartbeat,
    /// Acknowledgements of a share consumer.
    Acknowledge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Removes the member before its request is processed.
    Evict,
    /// Stores the commit, loses its response, and removes the member, as a long network outage does.
    EvictAfterCommit,
    LoseResponse,
    Disconnect,
    Error(KafkaError),
    Delay,
    ShrinkFetch,
    ExpireLocks,
    MoveLeader,
    MoveCoordinator,
    Fence,
}

/// The number of choices for each trigger. Seeds 1 to 5 begin with a different choice each, and so do 6 to 10.
pub(crate) const CHOICES: usize = 5;

impl Trigger {
    /// Returns the equally likely choices. Each has one action, or several of which the seed picks one.
    pub(crate) fn choices(self) -> [&'static [Action]; CHOICES] {
        use Action::*;
        const NOT_LEADER: Action = Error(KafkaError::NotLeaderOrFollower);
        const FEW_REPLICAS: Action = Error(KafkaError::NotEnoughReplicas);
        const NOT_COORDINATOR: Action = Error(KafkaError::NotCoordinator);
        const LOADING: Action = Error(KafkaError::CoordinatorLoadInProgress);
        match self {
            // Such a batch is never rejected, because the next one in flight would overtake it.
            Trigger::PlainProduce => [&[LoseResponse], &[Delay], &[LoseResponse], &[LoseResponse], &[Delay]],
            Trigger::IdempotentProduce | Trigger::TransactionalProduce => {
                [&[LoseResponse], &[FEW_REPLICAS, NOT_LEADER], &[LoseResponse], &[Disconnect], &[Delay, MoveLeader]]
            }
            Trigger::Fetch => [&[ShrinkFetch], &[MoveLeader], &[ShrinkFetch], &[Delay], &[Disconnect, NOT_LEADER]],
            Trigger::Commit => [
                &[Evict],
                &[EvictAfterCommit],
                &[LoseResponse, Disconnect],
                &[Evict],
                &[LOADING, NOT_COORDINATOR, Delay, MoveCoordinator],
            ],
            Trigger::TransactionalCommit => {
                [&[Evict], &[LoseResponse, Disconnect], &[LOADING, NOT_COORDINATOR], &[MoveCoordinator], &[Delay]]
            }
            Trigger::EndTransaction => [
                &[Fence],
                &[LoseResponse],
                &[LOADING, NOT_COORDINATOR, Disconnect],
                &[MoveCoordinator],
                &[Delay, LoseResponse],
            ],
            Trigger::Heartbeat => [&[Evict]; CHOICES],
            Trigger::Acknowledge => [&[ExpireLocks], &[Delay], &[ExpireLocks], &[ExpireLocks], &[Delay]],
        }
    }

    /// Returns `name` as the type of resource for which this trigger's requests are counted.
    pub fn resource(self, name: &str) -> Name {
        let name = name.to_owned();
        match self {
            Trigger::PlainProduce | Trigger::IdempotentProduce | Trigger::TransactionalProduce | Trigger::Fetch => {
                Name::Topic(name)
            }
            Trigger::EndTransaction => Name::TransactionalId(name),
            _ => Name::Group(name),
        }
    }
}

impl Action {
    pub fn kind(self) -> Kind {
        match self {
            Action::Evict | Action::EvictAfterCommit => Kind::Evict,
            Action::LoseResponse => Kind::LostResponse,
            Action::Disconnect => Kind::Disconnect,
            Action::Error(_) => Kind::Error,
            Action::Delay => Kind::Delay,
            Action::ShrinkFetch => Kind::SmallFetch,
            Action::ExpireLocks => Kind::ShareLock,
            Action::MoveLeader => Kind::Leader,
            Action::MoveCoordinator => Kind::Coordinator,
            Action::Fence => Kind::Fence,
        }
    }

    pub(crate) fn is_allowed_by(self, kinds: Kinds) -> bool {
        kinds.contains(self.kind()) && (self != Action::EvictAfterCommit || kinds.contains(Kind::LostResponse))
    }
}
