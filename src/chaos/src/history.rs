//! What one node has injected and seen. The nodes of a development cluster run one binary, so the encoding may change
//! between releases.

use crate::Table;
use crate::kinds::{Kind, Race};
use ottla_diagnostics::TopicPartition;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

/// A wall-clock time in microseconds that is unique on its node. It also orders the events of nodes on one machine.
pub type Stamp = i64;

/// Each list has its oldest entry first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct History {
    /// The number of faults of each kind.
    pub(crate) counts: BTreeMap<String, u64>,
    pub(crate) counts_since_reset: BTreeMap<String, u64>,
    pub(crate) last_reset: Stamp,
    pub(crate) faults: VecDeque<(Stamp, Injected)>,
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub(crate) races: VecDeque<(Stamp, LostRace)>,
    pub(crate) evictions: VecDeque<Eviction>,
    pub(crate) resumptions: VecDeque<Resumption>,
    pub(crate) readings: VecDeque<Reading>,
    /// The time of the latest eviction, resumption or reading that was dropped from its full list.
    pub(crate) forgotten_until: Stamp,
    /// The offsets that ListOffsets has returned since the last reset, with the client id and partition.
    pub(crate) listings: Table<(String, TopicPartition, i64), Origin>,
    pub(crate) groups: Table<String, GroupState>,
    pub(crate) duplicates: VecDeque<Duplicates>,
    /// The transactional ids that have an open transaction. The caller fills this in for a report.
    pub open_transactions: Vec<String>,
}

impl History {
    /// Returns the part since the last reset that a coordinator needs to decide on an eviction.
    pub fn about(&self, group: &str, topics: &BTreeSet<String>) -> History {
        let matters = |at, partition: &TopicPartition| at > self.last_reset && topics.contains(&partition.topic);
        let mut part = History {
            evictions: self
                .evictions
                .iter()
                .filter(|it| it.at > self.last_reset && it.group == group)
                .cloned()
                .collect(),
            resumptions: self.resumptions.iter().filter(|it| matters(it.at, &it.partition)).cloned().collect(),
            readings: self.readings.iter().filter(|it| matters(it.at, &it.partition)).cloned().collect(),
            forgotten_until: self.forgotten_until,
            ..History::default()
        };
        for (key, origin) in self.listings.iter().filter(|((_, partition, _), _)| topics.contains(&partition.topic)) {
            part.listings.insert(key.clone(), *origin);
        }
        if let Some(state) = self.groups.get(&group.to_owned()).filter(|it| it.formed_at > self.last_reset) {
            part.groups.insert(group.to_owned(), state.clone());
        }
        part
    }

    /// Stands for a node that did not respond.
    pub fn unavailable() -> History {
        History { forgotten_until: Stamp::MAX, ..History::default() }
    }
}

/// What a client asked ListOffsets for. If both gave the same offset, as in an empty log, the greater variant counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Origin {
    LogStart,
    /// The end of the log, or a time. Asking again could skip records.
    Moving,
}

/// Why a group has received no record twice, in the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Spared {
    NotReadAgain,
    NoOpportunity,
    SharedClientId,
    UnknownStart,
    OwnOffsets,
    NoMember,
    OwnFault,
    LocksKept,
    KindNotChosen,
    NoRecords,
    Forgotten,
}

/// When each event last happened to a group on this node, or 0 if it never did.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct GroupState {
    pub seen_at: Stamp,
    /// A member joined the empty group.
    pub formed_at: Stamp,
    /// A member joined or was evicted.
    pub rebalanced_at: Stamp,
    pub evicted_at: Stamp,
    pub committed_at: Stamp,
    /// The broker committed the offsets at which the group began.
    pub start_committed_at: Stamp,
    pub locks_expired_at: Stamp,
    /// The group was found to need no further eviction.
    pub settled_at: Stamp,
    /// The latest reason for leaving the group alone.
    pub spared: Option<Spared>,
}

/// A resource, which a report shows only to users who may describe it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Name {
    Topic(String),
    Group(String),
    TransactionalId(String),
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Topic(name) => write!(f, "topic {name:?}"),
            Name::Group(name) => write!(f, "group {name:?}"),
            Name::TransactionalId(name) => write!(f, "transactional id {name:?}"),
        }
    }
}

/// A fault that was carried out.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Injected {
    pub kind: Kind,
    pub api: String,
    pub client_id: String,
    pub resource: Name,
    /// What happened to the request. It names no other resource.
    pub outcome: String,
}

impl fmt::Display for Injected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Injected { kind, api, client_id, resource, outcome } = self;
        write!(f, "{}: {api} for {resource} from client {client_id:?}: {outcome}", kind.name())
    }
}

/// A request that was made to lose a race.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostRace {
    pub race: Race,
    pub api: String,
    pub client_id: String,
    pub resource: Option<Name>,
    /// The name of the error, or `None` for an outdated response.
    pub error: Option<String>,
    /// The time from the change until the request arrived.
    pub after_ms: Option<u64>,
}

impl fmt::Display for LostRace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LostRace { race, api, client_id, resource, error, after_ms } = self;
        let resource = resource.as_ref().map(|name| format!(" for {name}")).unwrap_or_default();
        let after = after_ms.map(|ms| format!(", {ms} ms after the change")).unwrap_or_default();
        write!(f, "{}: {api}{resource} from client {client_id:?}{after}: ", race.name())?;
        match error {
            Some(error) => write!(f, "it failed with {error}"),
            None => f.write_str("the response did not show the change yet"),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Eviction {
    pub at: Stamp,
    /// The time of the group's next eviction, or of the next reset.
    pub until: Stamp,
    pub group_formed_at: Stamp,
    pub group: String,
    pub client_id: String,
    /// The offsets that the member was committing.
    pub offsets: Vec<(TopicPartition, i64)>,
}

/// A client has read a group's committed offset, as a consumer does when it is assigned the partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Resumption {
    pub at: Stamp,
    pub group: String,
    pub client_id: String,
    pub partition: TopicPartition,
    pub committed: Option<i64>,
}

/// Consecutive fetches of one connection that moved forward through a partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reading {
    pub at: Stamp,
    pub client_id: String,
    pub partition: TopicPartition,
    pub first_offset: i64,
    /// The latest fetch offset. The client has received all records before it.
    pub next_offset: i64,
    /// The offset after the last record that the client is known to have received, if it has received any.
    pub received_end: Option<i64>,
}

/// Records that a producer without idempotence sent again after one lost response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Duplicates {
    /// When the response was lost.
    pub at: Stamp,
    pub client_id: String,
    pub topic: String,
    pub records: u64,
}
