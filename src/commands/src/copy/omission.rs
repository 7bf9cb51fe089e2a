//! What a copy can be missing of its selection. Each omission fails the command, unless `--allow-missing` names its kind.

use super::error::{CopyError, Result};
use super::progress::note;
use crate::words::{counted, some_of};
use ottla_client::TopicPartition;
use std::fmt;
use std::str::FromStr;

/// A value of `--allow-missing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    Topics,
    Keys,
    OpenTransactions,
    DeletedRecords,
    Schemas,
    Groups,
}

impl Missing {
    const ALL: [Missing; 6] =
        [Self::Topics, Self::Keys, Self::OpenTransactions, Self::DeletedRecords, Self::Schemas, Self::Groups];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Topics => "topics",
            Self::Keys => "keys",
            Self::OpenTransactions => "open-transactions",
            Self::DeletedRecords => "deleted-records",
            Self::Schemas => "schemas",
            Self::Groups => "groups",
        }
    }
}

impl FromStr for Missing {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Missing, String> {
        let found = Self::ALL.into_iter().find(|it| it.name() == text);
        found.ok_or_else(|| format!("expected one of {}", Self::ALL.map(Self::name).join(", ")))
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct Allowed<'a>(pub &'a [Missing]);

impl Allowed<'_> {
    pub(super) fn contains(self, kind: Missing) -> bool {
        self.0.contains(&kind)
    }

    /// Fails unless the omission is allowed.
    pub(super) fn require(self, omission: Omission) -> Result<()> {
        if self.contains(omission.kind()) { Ok(()) } else { Err(CopyError::Incomplete(omission)) }
    }

    /// Like [`Allowed::require`], but also reports an allowed omission.
    pub(super) fn accept(self, omission: Omission) -> Result<()> {
        let text = format!("{omission}.");
        self.require(omission).map(|()| note(&text))
    }
}

#[derive(Debug)]
pub(super) enum Omission {
    NoTopic { pattern: String },
    UnknownPolicy { topics: Vec<String> },
    OpenTransaction { places: Vec<String> },
    OldestDeleted { partition: TopicPartition, offset: i64, log_start: i64 },
    UnknownSchemas { topic: String, records: usize },
    DeniedSubjects { subjects: Vec<String> },
    UnknownCompatibility { subjects: Vec<String>, why: String },
    NoOffsets { group: String },
}

impl Omission {
    pub(super) fn kind(&self) -> Missing {
        match self {
            Self::NoTopic { .. } => Missing::Topics,
            Self::UnknownPolicy { .. } => Missing::Keys,
            Self::OpenTransaction { .. } => Missing::OpenTransactions,
            Self::OldestDeleted { .. } => Missing::DeletedRecords,
            Self::UnknownSchemas { .. } | Self::DeniedSubjects { .. } | Self::UnknownCompatibility { .. } => {
                Missing::Schemas
            }
            Self::NoOffsets { .. } => Missing::Groups,
        }
    }

    /// How to get a complete copy.
    pub(super) fn remedy(&self) -> &'static str {
        match self {
            Self::NoTopic { .. } => "Check its name, and the permission DESCRIBE on it",
            Self::UnknownPolicy { .. } => "Get that permission, or omit --last, --since and --until",
            Self::OpenTransaction { .. } => "Try again, or raise default.api.timeout.ms in --command-config",
            Self::OldestDeleted { .. } => "Try a higher --rate, or use --last or --since",
            Self::UnknownSchemas { .. } => "Unless they are plain binary data, check --schema-registry",
            Self::DeniedSubjects { .. } | Self::UnknownCompatibility { .. } => "Check the registry user's permissions",
            Self::NoOffsets { .. } => "Check its name",
        }
    }
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTopic { pattern } => write!(f, "No topic matches --topic {pattern}"),
            Self::UnknownPolicy { topics } => write!(
                f,
                "Without the permission DESCRIBE_CONFIGS, it is unknown whether topic {} is compacted. If it is, the \
                 copy misses the keys outside the slice",
                some_of(topics)
            ),
            Self::OpenTransaction { places } => {
                write!(f, "An open transaction ends the copy early in {}", some_of(places))
            }
            Self::OldestDeleted { partition, offset, log_start } => write!(
                f,
                "The oldest records of {partition} were deleted before they could be read, so its copy starts at \
                 offset {log_start} instead of {offset}"
            ),
            Self::UnknownSchemas { topic, records } => write!(
                f,
                "Topic {topic} seems to have schema ids in {}, but the registry does not return those ids",
                counted(*records, "record")
            ),
            Self::DeniedSubjects { subjects } => write!(
                f,
                "The registry denies access to subject {}, or to its references. If it exists, the copy is missing \
                 versions of it, which only new records would need",
                some_of(subjects)
            ),
            Self::UnknownCompatibility { subjects, why } => {
                write!(f, "The copy is missing the compatibility level of subject {}. {why}", some_of(subjects))
            }
            Self::NoOffsets { group } => {
                write!(f, "Group {group} has no committed offsets in these partitions, so it is not copied")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_omission_fails_with_the_option_that_allows_it() {
        let omission = || Omission::NoOffsets { group: "g".to_owned() };
        let message = Allowed(&[Missing::Keys]).require(omission()).unwrap_err().to_string();
        let (_, name) = message.split_once("--allow-missing ").unwrap();
        assert!(Allowed(&[name.parse().unwrap()]).require(omission()).is_ok());
        assert!("group".parse::<Missing>().unwrap_err().ends_with("schemas, groups"));
    }
}
