//! The result of a rule.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

macro_rules! ids {
    ($($id:ident $name:literal,)+) => {
        /// The kind of a diagnosis. The kinds are ordered by severity, starting with problems that stop a client from
        /// working. Scripts rely on the names.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Id {
            $(#[serde(rename = $name)] $id,)+
        }

        impl Id {
            pub(crate) const ALL: &[Id] = &[$(Id::$id,)+];

            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Id::$id => $name,)+
                }
            }
        }
    };
}

ids! {
    DiskFull "disk-full",
    TooFewBrokers "too-few-brokers",
    WrongProtocol "wrong-protocol",
    UnreachableAddress "unreachable-address",
    RecordTooLarge "record-too-large",
    TopicNobodyWrites "topic-nobody-writes",
    TopicNobodyReads "topic-nobody-reads",
    OpenTransaction "open-transaction",
    GhostMember "ghost-member",
    RebalanceLoop "rebalance-loop",
    StuckAtOffset "stuck-at-offset",
    StartedAtEnd "started-at-end",
    IdleMember "idle-member",
    MixedPartitioners "mixed-partitioners",
    UnsafeProducer "unsafe-producer",
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownId(pub String);

impl fmt::Display for UnknownId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(Id::ALL.iter().map(|id| id.name()));
        write!(f, "there is no diagnosis {:?}. The ids are {}", self.0, names.join(", "))
    }
}

impl std::error::Error for UnknownId {}

impl FromStr for Id {
    type Err = UnknownId;

    fn from_str(name: &str) -> Result<Id, UnknownId> {
        Id::ALL.iter().copied().find(|id| id.name() == name).ok_or_else(|| UnknownId(name.to_owned()))
    }
}

/// Every resource that a diagnosis names. A reader needs the permission to describe all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subject {
    pub topics: BTreeSet<String>,
    pub groups: BTreeSet<String>,
    pub transactional_ids: BTreeSet<String>,
}

impl Subject {
    pub(crate) fn topic(mut self, name: &str) -> Subject {
        self.topics.insert(name.to_owned());
        self
    }

    pub(crate) fn group(mut self, name: &str) -> Subject {
        self.groups.insert(name.to_owned());
        self
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Diagnosis {
    pub id: Id,
    pub subject: Subject,
    /// How often the problem was seen, or in how many partitions.
    pub count: u64,
    /// When the problem was last seen.
    pub time_ms: i64,
    /// What the brokers have seen. Names that clients choose are quoted and escaped.
    pub evidence: String,
    /// The likely cause, and the setting or command that solves it.
    pub advice: String,
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} {}", self.id.name(), self.evidence, self.advice)
    }
}
