//! Finds the schema for an id, a GUID or a version. Each context assigns its own ids, and a consumer often names no
//! context. As in Confluent, the other contexts are therefore searched if the default context has no match.
//!
//! Invariant: the request fails if several contexts match with different schemas, whereas Confluent returns the first.
//! A context that may have deleted the id permanently counts as a match, because records outlive their schemas.
//!
//! One case is not detected: a context has permanently deleted the id from the consumer's subject, but keeps it under
//! another subject. If a second context has that subject and id, its schema is returned.
//!
//! For an id with `subject=pay-value`, the order is that subject, then `pay-value` in the other contexts, then anywhere
//! in the default context. A permanent deletion by another registry may have left no trace, and is then not detected.
//!
//! The request also fails if the subject or the context that matches has several schemas with the id. See [`conflicts`].

use crate::conflicts;
use crate::content::Content;
use crate::errors::{Code, Result};
use crate::names::{self, ANY, DEFAULT};
use crate::parsed::referenced;
use crate::records::Stored;
use crate::request::{SchemaKey, Version};
use crate::state::{State, SubjectVersion};
use ottla_base::ids::Uuid;

#[derive(Clone, Debug)]
pub(crate) struct Found<'a> {
    pub subject: String,
    pub version: i32,
    pub stored: &'a Stored,
}

impl<'a> Found<'a> {
    fn at(((subject, version), stored): (&SubjectVersion, &'a Stored)) -> Found<'a> {
        Found { subject: subject.to_string(), version: *version, stored }
    }
}

/// Finds a schema by id or GUID. `subject` is the query parameter: a subject, a context alone, or `:*:name` from a
/// reader that cannot know the context.
pub(crate) fn by_key<'a>(state: &'a State, key: &SchemaKey, subject: &str) -> Result<Found<'a>> {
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
    let in_subject = |subject: &str| {
        let checked = conflicts::check(state, names::context_of(subject), id, Some(subject));
        checked.map(|()| state.id_in_subject(subject, id).map(Found::at))
    };
    let in_context = |context: &str| {
        conflicts::check(state, context, id, None).map(|()| state.of_id(context, id).next().map(Found::at))
    };
    let in_any = |find: &dyn Fn(&str) -> Result<Option<Found<'a>>>| {
        let all = state.contexts().filter_map(|context| find(context).transpose());
        unambiguous(state, all.collect::<Result<Vec<_>>>()?.into_iter())
    };
    let (name, is_any) = match (subject.strip_prefix(ANY), names::split(subject), in_subject(subject)?) {
        (Some(name), ..) => (name, true),
        (None, (context, ""), _) => return in_context(context),
        (None, (DEFAULT, name), None) => (name, false),
        (None, _, found) => return Ok(found),
    };
    let found = match in_any(&|context| in_subject(&format!("{context}{name}")))? {
        None if is_any => in_any(&in_context)?,
        // A consumer names its own topic's subject, also for a record that was copied from another topic.
        None => in_context(DEFAULT)?,
        found => found,
    };
    match found.as_ref().and_then(|found| Some((found, competing_context(state, found, name)?))) {
        None => Ok(found),
        Some((found, competitor)) => Err(Code::Ambiguous.says(format!(
            "The context has to be named: the subject {} has the id {id}, and the context {} may have given that id \
             to another schema for {name}",
            found.subject,
            names::shown(competitor)
        ))),
    }
}

/// Returns another context from which a record with the id of `found` may come, if its reader has named only `name`.
///
/// `_schemas` does not say which subject had a deleted id, so this relies on what compaction keeps: the highest ids.
fn competing_context<'a>(state: &'a State, found: &Found<'_>, name: &str) -> Option<&'a str> {
    if found.subject == name {
        return None;
    }
    let Stored { id, content, .. } = found.stored;
    let has_same_name = names::split(&found.subject).1 == name;
    let mut others = state.contexts_that_reached(*id).filter(|(context, _)| *context != content.context);
    let competitor = others.find(|(context, ids)| {
        let may_be_deleted = *id <= ids.highest_id_at_deletion;
        match state.of_id(context, *id).next() {
            // Imports leave gaps too, so a gap alone does not outweigh a subject of the right name.
            None => may_be_deleted || !has_same_name,
            Some(_) if has_same_name => false,
            Some((_, other)) => {
                let has_subject = state.versions(&format!("{context}{name}"), true).next().is_some();
                let is_in_conflict = || conflicts::check(state, context, *id, None).is_err();
                (may_be_deleted || has_subject) && (!is_same(state, other, found.stored) || is_in_conflict())
            }
        }
    });
    competitor.map(|(context, _)| context)
}

/// Finds a schema by GUID. A GUID has the same text in every context, but its references resolve to different schemas
/// in each.
fn by_guid<'a>(state: &'a State, guid: Uuid, subject: &str) -> Result<Option<Found<'a>>> {
    let all = || state.of_guid(guid);
    let Some(name) = subject.strip_prefix(ANY) else {
        let near = all().find(|(_, it)| it.content.context == names::context_of(subject));
        return Ok(near.or_else(|| all().next()).map(Found::at));
    };
    match unambiguous(state, all().filter(|((own, _), _)| names::split(own).1 == name).map(Found::at))? {
        None => unambiguous(state, all().map(Found::at)),
        found => Ok(found),
    }
}

pub(crate) fn by_version<'a>(
    state: &'a State,
    subject: &str,
    version: Version,
    with_deleted: bool,
) -> Result<Found<'a>> {
    let find = |subject: String| {
        state.find(&subject, version, with_deleted).map(|(version, stored)| Found { subject, version, stored })
    };
    // A soft-deleted schema is still read by its id, and its references must not lead into another context.
    if let Version::Number(number) = version
        && state.at(subject, number).is_some()
        && state.referrers((subject.into(), number)).next().is_some()
    {
        return find(subject.to_owned());
    }
    find(subject.to_owned()).or_else(|missing| {
        unambiguous(state, in_other_contexts(state, subject).filter_map(|other| find(other).ok()))?.ok_or(missing)
    })
}

/// Returns the subjects of the same name in the other contexts. A subject that names its context has none.
pub(crate) fn in_other_contexts<'a>(state: &'a State, subject: &'a str) -> impl Iterator<Item = String> {
    let others = state.contexts().skip(1).take_while(move |_| names::context_of(subject) == DEFAULT);
    others.map(move |context| format!("{context}{subject}"))
}

/// Returns the first candidate, unless another one is a different schema.
fn unambiguous<'a>(state: &State, mut candidates: impl Iterator<Item = Found<'a>>) -> Result<Option<Found<'a>>> {
    let Some(first) = candidates.next() else { return Ok(None) };
    let mut compared = &first.stored.content.context;
    for other in candidates {
        // Candidates from the same context are adjacent and have the same schema, so compare only the first.
        if other.stored.content.context == *compared {
            continue;
        }
        compared = &other.stored.content.context;
        if !is_same(state, other.stored, first.stored) {
            return Err(Code::Ambiguous.says(format!(
                "The context has to be named: the subjects {} and {} both fit, and have different schemas",
                first.subject, other.subject
            )));
        }
    }
    Ok(Some(first))
}

fn is_same(state: &State, one: &Stored, other: &Stored) -> bool {
    one.content == other.content && texts(state, &one.content) == texts(state, &other.content)
}

/// Returns the texts of a schema's transitive references.
pub(crate) fn texts<'a>(state: &'a State, content: &'a Content) -> Option<Vec<&'a str>> {
    Some(referenced(content, state).ok()?.iter().map(|it| it.text).collect())
}
