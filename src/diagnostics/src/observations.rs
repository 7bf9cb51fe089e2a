//! What one node has seen of its clients. Nodes send it to each other as JSON, and ignore the tables that they do not know.

use crate::cause::Cause;
use crate::diagnosis::{Id, Subject};
use crate::event::{Client, Event, Partitioner, Placement, TopicPartition};
use crate::groups::{Groups, Sender};
use crate::table::Table;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

const KEYS_MAX: usize = 64;
/// The time window in which producers that write only one record are counted together, measured from the first of them.
const SHORT_LIVED_WINDOW_MS: i64 = 30_000;
pub(crate) const SHORT_LIVED_MIN: u64 = 20;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Observations {
    pub(crate) node_id: i32,
    /// When this node began to record observations.
    pub(crate) since_ms: i64,
    /// The (client address, listener) pairs that are known to have reached an advertised address.
    pub(crate) address_users: Table<(IpAddr, String), (), 2_000>,
    pub(crate) address_lookups: Table<(Client, String), AddressLookups, 500>,
    /// The addresses of the node's advertised host names. The list is empty if a name does not resolve.
    pub(crate) hosts: Table<String, Vec<IpAddr>, 16>,
    pub(crate) topics: Table<String, TopicUse, 5_000>,
    /// Whether each local topic has records. This table is filled only in snapshots.
    pub(crate) logs: Table<String, bool, 5_000>,
    #[serde(skip)]
    end_offsets: Table<(TopicPartition, IpAddr, String), EndOffset, 5_000>,
    pub(crate) starts_at_end: Table<(TopicPartition, Client), EndOffset, 2_000>,
    /// The offset lookups that found no committed offset, keyed by partition, client and group.
    pub(crate) uncommitted: Table<(TopicPartition, Client, String), Uncommitted, 2_000>,
    /// The committed offsets that members have looked up, keyed by partition and group.
    pub(crate) positions: Table<(TopicPartition, String), Position, 2_000>,
    /// How often records were delivered from each starting point, keyed by partition and fetch offset.
    pub(crate) deliveries: Table<(TopicPartition, i64), Deliveries, 2_000>,
    pub(crate) blocked: Table<TopicPartition, Blocked, 500>,
    /// The transactional id of each producer id.
    #[serde(skip)]
    transactional_ids: Table<i64, String, 5_000>,
    /// When each client began to write, keyed by topic and client.
    pub(crate) unsafe_producers: Table<(String, Risk, Client), i64, 500>,
    pub(crate) short_lived: Table<(String, IpAddr), ShortLived, 500>,
    /// The clients whose next closed connection counts in `short_lived`, by topic, and whether each is idempotent.
    #[serde(skip)]
    new_writers: Table<(String, Client), bool, 500>,
    /// The sampled record keys, keyed by topic id and connection.
    pub(crate) keys: Table<(String, u64), Keys, 500>,
    /// The rejected requests, keyed by diagnosis id, subject and client address.
    pub(crate) rejections: Table<(Id, Subject, IpAddr), Rejections, 200>,
    pub(crate) groups: Groups,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AddressLookups {
    pub reached: SocketAddr,
    pub advertised: (String, u16),
    pub count: u64,
    pub first_ms: i64,
    pub last_ms: i64,
}

/// The last client that has done each thing with a topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TopicUse {
    pub missed_by: Option<Client>,
    pub created_by: Option<Client>,
    pub read_by: Option<Client>,
    pub written_by: Option<Client>,
    pub time_ms: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EndOffset {
    pub offset: i64,
    pub records: i64,
    pub time_ms: i64,
}

/// When a client first and last found no committed offset for its group, and when it later found a committed offset.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Uncommitted {
    pub first_ms: i64,
    pub last_ms: i64,
    pub ended_ms: Option<i64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The last member that has asked for the offset.
    pub client: Client,
    pub committed: Option<i64>,
    /// How often members have asked for the offset since it last changed.
    pub lookups: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Deliveries {
    pub client: Client,
    /// Distinguishes a recreated topic, which has different records at the same offsets.
    #[serde(skip)]
    topic_id: u128,
    pub count: u64,
    /// How many of the deliveries went to `client` on a connection that had got the records before.
    pub rewinds: u64,
    /// How many of the deliveries went to `client` again, on any connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeats: Option<u64>,
    pub time_ms: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Blocked {
    pub client: Client,
    pub offset: i64,
    pub records: i64,
    pub transactional_id: Option<String>,
    pub has_ended: bool,
    pub since_ms: i64,
    pub time_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Risk {
    NoAcks,
    LeaderAcks,
    NotIdempotent,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShortLived {
    pub client: Client,
    pub count: u64,
    pub first_ms: i64,
    pub time_ms: i64,
}

/// The sampled keys that one connection has written to a topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Keys {
    pub client: Client,
    pub topic: String,
    pub partition_count: usize,
    /// The partitioners that explain every key.
    pub partitioners: Vec<Partitioner>,
    /// The partition of each key, by its hash.
    pub partitions: BTreeMap<u32, i32>,
    pub time_ms: i64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Rejections {
    pub client: Client,
    pub fact: String,
    pub advice: String,
    pub count: u64,
    pub time_ms: i64,
}

impl Observations {
    pub fn new(node_id: i32, now_ms: i64) -> Observations {
        Observations { node_id, since_ms: now_ms, ..Observations::default() }
    }

    /// Records an event. `connection` must be a number that no other connection of this node has had.
    pub fn record(&mut self, client: &Client, connection: u64, event: Event<'_>, now_ms: i64) {
        match event {
            Event::GotAddresses { listener, reached, advertised: (host, port) } => {
                let advertised = (host.to_owned(), port);
                let new = || AddressLookups { reached, advertised, count: 0, first_ms: now_ms, last_ms: now_ms };
                let lookups = self.address_lookups.entry((client.clone(), listener.to_owned()), new);
                (lookups.count, lookups.last_ms) = (lookups.count + 1, now_ms);
            }
            Event::UsedAddress { listener } => self.address_users.insert((client.address, listener.to_owned()), ()),
            Event::TopicMissing(topic) => self.topic(topic, now_ms).missed_by = Some(client.clone()),
            Event::TopicAutoCreated(topic) => self.topic(topic, now_ms).created_by = Some(client.clone()),
            Event::TopicRead(topic) => self.topic(topic, now_ms).read_by = Some(client.clone()),
            Event::Untracked => self.topics.is_partial = true,
            Event::GotEndOffset { partition, offset, records } => {
                let end = EndOffset { offset, records, time_ms: now_ms };
                self.end_offsets.insert((partition, client.address, client.id.clone()), end);
            }
            Event::BeganReading { partition, offset } => {
                self.topic(&partition.topic, now_ms).read_by = Some(client.clone());
                let key = (partition, client.address, client.id.clone());
                if let Some(end) = self.end_offsets.remove(&key).filter(|end| end.offset == offset && end.records > 0) {
                    self.starts_at_end.insert((key.0, client.clone()), EndOffset { time_ms: now_ms, ..end });
                }
            }
            Event::Delivered { partition, offset, is_rewind, topic_id, last_stable_offset } => {
                if self.blocked.get(&partition).is_some_and(|it| it.offset < last_stable_offset) {
                    self.blocked.remove(&partition);
                }
                let key = (partition, offset);
                let earlier = self.deliveries.get(&key).filter(|it| it.topic_id == topic_id);
                let count = earlier.map_or(0, |it| it.count) + 1;
                let own = earlier.filter(|it| it.client.is(client));
                let rewinds = own.map_or(0, |it| it.rewinds) + u64::from(is_rewind);
                let repeats = own.map(|it| it.repeats.unwrap_or(0) + 1);
                let client = client.clone();
                self.deliveries.insert(key, Deliveries { client, topic_id, count, rewinds, repeats, time_ms: now_ms });
            }
            Event::Blocked { partition, offset, since_ms, records, producer_id } => {
                let earlier = self.blocked.remove(&partition).filter(|it| it.offset == offset);
                let since_ms = earlier.as_ref().map_or(since_ms, |it| it.since_ms.min(since_ms));
                let named = producer_id.and_then(|id| self.transactional_ids.get(&id)).cloned();
                let transactional_id = named.or(earlier.and_then(|it| it.transactional_id));
                let client = client.clone();
                self.blocked.insert(
                    partition,
                    Blocked { client, offset, records, transactional_id, has_ended: false, since_ms, time_ms: now_ms },
                );
            }
            Event::Unblocked(partition) => _ = self.blocked.remove(&partition),
            Event::GotCommittedOffsets { group, offsets } => {
                // Count only the lookups of group members, because lag monitoring tools fetch offsets constantly.
                let is_member = self.groups.has_member(group, client);
                for (partition, committed) in offsets {
                    let key = (partition, group.to_owned());
                    self.note_uncommitted(client, &key, committed, now_ms);
                    if is_member {
                        let earlier = self.positions.get(&key).filter(|it| it.committed == committed);
                        let lookups = earlier.map_or(0, |it| it.lookups) + 1;
                        self.positions.insert(key, Position { client: client.clone(), committed, lookups });
                    }
                }
            }
            Event::BeganWriting { topic, acks, is_idempotent } => {
                self.topic(topic, now_ms).written_by = Some(client.clone());
                self.new_writers.insert((topic.to_owned(), client.clone()), is_idempotent);
                if let Some(risk) = risk_of(client, acks, is_idempotent) {
                    self.unsafe_producers.insert((topic.to_owned(), risk, client.clone()), now_ms);
                }
            }
            Event::Transactional { producer_id, transactional_id } => {
                self.transactional_ids.insert(producer_id, transactional_id.to_owned());
            }
            Event::Placed(placement) => self.on_placed(client, connection, placement, now_ms),
            Event::WroteOneRecord(topic) => self.on_wrote_one_record(client, topic, now_ms),
            Event::Member { group, member_id, event } => {
                self.groups.record(group, member_id, event, Sender { client, connection, now_ms });
            }
            Event::MemberDisconnected => self.groups.on_disconnected(connection, now_ms),
            Event::Rejected { cause, subject } => self.on_rejected(client, cause, subject, now_ms),
        }
    }

    /// Records an offset commit. This is not an [`Event`], because commits are frequent, and their client does not
    /// matter.
    pub fn note_commit(&mut self, group: &str, partition: TopicPartition, offset: i64) {
        let position = self.positions.get_mut(&(partition, group.to_owned()));
        if let Some(position) = position.filter(|it| it.committed != Some(offset)) {
            (position.committed, position.lookups) = (Some(offset), 0);
        }
    }

    /// Notes that a test has evicted a member. The rebalance that follows is not the application's mistake.
    pub fn note_eviction(&mut self, group: &str, member_id: &str, now_ms: i64) {
        self.groups.on_evicted(group, member_id, now_ms);
    }

    /// Notes what an advertised host name of this node resolves to.
    pub fn note_resolved(&mut self, host: &str, addresses: Vec<IpAddr>) {
        self.hosts.insert(host.to_owned(), addresses);
    }

    /// Returns what the rules need. `logs` are the node's replicas: the topic of each, and whether it has ever had records.
    pub fn snapshot<'a>(&mut self, logs: impl IntoIterator<Item = (&'a str, bool)>, now_ms: i64) -> Observations {
        let mut snapshot = Observations {
            node_id: self.node_id,
            since_ms: self.since_ms,
            address_users: self.address_users.clone(),
            address_lookups: self.address_lookups.clone(),
            hosts: self.hosts.clone(),
            topics: self.topics.clone(),
            starts_at_end: self.starts_at_end.clone(),
            uncommitted: self.uncommitted.clone(),
            positions: self.positions.clone(),
            deliveries: self.deliveries.clone(),
            blocked: self.blocked.clone(),
            unsafe_producers: self.unsafe_producers.clone(),
            short_lived: self.short_lived.clone(),
            keys: self.keys.clone(),
            rejections: self.rejections.clone(),
            groups: self.groups.snapshot(now_ms),
            ..Observations::default()
        };
        for (topic, has_records) in logs {
            *snapshot.logs.entry(topic.to_owned(), bool::default) |= has_records;
        }
        snapshot
    }

    /// Notes in a snapshot which of the transactions that consumers have waited for are over.
    pub fn note_ended_transactions(&mut self, last_stable_offset: impl Fn(&TopicPartition) -> Option<i64>) {
        for (partition, blocked) in self.blocked.iter_mut() {
            blocked.has_ended = last_stable_offset(partition).is_none_or(|offset| offset > blocked.offset);
        }
    }

    fn topic(&mut self, name: &str, now_ms: i64) -> &mut TopicUse {
        let topic = self.topics.entry(name.to_owned(), TopicUse::default);
        topic.time_ms = now_ms;
        topic
    }

    fn note_uncommitted(
        &mut self,
        client: &Client,
        key: &(TopicPartition, String),
        committed: Option<i64>,
        now_ms: i64,
    ) {
        let of_client = (key.0.clone(), client.clone(), key.1.clone());
        if committed.is_none() {
            let first_ms = self.uncommitted.get(&of_client).map_or(now_ms, |it| it.first_ms);
            self.uncommitted.insert(of_client, Uncommitted { first_ms, last_ms: now_ms, ended_ms: None });
        } else if let Some(uncommitted) = self.uncommitted.get_mut(&of_client) {
            uncommitted.ended_ms.get_or_insert(now_ms);
        }
    }

    /// Connections that close without a new one in between count once, because they may be the pool of one producer, as
    /// in kafka-go. An idempotent producer writes to a broker on one connection, so each of those counts.
    fn on_wrote_one_record(&mut self, client: &Client, topic: &str, now_ms: i64) {
        let writer = (topic.to_owned(), client.clone());
        let Some(&is_idempotent) = self.new_writers.get(&writer) else { return };
        if !is_idempotent {
            self.new_writers.remove(&writer);
        }
        let new = || ShortLived { client: client.clone(), count: 0, first_ms: now_ms, time_ms: now_ms };
        let it = self.short_lived.entry((topic.to_owned(), client.address), new);
        if it.count < SHORT_LIVED_MIN && now_ms - it.first_ms > SHORT_LIVED_WINDOW_MS {
            *it = new();
        }
        (it.count, it.time_ms) = (it.count + 1, now_ms);
    }

    fn on_placed(&mut self, client: &Client, connection: u64, placement: Placement, now_ms: i64) {
        let Placement { partition, topic_id, partition_count, partitioners, key_hashes } = placement;
        let keys = self.keys.entry((topic_id, connection), || Keys {
            client: client.clone(),
            topic: partition.topic,
            partition_count,
            partitioners: partitioners.clone(),
            partitions: BTreeMap::new(),
            time_ms: now_ms,
        });
        // Keys move when partitions are added, whatever the partitioner.
        let is_unchanged = keys.partition_count == partition_count;
        keys.partitioners.retain(|it| is_unchanged && partitioners.contains(it));
        let free = KEYS_MAX.saturating_sub(keys.partitions.len());
        keys.partitions.extend(key_hashes.into_iter().take(free).map(|hash| (hash, partition.index)));
        keys.time_ms = now_ms;
    }

    fn on_rejected(&mut self, client: &Client, cause: &Cause, subject: Subject, time_ms: i64) {
        let Some((id, advice)) = cause.id().zip(cause.advice()) else { return };
        let key = (id, subject, client.address);
        let count = self.rejections.get(&key).map_or(0, |it| it.count) + 1;
        self.rejections
            .insert(key, Rejections { client: client.clone(), fact: cause.to_string(), advice, count, time_ms });
    }
}

/// Returns the risk in a producer's settings, if any. Missing idempotence is reported only for libraries that enable it
/// by default, which excludes librdkafka, KafkaJS and older Java clients.
fn risk_of(client: &Client, acks: i16, is_idempotent: bool) -> Option<Risk> {
    // Connect and MirrorMaker switch idempotence off themselves, in the producers of connectors and of their own topics.
    let is_of_connect =
        ["connector-producer-", "connector-dlq-producer-", "connect-"].iter().any(|it| client.id.starts_with(it))
            || ["-offsets", "-configs", "-statuses", "offset-syncs-source-producer"]
                .iter()
                .any(|it| client.id.ends_with(it));
    let is_idempotent_by_default = match client.software.as_deref().and_then(|software| software.split_once(' ')) {
        Some(("apache-kafka-java", version)) => {
            let numbers = version.split('.').take(2).map(|number| number.parse::<u32>().unwrap_or(0));
            !is_of_connect && numbers.ge([3, 2])
        }
        other => other.is_some_and(|(name, _)| name == "kgo"),
    };
    match acks {
        0 => Some(Risk::NoAcks),
        1 => Some(Risk::LeaderAcks),
        _ => (!is_idempotent && is_idempotent_by_default).then_some(Risk::NotIdempotent),
    }
}
