//! Notes describe the topics, transactional ids and schemas that a reset through the test controls has removed, but
//! that running clients may still have cached. They also hold the declarations of seeded topics and subjects.
//!
//! A note is stored as the configuration of a resource type that Kafka does not have. So it is replicated and survives
//! a restart, and no client can read or write it. A cluster that was never reset or seeded has only
//! the notes of deleted topics.

pub mod deletions;
pub mod inheritance;

use crate::image::{ConfigResource, Configs, MetadataImage};
use ottla_base::ids::Uuid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The key of the metadata offset at which a note was written. The other keys hold the parts of its text, in order.
pub const OFFSET_KEY: &str = "offset";

/// What a note is about. The number is its resource type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoteKind {
    /// A [`FormerTopic`], by its name. Names that begin with `seed/` hold declarations instead.
    Topic = 120,
    /// The producer of a transactional id.
    TransactionalId = 121,
    /// A schema with its id.
    Schema = 122,
    /// The highest schema id of a context.
    HighestSchemaId = 123,
    /// A deleted topic, by its id. These notes have [their own keys](crate::notes::deletions).
    Deletion = 124,
}

impl NoteKind {
    /// The kinds that resets and seeds write.
    pub const ALL: [NoteKind; 4] =
        [NoteKind::Topic, NoteKind::TransactionalId, NoteKind::Schema, NoteKind::HighestSchemaId];

    pub fn resource(self, name: &str) -> ConfigResource {
        ConfigResource::new(self as i8, name)
    }

    pub fn of(resource: &ConfigResource) -> Option<NoteKind> {
        NoteKind::ALL.into_iter().chain([NoteKind::Deletion]).find(|kind| *kind as i8 == resource.resource_type)
    }
}

/// A note to write. One without a text removes the note of its name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Note {
    pub kind: NoteKind,
    pub name: String,
    pub text: Option<String>,
}

/// The state that a recreated topic inherits from the topic of the same name that a reset deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerTopic {
    /// The leader epoch at which new partitions begin.
    pub next_leader_epoch: i32,
    /// The leader of each partition.
    pub leaders: Vec<i32>,
    /// The topic id to reuse. It is set only after every broker has removed the old topic's logs, because a broker
    /// would otherwise mistake them for the new topic's logs.
    pub id: Option<Uuid>,
}

impl fmt::Display for FormerTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let leaders = Vec::from_iter(self.leaders.iter().map(i32::to_string));
        write!(f, "{} {}", self.next_leader_epoch, leaders.join(","))?;
        self.id.map_or(Ok(()), |id| write!(f, " {id}"))
    }
}

impl MetadataImage {
    pub fn note(&self, kind: NoteKind, name: &str) -> Option<String> {
        let parts = self.configs(&kind.resource(name))?.iter().filter(|(key, _)| *key != OFFSET_KEY);
        Some(parts.map(|(_, part)| part.as_str()).collect())
    }

    /// Returns the names of all notes of a kind, each with its stored keys.
    pub fn notes(&self, kind: NoteKind) -> impl Iterator<Item = (&str, &Configs)> {
        let from = self.configs.range(kind.resource("")..);
        from.take_while(move |(resource, _)| resource.resource_type == kind as i8)
            .map(|(resource, keys)| (resource.name.as_str(), keys))
    }

    /// Returns the names of the topics that will have their former ids again.
    pub fn former_topic_names(&self) -> BTreeMap<Uuid, String> {
        let with_id = |name: &str| Some((self.former_topic(name)?.id?, name.to_owned()));
        self.notes(NoteKind::Topic).filter_map(|(name, _)| with_id(name)).collect()
    }

    pub fn former_topic(&self, name: &str) -> Option<FormerTopic> {
        let text = self.note(NoteKind::Topic, name)?;
        let mut words = text.split(' ');
        Some(FormerTopic {
            next_leader_epoch: words.next()?.parse().ok()?,
            leaders: words.next()?.split(',').map(|id| id.parse().ok()).collect::<Option<_>>()?,
            id: words.next().and_then(|id| id.parse().ok()),
        })
    }
}
