//! Bugs that Kafka and others have had, each of which the simulation has to find. All are planted in the shell around the cores.

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A producer that wants all in-sync replicas is answered when the leader has its batch.
    AckBeforeReplication,
    /// A follower raises its high watermark by an answer that tells it to truncate (KAFKA-14704).
    RaisedBeforeTruncation,
    /// A follower truncates to its high watermark, and does not say of which epoch its last record is (before KIP-101).
    TruncatesToHighWatermark,
    /// Leader epochs are not truncated with the log (KAFKA-10706).
    EpochsKept,
    /// The high watermark stays where it was when a log is emptied and begins further on (KAFKA-9491).
    HighWatermarkLeftBehind,
    /// After an empty answer a follower does not say of which epoch its last record is (KAFKA-15510).
    EpochLostByEmptyFetch,
    /// A broker that is to stop applies no more metadata, and leads on (KAFKA-13858).
    LeadsWhileLeaving,
    /// A follower joins the in-sync replicas before it has reached the start of the leader's epoch (KIP-279's last case).
    JoinsBeforeEpochStart,
    /// A fetch counts in whatever life of the follower it was sent (before KIP-903).
    FormerLifeCounts,
    /// Only the committed in-sync replicas count for the high watermark, not those that are proposed (before KIP-497).
    CommittedIsrOnly,
    /// A broker that was killed says that it was stopped cleanly: what it has lost is not noticed (before KIP-966).
    CleanShutdownKept,
    /// A controller answers before the others have agreed, also when it is no longer the active one.
    DecidesAlone,
    /// A broker acts upon the metadata of its former life before it has registered.
    AppliesTooEarly,
    /// What a leader answered is taken over although the replica has moved on since.
    LateAnswersTaken,
    /// A broker without a controller waits for an answer as long as it takes.
    WaitsForSilentController,
    /// A controller whose thread stands still goes on telling that it leads.
    LeadsWhileHeldUp,
    /// A broker follows controllers that have lost what they had committed, and deletes the topics that they do not know.
    FollowsEmptyQuorum,
    /// A topic that is made anew has the offsets that groups had committed for the one before.
    OffsetsInherited,
    /// A follower waits for what a leader says of its log as long as it takes, and fetches nothing from it meanwhile.
    WaitsForSilentLeader,
    /// A broker takes a full disk for a failed one, and does not look whether there is room again.
    FullForGood,
    /// A broker does not tell the controller that its disk is full, and goes on leading.
    FullUntold,
    /// A log that could not be opened for want of descriptors is not tried again.
    OpenedOnce,
    /// A broker does not notice that its disk hangs, and goes on leading.
    HungUntold,
    /// A broker does not notice that its disk answers again.
    HungForGood,
    /// A leader that hears neither controllers nor followers goes on taking records.
    LeadsCutOff,
    /// A leader that no follower reaches takes them all for dead, and leads alone.
    EvictsAll,

    /// A partition takes the late marker of a coordinator although it has one of a newer coordinator.
    OlderCoordinatorHeard,
    /// A marker of version 2 that comes again ends the next transaction, whose epoch it has.
    RepeatedMarkerTaken,
    /// A leader does not ask the coordinator, so a late write begins a transaction that nobody ends (before KIP-890).
    WriteUnverified,
    /// Nor does the group coordinator, and takes the offsets of a producer that is fenced.
    OffsetsUnverified,
    /// A leader asks, but overlooks the marker that comes before the answer.
    GuardIgnored,
    /// An InitProducerId does not wait for markers, and raises the epoch a second time.
    InitAmidPrepare,
    /// A new coordinator takes a prepared commit for an open transaction, and aborts it when its time is over.
    CommitLostInFailover,
    /// A commit of version 2 that is sent again is taken for that of a zombie.
    RepeatedCommitFenced,
    /// After its last epoch a producer begins at 0 again, with the same id.
    EpochOverflows,
    /// A coordinator answers and sends markers before its followers have its records.
    DecisionUnreplicated,
    /// A marker counts as written when the leader has it.
    MarkerUnreplicated,
    /// A marker that has failed is not sent again.
    MarkerGivenUp,
    /// A marker goes into the log of offsets, and the running group coordinator does not hear of it.
    MarkerPassesGroups,
    /// The group coordinator takes any marker for a commit.
    AbortedOffsetsCount,
    /// OffsetFetch tells the old offset while a transaction has a newer one (before KIP-447).
    UnstableOffsetTold,
    /// A fetch with read_committed goes up to the high watermark.
    UnstableRecordsRead,
    /// A fetch names only the aborted transactions whose markers are in the segment that it reads.
    AbortLostAtRoll,
    /// Compaction goes beyond the last stable offset: a record gives way to one that is aborted later.
    OpenTransactionCleaned,
    /// A start takes the lost end of a segment for a hole that compaction has made.
    LossTakenForCompaction,

    /// A follower asks again at once after an answer that has not moved it.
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
    /// A follower cuts off committed records on its leader's word.
    FollowerGivesWay,
    /// A leader sends bytes again without a check, although a follower has refused them.
    ResentUnchecked,
    /// A follower of a compacted log catches up although its leader has removed tombstones and markers that it never got.
    StaleFollowerAppends,
    /// A leader removes tombstones and markers that a follower is about to copy.
    DeletionsNotHeld,
    /// A startup believes the offset checkpoints, whatever their checksums say.
    CheckpointsBelieved,
    /// A startup believes a log's leader epochs, whatever their checksum says.
    EpochsBelieved,
    /// Retention deletes a segment by its time index alone.
    TimeIndexBelieved,
    /// Recovery takes corruption amid committed records for a torn write, and truncates the log there.
    CorruptCommitTruncated,
    /// A reassignment removes the old replica although the new one has lost offsets.
    MovesWithoutRecords,
    /// A log claims to have every committed record of the current partition epoch, so no election waits for a stopped one.
    InSyncClaimed,
}

impl Bug {
    /// Each with a seed that finds it: looked at first.
    pub const PLAIN: [(Bug, u64); 26] = [
        (Bug::AckBeforeReplication, 0),
        (Bug::RaisedBeforeTruncation, 0),
        (Bug::TruncatesToHighWatermark, 2),
        (Bug::EpochsKept, 3),
        (Bug::HighWatermarkLeftBehind, 1),
        (Bug::EpochLostByEmptyFetch, 1),
        (Bug::LeadsWhileLeaving, 1),
        (Bug::JoinsBeforeEpochStart, 2),
        (Bug::FormerLifeCounts, 1740),
        (Bug::CommittedIsrOnly, 277),
        (Bug::CleanShutdownKept, 2),
        (Bug::DecidesAlone, 1),
        (Bug::AppliesTooEarly, 23),
        (Bug::LateAnswersTaken, 20),
        (Bug::WaitsForSilentController, 0),
        (Bug::LeadsWhileHeldUp, 4),
        (Bug::FollowsEmptyQuorum, 1488),
        (Bug::OffsetsInherited, 6),
        (Bug::WaitsForSilentLeader, 179),
        (Bug::FullForGood, 5),
        (Bug::FullUntold, 3),
        (Bug::OpenedOnce, 5),
        (Bug::HungUntold, 3),
        (Bug::HungForGood, 3),
        (Bug::LeadsCutOff, 3),
        (Bug::EvictsAll, 3),
    ];

    /// The same, with seeds of transactions.
    pub const OF_TRANSACTIONS: [(Bug, u64); 19] = [
        (Bug::OlderCoordinatorHeard, 26),
        (Bug::RepeatedMarkerTaken, 6),
        (Bug::WriteUnverified, 4),
        (Bug::OffsetsUnverified, 131),
        (Bug::GuardIgnored, 13),
        (Bug::InitAmidPrepare, 1),
        (Bug::CommitLostInFailover, 0),
        (Bug::RepeatedCommitFenced, 26),
        (Bug::EpochOverflows, 1),
        (Bug::DecisionUnreplicated, 0),
        (Bug::MarkerUnreplicated, 0),
        (Bug::MarkerGivenUp, 0),
        (Bug::MarkerPassesGroups, 3),
        (Bug::AbortedOffsetsCount, 2),
        (Bug::UnstableOffsetTold, 0),
        (Bug::UnstableRecordsRead, 0),
        (Bug::AbortLostAtRoll, 1),
        (Bug::OpenTransactionCleaned, 2),
        (Bug::LossTakenForCompaction, 31),
    ];

    /// The same, with seeds of damage.
    pub const OF_DAMAGE: [(Bug, u64); 16] = [
        (Bug::RetriesAtOnce, 39),
        (Bug::LogsUnreported, 2),
        (Bug::ShortLogUntold, 109),
        (Bug::LossForgotten, 0),
        (Bug::FollowerExpires, 0),
        (Bug::DamagedLeaderStays, 18),
        (Bug::FollowerGivesWay, 64),
        (Bug::ResentUnchecked, 1748),
        (Bug::StaleFollowerAppends, 57),
        (Bug::DeletionsNotHeld, 523),
        (Bug::CheckpointsBelieved, 68),
        (Bug::EpochsBelieved, 490),
        (Bug::TimeIndexBelieved, 1754),
        (Bug::CorruptCommitTruncated, 30),
        (Bug::MovesWithoutRecords, 110),
        (Bug::InSyncClaimed, 2),
    ];

    /// The bugs of all three lists.
    pub fn all() -> impl Iterator<Item = Bug> {
        Bug::PLAIN.into_iter().chain(Bug::OF_TRANSACTIONS).chain(Bug::OF_DAMAGE).map(|(bug, _)| bug)
    }
}
