//! Remembers how each topic and subject was declared when it was seeded. Startup can then tell a changed declaration
//! from the changes that clients have made since.
//!
//! These are notes of [`NoteKind::Topic`] with a name that no topic can have. Apache Kafka's controllers store none.
//! Their JSON and its checksums are a stored format.

use super::failure::Failure;
use ottla_base::ids::uuid_to_text;
use ottla_config::TopicOverrides;
use ottla_metadata::notes::{Note, NoteKind};
use ottla_metadata::requests::{Request, Reset};
use ottla_metadata::{MetadataImage, TopicImage};
use ottla_server::node::Node;
use ottla_server::testing::state::seeds::{Seed, Topic};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// With this limit, the records of one request fit into one batch of the controller.
const NOTES_PER_REQUEST: usize = 1000;
const CONTROLLER_TIMEOUT_MS: i32 = 10_000;

/// The declaration of a topic. It does not depend on the time, or on the paths and the layout of the seed's files.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicNote {
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    pub config: TopicOverrides,
    /// The checksums of the records, of the schemas that encode them, and of the groups' offsets.
    pub records: Option<u32>,
    pub schemas: Vec<u32>,
    pub groups: Option<u32>,
}

/// A note outlives its topic, so it has the topic's id, and says nothing about a later topic of the same name.
#[derive(Serialize, Deserialize)]
struct IdentifiedNote {
    id: String,
    #[serde(flatten)]
    declaration: TopicNote,
}

impl TopicNote {
    /// Returns the note of the topic that has this name now.
    pub(crate) fn stored(image: &MetadataImage, name: &str) -> Option<TopicNote> {
        let note = IdentifiedNote::stored(image, name)?;
        (note.id == uuid_to_text(image.topic(name)?.id)).then_some(note.declaration)
    }

    pub(crate) fn into_note(self, topic: &TopicImage) -> Note {
        IdentifiedNote { id: uuid_to_text(topic.id), declaration: self }.to_note(&topic.name)
    }

    /// `schema_checksums` is the result of [`schema_checksums`].
    pub(crate) fn of(seed: &Seed, topic: &Topic, schema_checksums: &[u32]) -> TopicNote {
        let content = seed.contents.get(&topic.name);
        let schemas = content.into_iter().flat_map(|content| &content.schemas);
        let mut schemas = Vec::from_iter(schemas.filter_map(|index| schema_checksums.get(*index).copied()));
        schemas.sort_unstable();
        let offsets = topic.groups.iter().flat_map(|(group, offsets)| {
            offsets.iter().map(move |(partition, it)| json!([group, partition, it.offset, it.metadata]))
        });
        TopicNote {
            partitions: topic.partitions,
            replicas: topic.replicas,
            config: topic.config.clone(),
            records: content.and_then(|content| content.records_checksum),
            schemas,
            groups: (!topic.groups.is_empty()).then(|| checksum(&offsets.collect())),
        }
    }
}

/// The parts of a subject's declaration that registering its missing schemas does not apply.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SubjectNote {
    pub compatibility: Option<String>,
    /// The checksum of the last schema that is not deleted.
    pub latest: Option<u32>,
}

/// A declaration that is stored under the name of its topic or subject.
pub(crate) trait Noted: Serialize + DeserializeOwned {
    const PREFIX: &str;

    fn stored(image: &MetadataImage, name: &str) -> Option<Self> {
        serde_json::from_str(&image.note(NoteKind::Topic, &[Self::PREFIX, name].concat())?).ok()
    }

    fn to_note(&self, name: &str) -> Note {
        Note { text: serde_json::to_string(self).ok(), ..Self::removal(name) }
    }

    fn removal(name: &str) -> Note {
        Note { kind: NoteKind::Topic, name: [Self::PREFIX, name].concat(), text: None }
    }
}

impl Noted for IdentifiedNote {
    const PREFIX: &str = "seed/topic/";
}

impl Noted for SubjectNote {
    const PREFIX: &str = "seed/subject/";
}

/// Returns a checksum for each declared schema, which covers its references.
pub(crate) fn schema_checksums(seed: &Seed) -> Vec<u32> {
    let mut all = Vec::<u32>::new();
    for (index, schema) in seed.declared.schemas.iter().enumerate() {
        let references = Value::from_iter(schema.references.iter().map(|(name, at)| json!([name, all.get(*at)])));
        all.push(checksum(&json!([
            schema.subject,
            schema.schema_type,
            schema.text,
            references,
            schema.metadata,
            schema.rule_set,
            schema.import.map(|import| import.id),
            seed.normalized.contains(&index),
        ])));
    }
    all
}

fn checksum(value: &Value) -> u32 {
    crc32c::crc32c(value.to_string().as_bytes())
}

/// Makes the notes follow the topics that a reset has recreated from `before` or from a snapshot. Their ids do not show
/// this: a restored topic may have a new id, and a client's next topic may get the id of one that the reset has deleted.
pub(crate) async fn carry_notes(
    node: &Node,
    before: &MetadataImage,
    snapshot: Option<&MetadataImage>,
) -> Result<(), Failure> {
    let image = node.metadata.image_full();
    let notes = std::iter::once(&*image).chain(snapshot).flat_map(|it| it.notes(NoteKind::Topic));
    let names = BTreeSet::from_iter(notes.filter_map(|(name, _)| name.strip_prefix(IdentifiedNote::PREFIX)));
    let carried = names.into_iter().map(|name| {
        let declaration = match snapshot.filter(|it| it.topic(name).is_some()) {
            Some(snapshot) => TopicNote::stored(snapshot, name),
            None => TopicNote::stored(&image, name).or_else(|| TopicNote::stored(before, name)),
        };
        declaration
            .zip(image.topic(name))
            .map_or_else(|| IdentifiedNote::removal(name), |(it, topic)| it.into_note(topic))
    });
    let changed = Vec::from_iter(carried.filter(|note| image.note(note.kind, &note.name) != note.text));
    store(node, changed).await
}

/// Writes the notes, and returns when this node has applied them.
pub(super) async fn store(node: &Node, notes: Vec<Note>) -> Result<(), Failure> {
    if node.controller.is_kafka() {
        return Ok(());
    }
    for notes in notes.chunks(NOTES_PER_REQUEST) {
        let request = Request::Reset(Reset { deleted_topics: Vec::new(), notes: notes.to_vec() });
        let response = node.controller.request_until_applied(request, CONTROLLER_TIMEOUT_MS).await;
        response.map_err(|error| Failure::of("the declarations cannot be saved", &error))?;
    }
    Ok(())
}
