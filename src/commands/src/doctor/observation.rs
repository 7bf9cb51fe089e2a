//! What `ottla can-stop` has read from the cluster, or why it could not. Plain data.

use super::gaps::{Cause, Failure};
use super::snapshot::{BrokerSettings, Disk, Topic};
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_client::TopicPartition;
use ottla_client::admin::quorum::QuorumState;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Clone, Debug, Default)]
pub(super) struct Observation {
    /// The node that is to stop.
    pub node: i32,
    /// The quorum at the beginning, and again after a pause. All other fields were read after both.
    pub quorum: [QuorumState; 2],
    /// Each unfenced broker's view, or why it could not be read.
    pub brokers: BTreeMap<i32, Result<BrokerView, String>>,
    pub fenced: BTreeSet<i32>,
    pub reassignments: BTreeMap<TopicPartition, Reassignment>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct BrokerView {
    /// The partitions with a replica on the node that is to stop, from this broker's own metadata and settings.
    pub topics: BTreeMap<String, Topic>,
    pub disks: Vec<Disk>,
    pub settings: BrokerSettings,
}

impl BrokerView {
    /// Returns the partitions whose logs this broker has open.
    pub(super) fn logs(&self) -> impl Iterator<Item = &TopicPartition> {
        self.disks.iter().flat_map(|disk| &disk.partitions).filter(|it| it.topic != CLUSTER_METADATA_TOPIC)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Reassignment {
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

/// Why there is no verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Unknown {
    /// No bootstrap address leads to a broker that serves this client.
    NoCluster {
        why: String,
        is_lasting: bool,
    },
    Unread(Cause),
    NoSuchNode,
    Election,
    /// No broker is known to have current metadata.
    NoView,
    /// The node is an unfenced broker, and its logs cannot be listed for this reason.
    NodeUnread(String),
    /// The node has a log that the metadata does not assign to it.
    UnlistedLog(TopicPartition),
    /// This topic's `min.insync.replicas` was not reported.
    NoMinIsr(String),
    /// The verdict depends on a log directory whose free space was not reported.
    NoFreeSpace {
        broker: i32,
        path: String,
    },
}

impl Unknown {
    /// Whether waiting cannot help. An unknown id may belong to a controller that has not yet reached the quorum, but
    /// is far more likely to be mistyped.
    pub(super) fn is_lasting(&self) -> bool {
        match self {
            Unknown::NoCluster { is_lasting, .. } => *is_lasting,
            Unknown::Unread(cause) => cause.failure() != Some(Failure::Failed),
            other => *other == Unknown::NoSuchNode,
        }
    }
}

impl From<Cause> for Unknown {
    fn from(cause: Cause) -> Unknown {
        Unknown::Unread(cause)
    }
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unknown::NoCluster { why, .. } => f.write_str(why),
            Unknown::Unread(cause) => write!(f, "{cause}"),
            Unknown::NoSuchNode => f.write_str("the cluster has no broker or controller with this id"),
            Unknown::Election => f.write_str("the active controller has just changed"),
            Unknown::NoView => f.write_str("no broker that responds is up to date with the active controller"),
            Unknown::NodeUnread(why) => write!(f, "it is not fenced, but its logs cannot be listed, because {why}"),
            Unknown::UnlistedLog(partition) => {
                write!(f, "it has a log of {partition}, which the metadata does not list")
            }
            Unknown::NoMinIsr(topic) => write!(f, "min.insync.replicas of topic {topic} was not reported"),
            Unknown::NoFreeSpace { broker, path } => write!(
                f,
                "that depends on log directory {path} of broker {broker}, which does not report its free space. Check \
                 that volume yourself"
            ),
        }
    }
}
