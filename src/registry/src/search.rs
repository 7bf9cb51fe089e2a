//! Finds the schema that an id, a GUID or a version stands for. Each context counts its own ids, and a consumer often
//! names no context. So a subject that the default context cannot answer for is searched in the others, as in Confluent.
//!
//! Invariant: where several contexts could answer with different schemas, none does. Confluent takes the first.

use crate::errors::{Code, Result};
use crate::names::{self, ANY, DEFAULT};
use crate::parsed::referenced;
use crate::records::Stored;
use crate::request::{SchemaKey, Version};
use crate::state::{Place, State};
use ottla_base::ids::Uuid;

#[derive(Clone, Debug)]
pub struct Found<'a> {
    pub subject: String,
    pub version: i32,
    pub stored: &'a Stored,
}

impl<'a> Found<'a> {
    fn at(((subject, version), stored): (&Place, &'a Stored)) -> Found<'a> {
        Found { subject: subject.to_string(), version: *version, stored }
    }
}

/// `subject` is the parameter: a subject, a context alone, or `:*:name` from a reader that cannot know the context.
pub fn by_key<'a>(state: &'a State, key: &SchemaKey, subject: &str) -> Result<Found<'a>> {
    let subject = state.unaliased(subject);
    let (found, name) = match key {
        SchemaKey::Id(id) => (by_id(state, *id, &subject)?, id.to_string()),
        SchemaKey::Guid(text) => {
            let found = Uuid::try_parse(text).ok().map(|guid| by_guid(state, guid, &subject));
            (found.transpose()?.flatten(), text.clone())
        }
    };
    found.ok_or_else(|| match names::context_of(&subject) {
        DEFAULT => Code::SchemaNotFound.says(format!("Schema {name} not found")),
        _ => Code::SchemaNotFound.says(format!("Schema {name} not found in {subject}")),
    })
}

fn by_id<'a>(state: &'a State, id: i32, subject: &str) -> Result<Option<Found<'a>>> {
    let in_subject = |subject: &str| state.id_in_subject(subject, id).map(Found::at);
    let in_context = |context: &str| state.of_id(context, id).next().map(Found::at);
    if let Some(name) = subject.strip_prefix(ANY) {
        return match only(state, state.contexts().filter_map(|context| in_subject(&format!("{context}{name}"))))? {
            None => only(state, state.contexts().filter_map(in_context)),
            found => Ok(found),
        };
    }
    match (names::split(subject), in_subject(subject)) {
        ((context, ""), _) => Ok(in_context(context)),
        ((DEFAULT, _), None) => {
            let found = only(state, namesakes(state, subject).filter_map(|other| in_subject(&other)))?;
            // A consumer names its own topic's subject, also for a record that was copied from another topic.
            Ok(found.or_else(|| in_context(DEFAULT)))
        }
        (_, found) => Ok(found),
    }
}

/// A GUID stands for one text everywhere, but the references of that text lead to other schemas in each context.
fn by_guid<'a>(state: &'a State, guid: Uuid, subject: &str) -> Result<Option<Found<'a>>> {
    let all = || state.of_guid(guid);
    let Some(name) = subject.strip_prefix(ANY) else {
        let near = all().find(|(_, it)| it.content.context == names::context_of(subject));
        return Ok(near.or_else(|| all().next()).map(Found::at));
    };
    match only(state, all().filter(|((own, _), _)| names::split(own).1 == name).map(Found::at))? {
        None => only(state, all().map(Found::at)),
        found => Ok(found),
    }
}

pub fn by_version<'a>(state: &'a State, subject: &str, version: Version, with_deleted: bool) -> Result<Found<'a>> {
    let find = |subject: String| {
        state.find(&subject, version, with_deleted).map(|(version, stored)| Found { subject, version, stored })
    };
    find(subject.to_owned())
        .or_else(|missing| only(state, namesakes(state, subject).filter_map(|other| find(other).ok()))?.ok_or(missing))
}

/// Returns the subjects of the same name in the other contexts. A subject that names its context has none.
pub fn namesakes<'a>(state: &'a State, subject: &'a str) -> impl Iterator<Item = String> {
    let others = state.contexts().skip(1).take_while(move |_| names::context_of(subject) == DEFAULT);
    others.map(move |context| format!("{context}{subject}"))
}

/// Returns the first candidate, unless another one is a different schema.
fn only<'a>(state: &State, mut candidates: impl Iterator<Item = Found<'a>>) -> Result<Option<Found<'a>>> {
    let Some(first) = candidates.next() else { return Ok(None) };
    let mut compared = &first.stored.content.context;
    for other in candidates {
        // The candidates of one context are one schema, and come one after the other.
        if other.stored.content.context == *compared {
            continue;
        }
        compared = &other.stored.content.context;
        if other.stored.content != first.stored.content || texts(state, other.stored) != texts(state, first.stored) {
            return Err(Code::Ambiguous.says(format!(
                "The context has to be named: the subjects {} and {} both fit, and have different schemas",
                first.subject, other.subject
            )));
        }
    }
    Ok(Some(first))
}

/// Returns the texts of all that a schema refers to.
fn texts<'a>(state: &'a State, stored: &'a Stored) -> Option<Vec<&'a str>> {
    Some(referenced(&stored.content, state).ok()?.iter().map(|it| it.text).collect())
}
