//! The findings that rules produce. Plain data. Scripts rely on their ids, so those never change.

use ottla_client::TopicPartition;

/// The severity of a finding. The variants are ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// Something fails now, or is about to.
    Problem,
    /// A risk, or a symptom that may have a harmless cause.
    Warning,
}

impl Severity {
    pub(super) fn name(self) -> &'static str {
        match self {
            Severity::Problem => "problem",
            Severity::Warning => "warning",
        }
    }
}

/// The type of a finding. Findings of one severity are printed in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    NoController,
    OfflinePartition,
    UnderMinIsr,
    OfflineDisk,
    OfflineReplica,
    BrokerDown,
    ControllerDown,
    LostVoter,
    NotAVoter,
    UnreachableAddress,
    WrongBrokerAtAddress,
    UnresponsiveBroker,
    MissingListener,
    TooFewBrokers,
    DiskFilling,
    HangingTransaction,
    StuckTransaction,
    UnderReplicated,
    UnreadRecordsDeleted,
    OffsetPastEnd,
    StoppedGroup,
    StuckGroup,
    LaggingGroup,
    RebalancingGroup,
    OpenTransaction,
    InternalTopicReplicas,
    SingleReplica,
    MinIsrTooHigh,
    MinIsrTooLow,
    UncleanElection,
    HotPartition,
    IdleMember,
    /// A diagnosis from Ottla's admin listener, with its id.
    Diagnosis(String),
}

impl Kind {
    pub(super) fn id(&self) -> &str {
        match self {
            Kind::NoController => "no-controller",
            Kind::OfflinePartition => "offline-partition",
            Kind::UnderMinIsr => "under-min-isr",
            Kind::OfflineDisk => "offline-disk",
            Kind::OfflineReplica => "offline-replica",
            Kind::BrokerDown => "broker-down",
            Kind::ControllerDown => "controller-down",
            Kind::LostVoter => "lost-voter",
            Kind::NotAVoter => "not-a-voter",
            Kind::UnreachableAddress => "unreachable-address",
            Kind::WrongBrokerAtAddress => "wrong-broker-at-address",
            Kind::UnresponsiveBroker => "unresponsive-broker",
            Kind::MissingListener => "missing-listener",
            Kind::TooFewBrokers => "too-few-brokers",
            Kind::DiskFilling => "disk-filling",
            Kind::HangingTransaction => "hanging-transaction",
            Kind::StuckTransaction => "stuck-transaction",
            Kind::UnderReplicated => "under-replicated",
            Kind::UnreadRecordsDeleted => "unread-records-deleted",
            Kind::OffsetPastEnd => "offset-past-end",
            Kind::StoppedGroup => "stopped-group",
            Kind::StuckGroup => "stuck-group",
            Kind::LaggingGroup => "lagging-group",
            Kind::RebalancingGroup => "rebalancing-group",
            Kind::OpenTransaction => "open-transaction",
            Kind::InternalTopicReplicas => "internal-topic-replicas",
            Kind::SingleReplica => "single-replica",
            Kind::MinIsrTooHigh => "min-isr-too-high",
            Kind::MinIsrTooLow => "min-isr-too-low",
            Kind::UncleanElection => "unclean-election",
            Kind::HotPartition => "hot-partition",
            Kind::IdleMember => "idle-member",
            Kind::Diagnosis(id) => id,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Subject {
    pub brokers: Vec<i32>,
    /// The affected topics, including those of `partitions`.
    pub topics: Vec<String>,
    pub partitions: Vec<TopicPartition>,
    pub groups: Vec<String>,
    pub transactional_ids: Vec<String>,
}

impl Subject {
    pub(super) fn broker(id: i32) -> Subject {
        Subject { brokers: vec![id], ..Subject::default() }
    }

    pub(super) fn topic(name: &str) -> Subject {
        Subject { topics: vec![name.to_owned()], ..Subject::default() }
    }

    pub(super) fn group(name: &str) -> Subject {
        Subject { groups: vec![name.to_owned()], ..Subject::default() }
    }

    pub(super) fn partitions(mut partitions: Vec<TopicPartition>) -> Subject {
        partitions.sort();
        let mut topics = Vec::from_iter(partitions.iter().map(|it| it.topic.clone()));
        topics.dedup();
        Subject { topics, partitions, ..Subject::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub severity: Severity,
    pub kind: Kind,
    pub subject: Subject,
    /// The facts, and their consequence.
    pub evidence: String,
    /// The setting or command that solves the problem.
    pub advice: String,
}
