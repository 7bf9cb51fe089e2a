//! Detects ids that `_schemas` gives to different schemas in one context.
//!
//! The registry never writes such records. They come from a second writer, as when MirrorMaker copies another cluster's
//! `_schemas` into a registry that has schemas of its own. A record holds only the id, so its schema is then unknown.
//!
//! A version that another record has overwritten still claims its id, until compaction removes it from the topic or the
//! version is deleted permanently. It is never served. A version that referred to it has changed its meaning, so its id
//! is in conflict too.

use crate::TOPIC;
use crate::content::Content;
use crate::contract::{METADATA, RULE_SET};
use crate::errors::{Code, Result};
use crate::names::{self, DEFAULT};
use crate::parsed::{Identity, Parsed};
use crate::search::texts;
use crate::state::{State, SubjectVersion};
use ottla_schema::Work;
use std::collections::BTreeSet;
use std::fmt;

/// The most versions that a message names for each side of a conflict.
const VERSIONS_NAMED_MAX: usize = 3;
/// The most ids that one warning names.
const IDS_NAMED_MAX: usize = 20;

#[derive(Debug)]
pub struct Conflict {
    context: String,
    id: i32,
    /// The versions that have the first schema.
    first: Vec<Claim>,
    /// The versions that have other schemas.
    others: Vec<Claim>,
}

#[derive(Debug)]
struct Claim {
    place: SubjectVersion,
    is_overwritten: bool,
    /// The overwritten version that this one was written for.
    reference: Option<SubjectVersion>,
}

/// Fails if the id has different schemas in `context`, or in `subject` alone if that is given.
pub(crate) fn check(state: &State, context: &str, id: i32, subject: Option<&str>) -> Result<()> {
    let Some(conflict) = find(state, context, id, subject)? else { return Ok(()) };
    Err(Code::IdConflict.says(format!(
        "The {conflict}. Another registry's records were written to {TOPIC}. Permanently delete the versions that \
         should not have this id"
    )))
}

/// Returns the conflicts of all contexts.
pub(crate) fn all(state: &State) -> Vec<Conflict> {
    let suspects = state.contexts().flat_map(|name| state.context(name).suspect_ids.iter().map(move |id| (name, *id)));
    suspects.filter_map(|(context, id)| find(state, context, id, None).ok()?).collect()
}

/// Fails only if there is no memory for comparing the schemas.
pub(crate) fn find(state: &State, context: &str, id: i32, subject: Option<&str>) -> Result<Option<Conflict>> {
    if !state.context(context).suspect_ids.contains(&id) {
        return Ok(None);
    }
    let is_asked = |place: &SubjectVersion| subject.is_none_or(|subject| *place.0 == *subject);
    let current = || state.of_id(context, id).filter(|(place, _)| is_asked(place));
    let Some((_, served)) = current().next() else { return Ok(None) };
    let overwritten = state.overwritten(context, id).filter(|(place, _)| is_asked(place));
    let mut conflict = Conflict { context: context.to_owned(), id, first: Vec::new(), others: Vec::new() };
    for ((place, stored), is_overwritten) in current().map(|it| (it, false)).chain(overwritten.map(|it| (it, true))) {
        let is_first = is_same(state, &stored.content, &served.content)?;
        let side = if is_first { &mut conflict.first } else { &mut conflict.others };
        side.push(Claim { place: place.clone(), is_overwritten, reference: None });
    }
    for (place, _) in current() {
        for (target, old) in state.overwritten_references(place) {
            if let Some(new) = state.at(&target.0, target.1)
                && !is_same(state, old, &new.content)?
            {
                let reference = Some(target.clone());
                conflict.others.push(Claim { place: place.clone(), is_overwritten: false, reference });
            }
        }
    }
    Ok((!conflict.others.is_empty()).then_some(conflict))
}

/// Whether two versions with one id are the same schema. One registry can store them differently: Confluent's has
/// changed its layout of Protobuf, and encrypts sensitive metadata for each version.
pub(crate) fn is_same(state: &State, one: &Content, other: &Content) -> Result<bool> {
    if std::ptr::eq(one, other) || one == other {
        return Ok(true);
    } else if one.schema_type != other.schema_type {
        return Ok(false);
    } else if one.stored_guid.is_some() && one.stored_guid == other.stored_guid && one.text == other.text {
        return Ok(true);
    }
    let is_rest_same = METADATA.is_same(one.metadata.as_deref(), other.metadata.as_deref())
        && RULE_SET.is_same(one.rules.as_deref(), other.rules.as_deref())
        && texts(state, one) == texts(state, other);
    Ok(is_rest_same && identity(state, one)?.zip(identity(state, other)?).is_some_and(|(one, other)| one == other))
}

fn identity(state: &State, content: &Content) -> Result<Option<Identity>> {
    if let Some(known) = content.identity.get() {
        return Ok(*known);
    }
    match Parsed::of(content, state, &mut Work::default()) {
        Err(error) if error.code == Code::Unavailable => Err(error),
        parsed => Ok(*content.identity.get_or_init(|| parsed.ok().map(|it| it.identity()))),
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "id {}", self.id)?;
        if self.context != DEFAULT {
            write!(f, " of the context {:?}", names::shown(&self.context))?;
        }
        write!(f, " is one schema in {}, and another in {}", listed(&self.first), listed(&self.others))
    }
}

fn listed(claims: &[Claim]) -> String {
    let named = |(subject, version): &SubjectVersion| format!("version {version} of {subject:?}");
    let describe = |Claim { place, is_overwritten, reference }: &Claim| match reference {
        Some(target) => format!("{} with its overwritten reference, {}", named(place), named(target)),
        None => format!("{}{}", if *is_overwritten { "an overwritten " } else { "" }, named(place)),
    };
    shortened(claims.iter().map(describe), VERSIONS_NAMED_MAX, ", ")
}

fn shortened(items: impl ExactSizeIterator<Item = String>, count_max: usize, separator: &str) -> String {
    let more = (items.len() > count_max).then(|| format!("and {} more", items.len() - count_max));
    Vec::from_iter(items.take(count_max).chain(more)).join(separator)
}

/// The conflicts that a node has logged. The registry is loaded again after each write of a client to `_schemas`, so
/// this must outlive it.
#[derive(Debug, Default)]
pub struct Logged(BTreeSet<(String, i32)>);

impl Logged {
    /// Takes all current conflicts, and returns a warning if some of them are new.
    pub fn warning(&mut self, current: &[Conflict]) -> Option<String> {
        let key = |conflict: &Conflict| (conflict.context.clone(), conflict.id);
        let before = std::mem::replace(&mut self.0, current.iter().map(key).collect());
        let new = Vec::from_iter(current.iter().filter(|conflict| !before.contains(&key(conflict))));
        (!new.is_empty()).then(|| {
            format!(
                "{TOPIC} has different schemas with the same id: {}. Requests for such an id fail with the error {}, \
                 unless their subject has only one of the schemas. This happens if another registry's {TOPIC} is \
                 mirrored into a registry that has schemas of its own. Stop registering schemas here while the topic \
                 is mirrored, and permanently delete the versions that should not have the id.",
                shortened(new.iter().map(ToString::to_string), IDS_NAMED_MAX, "; "),
                Code::IdConflict as u16
            )
        })
    }
}
