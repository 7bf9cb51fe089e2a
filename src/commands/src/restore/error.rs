//! The reasons why a restore fails. No message contains credentials or the content of a record.

use crate::own_command::with_causes;
use crate::words::{bytes, counted, some_of};
use ottla_base::errors::codes;
use ottla_client::{Error, TopicPartition};
use ottla_seed_files::error::LoadError;
use std::fmt;

pub(super) type Result<T> = std::result::Result<T, RestoreError>;

const ELSEWHERE: &str = "Restore under another name with --as, or only other topics with --topic. To replace it, stop \
                         its producers and delete it";

/// `--config` and `--delete-config` apply to all selected topics.
const ALONE: &str = "Restore this topic first and alone, with --topic, and add";
const WITHOUT_GROUP: &str = "To restore without it, remove it from seed.yaml, or add --no-groups to leave out all groups. \
                             A later run cannot add them";
const OTHER_REGISTRY: &str = "Check --schema-registry, or use an empty registry. With --topic, only the schemas of those \
                              topics are imported, and with --no-schemas none";

#[derive(Debug)]
pub(super) enum RestoreError {
    Client(Error),
    Load(Box<LoadError>),
    Denied { operation: &'static str, resource: String },
    NoMatch { pattern: String, names: Vec<String> },
    SeveralForOneName { count: usize },
    Masked { topic: String },
    Setting(SettingError),
    Partitions { topic: String, found: usize, wanted: usize },
    FewReplicas { topic: String, found: usize, wanted: usize },
    OtherRestore { topic: String },
    OtherRecords { partition: TopicPartition },
    Restamped { topic: String },
    Truncated { partition: TopicPartition },
    FilesChanged { topic: String },
    Rejected { topic: String, cause: Error },
    RejectedHold { topic: String, cause: Error },
    Replicas { topic: String, cause: Error },
    LiveGroups { groups: Vec<String> },
    DeniedGroup { group: String },
    GroupType { group: String, is_share: bool },
    NoShareGroups { group: String },
    ShareGroup { group: String, cause: Error },
    Schema(SchemaError),
}

#[derive(Debug)]
pub(super) enum SettingError {
    Invalid {
        topic: String,
        why: String,
    },
    Assumed {
        topic: String,
    },
    /// Each has a key, the target's value and the copy's.
    Conflicts {
        topic: String,
        conflicts: Vec<[String; 3]>,
    },
    Forgotten {
        topic: String,
        forgotten: Vec<&'static str>,
    },
    Compacted {
        topic: String,
    },
    Expired {
        topic: String,
        retention_ms: i64,
        age_ms: i64,
    },
    TooLarge {
        topic: String,
        retention_bytes: i64,
        partition_bytes: u64,
    },
}

#[derive(Debug)]
pub(super) enum SchemaError {
    NoRegistry { topic: String },
    NotCopied { topic: String, records: usize },
    Missing { id: String, subject: String },
    Differs { id: String, subject: String },
    NotImported,
    OtherId { id: i32, subject: String },
    OtherVersion { subject: String, version: i32 },
    Refused { scope: String, why: String },
    Settings { scope: String, why: String },
}

impl RestoreError {
    /// Explains a failure to do `what` with `resource`, which needs the permission `operation`.
    pub(super) fn of_request(cause: Error, what: &str, operation: &'static str, resource: String) -> RestoreError {
        match cause.code {
            codes::TOPIC_AUTHORIZATION_FAILED | codes::GROUP_AUTHORIZATION_FAILED => {
                RestoreError::Denied { operation, resource }
            }
            _ => Error::kafka(format!("Cannot {what} {resource}")).caused_by(cause).into(),
        }
    }
}

impl From<Error> for RestoreError {
    fn from(error: Error) -> RestoreError {
        RestoreError::Client(error)
    }
}

impl From<SettingError> for RestoreError {
    fn from(error: SettingError) -> RestoreError {
        RestoreError::Setting(error)
    }
}

impl From<SchemaError> for RestoreError {
    fn from(error: SchemaError) -> RestoreError {
        RestoreError::Schema(error)
    }
}

impl From<LoadError> for RestoreError {
    fn from(error: LoadError) -> RestoreError {
        RestoreError::Load(Box::new(error))
    }
}

impl fmt::Display for RestoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(error) => f.write_str(&with_causes(error)),
            Self::Load(error) => write!(f, "{error}"),
            Self::Denied { operation, resource } => write!(
                f,
                "The permission {operation} on {resource} is missing. Grant it with kafka-acls, or name another user \
                 in --command-config"
            ),
            Self::NoMatch { pattern, names } => {
                write!(f, "No topic of the copy matches --topic {pattern}. It has {}", some_of(names))
            }
            Self::SeveralForOneName { count } => {
                write!(f, "--as needs one topic, but {count} are selected. Choose one with --topic")
            }
            Self::Masked { topic } => write!(
                f,
                "Topic {topic} is masked in the copy, so it does not have the original records. To write the masked \
                 ones, add --allow masked"
            ),
            Self::Setting(error) => write!(f, "{error}"),
            Self::Partitions { topic, found, wanted } => write!(
                f,
                "Topic {topic} exists with {}, but the copy has {wanted}. {ELSEWHERE}",
                counted(found, "partition")
            ),
            Self::FewReplicas { topic, found, wanted } => write!(
                f,
                "Topic {topic} exists with {}, but should have {wanted}. Stop its clients and delete it, or \
                 restore it alone with --replication-factor {found}",
                counted(found, "replica")
            ),
            Self::OtherRestore { topic } => write!(
                f,
                "Topic {topic} has an unfinished restore of other records. Repeat that command with the same copy and \
                 --until, which must be a time and not an age. Or delete the topic, and start again"
            ),
            Self::OtherRecords { partition: TopicPartition { topic, partition } } => write!(
                f,
                "Topic {topic} has, or once had, other records than those of this restore, in partition {partition}. \
                 {ELSEWHERE}"
            ),
            Self::Restamped { topic } => write!(
                f,
                "A broker has replaced the timestamps of restored records, because topic {topic} had \
                 message.timestamp.type=LogAppendTime. Pause whatever manages its settings, delete it, and start again"
            ),
            Self::Truncated { partition } => write!(
                f,
                "{partition} is missing restored records, because its log was truncated or the topic was recreated. \
                 Run the command again"
            ),
            Self::FilesChanged { topic } => write!(
                f,
                "The copy's files changed during the restore, so topic {topic} may have wrong records. Delete it, and \
                 start again"
            ),
            Self::Rejected { topic, cause } => write!(
                f,
                "The cluster rejects the settings of topic {topic}: {}. Change them with --config or --delete-config",
                with_causes(cause)
            ),
            Self::RejectedHold { topic, cause } => write!(
                f,
                "The cluster rejects the settings that topic {topic} needs while it is written: {}. Its operator must \
                 allow unlimited retention and timestamps, and in a compacted topic an unlimited compaction lag",
                with_causes(cause)
            ),
            Self::Replicas { topic, cause } => {
                write!(f, "Cannot create topic {topic}: {}. Add --replication-factor", with_causes(cause))
            }
            Self::LiveGroups { groups } => write!(
                f,
                "Group {} has active members, so its offsets cannot be set. Stop its consumers and run the command \
                 again. {WITHOUT_GROUP}",
                some_of(groups)
            ),
            Self::DeniedGroup { group } => write!(
                f,
                "The permission READ on group {group} is missing, so its offsets cannot be set. Grant it with \
                 kafka-acls. {WITHOUT_GROUP}"
            ),
            Self::GroupType { group, is_share } => write!(
                f,
                "Group {group} is a share group only in {}, so its offsets cannot be set. Delete it. \
                 {WITHOUT_GROUP}",
                if *is_share { "the copy" } else { "this cluster" }
            ),
            Self::NoShareGroups { group } => write!(
                f,
                "The copy has the share group {group}, but this cluster does not support share groups. Enable them \
                 with kafka-features, or add --allow missing-share-groups"
            ),
            Self::ShareGroup { group, cause } => write!(
                f,
                "Cannot set the offsets of share group {group}: {}. Check that the topic __share_group_state is \
                 available, or add --allow missing-share-groups",
                with_causes(cause)
            ),
            Self::Schema(error) => write!(f, "{error}"),
        }
    }
}

impl fmt::Display for SettingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid { topic, why } => {
                write!(f, "A setting of topic {topic} is invalid: {why}. Set it with --config")
            }
            Self::Assumed { topic } => write!(
                f,
                "The copy is missing the settings of topic {topic}, so it is unknown whether it was compacted. {ALONE} \
                 --config cleanup.policy=compact or cleanup.policy=delete, and its other settings. To keep all its \
                 records forever, add --allow missing-settings"
            ),
            Self::Conflicts { topic, conflicts } => {
                let list = |at: usize| Vec::from_iter(conflicts.iter().map(|it| format!("{}={}", it[0], it[at])));
                write!(
                    f,
                    "Topic {topic} exists with {}, but the copy has {}. {ALONE} --config to choose a value, or \
                     --delete-config {} to keep the topic's",
                    list(1).join(" and "),
                    list(2).join(" and "),
                    conflicts[0][0]
                )
            }
            Self::Forgotten { topic, forgotten } => write!(
                f,
                "Topic {topic} had its own {}, which an interrupted restore has replaced. That run has printed the \
                 value. {ALONE} --config {}=VALUE",
                forgotten.join(" and "),
                forgotten.join("=VALUE --config ")
            ),
            Self::Compacted { topic } => write!(
                f,
                "Topic {topic} is compacted, but its source was not, so compaction would delete restored records. \
                 {ALONE} --config cleanup.policy=delete to keep them, or cleanup.policy=compact to accept that"
            ),
            Self::Expired { topic, retention_ms, age_ms } => write!(
                f,
                "The oldest record for topic {topic} is {} old, so retention.ms={retention_ms} would delete records \
                 right after the restore. To keep them, add --config retention.ms=-1. To let them expire, add --allow \
                 expiry",
                age(*age_ms)
            ),
            Self::TooLarge { topic, retention_bytes, partition_bytes } => write!(
                f,
                "A partition of topic {topic} takes about {} without compression, so retention.bytes={retention_bytes} \
                 may delete records right after the restore. To keep them, add --config retention.bytes=-1. To let \
                 them expire, add --allow expiry",
                bytes(*partition_bytes)
            ),
        }
    }
}

impl fmt::Display for SchemaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoRegistry { topic } => write!(
                f,
                "The records of topic {topic} have schema ids. Add --schema-registry URL to import or check their \
                 schemas, or add --allow unchecked-schemas"
            ),
            Self::NotCopied { topic, records } => write!(
                f,
                "Topic {topic} seems to have schema ids in {} whose schemas are not in the copy, so they cannot be \
                 checked. If this cluster uses the source's registry, or they are plain binary data, add --allow \
                 unchecked-schemas",
                counted(records, "record")
            ),
            Self::Missing { id, subject } => write!(
                f,
                "The schema registry has no schema {id}, which the records use for subject {subject}. Check \
                 --schema-registry, and omit --no-schemas. If the id is a GUID, this registry may compute another one"
            ),
            Self::NotImported => write!(
                f,
                "The copy has schemas or settings of a schema registry. Add --schema-registry URL to import them, or \
                 add --no-schemas"
            ),
            Self::OtherId { id, subject } => write!(
                f,
                "Schema {id} of the registry differs from that of subject {subject} in the copy, so that one cannot be \
                 imported. {OTHER_REGISTRY}"
            ),
            Self::OtherVersion { subject, version } => write!(
                f,
                "Version {version} of subject {subject} has another id in the registry than in the copy, so it cannot \
                 be imported. {OTHER_REGISTRY}"
            ),
            Self::Settings { scope, why } => write!(
                f,
                "Cannot restore the settings of {scope}. {why}. Use a registry user who may read and change them, or \
                 add --allow missing-registry-settings and set them yourself from `registry` in seed.yaml"
            ),
            Self::Refused { scope, why } => write!(
                f,
                "Cannot import the schemas of {scope}. {why}. Use a registry user who may change modes. \
                 Or have its operator send PUT /mode?force=true with {{\"mode\":\"IMPORT\"}}, run this command again, \
                 and set READWRITE afterwards. To import nothing, add --no-schemas"
            ),
            Self::Differs { id, subject } => write!(
                f,
                "Schema {id} of the registry differs from that of subject {subject} in the copy, so consumers would \
                 misread the records. Check --schema-registry"
            ),
        }
    }
}

impl std::error::Error for RestoreError {}

fn age(ms: i64) -> String {
    let units = [(86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute")];
    let (unit_ms, unit) = units.into_iter().find(|(unit_ms, _)| ms >= 2 * unit_ms).unwrap_or((1000, "second"));
    counted(ms / unit_ms, unit)
}
