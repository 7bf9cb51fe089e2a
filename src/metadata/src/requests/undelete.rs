//! The messages of `ottla undelete`: between the command and a broker, between brokers, and to the controller. Serde
//! encodes them, so the names of fields and variants are part of the protocol, and a new field needs a default.

use super::DeleteTopics;
use crate::log_report::LogEnd;
use crate::notes::deletions::Deletion;
use ottla_base::ids::Uuid;
use ottla_base::words::counted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

/// The first byte of an [`UndeleteRequest`] in Ottla's own API. The response is a `Result<UndeleteResponse, ApiError>`.
pub const TAG: u8 = 0x59;

/// A user's request, which any broker serves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndeleteRequest {
    List,
    Undelete(Undelete),
    /// Erases the deleted topic with this id, or else all of this name.
    Purge {
        topic: String,
        id: Option<Uuid>,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undelete {
    pub topic: String,
    /// The id of the deleted topic. Without it, the last deletion of this name is meant.
    pub id: Option<Uuid>,
    /// The new name, if it differs.
    pub name: Option<String>,
    /// Whether to give up what is [`Missing`], except for [`Missing::Expired`].
    pub allows_partial: bool,
    /// Settings that replace those of the deleted topic.
    pub configs: Vec<(String, String)>,
    /// Whether to delete a topic that has the new name, in the same step.
    #[serde(default)]
    pub replaces: bool,
    /// Whether retention must spare the records even if `configs` repeats the values that the topic had.
    #[serde(default)]
    pub never_confirms: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndeleteResponse {
    /// The topics by name, and then by the time of their deletion.
    Listed(Vec<Listed>),
    Restored(Restored),
    /// Nothing was restored.
    Incomplete(Vec<Missing>),
    Purged {
        ids: Vec<Uuid>,
        /// The brokers that have not confirmed that their files are gone. A stopped one removes them at startup.
        pending_brokers: Vec<i32>,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    pub name: String,
    pub id: Uuid,
    pub partitions: usize,
    pub given_up: Vec<Missing>,
    /// The partitions whose oldest records retention will delete soon. All groups have read those, or the user has
    /// confirmed it.
    pub expiring: Vec<i32>,
    /// The id of the topic that had the name, and is now kept as a deleted topic.
    #[serde(default)]
    pub replaced: Option<Uuid>,
    /// Whether an earlier request has restored the topic, so that this one has changed nothing.
    #[serde(default)]
    pub is_repeated: bool,
    /// Whether the cluster has an authorizer, and the ACLs of the old name do not apply to the topic.
    #[serde(default)]
    pub has_other_acls: bool,
}

/// A topic that can be brought back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    pub deletion: Deletion,
    pub partitions: usize,
    /// The size of each partition's largest log on the running brokers, added up. Tiered segments do not count.
    pub bytes: u64,
    /// Whether `bytes` is 0 because the user may not see sizes.
    #[serde(default)]
    pub is_size_hidden: bool,
    /// The number of partitions of which no running broker has a log.
    pub partitions_without_log: usize,
    /// How many of those are gone for good, because all their brokers have responded.
    #[serde(default)]
    pub partitions_gone: usize,
    /// Whether a partition without a log still has its records in remote storage.
    #[serde(default)]
    pub is_tiered: bool,
    /// The values of `retention.ms` and `retention.bytes` that the topic had, if the user may see its settings.
    #[serde(default)]
    pub retention: BTreeMap<String, i64>,
    /// Whether the user has the permissions to undelete the topic under some name.
    #[serde(default)]
    pub may_undelete: bool,
    /// The brokers with a replica that have too little free disk space to keep deleted topics.
    pub brokers_low_on_space: Vec<i32>,
}

impl Listed {
    /// Whether an undelete could return no record.
    pub fn is_gone(&self) -> bool {
        self.partitions_gone == self.partitions && !self.is_tiered
    }
}

/// Why a topic cannot be brought back completely.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Missing {
    /// No available log is known to have all committed records.
    Log {
        partition: i32,
        /// The brokers that may have such a log, but have not responded.
        down: Vec<i32>,
        /// The brokers that had one at the deletion, and have lost or removed it.
        without_log: Vec<i32>,
        /// The brokers that may have such a log in a log directory that is offline.
        #[serde(default)]
        offline: Vec<i32>,
        /// How many offsets the best log has lost. They stay unreadable after a restore, because a broker that returns
        /// may still repair them.
        lost: i64,
    },
    /// A transaction was open at the deletion, and its outcome is not known, or not yet.
    Transaction {
        partition: i32,
        producer_id: i64,
        first_offset: i64,
    },
    RemoteSegments {
        partition: i32,
    },
    /// Groups with members read the topic that is to be replaced. They would keep their positions in that topic, and
    /// so skip restored records.
    Consumers {
        groups: usize,
    },
    /// Retention would delete records right after the restore. This cannot be given up.
    Expired {
        partition: i32,
        #[serde(default)]
        loss: Loss,
        /// The settings whose values cause that.
        #[serde(default = "retention_ms_only")]
        settings: Vec<String>,
    },
}

fn retention_ms_only() -> Vec<String> {
    vec![ottla_config::keys::topic::RETENTION_MS.to_owned()]
}

/// The records of a partition that retention would delete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Loss {
    #[default]
    All,
    /// A group has not read these offsets.
    Unread(Range<i64>),
    /// It is not known whether all groups have read these offsets, because a coordinator has not responded.
    MaybeUnread(Range<i64>),
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Missing::Log { partition, down, without_log, offline, lost } => {
                write!(f, "partition {partition} has no log that is known to be complete")?;
                down.iter().try_for_each(|id| write!(f, "; broker {id} may have one, but does not respond"))?;
                without_log.iter().try_for_each(|id| write!(f, "; broker {id} no longer has one"))?;
                offline
                    .iter()
                    .try_for_each(|id| write!(f, "; broker {id} may have one in an offline log directory"))?;
                if *lost > 0 {
                    write!(f, "; {lost} of its offsets are corrupt, and stop consumers until `ottla accept-loss`")
                } else if down.is_empty() && without_log.is_empty() && offline.is_empty() {
                    write!(f, "; the best one ends before the last committed record")
                } else {
                    Ok(())
                }
            }
            Missing::Transaction { partition, producer_id, first_offset } => write!(
                f,
                "partition {partition} has a transaction of producer {producer_id} from offset {first_offset} whose \
                 outcome is not known"
            ),
            Missing::Expired { partition, loss, .. } => {
                let (offsets, why) = match loss {
                    Loss::All => return write!(f, "retention would delete all records of partition {partition}"),
                    Loss::Unread(offsets) => (offsets, "which a consumer group has not read"),
                    Loss::MaybeUnread(offsets) => {
                        (offsets, "and a coordinator has not said whether its groups have read them")
                    }
                };
                let (first, last) = (offsets.start, offsets.end.saturating_sub(1));
                write!(f, "retention would delete the offsets {first} to {last} of partition {partition}, {why}")
            }
            Missing::Consumers { groups } => write!(
                f,
                "the topic that has the name is being read by {}, whose consumers would skip restored records",
                counted(groups, "group")
            ),
            Missing::RemoteSegments { partition } => {
                write!(f, "partition {partition} is missing segments in remote storage")
            }
        }
    }
}

/// The first byte of a [`KeptLogsRequest`] in Ottla's own API. The response is a `Result<KeptLogs, ApiError>`.
pub const KEPT_LOGS_TAG: u8 = 0x5a;

/// A request from the broker that serves the user to any broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptLogsRequest {
    /// The broker applies the metadata up to this offset first.
    pub metadata_offset: i64,
    pub question: KeptLogsQuestion,
    /// For reports, what the user has asked for.
    #[serde(default)]
    pub wanted: Undelete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeptLogsQuestion {
    /// Asks for the sizes of the logs of all kept topics.
    Sizes,
    /// Asks for the reports of one topic's logs. The broker then does not give them up for a while.
    Reports(Uuid),
    /// Asks the broker to remove the logs of erased topics before it responds.
    Erase,
}

/// A broker's response. It has only the part that was asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptLogs {
    /// The reports are valid only for this registration of the broker.
    pub broker_epoch: i64,
    /// In bytes, by topic id and partition.
    pub sizes: BTreeMap<(Uuid, i32), u64>,
    /// Whether a log directory has too little free space to keep deleted topics. It comes with the sizes.
    pub is_low_on_space: bool,
    /// By partition.
    pub reports: BTreeMap<i32, KeptLogReport>,
    /// It comes with the reports, unless a coordinator of the broker cannot respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<GroupPositions>,
    /// By partition, why the broker could not list the remote segments, or rebuild its log from them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub store_errors: BTreeMap<i32, String>,
    /// Whether the broker may have further logs, which it cannot reach now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_offline_directory: bool,
}

/// How far the groups of one broker's coordinators had read a deleted topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupPositions {
    /// The number of partitions of `__consumer_offsets` that this covers.
    pub coordinators: usize,
    /// The lowest position of a group, by partition. It is empty if no group has an offset in the topic.
    pub lowest: BTreeMap<i32, i64>,
    /// The number of groups whose members subscribe to the name that the topic is to get.
    pub subscribed: usize,
}

/// What a broker has found when it opened a kept log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptLogReport {
    /// Whether the log has all records that it had when its replica was last in service.
    pub is_intact: bool,
    /// How many offsets below the log's end are lost.
    pub lost: i64,
    /// The replica's last high watermark. It is beyond the log's end if that was lost.
    pub high_watermark: i64,
    pub end: LogEnd,
    pub open_transactions: Vec<OpenTransaction>,
    /// The end offset and the leader epoch of the last DeleteRecords.
    pub deleted_prefix: Option<(i64, i32)>,
    pub expired: Expired,
    /// The details, unless nothing has expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiring: Option<Expiring>,
    /// Whether the log was rebuilt from remote storage, and so says nothing about the records that were not uploaded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_store: bool,
}

/// The records that retention would delete from a restored log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expiring {
    pub offsets: Range<i64>,
    /// The settings whose values cause that.
    pub settings: Vec<String>,
    /// Whether the user has accepted it, by giving those settings the values that the deleted topic had.
    pub is_confirmed: bool,
}

/// How many records retention would delete from a restored log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expired {
    #[default]
    Nothing,
    Oldest,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTransaction {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub first_offset: i64,
}

/// Asks the controller to restore a topic from the logs that brokers have reported.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct UndeleteTopic {
    pub id: Uuid,
    pub name: String,
    pub allows_partial: bool,
    pub configs: Vec<(String, String)>,
    /// The responses, by broker id.
    pub brokers: BTreeMap<i32, KeptLogs>,
    /// The partitions that are missing segments in remote storage.
    pub without_remote_segments: Vec<i32>,
    /// The deletion that is carried out first, in the same batch, if a topic has the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<DeleteTopics>,
}
