//! What a copy can be missing of its selection. Each omission fails the command, unless `--allow-missing` names it.

use super::error::{CopyError, Result};
use super::progress::note;
use crate::words::{counted, some_of};
use ottla_client::TopicPartition;
use ottla_record::schema_id::SchemaId;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// How many unknown schema ids of a topic can be accepted one by one.
pub(super) const UNKNOWN_IDS_MAX: usize = 20;

/// A value of `--allow-missing`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Missing {
    Topics,
    Settings,
    Keys,
    OpenTransactions,
    DeletedRecords,
    Schemas,
    /// The schemas that a topic's records seem to name, or only the one with this id.
    SchemasOf {
        topic: String,
        id: Option<String>,
    },
    RegistrySettings,
    Groups,
}

const NAMES: [(&str, Missing); 8] = [
    ("topics", Missing::Topics),
    ("settings", Missing::Settings),
    ("keys", Missing::Keys),
    ("open-transactions", Missing::OpenTransactions),
    ("deleted-records", Missing::DeletedRecords),
    ("schemas", Missing::Schemas),
    ("registry-settings", Missing::RegistrySettings),
    ("groups", Missing::Groups),
];

impl Missing {
    fn includes(&self, other: &Missing) -> bool {
        match (self, other) {
            (Self::Schemas, Self::SchemasOf { .. } | Self::RegistrySettings) => true,
            (Self::SchemasOf { topic, id: None }, Self::SchemasOf { topic: other, .. }) => topic == other,
            _ => self == other,
        }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SchemasOf { topic, id: None } => write!(f, "schemas:{topic}"),
            Self::SchemasOf { topic, id: Some(id) } => write!(f, "schemas:{topic}:{id}"),
            _ => NAMES.iter().filter(|(_, it)| it == self).try_for_each(|(name, _)| f.write_str(name)),
        }
    }
}

impl FromStr for Missing {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Missing, String> {
        if let Some(place) = text.strip_prefix("schemas:").filter(|it| !it.is_empty()) {
            let (topic, id) = place.split_once(':').map_or((place, None), |(topic, id)| (topic, Some(id.to_owned())));
            return Ok(Missing::SchemasOf { topic: topic.to_owned(), id });
        }
        let found = NAMES.into_iter().find(|(name, _)| *name == text).map(|(_, it)| it);
        found.ok_or_else(|| format!("expected {}, schemas:TOPIC or schemas:TOPIC:ID", NAMES.map(|it| it.0).join(", ")))
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct Allowed<'a>(pub &'a [Missing]);

impl Allowed<'_> {
    pub(super) fn contains(self, kind: &Missing) -> bool {
        self.0.iter().any(|it| it.includes(kind))
    }

    /// Fails with all omissions that are not allowed, so that one further run can accept them.
    pub(super) fn require(self, omissions: &[Omission]) -> Result<()> {
        let (mut rejected, mut values) = (Vec::new(), BTreeSet::new());
        for omission in omissions {
            let needed = Vec::from_iter(omission.values().into_iter().filter(|it| !self.contains(it)));
            rejected.extend((!needed.is_empty()).then(|| omission.clone()));
            values.extend(needed);
        }
        if rejected.is_empty() { Ok(()) } else { Err(CopyError::Incomplete { omissions: rejected, values }) }
    }

    /// Like [`Allowed::require`], but also reports the allowed omissions.
    pub(super) fn accept(self, omissions: &[Omission]) -> Result<()> {
        self.require(omissions).map(|()| omissions.iter().for_each(|it| note(&format!("{it}."))))
    }
}

#[derive(Clone, Debug)]
pub(super) enum Omission {
    NoTopic {
        pattern: String,
    },
    DeniedSettings {
        topics: Vec<String>,
    },
    UnknownSettings {
        topic: String,
        names: Vec<String>,
    },
    UnknownPolicy {
        topics: Vec<String>,
    },
    OpenTransaction {
        places: Vec<String>,
    },
    OldestDeleted {
        partition: TopicPartition,
        offset: i64,
        log_start: i64,
    },
    NoRegistry {
        topic: String,
    },
    SkippedRegistry {
        topic: String,
    },
    /// `ids` has at most one more than [`UNKNOWN_IDS_MAX`].
    UnknownSchemas {
        topic: String,
        records: usize,
        ids: BTreeSet<SchemaId>,
    },
    DeniedIds {
        topic: String,
        ids: BTreeSet<SchemaId>,
    },
    DeniedSubjects {
        subjects: Vec<String>,
    },
    UnlistedSubjects,
    UnknownCompatibility {
        scopes: Vec<String>,
        why: String,
    },
    DeniedGroups {
        groups: Vec<String>,
    },
    UnlistedGroups {
        why: String,
    },
}

impl Omission {
    /// The narrowest values of `--allow-missing` that accept it together.
    fn values(&self) -> Vec<Missing> {
        let of = |topic: &str, id| Missing::SchemasOf { topic: topic.to_owned(), id };
        vec![match self {
            Self::NoTopic { .. } => Missing::Topics,
            Self::DeniedSettings { .. } | Self::UnknownSettings { .. } => Missing::Settings,
            Self::UnknownPolicy { .. } => Missing::Keys,
            Self::OpenTransaction { .. } => Missing::OpenTransactions,
            Self::OldestDeleted { .. } => Missing::DeletedRecords,
            Self::UnknownSchemas { topic, ids, .. } | Self::DeniedIds { topic, ids }
                if ids.len() <= UNKNOWN_IDS_MAX =>
            {
                return ids.iter().map(|id| of(topic, Some(id.to_string()))).collect();
            }
            Self::UnknownSchemas { topic, .. }
            | Self::DeniedIds { topic, .. }
            | Self::NoRegistry { topic }
            | Self::SkippedRegistry { topic } => of(topic, None),
            Self::DeniedSubjects { .. } | Self::UnlistedSubjects => Missing::Schemas,
            Self::UnknownCompatibility { .. } => Missing::RegistrySettings,
            Self::DeniedGroups { .. } | Self::UnlistedGroups { .. } => Missing::Groups,
        }]
    }

    /// How to get a complete copy.
    pub(super) fn remedy(&self) -> &'static str {
        match self {
            Self::NoTopic { .. } => "Check its name, and the permission DESCRIBE on it",
            Self::DeniedSettings { .. } | Self::DeniedGroups { .. } => "Grant that permission with kafka-acls",
            Self::UnknownSettings { .. } => "Note their values, which ottla restore takes as --config",
            Self::UnknownPolicy { .. } => "Get that permission, or omit --last, --since and --until",
            Self::OpenTransaction { .. } => "Try again, or raise default.api.timeout.ms in --command-config",
            Self::OldestDeleted { .. } => "Try a higher --rate, or use --last or --since",
            Self::NoRegistry { .. } | Self::SkippedRegistry { .. } => "Add --schema-registry URL to copy the schemas",
            Self::UnknownSchemas { .. } => "Unless they are dead letters or plain binary data, check --schema-registry",
            Self::DeniedSubjects { .. } | Self::UnlistedSubjects | Self::UnknownCompatibility { .. } => {
                "Check the registry user's permissions"
            }
            Self::DeniedIds { .. } => "Unless they are numbers, check the registry user's permissions",
            Self::UnlistedGroups { .. } => "Try again when all brokers are running",
        }
    }
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTopic { pattern } => write!(f, "No topic matches --topic {pattern}"),
            Self::DeniedSettings { topics } => write!(
                f,
                "Cannot read the settings of topic {} without the permission DESCRIBE_CONFIGS, so the copy assumes \
                 cleanup.policy=delete, the message.timestamp.type of the records, and defaults for the rest",
                some_of(topics)
            ),
            Self::UnknownSettings { topic, names } => write!(
                f,
                "Topic {topic} has settings that Kafka does not define, which are not copied because they might be \
                 secrets: {}",
                names.join(", ")
            ),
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
            Self::NoRegistry { topic } => write!(
                f,
                "Topic {topic} seems to have schema ids in its records, which deserializers cannot read without their \
                 schemas"
            ),
            Self::SkippedRegistry { topic } => {
                write!(f, "Topic {topic} holds the schemas of a registry, and is not copied as a topic")
            }
            Self::UnknownSchemas { topic, records, ids } => write!(
                f,
                "Topic {topic} seems to have schema ids in {}, but the registry does not return those ids, such as {}",
                counted(*records, "record"),
                Vec::from_iter(ids.iter().take(3).map(SchemaId::to_string)).join(", ")
            ),
            Self::DeniedIds { topic, .. } => write!(
                f,
                "Topic {topic} has keys or values of 8 bytes that begin like a schema id, and the registry denies access \
                 to those ids"
            ),
            Self::DeniedSubjects { subjects } => write!(
                f,
                "The registry denies access to subject {}, or to its references. If it exists, the copy is missing \
                 versions of it, which only new records would need",
                some_of(subjects)
            ),
            Self::UnlistedSubjects => {
                write!(f, "The registry denies the list of its subjects, so the copy has only those of its topics")
            }
            Self::UnknownCompatibility { scopes, why } => {
                write!(f, "The copy is missing the compatibility level of {}. {why}", some_of(scopes))
            }
            Self::DeniedGroups { groups } => {
                write!(f, "Cannot read the offsets of group {} without the permission DESCRIBE on it", some_of(groups))
            }
            Self::UnlistedGroups { why } => write!(f, "Cannot list all groups, so some may be missing: {why}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed(text: &str) -> Vec<Missing> {
        text.split(',').map(|it| it.parse().unwrap()).collect()
    }

    fn unknown(topic: &str, ids: impl IntoIterator<Item = i32>) -> Omission {
        Omission::UnknownSchemas {
            topic: topic.to_owned(),
            records: 1,
            ids: ids.into_iter().map(SchemaId::Number).collect(),
        }
    }

    #[test]
    fn omissions_fail_once_with_the_option_that_allows_them() {
        let omissions =
            [Omission::DeniedGroups { groups: vec!["g".to_owned()] }, unknown("a", [7]), unknown("b", 1..99)];
        let message = Allowed(&[Missing::Keys]).require(&omissions).unwrap_err().to_string();
        let (_, values) = message.split_once("--allow-missing ").unwrap();
        assert_eq!(values, "schemas:a:7,schemas:b,groups");
        assert!(Allowed(&allowed(values)).require(&omissions).is_ok());
        assert!("group".parse::<Missing>().unwrap_err().contains("groups"));
    }

    #[test]
    fn an_accepted_id_accepts_no_other_gap() {
        let accepts = |values, omission| Allowed(&allowed(values)).require(&[omission]).is_ok();
        let no_registry = || Omission::NoRegistry { topic: "a".to_owned() };
        assert!(["schemas", "schemas:a", "schemas:a:7"].into_iter().all(|it| accepts(it, unknown("a", [7]))));
        for other in [unknown("a", [7, 8]), unknown("b", [7]), no_registry(), Omission::UnlistedSubjects] {
            assert!(!accepts("schemas:a:7", other));
        }
        assert!(accepts("schemas:a", no_registry()) && !accepts("schemas:a", Omission::UnlistedSubjects));
    }
}
