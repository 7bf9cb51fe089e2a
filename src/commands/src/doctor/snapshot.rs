//! The state that was read from the cluster. Plain data. Missing values are unknown, and rules infer nothing from them.

pub(super) use crate::address::AddressFault;
use ottla_base::ids::Uuid;
use ottla_client::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// The period of [`Snapshot::recent_writes`].
pub(super) const RECENT: Duration = Duration::from_secs(300);

#[derive(Clone, Debug, Default)]
pub(super) struct Snapshot {
    /// The options with which a console tool reaches this cluster.
    pub tool_options: String,
    pub cluster_id: Option<String>,
    /// The brokers in the Metadata response, which omits fenced ones.
    pub brokers: BTreeMap<i32, Broker>,
    /// The fenced brokers. This is empty before Kafka 4.0.
    pub fenced: BTreeSet<i32>,
    /// The bootstrap address, if the broker there reaches no active controller.
    pub without_controller: Option<String>,
    pub quorum: Quorum,
    pub topics: BTreeMap<String, Topic>,
    /// For each running reassignment, the replicas that it adds.
    pub reassignments: Option<BTreeMap<TopicPartition, Vec<i32>>>,
    pub visibility: Visibility,
    pub group_count: usize,
    /// For each group with members, its successive descriptions from the first sample to the second.
    pub groups: BTreeMap<String, Vec<GroupView>>,
    /// The groups that only store offsets, and that no member has ever joined.
    pub simple_groups: BTreeSet<String>,
    pub first: Sample,
    /// The number of records with a recent timestamp, for the partitions of large topics.
    pub recent_writes: BTreeMap<TopicPartition, i64>,
    /// The second sample. It is taken `interval` after the first, and only if the first shows a suspicious group or
    /// transaction.
    pub second: Option<Sample>,
    pub interval: Duration,
    pub polls: Polls,
    /// The age of the oldest unread record, by partition and by committed offset in the second sample.
    pub ages: BTreeMap<TopicPartition, BTreeMap<i64, Age>>,
}

impl Snapshot {
    pub(super) fn partitions(&self) -> impl Iterator<Item = (&str, &Topic, &Partition)> {
        self.topics.iter().flat_map(|(name, topic)| topic.partitions.iter().map(move |it| (name.as_str(), topic, it)))
    }

    pub(super) fn leader_of(&self, partition: &TopicPartition) -> Option<i32> {
        let all = &self.topics.get(&partition.topic)?.partitions;
        match all[all.binary_search_by_key(&partition.partition, |it| it.index).ok()?].leader {
            Leader::Broker(id) => Some(id),
            Leader::Unlisted | Leader::Offline => None,
        }
    }

    pub(super) fn age(&self, partition: &TopicPartition, committed: i64) -> Option<Age> {
        self.ages.get(partition)?.get(&committed).copied()
    }

    /// Whether only transaction markers and aborted records are known to follow a committed offset.
    pub(super) fn has_nothing_unread(&self, partition: &TopicPartition, committed: i64) -> bool {
        self.age(partition, committed).is_some_and(|age| age.ms == 0)
    }

    pub(crate) fn broker_settings(&self) -> impl Iterator<Item = &BrokerSettings> {
        self.brokers.values().filter_map(|it| it.settings.as_ref())
    }

    /// Returns true only if the cluster is known to have no authorizer.
    pub(crate) fn has_no_authorizer(&self) -> bool {
        self.broker_settings().next().is_some() && self.broker_settings().all(|it| it.has_no_authorizer)
    }
}

/// The controllers that vote. It is empty if the active controller could not be asked.
#[derive(Clone, Debug, Default)]
pub(super) struct Quorum {
    pub voter_count: usize,
    /// The voters that do not follow the active controller.
    pub silent: BTreeSet<i32>,
    /// The directory id of each voter whose node now runs with another directory, and so without a vote.
    pub replaced: BTreeMap<i32, Uuid>,
    /// The other running nodes that follow the metadata log without a vote. Most of them are brokers.
    pub observers: BTreeSet<i32>,
}

/// Whether the user appears to see everything. Listings silently omit what the user may not describe, so a field is
/// true if there is no sign of such omissions.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Visibility {
    pub has_all_topics: bool,
    pub has_all_transactional_ids: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Broker {
    /// The advertised address.
    pub address: String,
    pub fault: Option<AddressFault>,
    /// The bootstrap address at which the broker responds although its advertised address fails.
    pub responds_at: Option<String>,
    pub settings: Option<BrokerSettings>,
    pub disks: Vec<Disk>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct BrokerSettings {
    pub has_no_authorizer: bool,
    pub is_controller: bool,
    pub offsets_replication_factor: Option<usize>,
    pub transactions_replication_factor: Option<usize>,
    pub transaction_timeout_ms_max: Option<i64>,
    /// Ottla's `log.dir.margin.bytes`, if it is set.
    pub margin_bytes: Option<u64>,
    /// The directory of the metadata log as it is configured, so it may be relative.
    pub metadata_dir: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub path: String,
    pub is_offline: bool,
    /// The volume's disk space, which brokers before Kafka 3.3 do not report.
    pub volume: Option<Volume>,
    pub topic_bytes: BTreeMap<String, u64>,
    /// The partitions whose logs are open here. The target of a move between directories does not count.
    pub partitions: BTreeSet<TopicPartition>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Volume {
    pub total_bytes: u64,
    pub free_bytes: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Topic {
    pub is_internal: bool,
    /// The partitions, sorted by index.
    pub partitions: Vec<Partition>,
    pub min_isr: Option<usize>,
    pub allows_unclean_election: bool,
    /// Whether `cleanup.policy` is known to be `compact`, without `delete`.
    pub is_only_compacted: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Partition {
    pub index: i32,
    pub leader: Leader,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    /// The replicas that Metadata lists as offline: their broker is down, or does not serve them.
    pub offline: Vec<i32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leader {
    Broker(i32),
    /// There is a leader, but it does not have the listener that this command uses.
    Unlisted,
    Offline,
}

#[derive(Clone, Debug, Default)]
pub(super) struct GroupView {
    pub state: String,
    /// The group epoch, which classic groups do not report.
    pub epoch: Option<i32>,
    pub assignor: String,
    pub members: Vec<Member>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    pub id: String,
    pub client_id: String,
    pub host: String,
    /// The assigned partitions, or `None` if the member is not a consumer, such as a Kafka Connect worker.
    pub assignment: Option<Vec<TopicPartition>>,
}

/// Offsets and transactions at one point in time. All partitions are queried before any coordinator, because the rule
/// for hanging transactions depends on that order.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    /// The offsets of each partition. The second sample includes only the partitions that were blocked or had a
    /// committed offset in the first.
    pub offsets: BTreeMap<TopicPartition, Offsets>,
    /// The partitions whose leader returned KAFKA_STORAGE_ERROR, with that broker.
    pub storage_errors: BTreeMap<TopicPartition, i32>,
    /// The open transactions of each blocked partition.
    pub open_writes: BTreeMap<TopicPartition, Vec<OpenWrite>>,
    /// The unfinished transactions, by producer id.
    pub transactions: BTreeMap<i64, Transaction>,
    /// Whether every transaction coordinator has responded.
    pub has_all_coordinators: bool,
    pub committed: BTreeMap<String, BTreeMap<TopicPartition, i64>>,
    /// The groups that were listed as having no members.
    pub empty_groups: BTreeSet<String>,
    /// When the sample was taken, by the local clock.
    pub time_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offsets {
    pub log_start: i64,
    pub last_stable: i64,
    pub high_watermark: i64,
}

impl Offsets {
    /// Whether an open transaction keeps records from `read_committed` consumers.
    pub(crate) fn is_blocked(&self) -> bool {
        self.last_stable < self.high_watermark
    }
}

/// The offsets of the groups that lagged in the first sample, and of their partitions, over time. Each series has a
/// value for each of `times`, which is `None` if it could not be read. The first value is that of the first sample.
#[derive(Clone, Debug, Default)]
pub(super) struct Polls {
    pub times: Vec<Duration>,
    pub committed: BTreeMap<String, BTreeMap<TopicPartition, Vec<Option<i64>>>>,
    /// The high watermarks.
    pub ends: BTreeMap<TopicPartition, Vec<Option<i64>>>,
}

impl Polls {
    pub(super) fn new(first: &Sample) -> Polls {
        let end = |partition: &TopicPartition| first.offsets.get(partition).map(|log| log.high_watermark);
        let mut polls = Polls::default();
        for (group, offsets) in &first.committed {
            if offsets.iter().any(|(partition, offset)| end(partition) > Some(*offset)) {
                let series = || offsets.keys().map(|partition| (partition.clone(), Vec::new()));
                polls.committed.insert(group.clone(), series().collect());
                polls.ends.extend(series());
            }
        }
        polls.add(Duration::ZERO, &first.committed, end);
        polls
    }

    pub(super) fn add(
        &mut self,
        time: Duration,
        committed: &BTreeMap<String, BTreeMap<TopicPartition, i64>>,
        end: impl Fn(&TopicPartition) -> Option<i64>,
    ) {
        self.times.push(time);
        for (group, partitions) in &mut self.committed {
            for (partition, series) in partitions {
                series.push(committed.get(group).and_then(|offsets| offsets.get(partition)).copied());
            }
        }
        self.ends.iter_mut().for_each(|(partition, series)| series.push(end(partition)));
    }
}

/// The age of the oldest unread record. It is 0 only if there is none.
#[derive(Clone, Copy, Debug)]
pub(super) struct Age {
    pub ms: i64,
    /// Whether it comes from timestamps, which producers choose, and not from the leader's clock.
    pub is_estimate: bool,
}

/// An open transaction as a partition knows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenWrite {
    pub producer_id: i64,
    pub start_offset: i64,
    /// The timestamp of the producer's last write. It is unreliable, because the producer chooses it.
    pub last_timestamp_ms: i64,
}

/// A transaction as its coordinator knows it.
#[derive(Clone, Debug)]
pub(super) struct Transaction {
    pub id: String,
    pub state: String,
    pub start_ms: i64,
    pub timeout_ms: i32,
    pub partitions: BTreeSet<TopicPartition>,
}
