//! The reasons why a copy fails. No message contains credentials or the content of a record.

use super::limits::{PARTITIONS_MAX, SEED_BYTES_MAX};
use super::mask::MaskError;
use super::omission::{Missing, Omission};
use crate::own_command::with_causes;
use crate::words::{bytes, counted};
use ottla_base::errors::codes;
use ottla_client::{Error, TopicPartition};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{fmt, io};

pub(super) type Result<T> = std::result::Result<T, CopyError>;

pub(crate) const COPY_LESS: &str = "Select fewer topics, or fewer records with --last, --since, --until or --partition";

/// How many omissions a message explains.
const OMISSIONS_MAX: usize = 6;

#[derive(Debug)]
pub(super) enum CopyError {
    Client(Error),
    Denied { operation: &'static str, resource: String },
    NoMatch { pattern: String },
    OnlyInternal { pattern: String },
    TooManyPartitions { topic: String, count: usize },
    NoPartition { number: i32 },
    TopicGone { topic: String },
    Incomplete { omissions: Vec<Omission>, values: BTreeSet<Missing> },
    CleanerAhead { partition: TopicPartition },
    Overtaken { partition: TopicPartition, offset: i64, log_start: i64 },
    Truncated { partition: TopicPartition, offset: i64 },
    SourceTooLarge { stored_bytes: u64 },
    SeedFull { topic: String },
    RecordTooLarge { partition: TopicPartition, offset: i64 },
    Registry { what: String, why: String },
    RegistryDenied { what: String, why: String },
    SharedId { id: i64, subjects: [String; 2] },
    Mask(MaskError),
    MaskKey { path: PathBuf, cause: io::Error },
    MaskRecord { partition: TopicPartition, offset: i64, cause: Box<MaskError>, advice: String },
    Readable(super::leaks::Problem),
    Check { path: PathBuf, cause: io::Error },
    NotEmpty { dir: PathBuf },
    Write { path: PathBuf, cause: io::Error },
}

impl CopyError {
    /// Explains a failed request for `resource`, which needs the permission `operation`.
    pub(crate) fn of_request(cause: Error, operation: &'static str, resource: String) -> CopyError {
        match cause.code {
            codes::TOPIC_AUTHORIZATION_FAILED | codes::GROUP_AUTHORIZATION_FAILED => {
                CopyError::Denied { operation, resource }
            }
            _ => Error::kafka(format!("Cannot read {resource}")).caused_by(cause).into(),
        }
    }
}

impl From<Error> for CopyError {
    fn from(error: Error) -> CopyError {
        CopyError::Client(error)
    }
}

impl fmt::Display for CopyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = SEED_BYTES_MAX >> 30;
        match self {
            Self::Client(error) => f.write_str(&with_causes(error)),
            Self::Denied { operation, resource } => write!(
                f,
                "The permission {operation} on {resource} is missing. Grant it with kafka-acls, or name another user \
                 in --command-config"
            ),
            Self::NoMatch { pattern } if pattern.contains(',') && !pattern.contains('{') => {
                write!(f, "No topic matches --topic {pattern}. To copy several topics, repeat --topic")
            }
            Self::NoMatch { pattern } => write!(
                f,
                "No topic matches --topic {pattern}. The pattern must match the entire name, and a topic is invisible \
                 without the permission DESCRIBE on it"
            ),
            Self::OnlyInternal { pattern } => write!(
                f,
                "--topic {pattern} matches only internal topics, which are not copied. Use --group for a group's \
                 offsets, and --schema-registry for schemas"
            ),
            Self::TooManyPartitions { topic, count } => {
                write!(f, "Topic {topic} has {count} partitions, but a seed allows at most {PARTITIONS_MAX}")
            }
            Self::NoPartition { number } => {
                write!(f, "No selected topic has --partition {number}. Partitions are numbered from 0")
            }
            Self::CleanerAhead { partition } => write!(
                f,
                "{partition} is written and compacted faster than it is copied, so keys would be missing. Try a \
                 higher --rate, or copy fewer topics"
            ),
            Self::TopicGone { topic } => write!(f, "Topic {topic} was deleted or recreated during the copy"),
            Self::Incomplete { omissions, values } => {
                omissions.iter().take(OMISSIONS_MAX).try_for_each(|it| write!(f, "{it}. {}. ", it.remedy()))?;
                if omissions.len() > OMISSIONS_MAX {
                    write!(f, "The copy has {}. ", counted(omissions.len() - OMISSIONS_MAX, "further gap"))?;
                }
                let values = Vec::from_iter(values.iter().map(Missing::to_string));
                write!(f, "To accept such a copy, add --allow-missing {}", values.join(","))
            }
            Self::Overtaken { partition, offset, log_start } => write!(
                f,
                "The records of {partition} from offset {offset} were deleted before they could be read, probably by \
                 retention. The log now starts at {log_start}. Try a higher --rate, or use --last or --since"
            ),
            Self::Truncated { partition, offset } => {
                write!(f, "Offset {offset} of {partition} no longer exists, because the log was truncated. Try again")
            }
            Self::SourceTooLarge { stored_bytes } => write!(
                f,
                "The records take at least {} on the brokers, but a seed holds at most {limit} GiB. {COPY_LESS}",
                bytes(*stored_bytes)
            ),
            Self::SeedFull { topic } => write!(
                f,
                "A seed holds at most {limit} GiB of records, and topic {topic} exceeds that total. {COPY_LESS}"
            ),
            Self::RecordTooLarge { partition, offset } => {
                write!(f, "The record at offset {offset} of {partition} is too large for a seed's file")
            }
            Self::RegistryDenied { what, why } => write!(
                f,
                "Cannot read {what} from the schema registry: {why}. The registry's user needs the permission to read it"
            ),
            Self::Registry { what, why } => write!(f, "Cannot read {what} from the schema registry: {why}"),
            Self::SharedId { id, subjects: [one, other] } => write!(
                f,
                "The subjects {one} and {other} have different schemas with the id {id}, which no other registry \
                 could load. Copy their topics separately, or resolve the conflict in the registry"
            ),
            Self::Mask(cause) => write!(f, "{cause}"),
            Self::MaskKey { path, cause } => write!(f, "Cannot read --mask-key-file {}: {cause}", path.display()),
            Self::MaskRecord { partition, offset, cause, advice } => {
                write!(f, "At offset {offset} of {partition}, {cause}. {advice}")
            }
            Self::Readable(problem) => write!(f, "{problem}"),
            Self::Check { path, cause } => write!(f, "Cannot search {} for masked values: {cause}", path.display()),
            Self::NotEmpty { dir } => {
                write!(f, "{} is not empty. --to must name a new or empty directory", dir.display())
            }
            Self::Write { path, cause } => write!(f, "Cannot write {}: {cause}", path.display()),
        }
    }
}

impl std::error::Error for CopyError {}
