//! The controller's part of the test controls' reset operation. It deletes topics, and stores notes about the deleted
//! state ([`ottla_metadata::notes`]).
//!
//! `delete.topic.enable` does not apply, because it is a rule for clients.

use crate::config_schema::config_record;
use crate::decision::{Context, Decision};
use crate::deletions;
use ottla_metadata::notes::{FormerTopic, Note, NoteKind, OFFSET_KEY};
use ottla_metadata::requests::{Reset, Response};
use ottla_metadata::{ConfigResource, Configs, MetadataImage, VersionedRecord};
use ottla_record::generated::metadata::{MetadataRecord, RemoveTopicRecord};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The controller keeps the newest notes of each kind, up to this number and size.
const NOTES_MAX: usize = 10_000;
const NOTES_BYTES_MAX: usize = 16 << 20;
/// The size of the parts that a note is split into, because a string in a record has at most 32,767 bytes.
const PART_BYTES_MAX: usize = 32_000;

pub(crate) fn reset(ctx: &Context<'_>, request: &Reset) -> Decision {
    let mut records = Vec::new();
    for kind in NoteKind::ALL.into_iter().filter(|kind| request.notes.iter().any(|note| note.kind == *kind)) {
        records.extend(oldest(ctx.image, kind).into_iter().flat_map(|name| removal(ctx.image, kind, name)));
    }
    // Remove the old note of a topic that is deleted without a new one. Otherwise the recreated topic would reuse its
    // id, and a broker that is down now could keep the old logs.
    let noted = BTreeSet::from_iter(request.notes.iter().filter(|it| it.kind == NoteKind::Topic).map(|it| &*it.name));
    let topics = request.deleted_topics.iter().filter_map(|id| ctx.image.topic_by_id(*id));
    for topic in topics.filter(|topic| !noted.contains(&*topic.name)) {
        records.extend(removal(ctx.image, NoteKind::Topic, &topic.name));
    }
    for Note { kind, name, text } in &request.notes {
        records.extend(removal(ctx.image, *kind, name));
        records.extend(text.iter().flat_map(|text| note_records(&kind.resource(name), text, ctx.next_offset)));
    }
    // A later topic may get the id of a restored one, and must not inherit anything.
    let predecessors = request.deleted_topics.iter().filter_map(|id| ctx.image.predecessors(*id).next());
    records.extend(predecessors.flat_map(|deletion| deletions::erasure(ctx.image, deletion)));
    let mut seen = BTreeSet::new();
    let deleted = request.deleted_topics.iter().filter(|id| ctx.image.topic_by_id(**id).is_some() && seen.insert(**id));
    let removed = deleted.map(|id| MetadataRecord::RemoveTopic(RemoveTopicRecord { topic_id: *id }));
    records.extend(removed.map(|record| VersionedRecord::new(record, 0)));
    Decision::of(records, Response::Done)
}

/// Puts each partition's former leader first, if it may lead. This avoids a leader change, after which KafkaJS rejoins
/// its group once for each broker and may deliver records twice.
pub(crate) fn with_former_leaders(
    ctx: &Context<'_>,
    mut placed: Vec<Vec<i32>>,
    former: Option<&FormerTopic>,
) -> Vec<Vec<i32>> {
    let may_lead = |id: i32| ctx.image.broker(id).is_some_and(|it| it.is_active() && it.has_uncordoned_dirs());
    let leaders = former.into_iter().flat_map(|former| &former.leaders);
    for (replicas, leader) in placed.iter_mut().zip(leaders).filter(|(_, leader)| may_lead(**leader)) {
        let count = replicas.len();
        replicas.retain(|id| id != leader);
        replicas.insert(0, *leader);
        replicas.truncate(count);
    }
    placed
}

/// Returns the records that remove a note, if there is one.
pub(crate) fn removal(image: &MetadataImage, kind: NoteKind, name: &str) -> Vec<VersionedRecord> {
    let resource = kind.resource(name);
    let keys = image.configs(&resource).into_iter().flat_map(Configs::keys);
    keys.map(|key| config_record(&resource, key.clone(), None)).collect()
}

fn note_records(resource: &ConfigResource, mut text: &str, offset: i64) -> Vec<VersionedRecord> {
    let mut keys = BTreeMap::from([(OFFSET_KEY.to_owned(), offset.to_string())]);
    while !text.is_empty() {
        let (part, rest) = text.split_at(text.floor_char_boundary(PART_BYTES_MAX));
        keys.insert(format!("{:05}", keys.len()), part.to_owned());
        text = rest;
    }
    keys.into_iter().map(|(key, value)| config_record(resource, key, Some(value))).collect()
}

/// Returns the names of the notes that are beyond the limits.
fn oldest(image: &MetadataImage, kind: NoteKind) -> Vec<&str> {
    let mut notes = Vec::from_iter(image.notes(kind));
    notes.sort_by_cached_key(|(_, keys)| Reverse(keys.get(OFFSET_KEY).and_then(|offset| offset.parse::<i64>().ok())));
    let mut bytes = 0;
    let fitting = notes.iter().take(NOTES_MAX).take_while(|(name, keys)| {
        bytes += name.len() + keys.values().map(String::len).sum::<usize>();
        bytes <= NOTES_BYTES_MAX
    });
    let kept = fitting.count();
    notes.into_iter().skip(kept).map(|(name, _)| name).collect()
}
