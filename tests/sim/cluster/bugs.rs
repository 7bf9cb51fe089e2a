//! Bugs that Kafka and others have had, each of which the simulation has to find. All are planted in the harness that
//! drives the state machines.
//!
//! The gate runs the seeds in these tables without their bugs, so it would detect the same bugs in the product.
//! `scripts/sim --cluster --bugs` checks the tables, and prints a replacement for each seed that no longer finds its bug.

use super::Load;

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    /// An acks=all write is acknowledged as soon as the leader has the batch.
    AckBeforeReplication,
    /// A follower raises its high watermark from a response that tells it to truncate (KAFKA-14704).
    RaisedBeforeTruncation,
    /// A follower truncates to its high watermark, and omits its last fetched epoch (before KIP-101).
    TruncatesToHighWatermark,
    /// Leader epochs are not truncated with the log (KAFKA-10706).
    EpochsKept,
    /// The high watermark stays where it was when a log is emptied and begins further on (KAFKA-9491).
    HighWatermarkLeftBehind,
    /// After an empty response a follower omits its last fetched epoch (KAFKA-15510).
    EpochLostByEmptyFetch,
    /// A broker that is shutting down stops applying metadata, and continues to lead (KAFKA-13858).
    LeadsWhileLeaving,
    /// A follower joins the in-sync replicas before it has reached the start of the leader's epoch (KIP-279's last case).
    JoinsBeforeEpochStart,
    /// A fetch with a stale broker epoch is accepted (before KIP-903).
    FormerLifeCounts,
    /// Only the committed in-sync replicas count for the high watermark, not those that are proposed (before KIP-497).
    CommittedIsrOnly,
    /// A broker that was killed reports a clean shutdown, so its lost records go unnoticed (before KIP-966).
    CleanShutdownKept,
    /// A controller responds before its records are committed, even when it is no longer active.
    DecidesAlone,
    /// A broker acts upon the metadata of its previous incarnation before it has registered.
    AppliesTooEarly,
    /// A follower applies a stale response from a leader.
    LateAnswersTaken,
    /// A broker-only node waits for a response without a timeout.
    WaitsForSilentController,
    /// A controller whose thread is stalled continues to claim leadership.
    LeadsWhileHeldUp,
    /// A broker follows controllers that have lost what they had committed, and deletes the topics that they do not know.
    FollowsEmptyQuorum,
    /// A recreated topic inherits the committed offsets of the deleted one.
    OffsetsInherited,
    /// A follower waits for the leader's log offsets without a timeout, and fetches nothing from it meanwhile.
    WaitsForSilentLeader,
    /// A broker treats a full disk as failed, and never checks for free space again.
    FullForGood,
    /// A broker does not tell the controller that its disk is full, and continues to lead.
    FullUntold,
    /// Opening a log is not retried after the process ran out of file descriptors.
    OpenedOnce,
    /// A broker does not notice that its disk hangs, and continues to lead.
    HungUntold,
    /// A broker does not notice that its hung disk has recovered.
    HungForGood,
    /// A leader that is isolated from controllers and followers continues to accept records.
    LeadsCutOff,
    /// A leader that no follower reaches considers them all dead, and leads alone.
    EvictsAll,
    /// A delayed fetch makes a leader wait for a follower that the controller has removed from the ISR.
    RemovedFollowerAwaited,

    /// A partition accepts a delayed marker from an old coordinator after a marker from a newer coordinator.
    OlderCoordinatorHeard,
    /// A duplicate marker of transaction version 2 ends the next transaction, which has the same producer epoch.
    RepeatedMarkerTaken,
    /// A leader does not ask the coordinator, so a late write begins a transaction that nobody ends (before KIP-890).
    WriteUnverified,
    /// The group coordinator skips transaction verification, and accepts offsets from a fenced producer.
    OffsetsUnverified,
    /// A leader verifies the transaction, but ignores a marker that arrives before the response.
    GuardIgnored,
    /// An InitProducerId does not wait for markers, and raises the epoch a second time.
    InitAmidPrepare,
    /// A new coordinator treats a prepared commit as an open transaction, and aborts it at its timeout.
    CommitLostInFailover,
    /// A retried commit of version 2 is mistaken for a zombie's.
    RepeatedCommitFenced,
    /// After its last epoch a producer begins at 0 again, with the same id.
    EpochOverflows,
    /// A coordinator answers and sends markers before its followers have its records.
    DecisionUnreplicated,
    /// A marker counts as written when the leader has it.
    MarkerUnreplicated,
    /// A marker that has failed is not sent again.
    MarkerGivenUp,
    /// A marker goes into the offsets log, and the running group coordinator is not notified.
    MarkerPassesGroups,
    /// The group coordinator treats every marker as a commit.
    AbortedOffsetsCount,
    /// OffsetFetch returns the old offset while a transaction has a newer one (before KIP-447).
    UnstableOffsetTold,
    /// A fetch with read_committed goes up to the high watermark.
    UnstableRecordsRead,
    /// A fetch names only the aborted transactions whose markers are in the segment that it reads.
    AbortLostAtRoll,
    /// Compaction goes beyond the last stable offset: a record is replaced by one that is aborted later.
    OpenTransactionCleaned,
    /// Startup mistakes the lost end of a segment for a gap left by compaction.
    LossTakenForCompaction,

    /// A follower retries without backoff after a response that brought no progress.
    RetriesAtOnce,
    /// Brokers report no logs, so the last replica that was in sync leads, however short its log.
    LogsUnreported,
    /// A log that ends before its checkpoints is not reported as lost.
    ShortLogUntold,
    /// A log forgets the offsets that it has found lost when it was opened.
    LossForgotten,
    /// A follower deletes segments by its own clock.
    FollowerExpires,
    /// A leader does not report its lost offsets, and so never hands over.
    DamagedLeaderStays,
    /// A follower truncates committed records when its leader tells it to.
    FollowerGivesWay,
    /// A leader sends bytes again without a check, although a follower has rejected them.
    ResentUnchecked,
    /// A follower of a compacted log catches up although its leader has removed tombstones and markers that it never got.
    StaleFollowerAppends,
    /// A leader removes tombstones and markers that a follower is about to copy.
    DeletionsNotHeld,
    /// Startup trusts the offset checkpoints, whatever their checksums say.
    CheckpointsBelieved,
    /// Startup trusts a log's leader epochs, whatever their checksum says.
    EpochsBelieved,
    /// Retention deletes a segment by its time index alone.
    TimeIndexBelieved,
    /// Recovery mistakes corruption amid committed records for a torn write, and truncates the log there.
    CorruptCommitTruncated,
    /// A reassignment removes the old replica although the new one has lost offsets.
    MovesWithoutRecords,
    /// A log claims to have every committed record of the current partition epoch, so no election waits for a stopped one.
    InSyncClaimed,
    /// A leader that has missed or lost a DeleteRecords request ignores the followers that report it.
    ReportedDeletionIgnored,

    /// A leader assumes that every compaction gap hid a tombstone.
    EveryGapSuspected,
    /// A log forgets that it was in the ISR, so an election waits for every stopped replica.
    InSyncForgotten,
    /// A recovery point lies beyond the end of an intact log.
    RecoveryPointAhead,

    /// The leader of a restored partition does not end the transactions that the deletion has left open.
    InheritedTransactionsOpen,
    /// A kept log is reported as intact, although a power cut may have shortened it.
    ShortKeptLogTrusted,
    /// The transactions that a deletion has left open are committed, whatever their outcome.
    InheritedTransactionsCommitted,
    /// The replicas of a restored topic start with empty logs.
    KeptLogIgnored,
    /// A new topic adopts the log of a deleted topic with its name.
    NamesakeAdopted,
    /// The log of a purged or expired topic stays on the disk.
    ErasedLogKept,
    /// The group coordinator deletes the offsets of a topic that is kept.
    KeptOffsetsDropped,
    /// An undelete does not wait for the brokers that have the complete logs.
    PartialUndeleteUnasked,
    /// A replica adopts a log that is longer than the one from which its partition was restored.
    GivenUpLogAdopted,
}

impl Bug {
    /// The bugs of the plain workload, each with a seed that finds it.
    const PLAIN: [(Bug, u64); 27] = [
        (Bug::AckBeforeReplication, 0),
        (Bug::RaisedBeforeTruncation, 3),
        (Bug::TruncatesToHighWatermark, 0),
        (Bug::EpochsKept, 0),
        (Bug::HighWatermarkLeftBehind, 3),
        (Bug::EpochLostByEmptyFetch, 3),
        (Bug::LeadsWhileLeaving, 1),
        (Bug::JoinsBeforeEpochStart, 46),
        (Bug::FormerLifeCounts, 977),
        (Bug::CommittedIsrOnly, 29),
        (Bug::CleanShutdownKept, 3),
        (Bug::DecidesAlone, 0),
        (Bug::AppliesTooEarly, 1673),
        (Bug::LateAnswersTaken, 4),
        (Bug::WaitsForSilentController, 0),
        (Bug::LeadsWhileHeldUp, 4),
        (Bug::FollowsEmptyQuorum, 1488),
        (Bug::OffsetsInherited, 46),
        (Bug::WaitsForSilentLeader, 450),
        (Bug::FullForGood, 5),
        (Bug::FullUntold, 3),
        (Bug::OpenedOnce, 1175),
        (Bug::HungUntold, 3),
        (Bug::HungForGood, 3),
        (Bug::LeadsCutOff, 3),
        (Bug::EvictsAll, 3),
        (Bug::RemovedFollowerAwaited, 2),
    ];

    /// The bugs of the transactional workload, each with a seed that finds it.
    const OF_TRANSACTIONS: [(Bug, u64); 19] = [
        (Bug::OlderCoordinatorHeard, 59),
        (Bug::RepeatedMarkerTaken, 116),
        (Bug::WriteUnverified, 3),
        (Bug::OffsetsUnverified, 56),
        (Bug::GuardIgnored, 4),
        (Bug::InitAmidPrepare, 1),
        (Bug::CommitLostInFailover, 5),
        (Bug::RepeatedCommitFenced, 7),
        (Bug::EpochOverflows, 162),
        (Bug::DecisionUnreplicated, 0),
        (Bug::MarkerUnreplicated, 0),
        (Bug::MarkerGivenUp, 0),
        (Bug::MarkerPassesGroups, 3),
        (Bug::AbortedOffsetsCount, 2),
        (Bug::UnstableOffsetTold, 1),
        (Bug::UnstableRecordsRead, 0),
        (Bug::AbortLostAtRoll, 1),
        (Bug::OpenTransactionCleaned, 7),
        (Bug::LossTakenForCompaction, 58),
    ];

    /// The bugs of the corruption workload, each with a seed that finds it.
    const OF_DAMAGE: [(Bug, u64); 17] = [
        (Bug::RetriesAtOnce, 68),
        (Bug::LogsUnreported, 0),
        (Bug::ShortLogUntold, 113),
        (Bug::LossForgotten, 1),
        (Bug::FollowerExpires, 2),
        (Bug::DamagedLeaderStays, 208),
        (Bug::FollowerGivesWay, 7077),
        (Bug::ResentUnchecked, 0),
        (Bug::StaleFollowerAppends, 3),
        (Bug::DeletionsNotHeld, 1613),
        (Bug::CheckpointsBelieved, 76),
        (Bug::EpochsBelieved, 1332),
        (Bug::TimeIndexBelieved, 0),
        (Bug::CorruptCommitTruncated, 6),
        (Bug::MovesWithoutRecords, 208),
        (Bug::InSyncClaimed, 346),
        (Bug::ReportedDeletionIgnored, 116),
    ];

    /// The bugs of the healthy workload, each with words from the check that has to find it, and a seed.
    const OF_HEALTHY: [(Bug, &str, u64); 5] = [
        (Bug::EveryGapSuspected, "has removed no tombstone", 0),
        (Bug::DeletionsNotHeld, "removes the deletion", 1),
        (Bug::StaleFollowerAppends, "for the key that was last written", 1),
        (Bug::InSyncForgotten, "cannot have more", 0),
        (Bug::RecoveryPointAhead, "has lost its end", 1),
    ];

    /// The bugs of the undelete workload, each with a seed that finds it.
    const OF_UNDELETE: [(Bug, u64); 9] = [
        (Bug::InheritedTransactionsOpen, 9),
        (Bug::ShortKeptLogTrusted, 15),
        (Bug::InheritedTransactionsCommitted, 7),
        (Bug::KeptLogIgnored, 0),
        (Bug::NamesakeAdopted, 2),
        (Bug::ErasedLogKept, 2),
        (Bug::KeptOffsetsDropped, 8),
        (Bug::PartialUndeleteUnasked, 11),
        (Bug::GivenUpLogAdopted, 4),
    ];

    /// The bugs of a workload, each with the words that its failure must contain, if any, and its seed.
    pub(super) fn of(load: Load) -> Vec<(Bug, &'static str, u64)> {
        let by_any_check = |(bug, seed)| (bug, "", seed);
        match load {
            Load::Plain => Bug::PLAIN.map(by_any_check).into(),
            Load::Transactions => Bug::OF_TRANSACTIONS.map(by_any_check).into(),
            Load::Damage => Bug::OF_DAMAGE.map(by_any_check).into(),
            Load::Healthy => Bug::OF_HEALTHY.into(),
            Load::Undelete => Bug::OF_UNDELETE.map(by_any_check).into(),
        }
    }

    /// The bugs of all lists.
    pub(super) fn all() -> impl Iterator<Item = Bug> {
        let with_seeds = Bug::PLAIN.into_iter().chain(Bug::OF_TRANSACTIONS).chain(Bug::OF_DAMAGE);
        with_seeds.chain(Bug::OF_UNDELETE).map(|(bug, _)| bug).chain(Bug::OF_HEALTHY.map(|(bug, ..)| bug))
    }
}
