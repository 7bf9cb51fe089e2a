//! What one node has injected and seen. The nodes of a development cluster run one binary, so the encoding may change
//! between releases.

use crate::kinds::{Kind, Race};
use ottla_diagnostics::TopicPartition;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fmt;

/// A wall-clock time in microseconds that is unique on its node. It also orders the events of nodes on one machine.
pub type Stamp = i64;

/// Each list has its oldest entry first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct History {
    pub(crate) count: u64,
    pub(crate) count_since_reset: u64,
    pub(crate) last_reset: Stamp,
    pub(crate) faults: VecDeque<(Stamp, Injected)>,
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub(crate) races: VecDeque<(Stamp, LostRace)>,
    pub(crate) evictions: VecDeque<Eviction>,
    pub(crate) resumptions: VecDeque<Resumption>,
    pub(crate) readings: VecDeque<Reading>,
    pub(crate) duplicates: VecDeque<Duplicates>,
    /// The transactional ids that have an open transaction. The caller fills this in for a report.
    pub open_transactions: Vec<String>,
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
#[doc(hidden)]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostRace {
    pub race: Race,
    pub api: String,
    pub client_id: String,
    pub resource: Option<Name>,
    /// The name of the error, or `None` for an outdated response.
    pub error: Option<String>,
}

impl fmt::Display for LostRace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LostRace { race, api, client_id, resource, error } = self;
        let resource = resource.as_ref().map(|name| format!(" for {name}")).unwrap_or_default();
        write!(f, "{}: {api}{resource} from client {client_id:?}: ", race.name())?;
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
