//! The answers that only look: subjects, versions, and schemas by id or GUID.

use crate::call::{REPLY_BYTES_MAX, Reply};
use crate::content::Content;
use crate::errors::{Code, Result, no_subject};
use crate::parsed::{Parsed, referenced};
use crate::records::Stored;
use crate::request::{Aspect, Request, SchemaKey, Version};
use crate::state::State;
use ottla_base::ids::Uuid;
use ottla_schema::Work;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// In the `format` that is asked for.
fn text(state: &State, request: &Request, content: &Content) -> Result<String> {
    let parsed = request
        .text("format")
        .map(|format| Parsed::of(content, state, &mut Work::default()).map(|it| it.formatted(format)));
    Ok(parsed.transpose()?.flatten().unwrap_or_else(|| content.text.clone()))
}

/// A version, as most routes answer.
pub fn described(state: &State, request: &Request, subject: &str, version: i32, stored: &Stored) -> Result<Value> {
    Ok(with_text(subject, version, stored, &text(state, request, &stored.content)?))
}

fn with_text(subject: &str, version: i32, stored: &Stored, text: &str) -> Value {
    let mut value =
        json!({ "subject": subject, "version": version, "id": stored.id, "guid": stored.content.guid().to_string() });
    stored.content.write(text, &mut value);
    if stored.is_deleted {
        value["deleted"] = true.into();
    }
    value
}

fn bare(state: &State, request: &Request, content: &Content) -> Result<Reply> {
    Ok(Reply { status: 200, body: text(state, request, content)?.into() })
}

/// Whether the parameters `deleted` and `deletedOnly` ask for something that is soft-deleted, or is not.
fn is_wanted(request: &Request, is_deleted: bool) -> bool {
    if wants_only_deleted(request) { is_deleted } else { !is_deleted || request.flag("deleted") }
}

/// Confluent's Python client sends the second spelling.
fn wants_only_deleted(request: &Request) -> bool {
    request.flag("deletedOnly") || request.flag("deleted_only")
}

/// Without the marks of the default context and of all contexts.
fn prefix(request: &Request) -> &str {
    let prefix = request.text("subjectPrefix").unwrap_or("");
    prefix.strip_prefix(":*:").or(prefix.strip_prefix(":.:")).unwrap_or(prefix)
}

pub fn subjects(state: &State, request: &Request) -> Result<Reply> {
    let wanted = state
        .subjects(prefix(request))
        .filter(|(_, all)| is_wanted(request, all.values().rev().all(|it| it.is_deleted)));
    list(request.page(wanted)?.map(|(name, _)| Ok(json!(&**name))))
}

/// Always in the stored form: another `format` would have every schema parsed for one request.
pub fn schemas(state: &State, request: &Request) -> Result<Reply> {
    let (with_deleted, count) = (request.flag("deleted"), if request.flag("latestOnly") { 1 } else { usize::MAX });
    let all = state.subjects(prefix(request)).flat_map(|(name, _)| {
        let newest: Vec<_> = state.versions(name, with_deleted).rev().take(count).collect();
        newest.into_iter().rev().map(move |(version, stored)| (name, version, stored))
    });
    list(request.page(all)?.map(|(name, version, stored)| Ok(with_text(name, version, stored, &stored.content.text))))
}

/// Written as it goes: the values of a long list would take many times its text.
fn list(items: impl Iterator<Item = Result<Value>>) -> Result<Reply> {
    let mut text = "[".to_owned();
    for (at, item) in items.enumerate() {
        text.extend((at > 0).then_some(','));
        text.push_str(&item?.to_string());
        if text.len() >= REPLY_BYTES_MAX {
            return Err(Code::TooLarge.says(format!(
                "The list has more than {REPLY_BYTES_MAX} bytes: ask for parts, with offset and limit"
            )));
        }
    }
    Ok(Reply { status: 200, body: (text + "]").into() })
}

pub fn versions(state: &State, request: &Request, subject: &str) -> Result<Reply> {
    let with_deleted = request.flag("deleted") || wants_only_deleted(request);
    state.versions(subject, with_deleted).next().ok_or_else(|| no_subject(subject))?;
    let wanted = state.versions(subject, true).filter(|(_, stored)| is_wanted(request, stored.is_deleted));
    list(request.page(wanted)?.map(|(version, _)| Ok(version.into())))
}

pub fn version(state: &State, request: &Request, subject: &str, version: Version, aspect: Aspect) -> Result<Reply> {
    let (version, stored) = state.find(subject, version, request.flag("deleted"))?;
    match aspect {
        Aspect::Text => bare(state, request, &stored.content),
        Aspect::ReferencedBy => {
            let live = state.referrers((subject.into(), version)).filter(|(_, it)| !it.is_deleted);
            list(request.page(BTreeSet::from_iter(live.map(|(_, it)| it.id)).into_iter())?.map(|id| Ok(id.into())))
        }
        _ => described(state, request, subject, version, stored).map(Reply::from),
    }
}

pub fn by_key<'a>(state: &'a State, key: &SchemaKey) -> Option<&'a Stored> {
    match key {
        SchemaKey::Id(id) => Some(state.of_id(*id).next()?.1),
        SchemaKey::Guid(guid) => Some(state.of_guid(Uuid::try_parse(guid).ok()?).next()?.1),
    }
}

pub fn schema(state: &State, request: &Request, key: &SchemaKey, aspect: Aspect) -> Result<Reply> {
    let name = match key {
        SchemaKey::Id(id) => id.to_string(),
        SchemaKey::Guid(guid) => guid.clone(),
    };
    let Stored { id, content, .. } =
        by_key(state, key).ok_or_else(|| Code::SchemaNotFound.says(format!("Schema {name} not found")))?;
    let places = state.of_id(*id).filter(|(_, stored)| is_wanted(request, stored.is_deleted)).map(|(place, _)| place);
    match aspect {
        Aspect::Text => bare(state, request, content),
        Aspect::Subjects => {
            let names = BTreeSet::from_iter(places.map(|(subject, _)| &**subject));
            list(request.page(names.into_iter())?.map(|name| Ok(name.into())))
        }
        Aspect::Versions => list(
            request.page(places)?.map(|(subject, version)| Ok(json!({ "subject": &**subject, "version": version }))),
        ),
        _ => {
            let mut value = json!({ "guid": content.guid().to_string() });
            content.write(&text(state, request, content)?, &mut value);
            if request.flag("fetchMaxId") {
                value["maxId"] = state.highest_id.into();
            }
            // For the page, which decodes records.
            if request.flag("withReferenced") {
                value["id"] = (*id).into();
                value["referenced"] = referenced(content, state)?
                    .iter()
                    .map(|it| json!({ "name": it.name, "schema": it.text }))
                    .collect();
            }
            Ok(value.into())
        }
    }
}
