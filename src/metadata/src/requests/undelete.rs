//! The messages of `ottla undelete`: between the command and a broker, between brokers, and to the controller. Serde
//! encodes them, so the names of fields and variants are part of the protocol, and a new field needs a default.

use crate::log_report::LogEnd;
use crate::notes::deletions::Deletion;
use ottla_base::ids::Uuid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The first byte of an [`UndeleteRequest`] in Ottla's own API. The response is a `Result<UndeleteResponse, ApiError>`.
pub const TAG: u8 = 0x59;

/// A user's request, which any broker serves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndeleteRequest {
    List,
    Undelete {
        topic: String,
        /// The id of the deleted topic. Without it, the last deletion of this name is meant.
        id: Option<Uuid>,
        /// The new name, if it differs.
        name: Option<String>,
        /// Whether to give up what is [`Missing`], except for [`Missing::Expired`].
        allows_partial: bool,
        /// Settings that replace those of the deleted topic.
        configs: Vec<(String, String)>,
    },
    /// Erases the deleted topic with this id, or else all of this name.
    Purge {
        topic: String,
        id: Option<Uuid>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndeleteResponse {
    /// The topics by name, and then by the time of their deletion.
    Listed(Vec<Listed>),
    Restored {
        name: String,
        id: Uuid,
        partitions: usize,
        given_up: Vec<Missing>,
        /// The partitions whose oldest records have passed `retention.ms`, and will be deleted soon.
        expiring: Vec<i32>,
    },
    /// Nothing was restored.
    Incomplete(Vec<Missing>),
    Purged {
        ids: Vec<Uuid>,
        /// The brokers that have not confirmed that their files are gone. A stopped one removes them at startup.
        pending_brokers: Vec<i32>,
    },
}

/// A topic that can be brought back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    pub deletion: Deletion,
    pub partitions: usize,
    /// The size of each partition's largest log on the running brokers, added up. Tiered segments do not count.
    pub bytes: u64,
    /// The number of partitions of which no running broker has a log.
    pub partitions_without_log: usize,
    /// The brokers with a replica that have too little free disk space to keep deleted topics.
    pub brokers_low_on_space: Vec<i32>,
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
    /// A tiered partition has no local log. It would start empty, which also gives up its remote segments.
    LogOfTiered {
        partition: i32,
    },
    /// Retention would delete all records at once. A request that sets `retention.ms` does not get this.
    Expired {
        partition: i32,
    },
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Missing::Log { partition, down, without_log, lost } => {
                write!(f, "partition {partition} has no log that is known to be complete")?;
                down.iter().try_for_each(|id| write!(f, "; broker {id} may have one, but does not respond"))?;
                without_log.iter().try_for_each(|id| write!(f, "; broker {id} no longer has one"))?;
                if *lost > 0 {
                    write!(f, "; {lost} of its offsets are corrupt, and stop consumers until `ottla accept-loss`")
                } else if down.is_empty() && without_log.is_empty() {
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
            Missing::Expired { partition } => {
                write!(f, "all records of partition {partition} have passed retention.ms, and would be deleted at once")
            }
            Missing::LogOfTiered { partition } => {
                write!(f, "partition {partition} has no local log, without which its tiered records are lost too")
            }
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
}

/// How many records of a log have passed `retention.ms`.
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndeleteTopic {
    pub id: Uuid,
    pub name: String,
    pub allows_partial: bool,
    pub configs: Vec<(String, String)>,
    /// The responses, by broker id.
    pub brokers: BTreeMap<i32, KeptLogs>,
    /// The partitions that are missing segments in remote storage.
    pub without_remote_segments: Vec<i32>,
}
