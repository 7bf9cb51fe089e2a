//! The schemas that a reset of the test controls has removed. Serializers have cached their ids and keep using them.
//!
//! Each id is stored as a [`Note`] in the cluster metadata, with the records of its versions and their references.
//! These schemas belong to no subject, so they are neither listed nor checked for compatibility.
//!
//! Invariant: a retired id is reassigned only to the schema that had it.

use crate::call::Reply;
use crate::content::Content;
use crate::parsed::referenced;
use crate::records::Record;
use crate::request::{Aspect, Request, Route, SchemaKey, Version};
use crate::state::{State, SubjectVersion};
use crate::{conflicts, names, reads};
use ottla_base::ids::Uuid;
use ottla_coordinator::entries::Record as _;
use ottla_metadata::MetadataImage;
use ottla_metadata::notes::{Note, NoteKind};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The name of a schema's note. It has all that a search needs, so that only a matching note is parsed.
#[derive(Clone, Copy, Debug)]
struct Name<'a> {
    id: i32,
    guid: Uuid,
    has_references: bool,
    context: &'a str,
}

impl<'a> Name<'a> {
    fn all(image: &'a MetadataImage) -> impl Iterator<Item = Name<'a>> {
        image.notes(NoteKind::Schema).filter_map(|(name, _)| {
            let mut words = name.splitn(4, ' ');
            Some(Name {
                id: words.next()?.parse().ok()?,
                guid: words.next()?.parse().ok()?,
                has_references: words.next()?.parse().ok()?,
                context: words.next()?,
            })
        })
    }

    /// Returns a registry that has only this schema and its references.
    fn state(&self, image: &MetadataImage) -> State {
        let text = image.note(NoteKind::Schema, &self.to_string()).unwrap_or_default();
        let mut state = State::default();
        for (key, value) in serde_json::from_str::<Vec<(String, String)>>(&text).unwrap_or_default() {
            state.replay(Record::decode(key.as_bytes(), Some(value.as_bytes())).unwrap_or(Record::Foreign));
        }
        state
    }
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.id, self.guid, self.has_references, self.context)
    }
}

/// Returns the notes that retire all schemas of `state`.
pub(crate) fn notes(state: &State) -> Vec<Note> {
    let image = &*state.metadata;
    let mut by_id = BTreeMap::<_, (Name<'_>, Vec<SubjectVersion>)>::new();
    for (place, stored) in state.in_scope(names::GLOBAL) {
        let content = &stored.content;
        let has_references = !content.references.is_empty();
        let name = Name { id: stored.id, guid: content.guid(), has_references, context: &content.context };
        by_id.entry((name.context, name.id)).or_insert((name, Vec::new())).1.push(place);
    }
    let mut notes = Vec::new();
    for (context, ids) in state.contexts_that_reached(1) {
        let text = Some(ids.highest_id.max(highest_id(image, context)).to_string());
        notes.push(Note { kind: NoteKind::HighestSchemaId, name: context.to_owned(), text });
    }
    // An import may have chosen a retired id.
    let replaced =
        Name::all(image).filter(|old| by_id.get(&(old.context, old.id)).is_some_and(|(new, _)| new.guid != old.guid));
    notes.extend(replaced.map(|name| Note { kind: NoteKind::Schema, name: name.to_string(), text: None }));
    for (name, places) in by_id.values() {
        notes.push(Note { kind: NoteKind::Schema, name: name.to_string(), text: Some(records(state, places)) });
    }
    notes
}

/// Returns the keys and values of the records of these versions and of all that they refer to, as JSON.
fn records(state: &State, places: &[SubjectVersion]) -> String {
    let mut waiting = places.to_vec();
    let mut seen = BTreeSet::new();
    let mut records = Vec::new();
    while let Some(place) = waiting.pop() {
        let (subject, version) = (place.0.to_string(), place.1);
        let Some(stored) = state.at(&subject, version).filter(|_| seen.insert(place)) else { continue };
        let Content { context, references, .. } = &*stored.content;
        waiting.extend(references.iter().map(|it| (names::within(context, &it.subject).into(), it.version)));
        if let Ok((key, Some(value))) = (Record::Schema { subject, version, stored: Some(stored.clone()) }).encode() {
            records.push(json!([String::from_utf8_lossy(&key), String::from_utf8_lossy(&value)]));
        }
    }
    Value::Array(records).to_string()
}

pub(crate) fn highest_id(image: &MetadataImage, context: &str) -> i32 {
    image.note(NoteKind::HighestSchemaId, context).and_then(|id| id.parse().ok()).unwrap_or(0)
}

/// Returns the id that `content` had, if its references still lead to the same texts.
pub(crate) fn id_of(state: &State, content: &Content) -> Option<i32> {
    let guid = content.guid();
    let texts = |content: &Content, state: &State| {
        referenced(content, state).ok().map(|all| Vec::from_iter(all.iter().map(|it| it.text.to_owned())))
    };
    let is_same = |name: &Name<'_>| {
        let old = name.state(&state.metadata);
        let mut versions = old.of_id(name.context, name.id);
        conflicts::check(&old, name.context, name.id, None).is_ok()
            && versions.any(|(_, it)| *it.content == *content && texts(&it.content, &old) == texts(content, state))
    };
    let is_free = |name: &Name<'_>| state.of_id(name.context, name.id).next().is_none();
    let candidates = Name::all(&state.metadata).filter(|name| name.guid == guid && name.context == content.context);
    candidates.filter(is_free).find(is_same).map(|name| name.id)
}

/// Serves a deserializer's request for a retired schema, or for a version that such a schema references.
pub(crate) fn read(image: &MetadataImage, request: &Request) -> Option<Reply> {
    let candidates = |is_wanted: &dyn Fn(&Name<'_>) -> bool, context: &str| {
        let mut names = Vec::from_iter(Name::all(image).filter(|name| is_wanted(name)));
        names.sort_by_key(|name| (name.context != context, Reverse(name.id)));
        names.into_iter().map(|name| name.state(image))
    };
    match &request.route {
        Route::Schema(key, aspect) => {
            let is_asked = |name: &Name<'_>| match key {
                SchemaKey::Id(id) => name.id == *id,
                SchemaKey::Guid(guid) => guid.parse::<Uuid>().is_ok_and(|guid| guid == name.guid),
            };
            candidates(&is_asked, names::context_of(&request.parameters.subject))
                .find_map(|state| reads::schema(&state, request, key, *aspect).ok())
        }
        Route::Version(subject, version @ Version::Number(number), Aspect::Complete) => {
            candidates(&|name| name.has_references, names::context_of(subject))
                .filter(|state| state.referrers((subject.as_str().into(), *number)).next().is_some())
                .find_map(|state| reads::version(&state, request, subject, *version, Aspect::Complete).ok())
        }
        _ => None,
    }
}
